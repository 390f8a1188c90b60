"""Digests of the files that a run's datasets read, which show whether its data have changed."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from registry.config.sections import parse_section
from registry.data.loader import LazyDatasets
from registry.errors import ConfigError
from registry.framing import unwrap_dataset
from registry.io.provenance import check_unchanged, digest_files, read_record
from registry.runtime import shell


def digest_training_data(
    datasets: LazyDatasets, work_dir: Path, splits: Sequence[str] = ("train", "prior")
) -> dict[str, str]:
    """Return digests of the files of ``data.train`` and ``data.prior``, or of other splits."""
    digests, results = {}, work_dir.absolute()
    for name in splits:
        files = getattr(unwrap_dataset(datasets(name)), "source_files", ())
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


def check_finished_run(cfg: Mapping[str, Any], folder: Path, advice: str) -> None:
    """Raise ConfigError, with this advice, if a config's data differ from those of its run."""
    if read_record(folder).get("inputs"):
        try:
            inputs = digest_training_data(LazyDatasets(parse_section(cfg, "data")), folder)
        except ConfigError, OSError:  # a finished run is of use without its data
            return
        check_unchanged(folder, inputs, advice)
