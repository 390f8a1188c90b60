"""The schemas of a package's JSON files, and checks of their values."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from typing import Any

from zoo.errors import FormatTooNewError, IntegrityError, PublishRefusedError
from zoo.package.strict_json import NULL, NUMBER, TEXT, parse_json, validate_schema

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

TASKS = (
    "keypoint-detection",
    "motion-transfer",
    "forecasting",
    "pose-regression",
    "object-detection",
)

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

# The schemas; see validate_schema for the notation.
BACKBONE_SCHEMA = {
    **dict.fromkeys(("part", "prefix", "repo_id", "revision", "filename", "sha256"), TEXT),
    **dict.fromkeys(("parameters", "size"), int),
}
CONFIG_SCHEMA = {
    **dict.fromkeys(("format", "min_library", "name", "task"), TEXT),
    "format_version": int,
    "architecture": {"type": TEXT, "version": int, "args": {"*": object}},
    "components": {"*": {"type": TEXT, "prefix": TEXT, "parameters": int}},
    "plugins": [{"component": TEXT, "distribution": TEXT, "requires": TEXT}],
    "preprocess": {
        **dict.fromkeys(PREPROCESS, object),
        "image_size": (int, list, NULL),
        "fit": TEXT,
        "crop?": [int],
        "frame_size?": [int],
        "padding?": TEXT,
        "square?": bool,
        "background?": (str, list),
        "finder?": dict,
        "crop_size?": int,
        "subject?": {"classes?": [TEXT], "choice?": TEXT},
        "frames": int,
    },
    "keypoints": {
        "count": int,
        "names": [TEXT],
        "semantics": TEXT,
        "groups": {"*": [int]},
        "edges": [[int]],
        "flip_pairs": [[int]],
    },
    "coordinates": {**dict.fromkeys(COORDINATES, object), "extras": [TEXT]},
    "usual?": {"images": int, "quantiles": {"*": [NUMBER]}, "room?": (*NUMBER, NULL)},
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
    **dict.fromkeys(("task", "protocol", "metric", "unit", "definition", "crop"), TEXT),
    **dict.fromkeys(("origin", "date", "library", "command"), TEXT),
    "dataset": {"id": TEXT, "name": TEXT, "split": (str, NULL)},
    "higher_is_better": (bool, NULL),
    "value": NUMBER,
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
FIT_MODES = ("stretch", "pad", "crop")
PADDINGS = ("black", "edge")
SEMANTICS = ("discovered", "annotated")
ORIGINS = ("ours", "reported-by-paper", "third-party")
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
    _check_config(config, file)
    return config


def _check_config(config: Mapping[str, Any], where: str) -> None:
    """Check the values of a config.json whose keys and types are right."""
    if config["format"] != FORMAT:
        raise IntegrityError(f"{where}: format must be '{FORMAT}', not {config['format']!r}.")
    check_name(config["name"], where)
    if config["task"] not in TASKS:
        raise IntegrityError(f"{where}: task {config['task']!r} must be one of {', '.join(TASKS)}.")
    _check_integer_limits(config["architecture"]["args"], f"{where}: architecture")
    for section, supported in (("preprocess", PREPROCESS), ("coordinates", COORDINATES)):
        for key, value in supported.items():
            if config[section][key] != value:
                raise IntegrityError(
                    f"{where}: {section}.{key} is {str(config[section][key])[:60]!r}; this version "
                    f"supports only {value!r}."
                )
    preprocess = config["preprocess"]
    size, crop = preprocess["image_size"], preprocess.get("crop", (0, 0, 1, 1))
    sides = size if isinstance(size, list) else [size, size]
    if size is not None and [type(side) for side in sides] != [int, int]:
        raise IntegrityError(f"{where}: preprocess: image_size must be a side, or [height, width].")
    crop_ok = (
        len(crop) == 4
        and all(0 <= offset <= MAX_INTEGER for offset in crop[:2])
        and all(0 < side <= MAX_CROP for side in crop[2:])
    )
    num_frames, frame_size = preprocess["frames"], preprocess.get("frame_size", (1, 1))
    background = preprocess.get("background", "stored")
    is_colour = len(background) == 3 and all(type(v) is int and 0 <= v <= 255 for v in background)
    subject = preprocess.get("subject", {})
    subject_words = [*subject.get("classes", ()), *subject.get("choice", "1").split(";")]
    conditions = {
        "subject must hold names of classes, and numbers or a place": all(
            re.fullmatch(r"[\w .,@+-]+", word) for word in subject_words
        ),
        f"image_size {size} is not in 1 ... {MAX_IMAGE_SIZE}": size is None
        or all(1 <= side <= MAX_IMAGE_SIZE for side in sides),
        f"fit {preprocess['fit']!r} must be one of {', '.join(FIT_MODES)}": preprocess["fit"]
        in FIT_MODES,
        f"crop must be left, top, width and height, the last two 1 ... {MAX_CROP} pixels": crop_ok,
        f"crop_size is not in 1 ... {MAX_CROP}": 1 <= preprocess.get("crop_size", 1) <= MAX_CROP,
        "frame_size must be [width, height]": len(frame_size) == 2 and min(frame_size) > 0,
        f"padding must be one of {', '.join(PADDINGS)}": preprocess.get("padding", "black")
        in PADDINGS,
        "background must be 'stored', or [R, G, B] in 0 ... 255": is_colour
        or background == "stored",
        f"frames {num_frames} is not in 1 ... {MAX_INTEGER}": 1 <= num_frames <= MAX_INTEGER,
    }
    check_conditions(f"{where}: preprocess", conditions)
    check_keypoints(config["keypoints"], where)
    _check_image_statistics(config.get("usual", {"images": 1, "quantiles": {}}), where)
    _check_backbones(config, where)


def describe_input(size: int | list[int]) -> str:
    """Return the ``image_size`` of a config.json in words."""
    if isinstance(size, int):
        return f"{size} x {size} pixels"
    return f"{size[0]} x {size[1]} pixels (height x width)"


def _check_backbones(config: Mapping[str, Any], where: str) -> None:
    """Check a config.json's references to backbones, which become URLs and paths in the cache."""
    rows, where = config.get("backbones", []), f"{where}: backbones"
    has_format = config["format_version"] == BACKBONES_FORMAT_VERSION
    conditions = {
        f"format {BACKBONES_FORMAT_VERSION} must have them, and no other": bool(rows) == has_format,
        f"there must be at most {MAX_BACKBONES}": len(rows) <= MAX_BACKBONES,
        "two have the same prefix": len({row["prefix"] for row in rows}) == len(rows),
    }
    check_conditions(where, conditions)
    patterns = {
        "part": (r"[\w.]{1,200}", "a dotted path"),
        "prefix": (r"[\w.]{1,200}\.", "a dotted path that ends with a dot"),
        "revision": (r"[0-9a-f]{40}", "a full commit"),
        "filename": (r"\w[\w-]{0,99}\.safetensors", "NAME.safetensors"),
        "sha256": (r"[0-9a-f]{64}", "64 hexadecimal digits"),
    }
    for i, row in enumerate(rows):
        conditions = {
            f"{key} must be {form}": re.fullmatch(pattern, row[key], re.ASCII) is not None
            for key, (pattern, form) in patterns.items()
        }
        conditions |= {
            "repo_id must be owner/name": is_repo_id(row["repo_id"]),
            f"size must be in 1 ... {MAX_BACKBONE_BYTES}": 0 < row["size"] <= MAX_BACKBONE_BYTES,
            "parameters must be in 0 ... size": 0 <= row["parameters"] <= row["size"],
        }
        check_conditions(f"{where}[{i}]", conditions)


