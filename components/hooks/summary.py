"""What a run reports about itself: its setup before the start, its results at the end."""

from collections.abc import Iterator
from typing import Any

import torch
from mmengine.dist import get_dist_info
from mmengine.hooks import Hook

from components.data.media.video_writer import write_gif
from components.diagnostics.batch_notes import check_batch, describe_batch
from components.diagnostics.clip_checks import check_clips
from components.diagnostics.data_summary import describe_left_out, describe_split, list_unread_files
from components.diagnostics.moving_camera import describe_subtraction
from components.diagnostics.prior_checks import check_prior
from components.diagnostics.schedule_notes import describe_early_end, describe_late_schedules
from components.diagnostics.verdict import judge_landmarks
from components.rendering.animation import as_renders
from components.visualization.images import write_png
from components.visualization.panels import draw_training_images
from components.visualization.predictions import draw_frames, draw_test_errors
from registry.config.runner_keys import as_list, runner_settings
from registry.config.sections import parse_section
from registry.data import out_of_distribution
from registry.data.feature_cache import use_feature_cache
from registry.evaluation.results_table import format_results, summarize_results
from registry.findings import Finding, as_finding, format_line
from registry.framing import unwrap_node
from registry.io.checkpoint import keep_rng_state
from registry.roles import HOOKS
from registry.runtime import shell
from registry.runtime.allocator import peak_memory
from registry.runtime.device import select_device
from registry.runtime.progress import progress_bar, write_line
from registry.training.optim.optimizer import get_optimizer_config, lr_factor
from registry.wording import format_count

SPLITS = ("train", "prior", "fit", "val", "test")


@HOOKS.register_module("hooks/summary")
class Summary(Hook):  # type: ignore[misc]
    """Report and draw model and data before training, the results afterwards.

    The terminal gets what is trained, warnings, the scores and the next commands. The details of
    the setup and of the scores are in ``log.txt``.

    Source: none
    """

    @keep_rng_state()
    def check_data(self, job: Any) -> None:
        """Say what is left out of the data and why, and warn of data that do not suit the run."""
        datasets = job.datasets
        lines: list[str] = []
        splits = [name for name in SPLITS if datasets(name) is not None]
        descriptions = {name: describe_split(datasets, name) for name in splits}
        for name in splits:
            lines += describe_left_out(datasets(name), name)
        warnings = list(check_prior(_for_crops(job.module.pipeline), datasets))
        if not job.data.annotated:  # with labels, the shape and order of the frames do not matter
            warnings += check_clips(datasets("train"))
        damage, skipped = list_unread_files(list(map(datasets, splits)))
        for line in (*damage, *skipped):  # the datasets have already printed these
            job.progress.log(line)
        if damage:
            message = "damaged files are left out, wholly or in part ({count}); {log} lists them"
            log = job.work_dir / "log.txt"
            warnings.append(Finding("damaged_files", message, count=len(damage), log=log))
            job.report.add_findings(damage)
        job.report.set_data_checks(descriptions, [finding.line for finding in warnings])
        job.report.add_findings(as_finding(x, "data_note", "info") for x in (*lines, *warnings))
        for line in (*lines, *warnings):
            job.progress.say(format_line(line))

    @keep_rng_state()
    def before_train(self, runner: Any) -> None:
        """Log the data, model size, hardware and schedule; print a short form and any warnings."""
        if runner.rank == 0:
            for line in describe_setup(runner.job, runner.iter):
                runner.job.progress.log(line)
            for line in summarize_setup(runner.job, runner.iter):
                write_line(line)
            job = runner.job
            stated = parse_section(job.cfg, "train")
            for finding in check_batch(stated, job.settings, runner.world_size, job.module):
                job.report.add_findings([finding])
                job.progress.say(finding.line)
            if warning := describe_subtraction(runner.job.module, runner.job.datasets):
                runner.job.report.add_findings([warning])
                runner.job.progress.say(warning)
            if (image := draw_training_images(runner.job)) is not None:
                write_png(runner.job.work_dir / "training.png", image)

    def conclude(self, job: Any) -> str:
        """Write the GIF, log all results, and return the summary: scores, pictures, next commands.

        Args:
            job: a finished job, with ``rows``.
        """
        with use_feature_cache(job.setup.feature_cache if job.data.views else None):
            images = self._write_images(job)
            verdict = judge_landmarks(
                job.evaluated(), job.datasets, job.settings.seed, job.state.start_weights
            )
        done = f"{job.work_dir}: {format_count(job.iteration, 'iteration')} done"
        if job.iteration < job.settings.iterations:
            done += f" of {job.settings.iterations}, as a hook has stopped the run"
        pixel_error = list(describe_pixel_error(job.progress.records))
        files = {
            "training.png": "the first images that training saw, changed by the transforms",
            "curve.png": "the errors and losses over the iterations",
            **images,
            **find_last_panel(job),
            "metrics.json": "the scores",
        }
        files = {name: text for name, text in files.items() if (job.work_dir / name).is_file()}
        job.report.add_findings(verdict)
        for line in (
            f"{done}, {describe_peak_memory()} at most",
            *(format_results(job.rows).splitlines() if job.rows else ()),
            *pixel_error,
            *verdict,
            *(f"{job.work_dir / name}: {text}" for name, text in files.items()),
        ):
            job.progress.log(line)
        scores = summarize_results(job.rows) if job.rows else pixel_error
        scores = [line for line in scores if line not in job.setup.left_out]  # listed below
        lines = [done, "", *scores, *describe_skipped_scores(job), *map(format_line, verdict)]
        lines += [*job.report.data_warnings, ""]
        if picture := next((name for name in (*images, "curve.png") if name in files), None):
            lines.append(f"look at {job.work_dir / picture}: {files[picture]}")
        return "\n".join([*lines, *suggest_commands(job)])

    def try_drawing(self, pipeline: Any, datasets: Any) -> None:
        """Draw one frame of the GIF without writing it, for the trial step."""
        if name := _choose_drawn_split(pipeline, datasets):
            next(draw_frames(_for_crops(pipeline), datasets(name), frames=1), None)

    def _write_images(self, job: Any) -> dict[str, str]:
        """Write frames with landmarks as a GIF: held-out ones, if there are any."""
        name = _choose_drawn_split(job.module.pipeline, job.datasets)
        if name is None:
            return {}
        file = "training_frames.gif" if name == "train" else "held_out.gif"
        drawn = draw_frames(_for_crops(job.evaluated()), job.datasets(name))
        frames = progress_bar(drawn, f"drawing {file}")
        draws = not {"render", "frames"}.isdisjoint(job.module.pipeline.infers)
        draws = draws or any(hasattr(job.module.pipeline, n) for n in ("renderer", "forecast"))
        write_gif(job.work_dir / file, frames, fps=12, synthetic=draws)
        files = {file: f"landmarks on frames of data.{name}"}
        if (image := draw_test_errors(job)) is not None:
            write_png(job.work_dir / "keypoints.png", image)
            files["keypoints.png"] = (
                "annotated (rings) and predicted, in the best to the worst frames"
            )
        return files


