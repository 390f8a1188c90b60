"""Read YOLO pose datasets, as Ultralytics defines and Roboflow, CVAT and Label Studio export them.

Format: docs.ultralytics.com/datasets/pose.
"""

import json
import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.labels import MISSING, OCCLUDED, VISIBLE, Labels, make_labels
from components.data.formats.limits import (
    MAX_YAML_BYTES,
    check_file_size,
    check_shape,
)
from components.data.formats.text import (
    decode_text,
    explain_errors,
    local_name,
    read_text,
    read_yaml,
)
from components.data.media.files import IMAGE_SUFFIXES, natural_sort_key
from components.data.media.images import image_size
from registry.findings import Finding, warn
from registry.type_aliases import Array, PathLike

_SPLITS = {"train": "train", "val": "val", "valid": "val", "validation": "val", "test": "test"}
_YAML_SUFFIXES = (".yaml", ".yml")
_NOTES_FILE = "notes.json"  # Label Studio writes it in place of a YAML file
_MARGIN = 0.5  # how far outside its image a point may lie, in image sizes


@dataclass(frozen=True)
class YoloDataset:
    """A YOLO pose dataset.

    Args:
        root: the folder of the YAML file; file names are relative to it.
        labels: one row per instance.
        splits: "train", "val" or "test" for each row.
        flip_pairs: the keypoints that a horizontal flip exchanges.
        unlabelled: the images without a labelled instance.
    """

    root: Path
    labels: Labels
    splits: tuple[str, ...]
    flip_pairs: tuple[tuple[int, int], ...]
    unlabelled: tuple[str, ...]


def is_yolo(path: PathLike) -> bool:
    """Return whether `path` is a YAML file with ``kpt_shape``, or the folder of a dataset."""
    return bool(_pose_configs(Path(path)))


def read_yolo_dataset(path: PathLike) -> YoloDataset:
    """Read a YOLO pose dataset from its YAML file, or from the folder that has it.

    Coordinates are multiplied by the image size, which gives the values of a COCO export of the
    same labels. With two values per point, (0, 0) and two negative values mean missing. Classes
    are matched by ``kpt_names``. An image that several splits list belongs to the first. An export
    of Label Studio has ``notes.json`` in place of the YAML file, and only the split "train".

    Raises:
        FileNotFoundError: there is no such YAML file, or the images of a split are not found.
        OSError: an image cannot be read.
        ValueError: the YAML file or a label is invalid, or a limit is exceeded.
    """
    config_path = _find_config(Path(path))
    config = (_load_notes if config_path.name == _NOTES_FILE else _load_yaml)(config_path)
    count, dims = _keypoint_shape(config_path, config)
    names, columns_by_class = _keypoint_names(config_path, config, count)
    flip_pairs = _flip_pairs(config_path, config, count, columns_by_class)
    root = config_path.parent
    images: dict[Path, str] = {}
    for key, split in _SPLITS.items():
        for image in _split_images(config_path, config, key):
            images.setdefault(image, split)
    if not images:
        raise ValueError(f"'{config_path}' leads to no images. Set 'train' to their folder.")

    files: list[str] = []
    splits, sizes, rows, unlabelled = [], [], [], []
    for image, split in images.items():
        name = Path(os.path.relpath(image, root)).as_posix()
        label_path = _label_path(image)
        instances = list(_read_labels(label_path, count, dims, len(files)))
        if not instances:
            unlabelled.append(name)
            continue
        check_shape(config_path, len(files) + len(instances), len(names))
        size = image_size(image)
        for line, class_id, points in instances:
            columns = columns_by_class.get(class_id, columns_by_class.get(None))
            if columns is None:
                raise ValueError(
                    f"'{label_path}', line {line}: class {class_id} has no 'kpt_names' in "
                    f"'{config_path}'. Add them."
                )
            row = np.zeros((len(names), 3), np.float32)
            row[columns] = points * (*size, 1)
            rows.append(row)
            files.append(name)
            splits.append(split)
            sizes.append(size)
    _warn_of_orphans(config_path, {_label_path(image) for image in images}, config)
    if not rows:
        raise ValueError(
            f"no image of '{config_path}' has keypoints. Labels are expected in files such as "
            f"'{_label_path(next(iter(images)))}'."
        )
    merged = np.stack(rows)
    labels = make_labels(names, files, merged[..., :2], merged[..., 2], sizes)
    return YoloDataset(root, labels, tuple(splits), flip_pairs, tuple(unlabelled))


