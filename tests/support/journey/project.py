"""Write a journey's data and config into the current folder, as its user would."""

from dataclasses import dataclass
from pathlib import Path

from tests.support.journey.choices import FRAMINGS, LAYOUTS, SHAPES
from tests.support.journey.methods import METHODS, SHORT_TRAINING, SWAPS
from tests.support.journey.recordings import make_frames, write_images, write_points


@dataclass(frozen=True)
class Project:
    """The arguments of a training, its recordings, and their frames as image files."""

    config: str | Path
    options: dict
    recordings: list[Path]
    images: list[Path]


def write_project(journey):
    """Write all files, and return what the commands are given."""
    method = METHODS[journey.method]
    frames = make_frames(seed=0, transparent=journey.transparent)
    framing = dict(FRAMINGS[journey.framing])
    data = LAYOUTS[journey.layout](frames, framing.get("fit", "stretch"))
    if journey.is_prepared:
        framing.pop("fit", None)
    write_points("poses.csv", journey.num_landmarks)

    options = SHORT_TRAINING | method.options
    options["image_size"] = SHAPES[journey.shape]
    options["num_landmarks"] = journey.num_landmarks
    options["train.measure_images"] = journey.measures_images
    options |= _below(method.frames, {"root": data, **framing})
    test_arguments = _write_test_set(journey)
    for key in method.test_frames:
        options |= _below(key, test_arguments)

    config = method.config
    if journey.swap:
        slot, part = SWAPS[journey.swap]
        key = f"{method.parts}.{slot}"
        # What made the old part tiny does not apply to the new one.
        options = {name: value for name, value in options.items() if not name.startswith(key)}
        if journey.swaps_in_child:
            config = _write_child(config, key, part)
        else:
            options |= _below(key, part)
    clips = sorted(path for path in Path(data).glob("*") if path.is_dir())
    recordings = clips if journey.layout == "clips" else [Path(data)]
    return Project(config, options, recordings, write_images(frames, "images"))


def _write_test_set(journey):
    """Write labelled frames if the journey has any, and return the arguments of their dataset."""
    arguments = dict(FRAMINGS[journey.framing]) if journey.frames_test_set else {}
    if journey.has_test_set:
        write_images(make_frames(seed=1, transparent=journey.transparent), "labelled")
        write_points("labels.csv", journey.num_landmarks)
        arguments |= {"root": "labelled", "annotations": "labels.csv"}
    return arguments


def _write_child(base, key, value):
    """Write a config that differs from ``base`` in one dotted key, and return its file."""
    section, *names = key.split(".")
    for name in reversed(names):
        value = {name: value}
    Path("child.py").write_text(f"_base_ = {str(base)!r}\n{section} = {value!r}\n")
    return "child.py"


def _below(key, arguments):
    return {f"{key}.{name}": value for name, value in arguments.items()}
