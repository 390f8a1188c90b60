"""AutoLink with the weights of the golden files."""


def model_of(num_landmarks: int, width: int = 4) -> dict:
    """Return the model of a file, as in a config."""
    return dict(
        type="pipelines/reconstruction",
        encoder=dict(type="encoders/autolink", num_landmarks=num_landmarks, width=width),
        bottleneck=dict(type="bottlenecks/gaussian", grid="corners"),
        rasterizer=dict(
            type="rasterizers/edge_graph",
            num_landmarks=num_landmarks,
            image_size=128,
            thickness=2.5e-3,
            grid="corners",
        ),
        appearance_encoder=dict(type="encoders/faded_image"),
        decoder=dict(type="decoders/inpainting_unet", width=width),
    )
