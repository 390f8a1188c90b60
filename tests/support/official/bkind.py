"""BKinD with the weights of the golden files."""

from tests.support.official import narrow_resnet


def model_of(num_landmarks: int, divisor: int = 1) -> dict:
    """Return the model for images of 64 pixels, as in a config."""
    name = "resnet50.tv_in1k" if divisor == 1 else narrow_resnet.NAMES[divisor]
    widths = [c // divisor for c in (1024, 512, 256, 128)]
    return dict(
        type="pipelines/reconstruction",
        encoder=dict(
            type="encoders/timm_pyramid",
            num_landmarks=num_landmarks,
            name=name,
            weights="random",
            width=256 // divisor,
        ),
        bottleneck=dict(type="bottlenecks/gaussian", grid="corners"),
        rasterizer=dict(type="rasterizers/gaussian_pyramid", image_size=64, grid="corners"),
        appearance_encoder=dict(type="encoders/pose_features"),
        decoder=dict(
            type="decoders/pose_pyramid",
            num_landmarks=num_landmarks,
            appearance_channels=2048 // divisor,
            widths=(*widths, max(32, 64 // divisor)),
        ),
    )
