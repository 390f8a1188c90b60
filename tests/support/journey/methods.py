"""The tiny methods that a journey can train, and the parts that it can swap into them."""

from dataclasses import dataclass, field
from pathlib import Path

OWN_CONFIGS = Path(__file__).with_name("configs")

SHORT_TRAINING = {
    "train.iterations": 2,
    "train.batch_size": 2,
    "train.lr": 1e-3,
    "train.lr_factors": (),
    "train.amp": False,
    "train.panels_every": 2,
    "train.measure_images": False,
    "custom_hooks": [{"type": "hooks/journey/latest_statistics"}],
}


@dataclass(frozen=True)
class Method:
    """A config, and what a user has to know about it.

    Attributes:
        config: the name of a shipped config, or a file.
        options: make it tiny.
        frames: the key of the training set's frames.
        test_frames: the keys of the frames that it is scored on.
        parts: the key of the pipeline that holds the encoder and the bottleneck.
        misfits: the swaps that it may refuse.
        draws: it has a renderer.
        freezes_first_stage: its landmarks are those of the run that is trained before it.
    """

    config: str | Path
    options: dict = field(default_factory=dict)
    frames: str = "data.train"
    test_frames: tuple[str, ...] = ("data.test",)
    parts: str = "model"
    misfits: tuple[str, ...] = ()
    draws: bool = False
    freezes_first_stage: bool = False


def short_first_stage(config):
    """Return the options that shorten the training of a config in ``train.init``."""
    options = SHORT_TRAINING | {"train.panels_every": 0}
    return {f"origins.{config}.{key}": value for key, value in options.items()}


RANDOM_FILTERS = {"losses.perceptual.weights": "random", "losses.perceptual.width": 2}
CLIPS = {"frames": "data.train.frame_dataset", "test_frames": ("data.test.frame_dataset",)}

METHODS = {
    "detector": Method(OWN_CONFIGS / "detector.py"),
    "factorized": Method(
        "factorized_video",
        {"width": 4, "model.encoder.encoder.levels": 1},
        test_frames=("data.fit", "data.test"),
        misfits=("own bottleneck",),
        draws=True,
    ),
    "imm": Method(
        "imm_video",
        {"width": 2, **RANDOM_FILTERS},
        test_frames=("data.fit", "data.test"),
        draws=True,
    ),
    "keypointgan": Method(
        "keypointgan_video",
        {
            "width": 2,
            "encoder_width": 2,
            "regressor_width": 2,
            "critic_width": 2,
            "edges": ((0, 1), (1, 2)),
            "model.prior.critic.scales": 1,
            "data.prior.source": "poses.csv",
            "data.prior.fit": "box",
            **RANDOM_FILTERS,
            "train.teacher": None,
            **short_first_stage("keypointgan_video_regressor"),
        },
        misfits=("separable", "own bottleneck"),
        draws=True,
    ),
    "fomm": Method(
        "fomm_video",
        {
            "width": 2,
            "model.encoder.width": 2,
            "model.encoder.depth": 2,
            "model.motion.depth": 2,
            "model.decoder.blocks": 1,
            "losses.perceptual.scales": (1,),
            **RANDOM_FILTERS,
        },
        test_frames=("data.test.frame_dataset",),
        misfits=("separable", "own bottleneck"),
        draws=True,
    ),
    "forecast": Method(
        "forecast_video",
        {
            "width": 4,
            "model.image_pipeline.encoder.encoder.levels": 1,
            "model.predictor.width": 4,
            "model.predictor.depth": 1,
            "model.train_context": 2,
            "model.steps": 2,
            "data.train.length": 4,
            "data.test.length": 4,
            **short_first_stage("factorized_video"),
        },
        parts="model.image_pipeline",
        misfits=("own bottleneck",),  # for the losses of its first stage
        freezes_first_stage=True,
        **CLIPS,
    ),
    "own with noise": Method(OWN_CONFIGS / "own_pipeline.py"),
    "own with a part for training": Method(
        OWN_CONFIGS / "own_pipeline.py",
        {
            "model.type": "pipelines/journey/denoised",
            "model.denoiser": {"type": "encoders/journey/one_layer", "out_channels": 3},
        },
    ),
    "own renderer": Method(OWN_CONFIGS / "own_renderer.py", draws=True),
    "own forecast": Method(OWN_CONFIGS / "own_forecast.py", **CLIPS),
}

# name -> slot, and the part that it gets
SWAPS = {
    "u-net": ("encoder", {"type": "encoders/light_unet", "width": 4}),
    "stem": ("encoder", {"type": "encoders/stem", "width": 2}),
    "own encoder": ("encoder", {"type": "encoders/journey/one_layer"}),
    "separable": ("bottleneck", {"type": "bottlenecks/separable"}),
    "own bottleneck": ("bottleneck", {"type": "bottlenecks/journey/sharpened"}),
}
