"""Digests of the files that a run's datasets read, which show whether its data have changed."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from registry.data.loader import LazyDatasets
from registry.io.provenance import check_unchanged, digest_files
from registry.runtime import shell


def digest_training_data(
    datasets: LazyDatasets, work_dir: Path, splits: Sequence[str] = ("train", "prior")
) -> dict[str, str]:
    """Return digests of the files of ``data.train`` and ``data.prior``, or of other splits."""
    digests, results = {}, work_dir.absolute()
    for name in splits:
        dataset = datasets(name)
        while hasattr(dataset, "frame_dataset"):
            dataset = dataset.frame_dataset
        files = getattr(dataset, "source_files", ())
        # A folder of images may hold the run, whose panels are no input.
        files = [f for f in files if f.suffix != ".png" or not f.absolute().is_relative_to(results)]
        if files:
            digests[f"data.{name}"] = digest_files(files)
    return digests


def check_training_data(datasets: LazyDatasets, work_dir: Path, command: str) -> dict[str, str]:
    """Return the digests of a run's data, which must be those that it began with.

    Raises:
        ConfigError: they have changed; the advice suits the ``command`` that owns the folder.
    """
    inputs = digest_training_data(datasets, work_dir)
    if (last := work_dir / "last.pth").is_file():
        path = shell.quote(str(last))
        advice = (
            "To train anew, give another --work-dir. To go on from its weights, also give "
            f"--resume {path}, and raise train.iterations if that run has finished."
        )
        check_unchanged(work_dir, inputs, advice if command == "train" else "Give another --out.")
    return inputs
