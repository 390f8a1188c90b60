"""Write the state of a job to its checkpoint, check a stored state, and restore it."""

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import torch
from mmengine.dist import get_dist_info, get_rank
from torch import Tensor
from torch import distributed as dist

from registry.config.sections import Train
from registry.errors import ConfigError
from registry.framing import FRAMING_KEY
from registry.io import checkpoint
from registry.io.run_record import RECORD_KEY
from registry.io.start_weights import Weights, find_changed, read_start, with_start
from registry.runtime.device import describe_hardware, select_device
from registry.runtime.distributed import cpu_barrier, log_rank_zero
from registry.runtime.precision import PRECISION_KEY
from registry.runtime.threads import THREADS_KEY
from registry.training.batch_division import choose_total, divide_batch
from registry.training.engine.custom_hooks import load_hook_state, save_hook_state
from registry.training.optim.optimizer import get_optimizer_config, resumed_groups
from registry.training.resume_checks import check_optimizer_state

Job = Any  # of registry.training.job, which imports this module


def save(job: Job, runner: Any) -> None:
    """Write ``last.pth``; all processes must call this."""
    rank_state = {"random": checkpoint.get_rng_state(), "buffers": dict(_local_buffers(job))}
    rank_states: list[Any] = [rank_state]
    if dist.is_initialized():
        rank_states = [None] * runner.world_size
        dist.all_gather_object(rank_states, rank_state)
    model = gather(job, job.module.state_dict())
    optimizer = gather(job, runner.optim_wrapper.optimizer.state_dict())
    if runner.rank == 0:
        state = {
            "iteration": job.iteration,
            "config": json.dumps(job.cfg),
            "model": model,
            "ema": job.ema.module.state_dict() if job.ema is not None else None,
            "ema_count": int(job.ema.n_averaged) if job.ema is not None else 0,
            "optimizer": optimizer,
            "ranks": rank_states,
            PRECISION_KEY: job.feature_cache.precision,
            THREADS_KEY: torch.get_num_threads(),
            FRAMING_KEY: job.framing,
            RECORD_KEY: job.record.to_json(),
            "batch": job.settings.batch_size * runner.world_size,
            "hooks": save_hook_state(runner, model, job.iteration),
            "stopped_early": runner.train_loop.stop_training,
        }
        checkpoint.save(with_start(state, job._start), job.work_dir / "last.pth")
    if dist.is_initialized():
        cpu_barrier()  # another rank may read the file next


def save_record(job: Job) -> None:
    """Add the present device and the findings so far to a run's record, and write it."""
    record = job.record
    done = job.state["iteration"] if job.state else job.iteration
    if done < job.settings.iterations:
        device = select_device()
        name = torch.cuda.get_device_name(device) if device.type == "cuda" else device.type
        hardware = describe_hardware(name, torch.get_num_threads(), get_dist_info()[1])
        record.hardware = list(dict.fromkeys([*record.hardware, hardware]))
    rows = [finding.to_dict() for finding in job.findings]
    codes = {row["code"] for row in rows}  # a resumed run does not repeat every check
    record.findings = [*(row for row in record.findings if row.get("code") not in codes), *rows]
    record.save(job.work_dir)


def restore_start(job: Job, state: Mapping[str, Any]) -> None:
    """Give the first process the start of a resumed run, before :func:`check` renames tensors."""
    start = read_start(state)
    if start is not None and get_rank() == 0:
        job._start = checkpoint.upgrade_state_dict(job.module.pipeline, start)


