"""The schemas of a package's JSON files, and checks of their values.

References to pretrained backbones, whose weights a package leaves on the Hub, are the ``backbones``
of a config.json of format 2. The tensors below a reference's prefix that ``model.safetensors``
lacks are those of the referenced file. This module needs no torch.
"""

import math
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from zoo.errors import FormatTooNewError, IntegrityError, PublishRefusedError
from zoo.package.strict_json import (
    NULL,
    NUMBER,
    TEXT,
    Rule,
    matching,
    one_of,
    parse_json,
    validate_schema,
    within,
)

LIBRARY_VERSION = "0.11.0"  # the version in pyproject.toml
FORMAT = "keypoint-zoo"
FORMAT_VERSION = 1
# of a config.json with ``backbones``; other packages stay readable for libraries without them
BACKBONES_FORMAT_VERSION = 2

MAX_INTEGER = 1 << 14  # for integers in an architecture: channels, landmarks, levels
MAX_IMAGE_SIZE = 4096  # pixels, of a model's input
MAX_CROP = 8192  # pixels, of a crop of the original image
MAX_KEYPOINTS = 4096
MAX_BACKBONES = 8
MAX_BACKBONE_BYTES = 1 << 35
MAX_IMAGE_STATISTIC = 1000  # for statistics of the training images, which are typically below 2


TASK = one_of(
    "keypoint-detection", "motion-transfer", "forecasting", "pose-regression", "object-detection"
)
REPO_NAME_PART = r"\w(?:[\w.-]{0,94}\w)?"
REPO_ID = matching(rf"(?!.*(?:--|\.\.)){REPO_NAME_PART}/{REPO_NAME_PART}", "owner/name")
COMMIT = matching("[0-9a-f]{40}", "a full commit")
SHA256 = matching("[0-9a-f]{64}", "64 hexadecimal digits")
# what this library implements; other values need another version
PREPROCESS = {
    "resize": "area then bilinear",
    "antialias": True,
    "color": "RGB",
    "range": [0, 1],
    "mean": None,
    "std": None,
    "layout": "NCHW",
}
COORDINATES = {
    "frame": "normalised",
    "order": "xy",
    "pixel_centre": "(2i+1)/S-1",
    "align_corners": False,
}


def _is_image_size(size: Any) -> bool:
    sides = size if isinstance(size, list) else [size, size]
    return size is None or [type(s) is int and 1 <= s <= MAX_IMAGE_SIZE for s in sides] == [1, 1]


def _is_crop(crop: list[int]) -> bool:
    has_offsets = len(crop) == 4 and all(0 <= offset <= MAX_INTEGER for offset in crop[:2])
    return has_offsets and all(0 < side <= MAX_CROP for side in crop[2:])


def _is_background(value: str | list[Any]) -> bool:
    return value == "stored" or [type(v) is int and 0 <= v <= 255 for v in value] == [1, 1, 1]


