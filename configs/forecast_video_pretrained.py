"""forecast_video.py on the landmarks of factorized_video_pretrained.py; CPU is enough.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ICLR 2020 submission, appendix D; it has no such row. The image model, and before
it discovery_frames.py, are trained first if missing. Expects data/video and, for a score,
data/other_video, as forecast_video.py does.
"""

_base_ = "forecast_video.py"

image_size = 96

del _base_.model.image_pipeline.bottleneck.temperature
model = dict(
    image_pipeline=dict(
        encoder=dict(
            type="encoders/feature_head",
            encoder=dict(
                _delete_=True,
                type="encoders/pretrained",
                name="vit_small_patch14_dinov2",
                weights="hf:facebook/dinov2-small@ed25f3a31f01632728cabb09d1542f84ab7b0056",
                layers=(7, 9, 11),
                input_size=224,
            ),
            features=128,
        ),
        rasterizer=dict(image_size=image_size),
        appearance_encoder=dict(features=128),
    )
)
data = dict(
    train=dict(frame_dataset=dict(image_size=image_size)),
    test=dict(frame_dataset=dict(image_size=image_size)),
)
train = dict(init=dict(image_pipeline="factorized_video_pretrained:pipeline"))