def _for_crops(pipeline: Any) -> Any:
    """Return the part of a pipeline for whole pictures that takes the crops of a run, or itself."""
    return getattr(pipeline, "trained_pipeline", pipeline)


def _choose_drawn_split(pipeline: Any, datasets: Any) -> str | None:
    for name in ("test", "val", "train") if pipeline.infers else ():
        if datasets(name) is not None and getattr(datasets(name), "has_images", True):
            return name
    return None


def summarize_setup(job: Any, start: int) -> Iterator[str]:
    """Yield the lines printed at the start of a run: what is trained on what, and the warnings."""
    settings = job.settings
    descriptions = job.report.data_descriptions
    data = [text for name, text in descriptions.items() if name in ("train", "prior")]
    span = f"from iteration {start} to {settings.iterations}"
    if not start:
        span = f"for {format_count(settings.iterations, 'iteration')}"
    if start and start == settings.iterations:
        yield (
            f"{job.work_dir}: the checkpoint is already at iteration {start}, the last, so no step "
            "is taken. To train on, raise train.iterations in the config or with --cfg-options."
        )
    else:
        yield f"training {job.work_dir} {span} on {describe_device(job.module.pipeline)}"
    yield f"  data: {'; '.join(data)}"
    if "test" in job.data.optional and job.datasets("test") is not None:  # a default, so name it
        yield f"  scored on: {unwrap_node(job.data.test).get('root', 'data.test')}"
    num_processes = get_dist_info()[1]
    has_total = job.cfg["train"].get("total_batch_size") is not None
    if has_total or num_processes > 1 or settings.micro_batches > 1:
        yield f"  steps: {describe_batch(settings, num_processes)}"
    if job.data.finder:
        yield f"  crops: {job.work_dir / 'training.png'}"
    yield f"  log: {job.work_dir / 'log.txt'}"
    if classes := list(describe_mmengine_optimizer(job.cfg)):
        yield f"  learning rate {settings.lr:g}, {', '.join(classes)}"
    if settings.lr_factors and settings.lr_factors[-1][0] > settings.iterations:
        yield describe_lr_schedule(settings)
    if early_end := describe_early_end(settings.lr_factors, settings.iterations):
        yield early_end
    if late := describe_late_schedules(job.cfg, settings.iterations):
        yield late
    if not _lacks_test_data(job):  # shown early, while the user can still supply what is missing
        yield from describe_skipped_scores(job)


def describe_device(pipeline: Any) -> str:
    """Return the device of a model, and the number of processes if there are several."""
    device = next(pipeline.parameters()).device
    name = torch.cuda.get_device_name(device) if device.type == "cuda" else str(device)
    num_processes = get_dist_info()[1]
    return f"{num_processes} x {name}" if num_processes > 1 else name


