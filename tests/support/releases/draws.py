"""Draw a project and a user's changes to it, from the parts that the running release has."""

from dataclasses import replace
from random import Random

import registry
from tests.support.journey.choices import draw_journey
from tests.support.journey.methods import METHODS
from tests.support.journey.project import write_project
from tests.support.releases import projects
from tests.support.releases.plugin import get_role
from tests.support.releases.projects import iter_parts, with_options
from tests.support.releases.subclasses import get_parameters, write_subclass
from zoo.package.schema import LIBRARY_VERSION

# argument -> its value for a new part, which would have the size and the weights of its paper
TINY_ARGUMENTS = {
    "width": 4,
    "max_width": 16,
    "stacks": 1,
    "blocks": 1,
    "weights": "random",
    "name": "test_resnet",
    "encoder": {"type": "encoders/light_unet", "width": 4, "levels": 1},
}
# A subclass leaves these to the loader.
SIZE_SUFFIXES = ("channels", "features", "image_size", "num_landmarks")
TRAINING_OPTIONS = [
    {"train.betas": (0.8, 0.9)},
    {"train.weight_decay": 0.01},
    {"train.clip": 0.1},
    {"train.ema": 0.5},
    {"train.seed": 3},
    {"train.lr_factors": ((0, 1.0), (2, 0.5))},
    {"optim_wrapper.optimizer": {"type": "SGD", "momentum": 0.9}},
    {"data.views": 1},
]
# A release that predicts wrongly is no reference. test_programs_of_0_7.py checks these runs.
MISREAD_DATASETS = {"0.8.0": ("four margins as crop", "twice the image_size")}
STAGED_METHODS = ("forecast", "keypointgan")
# for a journey whose training set is replaced
PLAIN_FRAMES = {"layout": "folder", "framing": "stretch", "transparent": None}
# the methods whose losses need nothing but a pair of frames
PAIR_METHODS = ("detector", "imm", "fomm", "own with noise", "own renderer")


def list_parts():
    return {name for role in registry.ROLES.values() for name in role.built_in()}


def draw_project(seed, later_parts):
    """Write a project into the current folder, and return it with the words that describe it.

    Args:
        seed: decides all choices.
        later_parts: the names of the later release, one of which a user's class may have taken.
    """
    random = Random(seed)
    project, description = random.choice(STARTS)(random)
    project = with_options(project, {"train.panels_every": 0})
    descriptions = [description]
    for change in random.choice(CHANGES):
        cfg = registry.load_config(project.config, project.options)
        if change is subclass_part:
            options, description = subclass_part(random, cfg, later_parts)
        else:
            options = change(random, cfg)
            description = str(options)
        project = apply_change(project, options)
        descriptions.append(description)
    return project, ", ".join(descriptions)


def apply_change(project, options):
    """Return a project with further options, and without those for the parts that they replace."""
    replaced = tuple(key.removesuffix(".type") + "." for key in options)
    kept = {key: value for key, value in project.options.items() if not key.startswith(replaced)}
    return replace(project, options=kept | options)


def start_journey(random):
    journey = _draw_journey(random)
    return write_project(journey), repr(journey)


def start_paper(random):
    config = random.choice(list(projects.PAPERS))
    return projects.write_paper_project(config), config


def start_with_own_dataset(random):
    method = random.choice(PAIR_METHODS)
    journey = _draw_journey(random, method=method, **PLAIN_FRAMES)
    misread = MISREAD_DATASETS.get(LIBRARY_VERSION, ())
    name = random.choice([name for name in projects.OWN_DATASETS if name not in misread])
    project = projects.with_own_dataset(write_project(journey), name)
    return project, f"{journey}, own dataset: {name}"


def start_with_cropped_set(random):
    journey = _draw_journey(random, **PLAIN_FRAMES)
    camera = random.choice(list(projects.CAMERA_SPEEDS))
    key = METHODS[journey.method].frames
    project = projects.with_cropped_set(write_project(journey), key, camera)
    return project, f"{journey}, cropped set of a {camera} camera"


def _draw_journey(random, **choices):
    journey = replace(draw_journey(random), has_test_set=True, **choices)
    if LIBRARY_VERSION == "0.7.0":
        return _without_announced_changes(_within_limits_of_0_7(journey))
    return journey


def _within_limits_of_0_7(journey):
    """It has no finders, and cannot publish an oblong model that has measured its images."""
    if journey.layout == "prepared by a finder":
        journey = replace(journey, layout="prepared")
    if journey.shape != "square":
        journey = replace(journey, measures_images=False)
    return journey


