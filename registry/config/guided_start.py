"""``train.teacher``: a method's encoder starts from the landmarks that another config discovers.

The key adds two stages before the run, which become ordinary init configs:

1. The teacher is trained on the run's frames, and on its prior.
2. In ``guided_start``, the run's own encoder and bottleneck learn the teacher's landmarks.

The run itself has only its own losses. Neither stage has its decoder, compositor or losses, so all
its ablations start from the same weights. ``origins.guided_start.KEY`` and ``origins.TEACHER.KEY``
set a key of one stage.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from registry.build import resolve
from registry.composition.inferences import NOTES_KEY, add_inferences, get_inferences, inference
from registry.composition.misfit import get_node
from registry.config import init_from
from registry.config.edits import Edit, walk
from registry.config.files import read_config
from registry.config.init_configs import Source, find_init_config
from registry.config.init_from import GUIDED_START, OPTION_PREFIX
from registry.config.locations import SHIPPED_CONFIG_DIR
from registry.config.options import select_variables
from registry.config.own_data import ROTATION_VARIABLE
from registry.config.schedules import rescale_schedules
from registry.errors import ConfigError, prefix_errors
from registry.framing import unwrap_node
from registry.image_size import RESIZE_ARGUMENTS, ImageSize, as_pair, as_size

STAGE_FILE = SHIPPED_CONFIG_DIR / "_base_" / f"{GUIDED_START}.py"
SHARED_VARIABLES = ("num_landmarks", "edges", ROTATION_VARIABLE)  # if the teacher has them too
# Of datasets/frames: they say how a method makes its items, not which frames there are.
ITEM_ARGUMENTS = ("pair", "pair_range", "id_sampling", "scene")
INPUT_KEYS = (  # of a run; its stages follow from these
    *("model", "data.train", "data.prior", "data.prior_size"),
    *("train.teacher", "train.init", "train.seed", "train.iterations"),
)
SCORED_SPLITS = ("fit", "val", "test", "optional")
MIN_FRAMES = 16  # of a shortened teacher

Config = dict[str, Any]


@dataclass(frozen=True, slots=True)
class GuidedStart:
    """Works out the two stages of one config.

    Attributes:
        resolve: ``resolve(source, options)`` returns the resolved config of a file or a config.
        folders: those of the config's files, in which the teacher is sought first.
        stored: the stage ``guided_start`` that a resolved config had; empty otherwise.
        options: those of the run.
        edit: the change that the options have made to it.
    """

    resolve: Callable[[Source, Mapping[str, Any]], Config]
    folders: Sequence[Path]
    stored: Mapping[str, Any]
    options: Mapping[str, Any]
    edit: Edit

    def add_to(self, cfg: Config, init_configs: Mapping[str, Config]) -> Config:
        """Name the stage in a config's ``train.init``, in place, and return its resolved config.

        Args:
            cfg: a config with a ``train.teacher``, after :func:`remove_start`.
            init_configs: its other init configs, by name.

        Raises:
            ConfigError: there is no such teacher, or the config has nothing that it could teach.
        """
        name = cfg["train"]["teacher"]
        if not all(get_node(cfg, key) for key in ("model.encoder", "model.bottleneck")):
            raise ConfigError("train.teacher needs a model with an encoder and a bottleneck.")
        if not get_node(cfg, "data.train"):
            raise ConfigError("train.teacher needs the frames of data.train.")
        stage_options, teacher_options = _split_options(self.options, name)
        scale = self._find_scale(cfg)
        with prefix_errors(f"train.teacher: {name}", ConfigError):
            teacher = self._resolve_teacher(cfg, name, teacher_options, scale)

        variables = {} if self.stored else select_variables(stage_options)
        stage_options = {k: v for k, v in stage_options.items() if k not in variables}
        stage = self._read_stage(teacher, variables, scale)
        _fill_stage(stage, cfg, teacher)
        stage["train"]["init"] = {"teacher": f"{name}:pipeline"}
        stage["origins"] = {name: teacher}
        init = cfg["train"].setdefault("init", {})
        for part, reference in init.items():
            if part.partition(".")[0] == "bottleneck":  # such as KeypointGAN's regressor
                stage["train"]["init"][part] = reference
                stage["model"]["train_bottleneck"] = False
                if (source := init_from.split_reference(reference)[0]) in init_configs:
                    stage["origins"][source] = init_configs[source]
        init["encoder"] = GUIDED_START
        if stage["model"].get("train_bottleneck", True):
            init["bottleneck"] = GUIDED_START
        with prefix_errors(f"train.teacher: {GUIDED_START}", ConfigError):
            return self.resolve(stage, stage_options)

    def _find_scale(self, cfg: Config) -> float:
        """Return the factor by which an option has shortened the run, so that a trial is quick."""
        before = get_node(self.edit.before, "train.iterations")
        after = cfg["train"].get("iterations")
        return min(after / before, 1.0) if before and after and before != after else 1.0

    def _resolve_teacher(
        self, cfg: Config, name: str, explicit: Mapping[str, Any], scale: float
    ) -> Config:
        source = get_node(self.stored, "origins", {}).get(name)
        source = source or find_init_config(name, self.folders)
        if source is None:
            raise ConfigError("there is no such config. Name one, such as discovery_teacher.")
        written = read_config(
            source, select_variables(explicit) if isinstance(source, Path) else {}
        )
        frames = _make_teacher_frames(cfg, written)
        options: dict[str, Any] = {}
        if isinstance(source, Path):
            variables = {key: cfg[key] for key in SHARED_VARIABLES if key in cfg}
            variables["image_size"] = frames.get("image_size")
            options = {k: v for k, v in variables.items() if k in written and v is not None}
            if written.get("keypoint_names") == "prior":
                options.pop("num_landmarks", None)
            options |= _follow_proportions(written["model"], frames.get("image_size"))
        key, own = "data.train", written.get("data", {}).get("train") or {}
        while "frame_dataset" in own:
            key, own = f"{key}.frame_dataset", own["frame_dataset"]
        options[key] = frames
        if get_node(written, "data.prior") and get_node(cfg, "data.prior"):
            options["data.prior"] = cfg["data"]["prior"]
            options["data.prior_size"] = cfg["data"].get("prior_size")
        options["train.seed"] = cfg["train"].get("seed", 0)
        if scale < 1:
            options["train.iterations"] = _shorten(written["train"]["iterations"], scale, 1)
            if size := written["data"].get("train_size"):
                options["data.train_size"] = min(_shorten(size, scale, MIN_FRAMES), size)
        explicit = {key: value for key, value in explicit.items() if key != "image_size"}
        teacher = self.resolve(source, options | explicit)  # with that size as enlarged above
        teacher["data"] = {k: v for k, v in teacher["data"].items() if k not in SCORED_SPLITS}
        teacher["train"].pop("evaluate_every", None)
        teacher.pop("evaluate", None)
        teacher.pop(NOTES_KEY, None)  # they would repeat those of the run
        return teacher

    def _read_stage(self, teacher: Config, variables: Config, scale: float) -> Config:
        if ROTATION_VARIABLE in teacher:
            variables = {ROTATION_VARIABLE: teacher[ROTATION_VARIABLE], **variables}
        stage = deepcopy(dict(self.stored)) if self.stored else read_config(STAGE_FILE, variables)
        before = {"train": dict(stage["train"])}
        stage["train"]["iterations"] = _shorten(stage["train"]["iterations"], scale, 1)
        rescale_schedules(stage, Edit(before, {}))
        return stage


def is_up_to_date(
    cfg: Config, saved: Mapping[str, Any], stored: Mapping[str, Any], options: Mapping[str, Any]
) -> bool:
    """Return whether a resolved config keeps its start, since nothing has changed that it needs.

    Args:
        cfg, saved: the config with and without its options and other data.
        stored: the stage that it had; empty if it had none, or is that of a package.
        options: these options.
    """
    is_changed = any(get_node(cfg, key) != get_node(saved, key) for key in INPUT_KEYS)
    if is_changed or without_start_options(options, cfg) != options:
        return False
    teacher = cfg["train"].get("teacher")
    if GUIDED_START not in init_from.get_init_mapping(cfg).values():
        return not teacher
    return bool(teacher) and (not stored or teacher in stored.get("origins", {}))


def remove_start(cfg: Config) -> None:
    """Take the stage out of a config's ``train.init``, in place, so that it is worked out again.

    An encoder that has other initial weights needs no teacher, which is then turned off.
    """
    train = cfg["train"]
    init = init_from.get_init_mapping(cfg)
    for part in [part for part, reference in init.items() if reference == GUIDED_START]:
        del train["init"][part]
    parts = {part.partition(".")[0] for part in init_from.get_init_mapping(cfg)}
    has_weights = parts & {"pipeline", "encoder"} or get_node(cfg, "model.backbone")
    # Data that only serve an evaluation have no frames to learn from.
    if train.get("teacher") and not get_node(cfg, "data.train") and get_node(cfg, "data.test"):
        train["teacher"] = None
    if train.get("teacher") and has_weights:
        train["teacher"] = None
        if not get_inferences(cfg, "teacher_dropped"):
            add_inferences(cfg, [inference("teacher_dropped", "train.teacher")])


def without_start_options(options: Mapping[str, Any], cfg: Config) -> dict[str, Any]:
    """Return the options of a run without those that address its teacher or its guided start."""
    if not (teacher := cfg["train"].get("teacher")):
        return dict(options)
    prefixes = tuple(f"{OPTION_PREFIX}{name}." for name in (GUIDED_START, teacher))
    return {key: value for key, value in options.items() if not key.startswith(prefixes)}


def _split_options(options: Mapping[str, Any], teacher: str) -> tuple[Config, Config]:
    """Return the options of the stage and those of the teacher, each under its own keys."""
    stage, own = f"{OPTION_PREFIX}{GUIDED_START}.", f"{OPTION_PREFIX}{teacher}."
    teacher_prefixes = {own: "", stage + own: "", f"{stage}model.teacher.": "model."}
    of_stage, of_teacher = {}, {}
    for key, value in options.items():
        if prefix := next((each for each in teacher_prefixes if key.startswith(each)), None):
            of_teacher[teacher_prefixes[prefix] + key.removeprefix(prefix)] = value
        elif key.startswith(stage):
            of_stage[key.removeprefix(stage)] = value
    return of_stage, of_teacher


def _make_teacher_frames(cfg: Config, teacher: Config) -> Config:
    """Return the dataset of a run's frames, as a teacher reads them.

    They are enlarged by a whole factor, so that they are padded or cropped exactly as the run's.
    """
    frames = deepcopy(dict(unwrap_node(cfg["data"]["train"])))
    theirs = unwrap_node(get_node(teacher, "data.train"))
    if frames["type"] == "datasets/frames":
        frames = {key: value for key, value in frames.items() if key not in ITEM_ARGUMENTS}
        frames["pair"] = "same"
    if frames["type"] == theirs.get("type") and not get_node(teacher, "data.train.frame_dataset"):
        frames.pop("pair", None)
        frames |= {key: theirs[key] for key in ITEM_ARGUMENTS if key in theirs}
    if frames.get("image_size") and theirs.get("image_size"):
        height, width = as_pair(frames["image_size"])
        factor = math.ceil(min(as_pair(theirs["image_size"])) / min(height, width))
        frames["image_size"] = _as_json_size(factor * height, factor * width)
    return frames


def _follow_proportions(model: Config, size: ImageSize | None) -> Config:
    """Return the options by which a teacher's square maps get the proportions of oblong frames."""
    sides = {
        key: side
        for key, side in walk(model, "model.")
        if key.rpartition(".")[2] in RESIZE_ARGUMENTS and isinstance(side, int)
    }
    height, width = as_pair(size or 1)
    if height == width or not sides:
        return {}
    coarsest = min(sides.values())  # the others are multiples of it, by the size of a patch
    rows, columns = (side // math.gcd(height, width) for side in (height, width))
    repeats = max(round(coarsest / math.sqrt(rows * columns)), 1)
    return {
        key: [side // coarsest * repeats * count for count in (rows, columns)]
        for key, side in sides.items()
    }


def _fill_stage(stage: Config, cfg: Config, teacher: Config) -> None:
    """Give the stage the parts of a run, and the model and the frames of its teacher, in place."""
    own = cfg["model"]
    size = unwrap_node(cfg["data"]["train"]).get("image_size") or cfg.get("image_size")
    model = {"type": stage["model"]["type"], "teacher": teacher["model"]}
    model["input_size"] = own.get("working_size") or size
    model |= {part: own[part] for part in ("encoder", "bottleneck")}
    if _reads_pose_image(own["bottleneck"]) and own.get("rasterizer"):
        model["rasterizer"] = own["rasterizer"]
    stage["model"] = deepcopy(model)

    # the teacher's own items, on which it is most accurate and has cached its features
    stage["data"] |= {key: deepcopy(teacher["data"].get(key)) for key in ("train", "train_size")}
    if "workers" in cfg["data"]:
        stage["data"]["workers"] = cfg["data"]["workers"]
    for transform in stage["data"].get("transforms", ()):
        if "flip_pairs" in transform:  # landmarks without sides cannot be mirrored
            transform["flip_pairs"] = teacher.get("flip_pairs", [])
    stage["train"]["seed"] = cfg["train"].get("seed", 0)
    stage["image_size"] = unwrap_node(stage["data"]["train"]).get("image_size") or size
    stage |= {key: cfg[key] for key in ("num_landmarks", "plugins") if key in cfg}


def _reads_pose_image(bottleneck: Mapping[str, Any]) -> bool:
    ports = getattr(resolve(bottleneck["type"], "model.bottleneck"), "reads", ())
    return any(getattr(port, "channels", None) == 1 for port in ports)


def _shorten(count: int, scale: float, least: int) -> int:
    return max(round(count * scale), least)


def _as_json_size(height: int, width: int) -> int | list[int]:
    size = as_size((height, width))
    return list(size) if isinstance(size, tuple) else size