def describe_setup(job: Any, start: int) -> Iterator[str]:
    """Yield the lines logged at the start of a run."""
    pipeline, settings, work_dir = job.module.pipeline, job.settings, job.work_dir
    num_parameters = sum(p.numel() for p in pipeline.parameters() if p.requires_grad)
    device_name = describe_device(pipeline)
    yield (
        f"{work_dir}: {num_parameters / 1e6:.2f} M trained parameters on {device_name}, "
        f"{torch.get_num_threads()} thread(s), torch {torch.__version__}, "
        f"{describe_peak_memory()} so far"
    )
    yield from (f"data.{name}: {text}" for name, text in job.report.data_descriptions.items())
    batch = describe_batch(settings, get_dist_info()[1])
    yield f"iterations {start} to {settings.iterations}, {batch}"
    yield ", ".join([describe_lr_schedule(settings), *describe_mmengine_optimizer(job.cfg)])
    if early_end := describe_early_end(settings.lr_factors, settings.iterations):
        yield early_end
    files = [f"log in {work_dir}/log.txt", f"curve in {work_dir}/curve.png"]
    if settings.panels_every and pipeline.infers:
        files.append(
            f"every {format_count(settings.panels_every, 'iteration')} a panel in {work_dir}/panels"
        )
    yield ", ".join(files)
    divided = [k for k, loss in job.module.losses.items() if hasattr(loss, "running")]
    if divided:
        yield (
            f"{', '.join(divided)}: divided by its own running mean, so it need not fall; the "
            "pixel error (mean |render - target|, colours in [0, 1]) and the undivided error should"
        )
    yield from describe_skipped_scores(job)


def describe_skipped_scores(job: Any) -> list[str]:
    """Return one line for each score that is skipped, with the reason."""
    if _lacks_test_data(job):
        reason = job.setup.left_out[0].values["reason"]
        return [f"the run is not scored, as {reason}. Only scoring needs test data."]
    return [f"left out: {note}" for note in job.setup.left_out]


def _lacks_test_data(job: Any) -> bool:
    return any(getattr(note, "code", None) == "no_scores" for note in job.setup.left_out)


def describe_lr_schedule(settings: Any) -> str:
    """Return the schedule of the learning rate in words."""
    points = settings.lr_factors
    if not points:
        return f"learning rate {settings.lr:g}"
    text = ", ".join(f"{factor:g} at iteration {iteration:g}" for iteration, factor in points)
    text = f"learning rate {settings.lr:g} times {text} (train.lr_factors)"
    if points[-1][0] > settings.iterations:
        final_factor = lr_factor(points, settings.iterations)
        text += f": at the end of the run, which comes before, times {final_factor:g}"
    return text


def describe_mmengine_optimizer(cfg: Any) -> Iterator[str]:
    """Yield the optimizer and the schedulers that mmengine's keys name, if any."""
    if optimizer := get_optimizer_config(cfg):
        yield f"optimizer {optimizer['type']}"
    if schedulers := as_list(runner_settings(cfg).get("param_scheduler")):
        yield f"schedule {' and '.join(node['type'] for node in schedulers)}"


def describe_peak_memory() -> str:
    """Describe the peak memory of the selected CUDA device, otherwise of this process."""
    device = select_device()
    if device.type == "cuda":
        return f"{torch.cuda.max_memory_allocated(device) / 2**30:.1f} GB of GPU memory"
    peak_bytes = peak_memory()
    return f"{peak_bytes / 2**20:.0f} MB of memory" if peak_bytes else "memory unknown"


def describe_pixel_error(records: list[dict[str, Any]]) -> Iterator[str]:
    """Yield the pixel error of the first and the last record."""
    errors = [record["pixel_error"] for record in records if "pixel_error" in record]
    if errors:
        first = f"{errors[0]:.4g} at first, " if len(errors) > 1 else ""
        yield (
            f"pixel error (mean |render - target|, colours in [0, 1]): {first}"
            f"{errors[-1]:.4g} in the end"
        )


def find_last_panel(job: Any) -> dict[str, str]:
    """Return the last panel and what it shows."""
    panels = sorted((job.work_dir / "panels").glob("*.png"))
    return {f"panels/{panels[-1].name}": "the model's intermediate results"} if panels else {}


def suggest_commands(job: Any) -> list[str]:
    """Return likely next commands, ready to be pasted."""
    pipeline, work_dir = job.module.pipeline, shell.quote(str(job.work_dir))
    lines, program = ["next:"], shell.program_for(job.cfg)
    statistics = job.work_dir / "usual.json"
    if pipeline.infers:
        lines.append(f"  {shell.predict_command(job.work_dir, program)}")
    # beside a pose prior, the decoder only serves to train the detector, and its pictures are poor
    if as_renders(pipeline) is not None and getattr(pipeline, "prior", None) is None:
        usual = out_of_distribution.load_ood_detector(statistics)
        follows = getattr(pipeline, "working_size", None) and usual is not None and usual.room
        video = "YOUR_VIDEO --crop" if follows else "YOUR_VIDEO"
        lines.append(f"  {program} animate {work_dir} IMAGE {video} --out animation.mp4")
    lines.append(f"  {program} publish {work_dir} --license YOUR_LICENSE --dry-run")
    return lines
