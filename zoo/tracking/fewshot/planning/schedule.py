"""How much a ``fit`` trains, counted in steps, and the files that mark how far it has come."""

import json
import math
from dataclasses import asdict, dataclass, field, fields
from pathlib import Path
from typing import Any

from components.data.formats.text import read_text
from registry.errors import prefix_errors
from registry.io.atomic import write_json
from registry.limits import MAX_ITERATIONS
from registry.runtime.device import select_device
from zoo.tracking.fewshot.recipe import DETECTOR, FEATURES, PIXELS, Recipe

PLAN_FILE = "plan.json"  # in the folder of the `fit`
SIZE_VARIABLES = ("image_size", "width", "levels")
ENCODER_KEY, ATTENTION_KEY = f"model.{PIXELS}", f"model.{FEATURES}.attention_layers"
DETECTOR_KEYS = (f"model.{DETECTOR}.encoder", f"model.{DETECTOR}.input_side")
ADAPTATION_KEYS = ("adapt_only", "feature_weights", "model.prior", "model.bottleneck")
BATCH_KEY = "train.batch_size"
LARGE_BATCH_FACTOR = 4  # in smaller batches, the noise erases what a pretrained network knows
BEND_KEY = "data.transforms.1.driving_warp.displacement"
PLANNED_OPTIONS = (
    *(*SIZE_VARIABLES, "rotation"),
    *(ENCODER_KEY, ATTENTION_KEY, *DETECTOR_KEYS, *ADAPTATION_KEYS),
    *("train.lr", BATCH_KEY, BEND_KEY),
)
# Options that set a length by hand; the number of labels and the device then change nothing.
LENGTH_OPTIONS = ("train.iterations", "num_views", "num_unlabelled", "self_training_ratio")
MIN_VIEWS = 40  # a head gets a view of at least so many labelled frames
MAX_UNLABELLED = 2000  # frames, which are held in memory
ADAPTATION_SHARE = 0.1  # of the first stage, and of the labelled views, with `adapt_only`
GPU_FACTOR = 8  # on the default scale
MIN_FINETUNING_EPOCHS, GPU_FINETUNING_EPOCHS = 10, 40  # shorter fine-tuning gains very little
TRIALS_DIR = "trials"  # in a run's folder: every training but the final one
PSEUDO_LABELS_FILE = "learned.csv"  # in a stage's folder; written when it has finished
PROPAGATED_FILE = "propagated.csv"  # in `TRIALS_DIR`, if the labels are too few for a test


@dataclass(frozen=True)
class Stage:
    """One training of both networks, which continues from the stage before it.

    Attributes:
        iterations, head_iterations: steps of the network on the pixels, and of the head.
        num_views: augmented images of all labelled frames together, for the head.
        num_unlabelled: frames that the stage before it may label.
        batch_factor: multiplies the batch sizes of the configs.
        finetune: whether the backbone is trained with the head, on new views in every step.
        lr_factor: multiplies the learning rates of the configs.
    """

    iterations: int
    head_iterations: int
    num_views: int
    num_unlabelled: int = 0
    batch_factor: int = 1
    finetune: bool = False
    lr_factor: float = 1.0


@dataclass(frozen=True)
class StageScores:
    """What validation found after a stage; errors are in % of the side of the crop.

    Attributes:
        stage: its index.
        minutes: of the whole ``fit`` up to here.
        error, small_error: on the held-out frames, of the best model and of that without backbone.
        training_error: of the best model on frames that it has learned from.
    """

    stage: int
    minutes: float
    error: float
    small_error: float
    training_error: float