def restore(job: Job, state: Mapping[str, Any], runner: Any) -> None:
    """Load a state that has passed :func:`check` into model, optimizer, hooks and generators."""
    optimizer = runner.optim_wrapper.optimizer
    current = job.module.state_dict()
    job.module.load_state_dict(
        {k: _match_layout(job, current[k], v) for k, v in state["model"].items()}
    )
    parameters = [p for group in optimizer.param_groups for p in group["params"]]
    for index, moments in state["optimizer"]["state"].items():
        # sharding is a collective call, so all ranks must use the same order
        for key, value in moments.items():
            if key != "step" and getattr(value, "shape", None) == parameters[index].shape:
                moments[key] = _match_layout(job, parameters[index], value)
    if job.ema is not None:
        job.ema.module.load_state_dict(state["ema"])
        job.ema.n_averaged.fill_(state["ema_count"])
    groups = optimizer.state_dict()["param_groups"]  # rates and betas may change on resuming
    if get_optimizer_config(job.cfg):
        groups = resumed_groups(state["optimizer"]["param_groups"], groups)
    optimizer.load_state_dict({**state["optimizer"], "param_groups": groups})
    rank_states = state["ranks"]
    rank_state = rank_states[runner.rank % len(rank_states)]
    job.module.load_state_dict(rank_state["buffers"], strict=False)
    load_hook_state(runner, state)
    if runner.rank < len(rank_states):  # an added process keeps its freshly seeded generator
        checkpoint.set_rng_state(rank_state["random"])


def share_start(job: Job) -> Weights | None:
    """Return the run's start, which only the first process keeps; all must call this."""
    weights = job.evaluated().state_dict()
    message = [None if job._start is None else find_changed(job._start, weights)]
    dist.broadcast_object_list(message)
    [changed] = message
    return None if changed is None else {**weights, **changed}


def gather(job: Job, state: Any) -> Any:
    """Return a state dict with whole tensors in place of shards; all processes must call this."""
    if not job.sharded:
        return state
    from registry.training.memory.fsdp import gather_state_dict

    return gather_state_dict(state)


def _match_layout(job: Job, reference: Tensor, saved: Tensor) -> Tensor:
    """Return a saved tensor with the memory layout, or the sharding, of ``reference``.

    Fused Adam needs weights and moments in the same memory layout.
    """
    if not job.sharded:
        return torch.empty_like(reference).copy_(saved)
    from registry.training.memory.fsdp import shard_like

    return shard_like(saved, reference)


def check(job: Job, state: dict[str, Any], file: str) -> None:
    """Check the tensors of a checkpoint against model and optimizer, before anything changes.

    Raises:
        ConfigError: a tensor is missing, unexpected, or of another shape or type.
    """
    model_state, pipeline = job.module.state_dict(), job.module.pipeline
    saved_names = set(state["model"])
    state["model"] = checkpoint.upgrade_state_dict(job.module, state["model"])
    checkpoint.check_state_dict(state["model"], model_state, file)
    if job.settings.ema is not None:
        state["ema"] = checkpoint.upgrade_state_dict(pipeline, state.get("ema") or {})
        checkpoint.check_state_dict(state["ema"], pipeline.state_dict(), f"{file}, 'ema'")
    # a buffer that the upgrade has renamed or added comes from the first process
    rank_state = state["ranks"][get_rank() % len(state["ranks"])]
    outdated = saved_names - model_state.keys()
    rank_state["buffers"] = {k: v for k, v in rank_state["buffers"].items() if k not in outdated}
    buffers = {name: value for name, value in _local_buffers(job) if name in saved_names}
    checkpoint.check_state_dict(rank_state["buffers"], buffers, f"{file}, 'ranks'")
    check_optimizer_state(state["optimizer"], job.module, job.settings, file, job.cfg)


def keep_global_batch_size(settings: Train, state: Mapping[str, Any], file: Path) -> Train:
    """Divide the batch of a resumed run between the processes, whose number may have changed.

    Raises:
        ConfigError: the batch size is not divisible by the number of processes.
    """
    saved_world_size, world_size = len(state["ranks"]), get_dist_info()[1]
    global_size = state.get("batch") or choose_total(settings, saved_world_size)
    local_size, remainder = divmod(global_size, world_size)
    if remainder:
        raise ConfigError(
            f"{file} has {global_size} items in a batch, which {world_size} processes cannot "
            f"share evenly; it was written by {saved_world_size}. Start a number of processes "
            f"that divides {global_size}."
        )
    if world_size != saved_world_size:
        log_rank_zero(
            f"processes: {world_size} instead of {saved_world_size}, with {local_size} items "
            f"each, so that a step still has {global_size}"
        )
    return divide_batch(settings, global_size, world_size)


def _local_buffers(job: Job) -> Iterator[tuple[str, Tensor]]:
    saved = job.module.state_dict()
    for name, _ in job.module.named_buffers():
        if name in saved:
            yield name, saved[name].cpu()
