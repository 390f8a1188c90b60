"""The sections of a config as dataclasses, and their validation."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from difflib import get_close_matches
from typing import Annotated, Any, Literal

from registry.config.runner_keys import (
    RUNNER_KEYS,
    UNSUPPORTED_KEYS,
    effective_train_section,
    unsupported_key_error,
)
from registry.errors import ConfigError, did_you_mean
from registry.findings import Finding, warn
from registry.image_size import is_pair
from registry.limits import (
    MAX_BATCH_SIZE,
    MAX_IMAGE_SIDE,
    MAX_ITERATIONS,
    MAX_LANDMARKS,
    refuse_above,
)
from registry.typecheck import Part, check_arguments


@dataclass(frozen=True, slots=True, kw_only=True)
class Data:
    """The ``data`` section.

    Attributes:
        train: dataset of training pairs; absent when only the prior is trained on.
        train_size: use at most this many of its items, evenly spaced; None for all.
        views: draw each item's source frame and augmentation only this many times, and repeat
            these draws, so that a frozen backbone's features can be cached. None draws anew every
            time, and training does not use the feature cache.
        prior: dataset whose ``keypoints(index)`` are the unpaired poses.
        prior_size: use only this many prior poses, drawn with ``train.seed``; None for all.
        annotated: pass the labels of ``train`` to the losses; otherwise they never see them.
        fit: annotated frames on which metrics fit their regressor or mean pose, and on which
            baselines are fitted; they must not overlap with ``test``.
        val: dataset that selects ``best.pth`` if ``train.evaluate_every`` is set, and that the
            panels show; never the test split.
        test: dataset on which the metrics are computed.
        optional: ``fit``, ``test``, or both: labelled data that may be unavailable. If none of
            the files and folders that such a dataset names (strings with a slash) exist, it is
            skipped with a note, and so are the metrics that need it. If only some are missing,
            that is an error. One whose files an option names (``data.test.root=``) is required.
            If a child or an option moves ``train`` and does not name it too, its ``root`` is None.
        finder: crop each picture to its subject first: ``model`` for the model's own
            ``instance_detector``, or a detector. Scores stay in the units of the whole picture.
        transforms: batch transforms of the training batches, in order.
        workers: DataLoader workers; 0 loads in the training process.
    """

    train: Part | None = None
    train_size: int | None = None
    views: int | None = None
    prior: Part | None = None
    prior_size: int | None = None
    annotated: bool = False
    fit: Part | None = None
    val: Part | None = None
    test: Part | None = None
    optional: Sequence[Literal["fit", "test"]] = ()
    finder: Literal["model"] | Part | None = None
    transforms: Sequence[Part] = ()
    workers: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Group:
    """Overrides for one parameter group: Adam's ``lr``, ``betas``, ``weight_decay``; ``clip``."""

    lr: float = 0.0
    betas: tuple[float, float] = (0.0, 0.0)
    weight_decay: float = 0.0
    clip: float | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Train:
    """The ``train`` section.

    Attributes:
        iterations: optimizer steps.
        batch_size: items per step and process. Beside ``total_batch_size``, it is the most items of
            one forward pass.
        total_batch_size: items per step in all processes together, as a paper states it. The
            processes divide it, and accumulate gradients if a share exceeds ``batch_size``. A child
            config or an option that sets only ``batch_size`` drops it.
        micro_batches: gradient accumulation: split each batch into this many parts to save memory.
            The optimizer steps stay the same, but batch norm sees only one part at a time.
        checkpointing: recompute activations in the backward pass instead of storing them:
            less memory, more time, the same result.
        fsdp: with several processes, shard the weights, their gradients and
            Adam's moments; for backbones that do not fit otherwise. Not with ``ema``, ``muon`` or
            ``sync_batch_norm``.
        lr, betas, weight_decay: of Adam, for every parameter group. For another optimizer, set
            mmengine's ``optim_wrapper`` instead.
        muon: train convolution kernels with Muon instead, at this multiple of ``lr``.
        clip: maximum gradient norm of each parameter group; None for no clipping.
        clip_each: clip the norm of each tensor separately instead.
        clip_largest: clip the largest absolute entry instead of the norm, by scaling all.
        groups: overrides per parameter group: ``{"critic": {"weight_decay": 0.0}}``.
        lr_factors: ``(iteration, factor)`` points, interpolated linearly; two points at the same
            iteration make a step: ``((60, 1.0), (60, 0.1))``; empty for a constant rate. They are
            scaled, like every schedule, if an option changes ``train.iterations``.
        ema: decay of the weights' moving average, which is then evaluated; None to disable it.
        init: part of the pipeline -> config whose trained weights it starts from
            (``{"bottleneck": "keypointgan_h36m_regressor"}``), trained first if necessary;
            or a run's folder, a ``.pth`` file, an entry of the zoo or a package.
            Add ``":part"`` if the part has another name there.
        teacher: a config that finds landmarks without labels, such as ``discovery_teacher``. It
            is trained first on the same frames, and the encoder learns its landmarks before the
            run; see :mod:`registry.config.guided_start`. None starts from random weights.
        taught_lr: factor on the learning rate of the parts that the teacher has taught. They
            also rest for the first third of the run, while the decoder learns to draw.
        amp: autocast the pipeline and the perceptual networks to bfloat16.
        compile: compile the pipeline and the losses with torch.compile; on a GPU, also replay
            them as CUDA graphs, unless ``fsdp`` is set.
        sync_batch_norm: batch norm over the batches of all processes, as in FOMM (not yet tried on
            several GPUs). A ``total_batch_size`` that is at most ``batch_size`` implies it.
        seed: for weights, batches and augmentation.
        timeout: seconds after which a distributed run ends because a process hangs: it sends no
            heartbeat or makes no progress. Validation on rank 0 may take longer.
        log_every, panels_every, checkpoint_every, evaluate_every: iterations; 0 for never.
        hooks: additional hooks.
        measure_images: after training, measure the training images, so that ``predict`` can warn
            about images that are unlike them.
        cudnn_benchmark: let cuDNN time its convolutions and take the fastest. Its choice may
            differ between runs, and with it their rounding.
    """

    iterations: int
    batch_size: int
    total_batch_size: int | None = None
    micro_batches: int = 1
    checkpointing: bool = False
    fsdp: bool = False
    lr: float
    betas: tuple[float, float] = (0.9, 0.999)
    weight_decay: float = 0.0
    muon: float | None = None
    clip: float | None = None
    clip_each: bool = False
    clip_largest: bool = False
    groups: Mapping[str, Annotated[Mapping[str, Any], Group]] = field(default_factory=dict)
    lr_factors: Sequence[tuple[float, float]] = ()
    ema: float | None = None
    init: Mapping[str, str] = field(default_factory=dict)
    teacher: str | None = None
    taught_lr: float = 0.1
    amp: bool = False
    compile: bool = False
    sync_batch_norm: bool = False
    seed: int = 0
    timeout: float = 600.0
    log_every: int = 50
    panels_every: int = 1000
    checkpoint_every: int = 1000
    evaluate_every: int = 0
    hooks: Sequence[Part] = ()
    measure_images: bool = True
    cudnn_benchmark: bool = False

    def __post_init__(self) -> None:
        """Raise ConfigError if micro-batches would differ in size, or options conflict."""
        if self.fsdp and (self.ema is not None or self.muon or self.sync_batch_norm):
            raise ConfigError(
                "train.fsdp cannot be combined with train.ema, train.muon or "
                "train.sync_batch_norm. Turn them off, or save memory with train.checkpointing."
            )
        if self.compile and self.checkpointing:  # the compiler cannot restore a block's buffers
            raise ConfigError(
                "train.compile cannot be combined with train.checkpointing. Turn one off, or save "
                "memory with train.micro_batches."
            )
        if self.total_batch_size is None and self.batch_size % self.micro_batches:
            raise ConfigError(
                f"train.micro_batches={self.micro_batches} does not divide the {self.batch_size} "
                "items of a batch (train.batch_size)."
            )

    @property
    def pass_size(self) -> int:
        """The most items of one forward pass."""
        return max(self.batch_size // self.micro_batches, 1)


@dataclass(frozen=True, slots=True, kw_only=True)
class Evaluate:
    """The ``evaluate`` section.

    Attributes:
        metrics: protocol name -> metric.
        crop: the source of the test crops: ``gt``, ``detector``, ``tracker`` or ``none``.
        batch_size: frames per step.
        max_items: evaluate this many test frames, evenly spaced; None for all.
        fit_items: the same for the frames of ``data.fit``.
    """

    metrics: Mapping[str, Part] = field(default_factory=dict)
    crop: str = "none"
    batch_size: int = 64
    max_items: int | None = None
    fit_items: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Sections:
    """All sections of a config, including its plugin modules and its init configs."""

    model: Part
    losses: Mapping[str, Part] = field(default_factory=dict)
    data: Data = field(default_factory=Data)
    train: Train
    evaluate: Evaluate = field(default_factory=Evaluate)
    plugins: Sequence[str] = ()
    origins: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)


