"""Named keypoints from motion capture and unlabelled images; CPU is enough.

No paper. mocap_figures.py, which is trained first if missing, learns from drawn figures. It then
labels your images wherever four views of an image agree, and goes on learning from both kinds.
Expects data/video, in which the subject fills most of each image, and data/mocap, as
mocap_figures.py does; it takes the same variables. With data/labelled, it is also scored.
Both stages together take about 45 minutes on one core, and 10 GB of memory.
"""

image_size = 256
num_landmarks = 14
skeleton = "person"  # or "horse", with 16 keypoints, or a YAML file
poses = "data/mocap"
up_axis = None  # of these files, such as "z"; by default, the joints of a BVH file tell it
joint_names = None  # for names that are not known, such as ["left_knee:Knie_L"]
azimuth = 0.0  # from where the subject is most often seen, in degrees; 90 is its side
num_figures = 4000  # the features of each take 0.6 MB of memory and of the disk

model = dict(
    type="pipelines/frozen_features",
    encoder=dict(
        type="encoders/fusion",
        backbone=dict(type="encoders/pretrained", layers=(5, 8, 11)),
        num_landmarks=num_landmarks,
        attention_layers=2,
    ),
    bottleneck=dict(type="bottlenecks/peak", radius=0.1),
    num_views=num_figures,
    teacher=dict(
        type="pipelines/frozen_features",
        encoder=dict(
            type="encoders/fusion",
            backbone=dict(type="encoders/pretrained", layers=(5, 8, 11)),
            num_landmarks=num_landmarks,
            attention_layers=2,
        ),
        bottleneck=dict(type="bottlenecks/peak", radius=0.1),
        num_views=num_figures,
    ),
    teacher_warp=dict(type="warps/similarity", rotation=20.0, scale=0.12, shift=0.06),
)
losses = dict(
    annotated=dict(
        type="losses/annotated", deviation=0.03, earlier_deviation=0.06, earlier_weight=0.5
    )
)
data = dict(
    train=dict(
        type="datasets/self_training",
        labelled=dict(
            type="datasets/figures",
            image_size=image_size,
            clips=num_figures,
            skeleton=skeleton,
            poses=poses,
            up_axis=up_axis,
            joint_names=joint_names,
            azimuth=azimuth,
            label_hidden=True,
        ),
        unlabelled=dict(
            type="datasets/frames", root="data/video", image_size=image_size, pair="same"
        ),
    ),
    annotated=True,  # of the figures
    test=dict(
        type="datasets/frames",
        root="data/labelled",
        image_size=image_size,
        labelled_only=True,
        pair="same",
    ),
    optional=("test",),
    transforms=[dict(type="transforms/lighting")],
)
train = dict(
    init=dict(encoder="mocap_figures", teacher="mocap_figures:pipeline"),
    iterations=1200,
    batch_size=8,
    lr=0.002,
    muon=4.0,
    betas=(0.9, 0.99),
    amp=True,
    lr_factors=((0, 0.04), (32, 1.0), (360, 1.0), (1200, 0.01)),
    log_every=200,
    panels_every=0,
)
evaluate = dict(metrics=dict(error=dict(type="metrics/keypoint_error")))
