"""The training loop: steps, checkpoints, and stopping cleanly on a signal."""

import signal
import threading
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import torch
from mmengine.runner.base_loop import BaseLoop
from torch import distributed as dist

from registry.errors import RunError, as_run_error
from registry.runtime.allocator import keep_freed_memory
from registry.runtime.device import select_device
from registry.runtime.distributed import get_heartbeat, timed_collectives
from registry.training.job import Job
from registry.training.optim.optimizer import build_schedulers, get_optimizer_config
from registry.training.step import FiniteCheck, defer_finite_check, run_train_step

# SIGUSR1 is for mpirun, which follows SIGINT and SIGTERM with SIGKILL before a step can end.
# Windows has no SIGUSR1.
STOP_SIGNALS = tuple(
    getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGUSR1") if hasattr(signal, name)
)
FINITE_CHECK_EVERY = 100  # iterations between checks for NaN on a GPU, if train.log_every is 0


class Interrupted(Exception):
    """Training was stopped by Ctrl-C, SIGTERM or SIGUSR1.

    The message says how to resume in Python; ``resume_command`` returns the shell command.

    Attributes:
        checkpoint: the checkpoint to resume from.
        signal: the number of the signal.
    """

    def __init__(self, checkpoint: Path, signal: int = signal.SIGINT) -> None:
        super().__init__(
            f"Stopped; {checkpoint} is complete. To resume, repeat the call with resume=True."
        )
        self.checkpoint, self.signal = checkpoint, signal


