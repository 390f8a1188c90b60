"""Progress of a run: a bar on a terminal, plain lines elsewhere, numbers and a curve on disk."""

import json
import sys
import time
from datetime import timedelta
from pathlib import Path
from typing import Any

import torch
from mmengine.hooks import Hook
from torch import distributed as dist

from components.visualization.curves import plot_curves
from components.visualization.images import write_png
from registry.findings import format_line
from registry.io.atomic import WriteError, translate_disk_errors, write_text
from registry.roles import HOOKS
from registry.runtime import progress

REPORT_INTERVAL_S = 10  # longest time between printed lines, and shortest between plots
UNDIVIDED_PREFIX = "undivided_"


@HOOKS.register_module("hooks/progress")
class Progress(Hook):  # type: ignore[misc]
    """Print errors and remaining time; keep them in ``scalars.jsonl``, ``log.txt``, ``curve.png``.

    The first value is the one that falls when training goes well: ``pixel_error``, if the model
    draws images, the mean absolute difference of render and target, colours in [0, 1]. A loss that
    is divided by its own running mean need not fall; ``undivided_NAME`` is the error before the
    division. The backends of the config's ``visualizer`` get the same numbers, and ``lr``.

    Args:
        every: iterations between records, which are means over these iterations and over the
            processes; 0 for none.
        folder: where the files are written; None for the folder of the run.

    Source: none
    """

    def __init__(self, *, every: int, folder: str | None = None) -> None:
        self.every, self.folder = every, Path(folder or ".")
        self._in_run_folder = folder is None
        self.sums: dict[str, torch.Tensor] = {}
        self.count = 0
        self.records: list[dict[str, Any]] = []
        self.bar: Any = None  # on a terminal
        self.job: Any = None

    def before_train(self, runner: Any) -> None:
        """Open the files; a resumed run drops the records after its checkpoint and appends."""
        if self._in_run_folder:
            self.folder = runner.job.work_dir
        if runner.rank != 0:
            return
        self.scalars = self.folder / "scalars.jsonl"
        if runner.iter and self.scalars.is_file():
            # a killed run may have left an incomplete last line
            lines = self.scalars.read_text(encoding="utf-8").splitlines()
            records = [json.loads(line) for line in lines if line.endswith("}")]
            self.records = [record for record in records if record["iteration"] <= runner.iter]
        write_text(self.scalars, "".join(json.dumps(record) + "\n" for record in self.records))
        self.job = runner.job
        self.lr_milestones = [point[0] for point in runner.job.settings.lr_factors]
        self.start_time, self.start_iter = time.monotonic(), runner.iter
        self.last_record_time = self.last_print_time = self.last_plot_time = self.start_time
        if sys.stderr.isatty():
            self.bar = progress.progress_bar(
                runner.max_iters, "training", "it", slow=True, start=self.start_iter
            )

    def after_train_iter(
        self, runner: Any, batch_idx: int, data_batch: Any = None, outputs: Any = None
    ) -> None:
        """Add this iteration's losses; record and print when due."""
        for name, value in outputs.items():
            self.sums[name] = self.sums.get(name, 0) + value
        self.count += 1
        iteration, now = batch_idx + 1, time.monotonic()
        record_due = self.every and (iteration % self.every == 0 or iteration == runner.max_iters)
        if record_due and dist.is_initialized() and runner.world_size > 1:
            self.sums = _average_over_processes(self.sums)
        if runner.rank != 0:
            if record_due:
                self.sums, self.count = {}, 0
            return
        print_due = now - self.last_print_time >= (1 if self.bar else REPORT_INTERVAL_S)
        if record_due or print_due:
            self.last_print_time = now
            means = {name: round(v.item() / self.count, 6) for name, v in self.sums.items()}
            seconds = (now - self.last_record_time) / self.count
            main_error = format_main_error(means)
            remaining = (
                (now - self.start_time)
                / (iteration - self.start_iter)
                * (runner.max_iters - iteration)
            )
            text = (
                f"[{iteration}/{runner.max_iters}] {main_error}  {seconds:.3f} s/it  "
                f"{timedelta(seconds=round(remaining))} left  {format_losses(means)}"
            )
            if self.bar:
                self.bar.note = main_error
            else:
                progress.write_line(text)
        if self.bar:
            self.bar.update()
        if record_due:
            self.log(text)
            self.record(
                {"iteration": iteration, "seconds_per_iteration": round(seconds, 4), **means},
                {"lr": runner.optim_wrapper.optimizer.param_groups[0]["lr"]},
            )
            self.sums, self.count, self.last_record_time = {}, 0, now
            if now - self.last_plot_time >= REPORT_INTERVAL_S:
                self.last_plot_time = now
                self.draw()

    def close(self) -> None:
        """End the bar and draw the curve: training ended or was stopped."""
        if self.bar is not None:
            self.bar.close()
            self.bar = None
        failing = sys.exc_info()[0] is not None  # that error matters more than the curve
        try:
            if self.records:
                self.draw()
        except WriteError:
            if not failing:
                raise

    def draw(self) -> None:
        """Write ``curve.png``."""
        lines: dict[str, list[tuple[float, float]]] = {}
        for record in self.records:
            for name, value in record.items():
                if name not in ("iteration", "seconds_per_iteration", "loss"):
                    lines.setdefault(display_name(name), []).append((record["iteration"], value))
        first = display_name("pixel_error")
        lines = {name: lines[name] for name in sorted(lines, key=lambda name: name != first)}
        title = f"{self.folder.name}: errors and losses in training, logarithmic scale"
        write_png(
            self.folder / "curve.png", plot_curves(lines, title, sorted(set(self.lr_milestones)))
        )

    def record(self, values: dict[str, Any], extra: dict[str, float] | None = None) -> None:
        """Append one line of numbers to ``scalars.jsonl``; the dashboards also get ``extra``."""
        self.records.append(values)
        with translate_disk_errors(self.scalars), self.scalars.open("a", encoding="utf-8") as file:
            file.write(json.dumps(values) + "\n")
        # a config may add a second of these hooks, with a folder of its own
        if self.job is not None and self is self.job.progress:
            numbers = {name: value for name, value in values.items() if name != "iteration"}
            self.job.dashboards.add_scalars({**numbers, **(extra or {})}, values["iteration"])

    def say(self, text: str) -> None:
        """Print a line above the bar and keep it in ``log.txt``."""
        self.log(text)
        progress.write_line(text)

    def log(self, text: str) -> None:
        """Keep a line in ``log.txt``."""
        self.folder.mkdir(parents=True, exist_ok=True)
        log = self.folder / "log.txt"
        # names need not be UTF-8; stderr, too, shows them with backslashes
        options: dict[str, Any] = {"encoding": "utf-8", "errors": "backslashreplace"}
        with translate_disk_errors(log), log.open("a", **options) as file:
            file.write(f"{time.strftime('%H:%M:%S')} {format_line(text)}\n")