SECTIONS: dict[str, Any] = {"data": Data, "train": Train, "evaluate": Evaluate}
SECTION_NAMES = tuple(Sections.__dataclass_fields__)


def validate(cfg: Mapping[str, Any], path: str, *, allow_notes: bool = False) -> None:
    """Check the sections of a config: their keys, and the types and ranges of their values.

    Constructors' arguments are checked when they are built.

    Args:
        cfg, path: a config, and how error messages refer to it.
        allow_notes: further dicts are no error; a program may add them to a loaded config.

    Raises:
        ConfigError: a key is unknown, a required one is missing, or a value is wrong.
    """
    if "model" not in cfg or "train" not in cfg:
        raise ConfigError(f"{path}: a config needs the sections 'model' and 'train'.")
    for key, value in () if allow_notes else cfg.items():
        if isinstance(value, Mapping) and key not in (*SECTION_NAMES, *RUNNER_KEYS):
            if key in UNSUPPORTED_KEYS:
                raise ConfigError(f"{path}: {unsupported_key_error(key)}")
            hint = did_you_mean(key, (*SECTION_NAMES, *RUNNER_KEYS, "custom_imports"))
            raise ConfigError(f"{path}: unknown section '{key}'.{hint}")
    sections = {key: cfg[key] for key in SECTION_NAMES if key in cfg}
    if is_recipe(cfg):
        sections["train"] = {"iterations": 1, "batch_size": 1, "lr": 0.0, **cfg["train"]}
        for key in [key for key in RUNNER_KEYS if cfg.get(key) and isinstance(cfg[key], Mapping)]:
            raise ConfigError(
                f"{path}: a recipe trains nothing itself, so '{key}' has no effect. Move it to "
                "the config of a part, which train.init names."
            )
    else:
        sections["train"] = effective_train_section(cfg)
    check_arguments(Sections, sections, "")


