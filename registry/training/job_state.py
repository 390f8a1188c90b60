"""The part of a job that training changes, and its checkpoints."""

import copy
import json
from collections.abc import Iterator, Mapping
from typing import Any

import torch
from mmengine.dist import get_rank
from torch import Tensor, nn
from torch import distributed as dist

from registry.framing import FRAMING_KEY
from registry.io import checkpoint
from registry.io.run_record import RECORD_KEY, RunRecord
from registry.io.start_weights import Weights, copy_start, find_changed, read_start, with_start
from registry.runtime.device import select_device
from registry.runtime.distributed import cpu_barrier
from registry.runtime.precision import PRECISION_KEY
from registry.runtime.threads import THREADS_KEY
from registry.training.engine.custom_hooks import load_hook_state, save_hook_state
from registry.training.job_setup import JobSetup
from registry.training.memory.activation_checkpoint import enable_checkpointing
from registry.training.optim.optimizer import (
    WeightAverage,
    build_optimizer,
    get_optimizer_config,
    resumed_groups,
)
from registry.training.resume_checks import check_optimizer_state
from registry.training.step import TrainModule


class TrainingState:
    """The weights, their moving average and the iteration. Only its own methods change it.

    mmengine's Runner holds the optimizer and the hooks, so :meth:`save` and :meth:`restore` take
    the runner in order to include their state.

    Args:
        setup: the setup of the run.
        module: the pipeline and the losses, with their initial weights unless the run resumes.
    """

    __slots__ = (
        "_ema",
        "_iteration",
        "_module",
        "_pending",
        "_setup",
        "_sharded",
        "_start",
        "_unsharded",
    )

    def __init__(self, setup: JobSetup, module: TrainModule) -> None:
        self._setup = setup
        self._module = module
        self._ema: WeightAverage | None = None
        self._iteration = 0
        self._sharded = False
        self._unsharded: nn.Module | None = None  # the first process's copy of a sharded pipeline
        self._start: Weights | None = None
        self._pending: dict[str, Any] | None = None

    @property
    def module(self) -> TrainModule:
        """The pipeline and the losses."""
        return self._module

    @property
    def ema(self) -> WeightAverage | None:
        """The exponential moving average of the pipeline; None without ``train.ema``."""
        return self._ema

    @property
    def iteration(self) -> int:
        """The number of completed iterations at the last checkpoint, saved or resumed."""
        return self._iteration

    @property
    def sharded(self) -> bool:
        """Whether FSDP has sharded the parameters across the processes."""
        return self._sharded

    @property
    def start_weights(self) -> Weights | None:
        """The pipeline's weights before the first step, which are scored as the baseline ``start``.

        None if they are unknown, and in all processes but the first.
        """
        return self._start

    @property
    def pending_checkpoint(self) -> Mapping[str, Any] | None:
        """The contents of the checkpoint to resume from, until :meth:`restore` has loaded them."""
        return self._pending

    def evaluated(self) -> nn.Module:
        """Return the pipeline to evaluate; see :meth:`registry.training.job.Job.evaluated`."""
        if self._unsharded is not None:
            return self._unsharded
        return self._ema.module if self._ema is not None else self._module.pipeline

    def prepare_module(self) -> None:
        """Move the module to its device, and set up ``train.ema`` and ``train.checkpointing``."""
        settings = self._setup.settings
        self._module.to(select_device())
        if settings.ema is not None:
            self._ema = WeightAverage(self._module.pipeline, settings.ema)
        if settings.checkpointing:
            enable_checkpointing(self._module.pipeline)

    def build_optimizer(self) -> torch.optim.Optimizer:
        """Return a new optimizer for the module's current parameters."""
        wrapper = self._setup.runner_settings.get("optim_wrapper")
        return build_optimizer(self._module, self._setup.settings, wrapper)

    def defer_pixels(self) -> None:
        """Make the batch transforms compute an image only when something reads its pixels."""
        self._module.defers_pixels = True

    def record_start_weights(self) -> None:
        """Copy the current weights as ``start_weights``, unless the run resumes."""
        if self._setup.resume is None and get_rank() == 0:
            self._start = copy_start(self._module.pipeline)

    def broadcast_start_weights(self) -> Weights | None:
        """Return the first process's ``start_weights`` in every process; all must call this."""
        weights = self.evaluated().state_dict()
        message = [None if self._start is None else find_changed(self._start, weights)]
        dist.broadcast_object_list(message)
        [changed] = message
        return None if changed is None else {**weights, **changed}

    def update_ema(self) -> None:
        """Update the moving average after an optimizer step, if the run keeps one."""
        if self._ema is not None:
            self._ema.update_parameters(self._module.pipeline)

    def shard(self) -> None:
        """Shard the parameters across the processes; build the optimizer afterwards."""
        from registry.training.memory import fsdp  # slow to import

        if get_rank() == 0:
            self._unsharded = copy.deepcopy(self._module.pipeline)
        fsdp.shard(self._module)
        self._sharded = True

    def gather(self) -> None:
        """Update the unsharded copy of a sharded pipeline; all processes must call this."""
        weights = self._gather_shards(self._module.pipeline.state_dict())
        if self._unsharded is not None:
            self._unsharded.load_state_dict(weights)

    def save(self, runner: Any, iteration: int, record: RunRecord) -> None:
        """Write ``last.pth``, with the RNG state and buffers of every rank; all must call this."""
        self._iteration = iteration
        setup = self._setup
        rank_state = {"random": checkpoint.get_rng_state(), "buffers": dict(self._local_buffers())}
        rank_states: list[Any] = [rank_state]
        if dist.is_initialized():
            rank_states = [None] * runner.world_size
            dist.all_gather_object(rank_states, rank_state)
        model = self._gather_shards(self._module.state_dict())
        optimizer = self._gather_shards(runner.optim_wrapper.optimizer.state_dict())
        if runner.rank == 0:
            saved = {
                "iteration": iteration,
                "config": json.dumps(setup.cfg),
                "model": model,
                "ema": self._ema.module.state_dict() if self._ema is not None else None,
                "ema_count": int(self._ema.n_averaged) if self._ema is not None else 0,
                "optimizer": optimizer,
                "ranks": rank_states,
                PRECISION_KEY: setup.feature_cache.precision,
                THREADS_KEY: torch.get_num_threads(),
                FRAMING_KEY: setup.framing,
                RECORD_KEY: record.to_json(),
                "batch": setup.settings.batch_size * runner.world_size,
                "hooks": save_hook_state(runner, model, iteration),
                "stopped_early": runner.train_loop.stop_training,
            }
            checkpoint.save(with_start(saved, self._start), setup.work_dir / "last.pth")
        if dist.is_initialized():
            cpu_barrier()  # another rank may read the file next

    def save_weights(self, iteration: int, name: str, record: RunRecord) -> None:
        """Write the evaluated weights and ``start_weights`` to a file in the run's folder."""
        setup = self._setup
        weights = {f"pipeline.{k}": v for k, v in self.evaluated().state_dict().items()}
        saved = {"iteration": iteration, "config": json.dumps(setup.cfg), "model": weights}
        saved = with_start(saved, self._start)
        saved |= {FRAMING_KEY: setup.framing, RECORD_KEY: record.to_json()}
        checkpoint.save(saved, setup.work_dir / name)

    def accept_checkpoint(self, saved: dict[str, Any]) -> None:
        """Check a checkpoint against the model and the optimizer, and keep it for :meth:`restore`.

        No weights are loaded yet.

        Args:
            saved: the contents of ``setup.resume``. Tensors of older releases are renamed in place.

        Raises:
            ConfigError: a tensor is missing or unexpected, or has the wrong shape or dtype.
        """
        start = read_start(saved)  # before the check, which renames the model's tensors
        if start is not None and get_rank() == 0:
            self._start = checkpoint.upgrade_state_dict(self._module.pipeline, start)
        self._upgrade_and_check(saved)
        self._iteration = int(saved["iteration"])
        self._pending = saved

    def preload_pipeline(self) -> None:
        """Load only the pipeline's weights from the pending checkpoint, if there is one."""
        if self._pending is not None:
            file = str(self._setup.resume)
            checkpoint.load_submodule(self._module.pipeline, self._pending, "pipeline", file)

    def restore(self, runner: Any) -> None:
        """Load the pending checkpoint into the model, its average, optimizer, hooks and RNGs."""
        saved = self._pending
        assert saved is not None
        self._pending = None  # frees its tensors once they are loaded
        current = self._module.state_dict()
        self._module.load_state_dict(
            {k: self._match_layout(current[k], v) for k, v in saved["model"].items()}
        )
        if self._ema is not None:
            self._ema.module.load_state_dict(saved["ema"])
            self._ema.n_averaged.fill_(saved["ema_count"])
        self._restore_optimizer(runner.optim_wrapper.optimizer, saved["optimizer"])
        rank_states = saved["ranks"]
        rank_state = rank_states[runner.rank % len(rank_states)]
        self._module.load_state_dict(rank_state["buffers"], strict=False)
        load_hook_state(runner, saved)
        if runner.rank < len(rank_states):  # an added process keeps its freshly seeded generator
            checkpoint.set_rng_state(rank_state["random"])

    def _restore_optimizer(self, optimizer: torch.optim.Optimizer, saved: dict[str, Any]) -> None:
        parameters = [p for group in optimizer.param_groups for p in group["params"]]
        for index, moments in saved["state"].items():
            # sharding is a collective call, so all ranks must use the same order
            for key, value in moments.items():
                if key != "step" and getattr(value, "shape", None) == parameters[index].shape:
                    moments[key] = self._match_layout(parameters[index], value)
        groups = optimizer.state_dict()["param_groups"]  # rates and betas may change on resuming
        if get_optimizer_config(self._setup.cfg):
            groups = resumed_groups(saved["param_groups"], groups)
        optimizer.load_state_dict({**saved, "param_groups": groups})

    def _upgrade_and_check(self, saved: dict[str, Any]) -> None:
        setup = self._setup
        file = str(setup.resume)
        pipeline = self._module.pipeline
        model_state = self._module.state_dict()
        saved_names = set(saved["model"])
        saved["model"] = checkpoint.upgrade_state_dict(self._module, saved["model"])
        checkpoint.check_state_dict(saved["model"], model_state, file)
        if setup.settings.ema is not None:
            saved["ema"] = checkpoint.upgrade_state_dict(pipeline, saved.get("ema") or {})
            checkpoint.check_state_dict(saved["ema"], pipeline.state_dict(), f"{file}, 'ema'")
        # A buffer that the upgrade has renamed or added takes its value from the first process.
        own = saved["ranks"][get_rank() % len(saved["ranks"])]
        outdated = saved_names - model_state.keys()
        own["buffers"] = {k: v for k, v in own["buffers"].items() if k not in outdated}
        buffers = {name: value for name, value in self._local_buffers() if name in saved_names}
        checkpoint.check_state_dict(own["buffers"], buffers, f"{file}, 'ranks'")
        check_optimizer_state(saved["optimizer"], self._module, setup.settings, file, setup.cfg)

    def _gather_shards(self, state_dict: Any) -> Any:
        """Return a state dict with full tensors in place of shards; all ranks must call this."""
        if not self._sharded:
            return state_dict
        from registry.training.memory.fsdp import gather_state_dict

        return gather_state_dict(state_dict)

    def _match_layout(self, reference: Tensor, saved: Tensor) -> Tensor:
        """Return a saved tensor with the memory layout, or the sharding, of ``reference``.

        Fused Adam needs weights and moments in the same memory layout.
        """
        if not self._sharded:
            return torch.empty_like(reference).copy_(saved)
        from registry.training.memory.fsdp import shard_like

        return shard_like(saved, reference)

    def _local_buffers(self) -> Iterator[tuple[str, Tensor]]:
        """Yield the persistent buffers of this process, on the CPU."""
        state_dict = self._module.state_dict()
        for name, _ in self._module.named_buffers():
            if name in state_dict:
                yield name, state_dict[name].cpu()