def _pose_configs(path: Path) -> list[Path]:
    def is_pose_config(file: Path) -> bool:
        if file.suffix.lower() not in _YAML_SUFFIXES or not file.is_file():
            return False
        with file.open("rb") as stream:  # without the zero bytes of UTF-16
            return b"kpt_shape" in stream.read(MAX_YAML_BYTES).replace(b"\0", b"")

    candidates = sorted(path.iterdir()) if path.is_dir() else [path]
    configs = [f for f in candidates if not f.name.startswith("._") and is_pose_config(f)]
    notes = [f for f in candidates if f.name == _NOTES_FILE and f.with_name("labels").is_dir()]
    return configs or notes


def _find_config(path: Path) -> Path:
    if path.is_file():
        return path
    configs = _pose_configs(path)
    if not configs:
        raise FileNotFoundError(
            f"no YAML file with 'kpt_shape' at '{path}'. Pass the data.yaml of a YOLO pose "
            "dataset, or its folder."
        )
    if len(configs) > 1:
        raise ValueError(
            f"'{path}' has several datasets: {', '.join(c.name for c in configs)}. Pass one file."
        )
    return configs[0]


def _load_yaml(path: Path) -> dict[str, Any]:
    config = read_yaml(path)
    if not isinstance(config, dict):
        raise ValueError(f"'{path}' is not the YAML file of a YOLO dataset. Pass its data.yaml.")
    config = {key: value for key, value in config.items() if value not in ("", "null", "~", [])}
    # CVAT names a split after its subset, which may be "Train", "default" or anything else.
    for key in [key for key in config if key not in _SPLITS]:
        if key.lower() in _SPLITS or config[key] == f"{key}.txt":
            split = key.lower() if key.lower() in _SPLITS else "train"
            entries = (config.get(split, []), config.pop(key))
            config[split] = [
                e for each in entries for e in (each if isinstance(each, list) else [each])
            ]
    return config


def _load_notes(path: Path) -> dict[str, Any]:
    """Return what the YAML file of an export of Label Studio would hold."""
    with explain_errors(path, "that of Label Studio", "Export again."):
        categories = json.loads(read_text(path))["categories"]
        names: list[str] = next((c["keypoints"] for c in categories if "keypoints" in c), [])
    files = (file for file in sorted(path.parent.glob("labels/[!.]*.txt")) if file.stat().st_size)
    lines = (decode_text(file.read_bytes(), file).strip().partition("\n")[0] for file in files)
    count = len(names) or (len(next(filter(None, lines), "").split()) - 5) // 3
    if count < 1:
        raise ValueError(f"'{path.parent}' has no keypoints. Export from Label Studio as JSON.")
    if not any(path.parent.glob("images/*")):
        raise FileNotFoundError(
            f"'{path.with_name('images')}' has no images. Export as 'YOLO with Images', or copy "
            "them there under the names of their labels."
        )
    config = {"kpt_shape": [str(count), "3"], "train": "images"}
    return config | ({"kpt_names": names} if names else {})


def _integers(value: Any) -> list[int]:
    """Return a YAML list of natural numbers; an empty list for anything else."""
    valid = isinstance(value, list) and all(isinstance(v, str) and v.isdecimal() for v in value)
    return [int(v[:18]) for v in value] if valid else []


def _keypoint_shape(path: Path, config: dict[str, Any]) -> tuple[int, int]:
    shape = _integers(config.get("kpt_shape"))
    if len(shape) != 2 or shape[0] < 1 or shape[1] not in (2, 3):
        raise ValueError(
            f"'{path}' needs 'kpt_shape: [KEYPOINTS, 2 or 3]'. Is it a detection dataset?"
        )
    check_shape(path, 0, shape[0])
    return shape[0], shape[1]


