"""The folder of a run: naming, locking and resuming it, and loading its model."""

import contextlib
import os
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from mmengine.dist import get_dist_info
from torch import distributed as dist

from registry.build import build_model
from registry.config.loaded import ConfigRef, source_file
from registry.config.locations import config_name
from registry.errors import ConfigError
from registry.io import checkpoint
from registry.io.atomic import write_json
from registry.io.folders import claim_folder
from registry.io.locks import exclusive_lock
from registry.io.provenance import RELEASE
from registry.migrations.configs import RELEASE_KEY
from registry.runtime.device import select_device
from registry.runtime.distributed import cpu_barrier, log_rank_zero
from registry.runtime.modules import to_channels_last
from registry.type_aliases import PathLike


def default_work_dir(config: ConfigRef) -> Path:
    """Return ``work_dirs/NAME`` for a config; for the config.json of a run, its folder.

    Raises:
        ConfigError: the config comes from no file.
    """
    path = Path(config) if isinstance(config, (str, Path)) else source_file(config)
    if path is None:
        raise ConfigError("this config comes from no file, so it has no name. Give work_dir=.")
    if path.suffix != ".json":
        return Path("work_dirs") / config_name(path)
    return path.parent.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path.parent


def parse_resume(resume: bool | PathLike | None) -> str | None:
    """Return ``auto`` for True, None for False, and the checkpoint for the folder of a run."""
    if not isinstance(resume, (str, os.PathLike)):
        return "auto" if resume else None
    last = Path(resume, "last.pth")
    return os.fspath(last if resume != "auto" and last.is_file() else resume)


@contextlib.contextmanager
def lock_work_dir(work_dir: Path) -> Iterator[None]:
    """Lock a run's folder. The first process holds the lock, and all processes raise its errors.

    Raises:
        ConfigError: another run is writing there.
        OSError: the folder is not writable.
    """
    rank, world_size = get_dist_info()
    errors: list[Exception | None] = [None]
    with contextlib.ExitStack() as stack:
        if rank == 0:
            try:
                stack.enter_context(claim_folder(work_dir, flag="--work-dir"))
            except (ConfigError, OSError) as error:
                errors = [error]
        if world_size > 1:
            dist.broadcast_object_list(errors)
        if errors[0] is not None:
            raise errors[0]
        yield


@contextlib.contextmanager
def take_turn(lock_file: Path | None) -> Iterator[None]:
    """Wait until no other command holds a lock, and hold it; all processes must call this.

    Two commands would otherwise choose the same free folder for their first stages.
    """
    rank, world_size = get_dist_info()
    with contextlib.ExitStack() as stack:
        if lock_file is not None and rank == 0:
            try:
                stack.enter_context(exclusive_lock(lock_file, busy="{}"))
            except ConfigError as holder:
                log_rank_zero(f"train.init: waiting until {holder} has begun its first stage")
                stack.enter_context(exclusive_lock(lock_file))
        if world_size > 1:
            cpu_barrier()
        yield


def find_resume_checkpoint(work_dir: Path, resume: str | Path | None) -> Path | None:
    """Return the checkpoint to start from, if any.

    Raises:
        ConfigError: the folder holds a run that would be replaced.
    """
    last = work_dir / "last.pth"
    if resume == "auto":
        return last if last.is_file() else None
    if resume is None:
        if last.is_file():
            raise ConfigError(
                f"{work_dir} already holds a run. Add --resume to "
                "continue it, give another --work-dir, or move it away."
            )
        return None
    start = Path(resume)
    if not start.exists() and not start.suffix:  # such as "latest", a keyword of other tools
        raise ConfigError(
            f"there is no checkpoint '{start}'. To continue the run in {work_dir}, use --resume "
            "alone."
        )
    if last.is_file() and start.parent.resolve() != work_dir.resolve():
        raise ConfigError(
            f"{work_dir} already holds a run, which --resume without a file continues. To continue "
            f"{start}, give a --work-dir of its own."
        )
    return start


def remove_results(work_dir: Path, iteration: int | None = None) -> None:
    """Delete the results that further training outdates, and the panels after ``iteration``."""
    for panel in work_dir.glob("panels/*.png"):
        if iteration is not None and panel.stem.isdecimal() and int(panel.stem) > iteration:
            panel.unlink()
    pictures = "held_out.gif", "training_frames.gif", "keypoints.png"
    for name in ("metrics.json", "usual.json", *pictures):
        (work_dir / name).unlink(missing_ok=True)


def save_config(cfg: Mapping[str, Any], work_dir: Path) -> None:
    """Write ``config.json``, which is enough to rebuild the model."""
    write_json(work_dir / "config.json", {**cfg, RELEASE_KEY: RELEASE})


def load_pipeline(cfg: Mapping[str, Any], file: str | Path) -> Any:
    """Build the pipeline of a resolved config in evaluation mode, with weights of a checkpoint.

    Raises:
        ConfigError: the checkpoint is missing, unreadable, or belongs to another model.
    """
    pipeline = build_model(cfg, to_fill=True)
    checkpoint.load_submodule(pipeline, checkpoint.load(file), "pipeline", str(file))
    return to_channels_last(pipeline.eval()).to(select_device())