def _check_image_statistics(stats: Mapping[str, Any], where: str) -> None:
    """Check the statistics of training images; names unknown to this version are allowed."""
    num_images, quantiles = stats["images"], stats["quantiles"]
    valid_names = len(quantiles) <= 16 and all(
        re.fullmatch(r"[a-z][a-z_]{0,39}", name) for name in quantiles
    )
    conditions = {
        f"images cannot be {str(num_images)[:20]}": 0 < num_images <= 1 << 40,
        "there must be at most 16 names, in lower-case letters": valid_names,
        f"room must be in 0 ... {MAX_IMAGE_STATISTIC}": 0
        < (stats.get("room") or 1)
        <= MAX_IMAGE_STATISTIC,
    }
    for name, values in quantiles.items():
        conditions[f"{name} must be 5 ascending numbers in 0 ... {MAX_IMAGE_STATISTIC}"] = (
            len(values) == 5
            and list(values) == sorted(values)
            and 0 <= values[0] <= values[-1] <= MAX_IMAGE_STATISTIC
        )
    check_conditions(f"{where}: usual", conditions)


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


_REPO_NAME_PART = r"\w(?:[\w.-]{0,94}\w)?"
_REPO_ID_PATTERN = re.compile(rf"(?!.*(?:--|\.\.)){_REPO_NAME_PART}/{_REPO_NAME_PART}", re.ASCII)