# The schemas; see validate_schema for the notation.
BACKBONE_SCHEMA = {  # its texts become URLs, and paths in the cache
    "part": matching(r"[\w.]{1,200}", "a dotted path"),
    "prefix": matching(r"[\w.]{1,200}\.", "a dotted path that ends with a dot"),
    "parameters": within(0, MAX_BACKBONE_BYTES),
    "repo_id": REPO_ID,
    "revision": COMMIT,
    "filename": matching(r"\w[\w-]{0,99}\.safetensors", "NAME.safetensors"),
    "size": within(1, MAX_BACKBONE_BYTES),
    "sha256": SHA256,
}
SUBJECT_CLASS = Rule(TEXT, re.compile(r"[\w .,@+-]+").fullmatch, "the name of a class")
SUBJECT_WORDS = Rule(TEXT, re.compile(r"[\w .,@+;-]+").fullmatch, "classes, numbers or a place")
QUANTILES = Rule(
    [NUMBER],
    lambda q: len(q) == 5 and q == sorted(q) and 0 <= q[0] <= q[-1] <= MAX_IMAGE_STATISTIC,
    f"5 ascending numbers in 0 ... {MAX_IMAGE_STATISTIC}",
)
STATISTICS_SCHEMA = {  # of the training images; names unknown to this version are allowed
    "images": within(1, 1 << 40),
    "quantiles": Rule(
        {"*": QUANTILES},
        lambda names: len(names) <= 16 and all(re.fullmatch("[a-z][a-z_]{0,39}", n) for n in names),
        "at most 16 names, in lower-case letters",
    ),
    "room?": Rule(
        (*NUMBER, NULL),
        lambda room: 0 <= (room or 0) <= MAX_IMAGE_STATISTIC,
        f"in 0 ... {MAX_IMAGE_STATISTIC}",
    ),
}
PAIR = Rule([int], lambda pair: len(pair) == len(set(pair)) == 2, "two different keypoints")
KEYPOINT_NAME = Rule(
    TEXT, lambda name: 0 < len(name) <= 64 and name.isprintable(), "1 to 64 printable characters"
)
CONFIG_SCHEMA = {
    "format": one_of(FORMAT),
    "min_library": TEXT,
    "name": TEXT,
    "task": TASK,
    "format_version": int,
    "architecture": {"type": TEXT, "version": int, "args": {"*": object}},
    "components": {"*": {"type": TEXT, "prefix": TEXT, "parameters": int}},
    "plugins": [{"component": TEXT, "distribution": TEXT, "requires": TEXT}],
    "preprocess": {
        **{key: one_of(value) for key, value in PREPROCESS.items()},
        "image_size": Rule(object, _is_image_size, f"one or two sides in 1 ... {MAX_IMAGE_SIZE}"),
        "fit": one_of("stretch", "pad", "crop"),
        "crop?": Rule([int], _is_crop, f"left, top, and two sides in 1 ... {MAX_CROP}"),
        "frame_size?": Rule([int], lambda s: len(s) == 2 and min(s) > 0, "[width, height]"),
        "padding?": one_of("black", "edge"),
        "square?": bool,
        "background?": Rule((str, list), _is_background, "'stored', or [R, G, B] in 0 ... 255"),
        "finder?": dict,
        "crop_size?": within(1, MAX_CROP),
        "subject?": {"classes?": [SUBJECT_CLASS], "choice?": SUBJECT_WORDS},
        "frames": within(1, MAX_INTEGER),
    },
    "keypoints": {
        "count": within(0, MAX_KEYPOINTS),
        "names": [KEYPOINT_NAME],
        "semantics": one_of("discovered", "annotated"),
        "groups": {"*": [int]},
        "edges": [PAIR],
        "flip_pairs": [PAIR],
    },
    "coordinates": {**{key: one_of(value) for key, value in COORDINATES.items()}, "extras": [TEXT]},
    "usual?": STATISTICS_SCHEMA,
    "weights": {
        "model.safetensors": {
            "role": TEXT,
            "tensors": int,
            "parameters": int,
            "dtype": TEXT,
            "flops": (int, NULL),
        }
    },
    "backbones?": [BACKBONE_SCHEMA],
    "training": {"*": object},
}
RESULT_SCHEMA = {
    **dict.fromkeys(("task", "protocol", "metric", "unit"), Rule(TEXT, str.strip, "filled in")),
    **dict.fromkeys(("definition", "crop", "date", "library", "command"), TEXT),
    "origin": one_of("ours", "reported-by-paper", "third-party"),
    "dataset": {"id": TEXT, "name": TEXT, "split": (str, NULL)},
    "higher_is_better": (bool, NULL),
    "value": Rule(NUMBER, math.isfinite, "finite"),
    "interval": ([NUMBER], NULL),
    "n": (int, NULL),
    "baselines": {"*": (*NUMBER, NULL)},
}
EVALUATION_SCHEMA = {"format_version": int, "results": [RESULT_SCHEMA]}
MANIFEST_SCHEMA = {
    "format_version": int,
    "name": TEXT,
    "files": {"*": {"size": int, "sha256": TEXT}},
}
UPGRADE_HINT = "Run pip install . in a newer checkout of keypoint-zoo, or pin an older revision."


