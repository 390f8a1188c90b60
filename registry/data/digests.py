"""Digests of the files that a run's datasets read, which show whether its data have changed."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from registry.data.loader import LazyDatasets
from registry.io.provenance import digest_files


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