@dataclass
class Schedule:
    """The plan of a ``fit``, and how far it has come.

    Attributes:
        stages: in order. Under a budget, each is added before it begins.
        split: whether there is one run with a validation split, instead of folds.
        fold_ratio: of a fold run's steps to those of the run on all labels.
        detector_iterations: steps of the detector.
        validate_detector: whether held-out frames are cropped by a detector that has not seen them.
        tests_new_labels: whether tests start from the model of ``--init`` and hold out only labels
            that it has not learned. Without it, they start from scratch if it has learned any.
        sizes: the recipe's `PLANNED_OPTIONS`, as far as they were chosen for the data.
        config_iterations: ``train.iterations`` when the stages were planned.
        minutes: the budget; None without one.
        is_complete: False while the budget may allow another stage.
        seconds: the time that all calls have taken so far.
        time_correction: the time of the last stage, relative to its prediction.
        history: one entry for each stage that is finished.
        is_student: whether the steps are those of a student.
    """

    stages: list[Stage]
    split: bool = False
    fold_ratio: float = 1.0
    detector_iterations: int = 0
    validate_detector: bool = True
    tests_new_labels: bool = False
    sizes: dict[str, Any] = field(default_factory=dict)
    config_iterations: int = 0
    minutes: float | None = None
    is_complete: bool = True
    seconds: float = 0.0
    time_correction: float = 1.0
    history: list[StageScores] = field(default_factory=list)
    is_student: bool = False

    def save(self, out: Path) -> None:
        """Write `PLAN_FILE` into a folder."""
        write_json(out / PLAN_FILE, asdict(self))

    @classmethod
    def load(cls, file: Path) -> Schedule:
        """Read a `PLAN_FILE`.

        Raises:
            ConfigError: it is missing, or holds something else.
        """
        damage = OSError, ValueError, TypeError, KeyError, RecursionError
        advice = f"It must be a {PLAN_FILE} that fit wrote."
        with prefix_errors(f"cannot read the plan '{file}'", *damage, advice=advice):
            values = json.loads(read_text(file))
            values["stages"] = [Stage(**stage) for stage in values["stages"]]
            values["history"] = [StageScores(**each) for each in values.get("history", ())]
            schedule = cls(**values)
            schedule._check()
        return schedule

    def _check(self) -> None:
        kinds: dict[object, tuple[type, ...]] = {int: (int,), bool: (bool,), float: (int, float)}
        records: list[Any] = [self, *self.stages, *self.history]
        for each in records:
            for item in fields(each):
                value, allowed = getattr(each, item.name), kinds.get(item.type)
                if allowed and not (type(value) in allowed and 0 <= value < math.inf):
                    raise ValueError(f"{item.name} is {value!r}")
        if not self.stages or not all(
            s.iterations and s.batch_factor and s.lr_factor for s in self.stages
        ):
            raise ValueError(
                "it needs stages, each with iterations, a batch_factor and an lr_factor"
            )
        if not self.time_correction:
            raise ValueError("time_correction is 0")
        if not self.fold_ratio or (any(s.finetune for s in self.stages) and not self.split):
            raise ValueError("fold_ratio must be positive, and finetune needs split")
        if not (isinstance(self.sizes, dict) and self.sizes.keys() <= set(PLANNED_OPTIONS)):
            raise ValueError(f"sizes can only have {', '.join(PLANNED_OPTIONS)}")
        if not isinstance(self.minutes, int | float | None):
            raise ValueError(f"minutes is {self.minutes!r}")