def check_effort(cfg: Mapping[str, Any], keys: Collection[str] | None = None) -> None:
    """Refuse the usual settings that exceed their limits; with ``keys``, only those among these.

    It is no part of :func:`validate`, since a saved run opens however it was trained. The
    components check their own sizes too, but only once the data have been read.
    """
    train = {} if is_recipe(cfg) else effective_train_section(cfg)
    evaluate = cfg.get("evaluate") or {}
    for key, value, limit, unit in (
        ("image_size", cfg.get("image_size"), MAX_IMAGE_SIDE, "pixels along a side"),
        ("num_landmarks", cfg.get("num_landmarks"), MAX_LANDMARKS, "landmarks"),
        ("train.iterations", train.get("iterations"), MAX_ITERATIONS, "iterations"),
        ("train.batch_size", train.get("batch_size"), MAX_BATCH_SIZE, "items in a batch"),
        (
            "train.total_batch_size",
            train.get("total_batch_size"),
            MAX_BATCH_SIZE,
            "items in a step",
        ),
        ("evaluate.batch_size", evaluate.get("batch_size"), MAX_BATCH_SIZE, "items in a batch"),
    ):
        number = max(value) if value and is_pair(value) else value
        if isinstance(number, int) and (keys is None or key in keys):
            refuse_above(limit, number, key, unit)


def warn_of_ignored_keys(cfg: Mapping[str, Any], used: Collection[str] = ()) -> None:
    """Warn of each top-level key that looks like a setting, but has no effect.

    Args:
        cfg: a config.
        used: variables that its file reads, and that are therefore no mistake.
    """
    known = (*SECTION_NAMES, *RUNNER_KEYS, "custom_imports")
    notes = {}
    for key in filter(cfg.get, cfg):
        if key in UNSUPPORTED_KEYS:
            notes[key] = str(unsupported_key_error(key))
        elif key == "custom_imports":  # a well-formed one has become a part of plugins
            notes[key] = f"{key} must be dict(imports=[...]), not {cfg[key]!r}. It is ignored."
        elif key in RUNNER_KEYS and is_recipe(cfg):
            notes[key] = f"a recipe trains nothing itself, so '{key}' has no effect."
        elif key not in known and get_close_matches(key, known, cutoff=0.9):
            notes[key] = f"nothing reads '{key}'.{did_you_mean(key, known)}"
    for key, note in notes.items():
        if key not in used:
            warn(Finding("ignored_key", "{text}", text=note, key=key))


def is_recipe(cfg: Mapping[str, Any]) -> bool:
    """Return whether a config only joins parts that others train: ``train`` has only ``init``."""
    return isinstance(cfg.get("train"), Mapping) and cfg["train"].keys() == {"init"}


def parse_section(cfg: Mapping[str, Any], name: str) -> Any:
    """Return the section ``data``, ``train`` or ``evaluate`` as its dataclass; builds nothing.

    Raises:
        ConfigError: ``train`` is asked of a recipe.
    """
    if name == "train" and is_recipe(cfg):
        raise ConfigError(
            "train: this config is a recipe, which only names the configs that train its parts. "
            "Run it with keypoint-zoo fit DATA --config FILE, or with keypoint-zoo train if it "
            "has data."
        )
    return SECTIONS[name](**effective_train_section(cfg) if name == "train" else cfg.get(name, {}))