class TrainLoop(BaseLoop):  # type: ignore[misc]
    """Runs iterations ``iter`` to ``max_iters`` with checkpoints in between; resumes exactly."""

    def __init__(self, runner: Any, dataloader: Any, job: Job) -> None:
        super().__init__(runner, dataloader)
        self.job = job
        self.iter = 0
        self.epoch = 0
        self.max_iters = job.settings.iterations
        self.max_epochs = 1
        self.val_begin, self.val_interval = 1, job.settings.evaluate_every or self.max_iters
        self.stop_training = False  # a hook sets this to end the run early, as in mmengine
        self.stop_signal = 0  # the number of the signal that asked to stop
        self.saved_iter = 0  # the iteration of the last checkpoint
        self.heartbeat = get_heartbeat()
        if self.heartbeat is not None:
            runner.model.register_forward_hook(lambda *_: self._set_stage("backward pass"))

    def __getattr__(self, name: str) -> Any:
        """Expose the counters under the private names that mmengine's hooks read."""
        if name in ("_iter", "_epoch", "_max_iters", "_max_epochs"):
            return getattr(self, name[1:])
        raise AttributeError(f"the training loop has no attribute '{name}'")

    def run(self) -> None:
        """Train.

        Raises:
            Interrupted: after Ctrl-C, SIGTERM or SIGUSR1, with the checkpoint written.
            FloatingPointError: a loss or a gradient is not finite; no later state was saved.
            RunError: memory ran out, or a loader process or another process of the run died.
        """
        runner, job = self.runner, self.job
        keep_freed_memory(not job.settings.checkpointing)
        torch.manual_seed(job.settings.seed + runner.rank)
        if job.setup.resume is not None:
            with timed_collectives() if job.state.sharded else nullcontext():
                job.state.restore(runner)
            self.iter = self.saved_iter = job.iteration
        runner.param_schedulers = build_schedulers(
            job.setup.runner_settings.get("param_scheduler"),
            runner.optim_wrapper,
            self.max_iters,
            self.iter,
        )
        self.dataloader.sampler.start = self.iter
        if self.heartbeat is not None:
            self.heartbeat.timeout = job.settings.timeout
            self.heartbeat.resume_hint = self._resume_hint
        in_main_thread = threading.current_thread() is threading.main_thread()
        previous_handlers = {
            s: signal.signal(s, self._on_interrupt) for s in STOP_SIGNALS if in_main_thread
        }
        try:
            runner.call_hook("before_train")
            runner.call_hook("before_train_epoch")  # all iterations are one epoch, as in mmengine
            runner.model.train()
            is_finished = self.stop_training or self.iter == self.max_iters
            if is_finished and job.setup.resume and not (job.work_dir / "last.pth").is_file():
                job.save(runner, self.iter)  # a new folder needs a checkpoint, but no step follows
            if not self.stop_training:
                self._iterate()
            runner.call_hook("after_train_epoch")
            runner.call_hook("after_train")
            if self.heartbeat is not None:
                self.heartbeat.end()
        except BaseException as error:
            explained = self._explain_error(error)
            if explained is error:
                raise
            raise explained from error
        finally:
            for number, handler in previous_handlers.items():
                signal.signal(number, handler)
            self.dataloader.close()
            job.progress.close()

    def _explain_error(self, error: BaseException) -> BaseException:
        """Notify the other processes of an error, and return the exception to raise for it."""
        failure = self.heartbeat.diagnose(error) if self.heartbeat is not None else ""
        cause = RunError(f"{failure}.") if failure else as_run_error(error)
        if self.heartbeat is not None:
            self.heartbeat.end(None if isinstance(error, Interrupted) else error)
        if not cause:
            return error
        return RunError(f"iteration {self.iter + 1}: {cause} {self._resume_hint()}")

    def _iterate(self) -> None:
        runner, job = self.runner, self.job
        finite_check = defer_finite_check(job.module, runner.optim_wrapper)
        # A deferred check needs gradient norms that are plain tensors, which those of shards are
        # not, and an optimizer that can skip a step on the device, which only fused Adam does.
        finite_check.deferred = not job.state.sharded and not get_optimizer_config(job.cfg)
        self._set_stage("loading data")
        for data in self.dataloader:
            self._set_stage("forward pass")
            runner.call_hook("before_train_iter", batch_idx=self.iter, data_batch=data)
            job.set_lr(runner.optim_wrapper.optimizer, self.iter)
            finite_check.iteration = self.iter + 1
            log = run_train_step(runner.model, data, runner.optim_wrapper)
            job.state.update_ema()
            if self.heartbeat is not None and select_device().type == "cuda":
                self.heartbeat.mark_step_end()
            self._set_stage("hooks")
            needs_weights = self._is_due(job.settings.panels_every, job.settings.evaluate_every)
            if needs_weights or self._is_due(job.settings.log_every or FINITE_CHECK_EVERY):
                self._read(finite_check)
            if needs_weights and job.state.sharded:
                job.state.gather()
            runner.call_hook("after_train_iter", batch_idx=self.iter, data_batch=data, outputs=log)
            self._set_stage("end of the iteration")
            self.iter += 1
            interval = job.settings.checkpoint_every
            due = bool(interval) and self.iter % interval == 0
            stop_signal = self._agree_on_stop()
            if due or stop_signal or self.stop_training or self.iter == self.max_iters:
                self._set_stage("checkpoint", self.iter)
                self._read(finite_check)
                if self.stop_training and job.state.sharded:
                    job.state.gather()
                job.save(runner, self.iter)
                self.saved_iter = self.iter
            if stop_signal:
                raise Interrupted(job.work_dir / "last.pth", stop_signal)
            if self.stop_training:
                break
            self._set_stage("loading data")

    def _read(self, finite_check: FiniteCheck) -> None:
        """Run the deferred finite checks, waiting at most ``train.timeout`` for the GPU."""
        with nullcontext() if self.heartbeat is None else self.heartbeat.waiting_for_gpu():
            finite_check.read()

    def _is_due(self, *intervals: int) -> bool:
        """Return whether the current iteration is the last, or a multiple of an interval."""
        iteration = self.iter + 1
        return iteration == self.max_iters or any(
            every and not iteration % every for every in intervals
        )

    def _set_stage(self, stage: str, iteration: int | None = None) -> None:
        """Report the current stage of this process to the others."""
        if self.heartbeat is not None:
            self.heartbeat.set_stage(iteration or self.iter + 1, stage)

    def _resume_hint(self) -> str:
        last = self.job.work_dir / "last.pth"
        if not self.saved_iter:
            return "No checkpoint has been written yet."
        return f"{last} is complete up to iteration {self.saved_iter}; --resume continues it."

    def _on_interrupt(self, number: int, _: Any) -> None:
        if self.stop_signal and number == signal.SIGINT:  # Slurm sends SIGTERM twice to preempt
            raise KeyboardInterrupt(f"interrupted. {self._resume_hint()}")
        self.stop_signal = self.stop_signal or number

    def _agree_on_stop(self) -> int:
        """Return the signal that any process got, or 0, and share ``stop_training``.

        All processes must stop at the same iteration.
        """
        if not dist.is_initialized():
            return self.stop_signal
        # A CPU tensor even in GPU runs, so that a failure of the collective is raised at this line.
        flags = torch.tensor([self.stop_signal, int(self.stop_training)])
        dist.all_reduce(flags, dist.ReduceOp.MAX)
        self.stop_training = bool(flags[1])
        return int(flags[0])