def check_version(document: Any, where: str, latest: int = FORMAT_VERSION) -> None:
    """Refuse files of a later format than ``latest``, and files without a format."""
    version = document.get("format_version") if isinstance(document, dict) else None
    if isinstance(version, int) and version > latest:
        min_library = document.get("min_library")
        is_version = isinstance(min_library, str) and _parse_version(min_library)
        requirement = f", and it needs >= {min_library}" if is_version else ""
        raise FormatTooNewError(
            f"{where} has format {version}; this version ({LIBRARY_VERSION}) "
            f"reads up to {latest}"
            f"{requirement}. {UPGRADE_HINT}"
        )
    if version not in (known := range(FORMAT_VERSION, latest + 1)):
        expected = " or ".join(map(str, known))
        raise IntegrityError(f"{where}: format_version must be {expected}, not {version!r}.")


def parse_config(data: bytes, where: str) -> dict[str, Any]:
    """Return the checked content of a config.json, with today's keys.

    Raises:
        FormatTooNewError: it needs a later release, whose keys this one may not know.
        IntegrityError: anything else is wrong.
    """
    config: dict[str, Any] = parse_json(data, file := f"{where}: config.json")
    check_version(config, where, BACKBONES_FORMAT_VERSION)
    needed = config.get("min_library")
    if isinstance(needed, str) and _parse_version(needed) > _parse_version(LIBRARY_VERSION):
        raise FormatTooNewError(
            f"{file}: it needs keypoint-zoo >= {needed}, but this is {LIBRARY_VERSION}. "
            f"{UPGRADE_HINT}"
        )
    try:
        validate_schema(config, CONFIG_SCHEMA, file)
    except IntegrityError:  # only now, since importing registry loads mmengine
        from registry.migrations.configs import migrate_package_config

        validate_schema(config := migrate_package_config(config), CONFIG_SCHEMA, file)
    check_name(config["name"], file)
    _check_integer_limits(config["architecture"]["args"], f"{file}: architecture")
    _check_relations(config, file)
    return config


def describe_input(size: int | list[int]) -> str:
    """Return the ``image_size`` of a config.json in words."""
    if isinstance(size, int):
        return f"{size} x {size} pixels"
    return f"{size[0]} x {size[1]} pixels (height x width)"


def check_conditions(where: str, conditions: Mapping[str, bool]) -> None:
    """Raise an ``IntegrityError`` with the first message whose condition is false."""
    for message, satisfied in conditions.items():
        if not satisfied:
            raise IntegrityError(f"{where}: {message}.")


def check_name(name: str, where: str) -> None:
    """Refuse names other than lower-case words joined by hyphens."""
    if not re.fullmatch(r"[a-z0-9][a-z0-9.-]{0,95}", name):
        raise IntegrityError(
            f"{where}: {name[:80]!r} cannot be the name of an entry. Use lower-case letters, "
            "digits, '-' and '.'."
        )


def to_entry_name(text: str) -> str:
    """Return the name of a repository or a folder in the spelling of entries."""
    return text.rpartition("/")[2].replace("_", "-").lstrip("-").lower()


def is_repo_id(text: str) -> bool:
    """Return whether ``text`` is an ``owner/name`` that the Hub allows.

    Example:
        >>> is_repo_id("lab/factorized-bbc"), is_repo_id("factorized-bbc"), is_repo_id("a/../b")
        (True, False, False)
    """
    return bool(REPO_ID.test(text))


def get_license(card: str) -> str | None:
    r"""Return the licence named in the front matter of a card.

    Example:
        >>> get_license("---\nlicense: apache-2.0\n---\n# A model")
        'apache-2.0'
    """
    card = card.lstrip("\ufeff").lstrip().replace("\r\n", "\n")
    front_matter = card.split("\n---", 1)[0] if card.startswith("---\n") else ""
    match = re.search(r"^license: *[\"']?([^\s\"']+)", front_matter, re.MULTILINE)
    return match[1] if match else None


def check_license(license: Any, has_text: bool, where: str) -> None:
    """Check that weights have a licence that the Hub knows, or one whose text is included.

    Args:
        license: the Hub's identifier: ``apache-2.0``, ``other`` ...
        has_text: whether the package has the text, LICENSE.
        where: prefix of error messages.

    Raises:
        PublishRefusedError: they do not; the message says what to give.
    """
    if not isinstance(license, str) or not re.fullmatch(r"[a-z0-9][a-z0-9.-]*", license):
        problem = f"cannot be {license!r}" if license else "is missing"
        raise PublishRefusedError(
            f"{where}: the licence of the weights {problem}. Give --license (license in Python) "
            "with an identifier of the Hub in lower case, such as apache-2.0, or with other."
        )
    if license == "other" and not has_text:
        raise PublishRefusedError(
            f"{where}: license 'other' needs a LICENSE file in the package. Give --license-text "
            "FILE (license_text in Python)."
        )


