"""The config of a tiny run whose checkpoints tests damage."""

STEM = {"type": "encoders/stem", "takes": "pose_image", "width": 2, "out_channels": 15}
CONFIG = {
    "model": {
        "type": "pipelines/pose_autoencoder",
        "rasterizer": {"type": "rasterizers/skeleton", "edges": [[0, 1]], "image_size": 32},
        "bottleneck": {"type": "bottlenecks/skeleton_regressor", "encoder": STEM},
    },
    "losses": {"points": {"type": "losses/prior_points"}},
    "data": {
        "prior": {"type": "datasets/puppets", "split": "prior", "image_size": 32, "clips": 2},
    },
    "train": {"iterations": 2, "batch_size": 2, "lr": 1e-3, "ema": 0.9, "log_every": 0},
}
