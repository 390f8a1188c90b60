"""Datasets that are read as they are distributed: nothing is converted."""

import contextlib
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np

from registry.build import build
from registry.data.loader import evenly_spaced
from registry.errors import ConfigError
from registry.raw import About
from registry.type_aliases import PathLike

ABOUT = {
    "bbc_pose": About(
        title="BBC Pose",
        origin="www.robots.ox.ac.uk/~vgg/data/pose",
        licence="research only",
        size="about 10 GB",
        layout="1 ... 20 with <frame>.jpg, of bbcpose_data_1.0.zip; and code/bbcpose.mat and "
        "code/results.mat",
    ),
    "celeba": About(
        title="CelebA and MAFL",
        origin="mmlab.ie.cuhk.edu.hk/projects/CelebA.html; MAFL: "
        "github.com/zhzhanp/TCDCN-face-alignment",
        licence="non-commercial research",
        size="1.4 GB",
        layout="Img/img_align_celeba, Anno/list_landmarks_align_celeba.txt, "
        "Eval/list_eval_partition.txt, MAFL/training.txt, MAFL/testing.txt",
    ),
    "deepfashion": About(
        title="DeepFashion, in-shop",
        origin="mmlab.ie.cuhk.edu.hk/projects/DeepFashion.html",
        licence="non-commercial research",
        layout="Img/img/WOMEN and MEN of the In-shop Clothes Retrieval Benchmark",
    ),
    "simple_h36m": About(
        title="Simplified Human3.6M",
        origin="human_images.tar.gz, linked from github.com/YutingZhang/lmdis-rep",
        licence="that of Human3.6M: academic use only",
        layout="S1 ... S11, each with WithBackground, BackgroudMask and Landmarks",
    ),
}
SPLITS: dict[str, list[dict[str, Any]]] = {  # dataset arguments of each split
    "bbc_pose": [{"split": split} for split in ("train", "val", "test")],
    "celeba": [{"split": split} for split in ("train", "mafl_train", "mafl_test")],
    "deepfashion": [{"split": split, "image_size": 128} for split in ("train", "test")],
    "simple_h36m": [{"split": split} for split in ("train", "test")],
}
NUM_CHECKED = 200  # items of a split; a release has up to a million, often on a network share


def is_native_dataset(folder: PathLike) -> bool:
    """Return whether a folder, by its name, holds one of these datasets."""
    return Path(folder).name in SPLITS and Path(folder).is_dir()


def check_native_dataset(folder: PathLike, name: str | None = None) -> list[str]:
    """Read a few items of each split of a dataset; return a line about each.

    Args:
        folder: the data.
        name: of the dataset; by default, that of the folder.

    Raises:
        ConfigError: something is missing or damaged; the message says what, and where to get it.
    """
    name = name or Path(folder).name
    lines = []
    for options in SPLITS[name]:
        dataset = build({"type": f"datasets/{name}", "root": str(folder), **options}, name)
        for index in evenly_spaced(len(dataset), NUM_CHECKED):
            try:
                dataset.sample(index, np.random.default_rng(index))
            except (OSError, ValueError) as error:
                raise ConfigError(str(error)) from error
        lines.append(
            f"{options['split']} has {len(dataset)} items; {NUM_CHECKED} of them were read"
        )
    return lines


def link_native_dataset(name: str, raw: PathLike, out: PathLike) -> list[str]:
    """Check a dataset, and make ``out`` a link to it.

    Raises:
        ConfigError: something is missing or damaged, ``out`` is something else, or its file system
            has no links.
    """
    lines, out = check_native_dataset(raw, name), Path(out)
    if out.resolve() != Path(raw).resolve():
        if out.exists() or out.is_symlink():
            raise ConfigError(f"'{out}' exists already. Choose another --out, or remove it.")
        out.parent.mkdir(parents=True, exist_ok=True)
        try:
            _link_folder(out, Path(raw).resolve())
        except OSError as error:
            raise ConfigError(
                f"cannot link '{out}' to '{raw}': {error.strerror}. Move the data to '{out}', or "
                "choose another --out."
            ) from error
    return lines


def _link_folder(link: Path, target: Path) -> None:
    try:
        link.symlink_to(target, target_is_directory=True)
    except OSError:
        if sys.platform == "win32":  # symbolic links need a privilege there, junctions do not
            import _winapi

            _winapi.CreateJunction(str(target), str(link))
        else:
            raise


def sample_files(path_of: Callable[[int], Path], num_items: int) -> list[Path]:
    """Return the files of evenly spaced items, by which a change to a dataset is noticed.

    Args:
        path_of: returns the file of an item. If it raises FileNotFoundError, the item is left out,
            since reading that item reports it.
        num_items: the length of the dataset.
    """
    files = []
    for index in evenly_spaced(num_items, NUM_CHECKED):
        with contextlib.suppress(FileNotFoundError):
            files.append(path_of(index))
    return files