def _check_relations(config: Mapping[str, Any], where: str) -> None:
    """Check those values of a config.json that must agree with others."""
    keypoints, backbones = config["keypoints"], config.get("backbones", [])
    count, names = keypoints["count"], keypoints["names"]
    flipped = [k for pair in keypoints["flip_pairs"] for k in pair]
    groups = (*keypoints["edges"], flipped, *keypoints["groups"].values())
    in_range = all(0 <= k < count for group in groups for k in group)
    has_format = bool(backbones) == (config["format_version"] == BACKBONES_FORMAT_VERSION)
    prefixes = {row["prefix"] for row in backbones}
    conditions = {
        f"keypoints: names must be {count} different names": len(names) == count == len(set(names)),
        f"keypoints: edges, flip_pairs and groups must be in 0 ... {count - 1}": in_range,
        "keypoints: a keypoint is in two flip_pairs": len(flipped) == len(set(flipped)),
        f"backbones: format {BACKBONES_FORMAT_VERSION} must have them, and no other": has_format,
        f"backbones: there must be at most {MAX_BACKBONES}": len(backbones) <= MAX_BACKBONES,
        "backbones: two have the same prefix": len(prefixes) == len(backbones),
        "backbones: too many parameters": all(b["parameters"] <= b["size"] for b in backbones),
    }
    check_conditions(where, conditions)


def check_evaluation(evaluation: Any, where: str) -> None:
    """Check the table of results."""
    where = f"{where}: evaluation.json"
    check_version(evaluation, where)
    validate_schema(evaluation, EVALUATION_SCHEMA, where)


def _check_integer_limits(node: Any, where: str, limit: int = MAX_INTEGER) -> None:
    """Refuse numbers that could make a constructor loop or allocate endlessly."""
    if isinstance(node, dict):
        for key, value in node.items():
            _check_integer_limits(
                value, f"{where}.{key}", MAX_IMAGE_SIZE if key == "image_size" else limit
            )
    elif isinstance(node, list):
        for value in node:
            _check_integer_limits(value, where, limit)
    elif isinstance(node, int) and abs(node) > limit:
        raise IntegrityError(f"{where} must be at most {limit}, not {str(node)[:20]}.")


def _parse_version(version: str) -> tuple[int, ...]:
    """Return the release numbers of a version: (0, 1, 0); empty if it is not valid."""
    match = re.match(r"\d{1,9}(\.\d{1,9})*", version)
    return tuple(map(int, match[0].split("."))) if match else ()


@dataclass(frozen=True, slots=True)
class BackboneReference:
    """A safetensors file on the Hub, and the part of a model that takes its weights from it."""

    part: str  # dotted path of the component in the model
    prefix: str  # of its state-dict keys, before timm's names
    parameters: int  # how many of the model's parameters come from the file
    repo_id: str
    revision: str  # a full commit
    filename: str
    size: int  # of the file, in bytes
    sha256: str

    @property
    def source(self) -> str:
        """The file, as messages name it: ``owner/name@commit/filename``."""
        return f"{self.repo_id}@{self.revision[:8]}/{self.filename}"


def get_references(config: Mapping[str, Any]) -> list[BackboneReference]:
    """Return the references of a checked config.json; none if the package holds all weights."""
    return [BackboneReference(**row) for row in config.get("backbones", ())]


def backbone_sizes(config: Mapping[str, Any]) -> dict[str, int]:
    """Return file on the Hub -> bytes, for the references of a checked config.json."""
    return {reference.source: reference.size for reference in get_references(config)}


def count_parameters(config: Mapping[str, Any]) -> int:
    """Return the number of parameters of a package's model, referenced ones included."""
    stored: int = config["weights"]["model.safetensors"]["parameters"]
    return stored + sum(reference.parameters for reference in get_references(config))
