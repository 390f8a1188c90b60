"""A tiny config with a loss on optical flow."""

CONFIG = '''"""Motion transfer with flow, tiny."""
image_size = 32
num_landmarks = 4
model = dict(
    type="pipelines/motion_transfer",
    encoder=dict(type="encoders/keypoint_hourglass", num_landmarks=num_landmarks, stride=1,
                 width=4, max_width=8, depth=2, padding=3),
    bottleneck=dict(type="bottlenecks/affine", num_landmarks=num_landmarks),
    motion=dict(type="motions/dense_motion", num_landmarks=num_landmarks, stride=2,
                width=4, max_width=8, depth=2),
    decoder=dict(type="decoders/occlusion_aware", width=4, max_width=8,
                 num_down_blocks=1, blocks=1),
)
losses = dict(
    agreement=dict(type="losses/flow_agreement"),
    points=dict(type="losses/flow_points"),
)
data = dict(
    train=dict(
        type="datasets/flow_pairs", gaps=(1, 3), flow="flow", stride=2,
        frame_dataset=dict(type="datasets/frames", root="clips", image_size=image_size)),
)
train = dict(iterations=2, batch_size=2, lr=1e-3)
'''