def _keypoint_names(
    path: Path, config: dict[str, Any], count: int
) -> tuple[list[str], dict[int | None, list[int]]]:
    """Return all names, and their indices for each class; the key None stands for any class."""
    stated = config.get("kpt_names", [str(j) for j in range(count)])
    classes = config.get("names", [])
    classes = classes.items() if isinstance(classes, dict) else enumerate(classes)
    class_ids = {name: str(key) for key, name in classes if isinstance(name, str)}
    names: dict[str, int] = {}
    columns: dict[int | None, list[int]] = {}
    for key, listed in stated.items() if isinstance(stated, dict) else [(None, stated)]:
        key = key if key is None or key.isdecimal() else class_ids.get(key, key)
        if not (
            (key is None or key.isdecimal())
            and isinstance(listed, list)
            and all(isinstance(name, str) for name in listed)
            and len(listed) == len(set(listed)) == count
        ):
            raise ValueError(
                f"'kpt_names' of '{path}' must list {count} distinct names for each class number."
            )
        class_id = None if key is None else int(key)
        columns[class_id] = [names.setdefault(name, len(names)) for name in listed]
        check_shape(path, 0, len(names))
    return list(names), columns


def _flip_pairs(
    path: Path, config: dict[str, Any], count: int, columns_by_class: dict[int | None, list[int]]
) -> tuple[tuple[int, int], ...]:
    if "flip_idx" not in config:
        return ()
    flip = _integers(config["flip_idx"])
    if sorted(flip) != list(range(count)) or any(flip[j] != i for i, j in enumerate(flip)):
        raise ValueError(
            f"'flip_idx' of '{path}' must list the numbers 0 to {count - 1}, with mirrored "
            "keypoints exchanged. Correct or remove it."
        )
    pairs: list[tuple[int, int]] = []
    paired: set[int] = set()
    for columns in columns_by_class.values():
        for i, j in enumerate(flip):
            if i < j and paired.isdisjoint(pair := (columns[i], columns[j])):
                pairs.append(pair)
                paired.update(pair)
    return tuple(pairs)


def _split_sources(path: Path, config: dict[str, Any], key: str) -> Iterator[Path]:
    """Yield the folders and image lists of a split."""
    entries = config.get(key, [])
    root = path.parent
    stated_root = local_name(config["path"]) if isinstance(config.get("path"), str) else "."
    for entry in entries if isinstance(entries, list) else [entries]:
        if not isinstance(entry, str):
            raise ValueError(f"'{key}' of '{path}' must be a path or a list of paths.")
        relative = Path(local_name(entry))
        # 'path' often names a folder of the machine that wrote the file, and Roboflow writes
        # ../train/images for a folder beside the file. The dataset's own folder comes first.
        candidates = [root / stated_root / relative] if stated_root != "." else []
        inside = Path(*(part for part in relative.parts if part != ".."))
        candidates += [root / inside, root / relative, root / Path(stated_root).name / relative]
        candidates += [root.joinpath(*relative.parts[-2:])] * (len(relative.parts) > 2)
        if source := next((c for c in candidates if c.exists()), None):
            yield Path(os.path.normpath(source))
        elif key == "train":
            raise FileNotFoundError(
                f"'{path}': the images of 'train' are not at '{candidates[0]}'. Correct 'path' or "
                "'train'."
            )
        else:  # Roboflow lists splits that it did not export
            message = "'{path}': '{entry}' of '{key}' does not exist."
            warn(Finding("missing_entry", message, path=path, entry=entry, key=key), stacklevel=2)