def _average_over_processes(values: dict[str, torch.Tensor]) -> dict[str, torch.Tensor]:
    """Return the means of scalars; all processes must call this, with the same names."""
    stacked = torch.stack([value.reshape(()) for value in values.values()]).cpu()
    dist.all_reduce(stacked)  # on the CPU, since a hanging GPU collective has no timeout here
    return dict(zip(values, stacked / dist.get_world_size()))


def display_name(name: str) -> str:
    """Return the readable name of a number in ``scalars.jsonl``.

    Example:
        >>> [display_name(name) for name in ("pixel_error", "undivided_perceptual", "val_direct")]
        ['pixel error', 'perceptual, undivided', 'direct (validation)']
    """
    if name.startswith(UNDIVIDED_PREFIX):
        return f"{name.removeprefix(UNDIVIDED_PREFIX)}, undivided"
    if name.startswith("val_"):
        return f"{name.removeprefix('val_')} (validation)"
    return name.removeprefix("loss_").replace("_", " ")


def format_main_error(means: dict[str, float]) -> str:
    """Return the error that shows progress: the pixel error, else the sum of the losses."""
    name = "pixel_error" if "pixel_error" in means else "loss"
    return f"{display_name(name)} {means[name]:.4g}"


def format_losses(means: dict[str, float]) -> str:
    """Return the losses; those divided by their running mean come with the undivided error."""
    parts = []
    for name, value in means.items():
        if name.startswith("loss_"):
            loss_name = name.removeprefix("loss_")
            undivided = means.get(UNDIVIDED_PREFIX + loss_name)
            suffix = "" if undivided is None else f" (undivided {undivided:.4g})"
            parts.append(f"{loss_name} {value:.4g}{suffix}")
    return "  ".join(parts)