def is_repo_id(text: str) -> bool:
    """Return whether ``text`` is an ``owner/name`` that the Hub allows.

    Example:
        >>> is_repo_id("lab/factorized-bbc"), is_repo_id("factorized-bbc"), is_repo_id("a/../b")
        (True, False, False)
    """
    return _REPO_ID_PATTERN.fullmatch(text) is not None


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


def check_keypoints(keypoints: Mapping[str, Any], where: str) -> None:
    """Check names, groups, edges and flips against the number of keypoints."""
    count, names, flip_pairs = keypoints["count"], keypoints["names"], keypoints["flip_pairs"]
    pairs = [*keypoints["edges"], *flip_pairs]
    flipped = [k for pair in flip_pairs for k in pair]
    indices = [k for group in (*pairs, *keypoints["groups"].values()) for k in group]
    in_range = all(0 <= k < count for k in indices)
    printable = all(0 < len(name) <= 64 and name.isprintable() for name in names)
    distinct = all(len(pair) == 2 and pair[0] != pair[1] for pair in pairs)
    conditions = {
        f"count {count} is not in 0 ... {MAX_KEYPOINTS}": 0 <= count <= MAX_KEYPOINTS,
        f"names must be {count} different names": len(names) == count == len(set(names)),
        "names must have 1 to 64 printable characters": printable,
        f"semantics must be one of {', '.join(SEMANTICS)}": keypoints["semantics"] in SEMANTICS,
        "edges and flip_pairs must be pairs of different keypoints": distinct,
        f"edges, flip_pairs and groups must be in 0 ... {count - 1}": in_range,
        "a keypoint is in two flip_pairs": len(flipped) == len(set(flipped)),
    }
    check_conditions(f"{where}: keypoints", conditions)


def check_evaluation(evaluation: Any, where: str) -> None:
    """Check the table of results."""
    where = f"{where}: evaluation.json"
    check_version(evaluation, where)
    validate_schema(evaluation, EVALUATION_SCHEMA, where)
    for i, row in enumerate(evaluation["results"]):
        location = f"{where}: results[{i}]"
        if row["origin"] not in ORIGINS:
            raise IntegrityError(f"{location}: origin {row['origin']!r} must be one of {ORIGINS}.")
        if not math.isfinite(row["value"]):
            raise IntegrityError(f"{location}: the value {row['value']} is not finite.")
        if not all(row[key].strip() for key in ("task", "protocol", "metric", "unit")):
            raise IntegrityError(f"{location}: task, protocol, metric and unit must not be empty.")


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