def _split_images(path: Path, config: dict[str, Any], key: str) -> Iterator[Path]:
    for source in _split_sources(path, config, key):
        if source.is_dir():
            for file in sorted(source.rglob("*"), key=natural_sort_key):
                if file.suffix.lower() in IMAGE_SUFFIXES and not file.name.startswith("."):
                    yield file
            continue
        lines = read_text(source).splitlines()
        check_shape(source, len(lines))
        for number, line in enumerate(lines, 1):
            if line.strip():
                listed = Path(local_name(line.strip()))
                # The list may begin with folders of another machine, or with CVAT's "data".
                tails = (Path(*listed.parts[k:]) for k in range(max(len(listed.parts) - 1, 1)))
                image = next(filter(Path.is_file, (source.parent / t for t in tails)), None)
                if image is None:
                    raise FileNotFoundError(
                        f"'{source}', line {number}: no image '{source.parent / listed}'. Correct "
                        "or remove it; in CVAT, export with 'Save images'."
                    )
                yield Path(os.path.normpath(image))


def _label_path(image: Path) -> Path:
    """Replace the last folder named "images" by "labels"; without one, look beside the image."""
    parts = list(image.absolute().with_suffix(".txt").parts)
    beside = Path(*parts)
    if "images" not in parts:
        return beside
    parts[len(parts) - 1 - parts[::-1].index("images")] = "labels"
    label = Path(*parts)
    candidates = (label, label.with_suffix(".TXT"), *[beside] * (not label.parent.is_dir()))
    return next(filter(Path.is_file, candidates), label)


def _warn_of_orphans(path: Path, expected: set[Path], config: dict[str, Any]) -> None:
    if any(str(config.get(key, "")).rstrip("']").endswith(".txt") for key in _SPLITS):
        return  # a list selects some of the images
    files = {file for folder in {p.parent for p in expected} for file in folder.glob("[!.]*.txt")}
    if orphans := sorted(file for file in files - expected if file.name != "classes.txt"):
        message = "{count} label files of '{path}' have no image, such as '{example}'."
        finding = Finding(
            "labels_without_image", message, count=len(orphans), path=path, example=orphans[0]
        )
        warn(finding, stacklevel=3)


def _read_labels(
    path: Path, count: int, dims: int, rows_before: int
) -> Iterator[tuple[int, int, Array]]:
    """Yield line number, class and (count, 3) x, y, flag of each instance that has a point."""
    if not path.is_file():
        return
    check_file_size(path)
    text = decode_text(path.read_bytes(), path)
    check_shape(path, rows_before + max(text.count("\n"), text.count("\r")), count)
    expected = 5 + count * dims
    for number, line in enumerate(text.splitlines(), 1):
        if not (cells := line.split(maxsplit=expected)):
            continue
        where = f"'{path}', line {number}"
        if len(cells) != expected:
            raise ValueError(
                f"{where} has {'more' if len(cells) > expected else len(cells)} values; kpt_shape "
                f"[{count}, {dims}] needs {expected}: class, box and keypoints."
            )
        values = np.empty(expected)
        for j, cell in enumerate(cells):
            try:
                values[j] = float(cell.replace(",", "."))
            except ValueError:
                raise ValueError(f"{where}, column {j + 1}: {cell[:40]!r} is no number.") from None
        if not (values[0] >= 0 and values[0].is_integer()):
            raise ValueError(f"{where}, column 1: the class must be a whole number from 0.")
        points = values[5:].reshape(count, dims)
        xy = points[:, :2]
        if dims == 3:
            flags = np.where(points[:, 2] == OCCLUDED, OCCLUDED, VISIBLE) * (points[:, 2] > 0)
        else:
            flags = np.where((xy < 0).all(1) | (xy == 0).all(1), MISSING, VISIBLE)
        flags[np.isnan(xy).all(1)] = MISSING
        invalid = ~(np.abs(xy - 0.5) <= 0.5 + _MARGIN) & (flags > MISSING)[:, None]
        if invalid.any():
            point, axis = np.argwhere(invalid)[0].tolist()
            j = 5 + point * dims + axis
            raise ValueError(
                f"{where}, column {j + 1}: {cells[j][:40]} is not between 0 and 1. Divide pixels "
                "by the image size, and mark both x and y of a missing point."
            )
        if flags.any():
            yield number, int(values[0]), np.column_stack((xy, flags))