@dataclass(frozen=True)
class StageMaker:
    """Derives stages of any length from those of a recipe, which suit ten labels.

    Attributes:
        recipe: with its sizes.
        num_labelled: labelled instances.
        has_backbone: whether a head is trained.
        split: as in :class:`Schedule`.
        num_unlabelled: frames of the dataset that have no labels.
        is_propagated: whether the labels were propagated from so few that nothing is tested.
        covers_set: whether such labels leave no frames for self-training to add.
    """

    recipe: Recipe
    num_labelled: int
    has_backbone: bool
    split: bool
    num_unlabelled: int
    is_propagated: bool = False
    covers_set: bool = False

    @property
    def first_scale(self) -> float:
        """The scale of the first stage and the detector; one clip is learned in fewer steps."""
        is_shortened = self.is_propagated and "train.iterations" not in self.recipe.options
        return float(self.recipe.cfg["propagation_ratio"]) if is_shortened else 1

    @property
    def is_fixed(self) -> bool:
        """Whether the user has set the length of a training."""
        return any(key.endswith(LENGTH_OPTIONS) for key in self.recipe.options)

    @property
    def can_finetune(self) -> bool:
        """Whether the backbone may be trained, which the heads of folds would have to share."""
        return self.split and self.has_backbone and bool(self.recipe.cfg["finetuning_lr"])

    def iterations(self, part: str) -> int:
        """Return the steps of a part's config; 0 if it has none."""
        cfg = self.recipe.configs.get(part)
        return int(cfg["train"]["iterations"]) if cfg else 0

    def label_scale(self) -> int:
        """Return the scale of the second stage that the labels call for; it is 1 for ten."""
        count = 1 if self.is_propagated else self.num_labelled
        scale: float = 7 * (count / 100) ** 0.4 if self.split else (count / 10) ** 0.75
        return max(round(scale), 1)

    def default_scale(self) -> int:
        """Return the scale of the second stage without a budget."""
        if self.is_fixed:
            return 1
        return self.label_scale() * (GPU_FACTOR if select_device().type == "cuda" else 1)

    def default_stages(self) -> list[Stage]:
        """Return the stages without a budget; they depend on the kind of device, not its speed."""
        stages = [self.first(self.first_scale)]
        is_enough = self.covers_set
        if self.recipe.is_student and not self.is_propagated:
            is_enough = self.default_scale() == 1
        if not is_enough or self.recipe.cfg["adapt_only"]:
            stages.append(self.later(self.default_scale()))
        if self.can_finetune and select_device().type == "cuda" and not self.is_fixed:
            stages.append(self.finetuning(GPU_FINETUNING_EPOCHS * self.num_labelled))
        return stages

    def first(self, scale: float) -> Stage:
        """Return the stage on the labels alone."""
        # An initial model that is only adapted must still be itself when it makes pseudo-labels.
        scale *= ADAPTATION_SHARE if self.recipe.cfg["adapt_only"] else 1
        steps = self._pixel_iterations, self.iterations(FEATURES)
        iterations, head = (math.ceil(scale * count) for count in steps)
        return Stage(iterations, head, self._num_views(scale), lr_factor=self._lr_factor**2)

    def later(self, scale: float) -> Stage:
        """Return a stage on labels and pseudo-labels."""
        cfg, pixels = self.recipe.cfg, self.recipe.configs[PIXELS]["train"]
        factor = 2 ** sum(scale >= threshold for threshold in (4, 32, 128))
        # With many labels, the small network is far from having learned them after one stage.
        ratio = cfg["self_training_ratio"] * (1.5 if self.split and not self.is_fixed else 1)
        head = cfg["feature_self_training_ratio"] * self.iterations(FEATURES)
        # Without a backbone, a pseudo-label costs next to nothing.
        count = round(cfg["num_unlabelled"]) * (
            1 if self.has_backbone and not cfg["adapt_only"] else 2
        )
        share = ADAPTATION_SHARE if cfg["adapt_only"] else 1
        count = min(count, pixels["iterations"] * pixels["batch_size"])
        iterations = math.ceil(scale * ratio * self._pixel_iterations / factor)
        return Stage(
            iterations=min(iterations, MAX_ITERATIONS),  # a GPU may do more in a week
            head_iterations=min(math.ceil(scale * head / factor), MAX_ITERATIONS),
            num_views=self._num_views(share * max(scale, min(4 * scale, 1))),
            num_unlabelled=min(round(count * scale**0.5), max(count, MAX_UNLABELLED)),
            batch_factor=factor,
            lr_factor=self._lr_factor,
        )

    def finetuning(self, num_images: float) -> Stage:
        """Return a stage that trains the backbone on so many images."""
        factor = 1 if num_images < 30_000 else 3
        batch_size = factor * self.recipe.configs[FEATURES]["train"]["batch_size"]
        # the small network then follows its teacher, on as many images
        pixels = factor * self.recipe.configs[PIXELS]["train"]["batch_size"]
        return Stage(
            iterations=math.ceil(2 * num_images / pixels),
            head_iterations=math.ceil(num_images / batch_size),
            num_views=0,
            num_unlabelled=self.later(num_images / 1000).num_unlabelled,
            batch_factor=factor,
            finetune=True,
        )

    def detector_iterations(self, scale: float) -> int:
        """Return the steps of the detector."""
        return math.ceil(scale * self.iterations(DETECTOR))

    @property
    def _pixel_iterations(self) -> float:
        """The config's steps, or fewer on as many images if a larger batch was chosen for it."""
        is_larger = BATCH_KEY in self.recipe.derived
        return self.iterations(PIXELS) / (LARGE_BATCH_FACTOR if is_larger else 1)

    @property
    def _lr_factor(self) -> float:
        cfg = self.recipe.cfg
        return float(cfg["adaptation_lr_factor"]) if cfg["adapt_only"] else 1.0

    def _num_views(self, scale: float) -> int:
        head = self.recipe.configs.get(FEATURES)
        if head is None or not (base := head["model"].get("num_views")):
            return 0
        # A view costs as much as seven steps on it, so the steps grow faster than the views.
        count = min(round(base * scale**0.85), max(base, self.recipe.cfg["max_views"]))
        count = max(count, min(self.num_labelled, MIN_VIEWS))
        # each frame gets the same number
        return int(
            count - count % self.num_labelled if count > max(base, self.num_labelled) else count
        )
