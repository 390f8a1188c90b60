"""Named keypoints from motion capture alone, learned on drawn figures; CPU is enough.

No paper. The poses are drawn as dressed figures, and a head on DINOv2's features learns their
joints. It sees no photograph. mocap_frames.py then adapts it to your own images.
Expects data/mocap: 3D poses as BVH files or arrays. With poses=None, they come from joint limits.
poses.png in the folder of the run shows how they were read.
For another species, set skeleton and num_landmarks.
It downloads DINOv2-small (88 MB) once, and takes about 25 minutes on one core.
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
)
losses = dict(
    annotated=dict(
        type="losses/annotated", deviation=0.03, earlier_deviation=0.06, earlier_weight=0.5
    )
)
data = dict(
    train=dict(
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
    annotated=True,
    transforms=[dict(type="transforms/lighting")],
)
train = dict(
    iterations=2400,
    batch_size=8,
    lr=0.004,
    muon=4.0,
    betas=(0.9, 0.99),
    amp=True,
    lr_factors=((0, 0.04), (32, 1.0), (720, 1.0), (2400, 0.01)),
    log_every=200,
    panels_every=0,
)
