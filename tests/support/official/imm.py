"""IMM with the weights of the golden files."""

MODEL = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/imm", num_landmarks=2, width=1),
    bottleneck=dict(type="bottlenecks/separable", grid="corners"),
    rasterizer=dict(
        type="rasterizers/gaussian",
        image_size=32,
        stride=8,
        kernel="exponential",
        variance=0.01,
        grid="corners",
    ),
    appearance_encoder=dict(type="encoders/imm", width=1),
    decoder=dict(type="decoders/imm", num_landmarks=2, appearance_channels=8, width=1),
)
