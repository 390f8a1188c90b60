"""The first order motion model on Tai-Chi-HD, also scored by AKD, MKR and AED.

Paper: Siarohin et al., First Order Motion Model for Image Animation, NeurIPS 2019: AKD 6.862, MKR
0.036, AED 0.179 (recalled, not checked). Its judges were OpenPose and a network for person
re-identification. Ours are others, so the scores compare only with those of the same judges.
Data, iterations and hardware: as in fomm_taichi.py, which trains the same model.
It downloads torchvision's Keypoint R-CNN (237 MB) and timm's ResNet-50 for the two metrics.
Untested: both metrics have run only without these trained weights.
Text differs: as listed in fomm_vox.py.
"""

_base_ = "fomm_vox.py"

del _base_.evaluate.metrics.akd  # its judge finds faces
data = dict(train=dict(root="data/taichi"), test=dict(root="data/taichi"))
train = dict(batch_size=15, total_batch_size=30)
evaluate = dict(
    metrics=dict(
        akd=dict(type="metrics/keypoint_distance", detector=dict(type="bottlenecks/keypoint_rcnn")),
        aed=dict(
            type="metrics/embedding_distance",
            weights="own",
            # only the backbone's last features are compared, so one map is enough
            encoder=dict(
                type="encoders/timm_pyramid",
                num_landmarks=1,
                name="resnet50.tv_in1k",
                weights="timm",
            ),
        ),
    )
)
