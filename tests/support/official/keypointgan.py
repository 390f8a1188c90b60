"""KeypointGAN with the weights of the golden files."""

EDGES = (
    *((1, 11), (2, 1), (3, 2), (5, 3), (6, 11), (7, 6), (8, 7), (10, 8)),
    *((13, 11), (15, 13), (17, 13), (18, 17), (19, 18), (25, 13), (26, 25), (27, 26)),
)


def model_of(width: int, reference: bool = True) -> dict:
    """Return the model of a file, as in a config."""

    def regressor() -> dict:
        stem = dict(
            type="encoders/stem", takes="pose_image", out_channels=32, width=width, norm="instance"
        )
        return dict(type="bottlenecks/skeleton_regressor", encoder=stem, grid="corners")

    return dict(
        type="pipelines/reconstruction",
        encoder=dict(type="encoders/image_to_skeleton", width=width),
        bottleneck=regressor(),
        reference_bottleneck=regressor() if reference else None,
        isolate_bottleneck=True,
        rasterizer=dict(type="rasterizers/skeleton", edges=EDGES, image_size=128, grid="corners"),
        appearance_encoder=dict(type="encoders/stem", width=width, out_channels=8 * width),
        decoder=dict(
            type="decoders/conditional",
            pose_encoder=dict(
                type="encoders/stem", takes="pose_image", width=width, out_channels=8 * width
            ),
            appearance_channels=8 * width,
            width=width,
        ),
        prior=dict(
            type="priors/unpaired_poses",
            critic=dict(type="critics/multiscale_patch", width=2 * width if width == 32 else width),
            image_size=128,
            history=0,
        ),
    )