def _without_announced_changes(journey):
    """Leave out what the changelog of 0.8.0 asks users to predict or to train again."""
    # The training set now decides how frames are made, where the test set did.
    journey = replace(journey, frames_test_set=True)
    # A prepared set's own fit now counts, and a prior or a first stage is framed like the clips.
    if journey.is_prepared or journey.method in STAGED_METHODS:
        journey = replace(journey, framing="stretch")
    # A child's parts now reach its first stage.
    if journey.method in STAGED_METHODS:
        journey = replace(journey, swaps_in_child=False)
    return journey


def swap_part(random, cfg):
    key, part = _draw_part(random, cfg["model"], "model")
    return _swap(key, _draw_alternative(random, part))


def swap_loss(random, cfg):
    key, part = _draw_part(random, cfg["losses"], "losses")
    return {key: _draw_alternative(random, part)}


def remove_loss(random, cfg):
    return {f"losses.{random.choice(list(cfg['losses']))}": None}


def swap_transform_or_warp(random, cfg):
    key, part = _draw_part(random, cfg["data"].get("transforms"), "data.transforms")
    return _swap(key, _draw_alternative(random, part))


def remove_transform(random, cfg):
    transforms = list(cfg["data"].get("transforms", ()))
    transforms.remove(_choose(random, transforms))
    return {"data.transforms": transforms}


def change_argument(random, cfg):
    """Halve a number or invert a flag, of any part, loss, transform or warp."""
    parts = [*iter_parts(cfg["model"], "model"), *iter_parts(cfg["losses"], "losses")]
    parts += iter_parts(cfg["data"].get("transforms"), "data.transforms")
    options = []
    for key, part in parts:
        for name, value in _get_arguments(part).items():
            if isinstance(value, bool):
                options.append({f"{key}.{name}": not value})
            elif isinstance(value, float):
                options.append({f"{key}.{name}": value / 2})
    return _choose(random, options)


def change_training(random, cfg):
    return random.choice(TRAINING_OPTIONS)


def subclass_part(random, cfg, later_parts):
    """Write a subclass of a part or of an alternative; return its options and its description."""
    section = random.choice(["model", "model", "model", "losses"])
    key, part = _draw_part(random, cfg[section], section)
    part = random.choice([part, _draw_alternative(random, part)])
    base = part["type"]
    share = random.choice([0.5, 1])
    fixed = {
        name: value
        for name, value in _get_arguments(part).items()
        if isinstance(value, (int, float, str))
        and not name.endswith(SIZE_SUFFIXES)
        and random.random() < share
    }
    works_in_place = key.endswith(".encoder") and random.choice([False, True])
    goes_by_class_name = random.choice([False, True])
    class_name = _draw_class_name(random, get_role(base), later_parts)
    name = write_subclass(base, class_name, fixed, works_in_place)

    arguments = {argument: value for argument, value in part.items() if argument not in fixed}
    options = _swap(key, arguments | {"type": class_name if goes_by_class_name else name})
    # Views may share their pixels. 0.8.0 changes these twice, so it is no reference.
    if works_in_place and LIBRARY_VERSION != "0.8.0":
        options["data.views"] = 1
    return options, f"{options}, a subclass of {base} with {fixed=}, {works_in_place=}"


def _draw_class_name(random, role, later_parts):
    """Prefer a name that is free now, and that the later release gives to a part of its own."""
    added = sorted(name for name in later_parts - list_parts() if name.startswith(f"{role.name}/"))
    if not added:
        return "Subclass"
    return random.choice(added).partition("/")[2].title().replace("_", "")


def _draw_part(random, node, key):
    parts = [each for each in iter_parts(node, key) if not each[1]["type"].startswith("pipelines/")]
    return _choose(random, parts)


def _draw_alternative(random, part):
    names = set(get_role(part["type"]).built_in()) - {part["type"]}
    name = _choose(random, sorted(names))
    parameters = get_parameters(name)
    return {"type": name} | {
        key: value for key, value in TINY_ARGUMENTS.items() if key in parameters
    }


def _get_arguments(part):
    parameters = get_parameters(part["type"])
    return {name: part.get(name, each.default) for name, each in parameters.items()}


def _swap(key, part):
    """Return one option for each argument, so that the part inherits all others."""
    return {f"{key}.{name}": value for name, value in part.items()}


def _choose(random, candidates):
    if not candidates:
        raise registry.ConfigError("the config has nothing to change in this way")
    return random.choice(candidates)


# One that is repeated is drawn more often.
STARTS = [*[start_journey] * 4, *[start_paper] * 3, start_with_own_dataset, start_with_cropped_set]
CHANGES = [
    [],
    *[[swap_part]] * 6,
    *[[subclass_part]] * 4,
    *[[swap_loss]] * 2,
    *[[swap_transform_or_warp]] * 2,
    [remove_loss],
    [remove_transform],
    [change_argument],
    [change_training],
    [swap_part, change_argument],
    [swap_part, change_training],
]
