"""A trial step on two items, which finds mistakes in seconds and before any file is written.

It builds a separate model, so it does not affect the weights or running statistics of the run.
"""

import warnings
from collections.abc import Mapping
from functools import partial
from typing import Any

import torch
from mmengine.dist import get_rank

from registry.build import build, build_model, without_pretrained
from registry.composition.part_names import find_failing_component
from registry.composition.pipeline_checks import has_own_preparation, refuse_lazy_layers
from registry.config.input_size import check_shapes
from registry.config.runner_keys import runner_settings
from registry.config.sections import Train, parse_section
from registry.contract import Appearance, Batch, Landmarks, MissingFieldError, need
from registry.data.feature_cache import use_feature_cache
from registry.data.loader import LazyDatasets, collate, to_batch, training_items
from registry.data.value_ranges import check_images, describe_pixel_keypoints
from registry.errors import ConfigError, as_run_error, format_error, prefix_errors
from registry.evaluation.batch_loop import Metrics
from registry.evaluation.evaluator import build_split_metrics
from registry.field_checks import check_loss, drop_unscorable
from registry.findings import Finding, as_finding, warn
from registry.io import checkpoint
from registry.ports import get_ports
from registry.runtime.device import select_device
from registry.runtime.modules import to_channels_last
from registry.training.initial_weights import get_submodule
from registry.training.memory.activation_checkpoint import enable_checkpointing
from registry.training.optim.optimizer import (
    build_optimizer,
    build_schedulers,
    get_optimizer_config,
)
from registry.training.step import TrainModule, build_optim_wrapper
from registry.training.step_counter import find_step_counts
from registry.training.trial.dry_run_errors import (
    check_silent_misfits,
    explain_failure,
    explain_misfits,
)
from registry.training.trial.dry_run_inference import NUM_ITEMS, try_inference
from registry.training.trial.gradient_check import GradientCheck, find_parameters

NUM_CHECKED_PAIRS = 8  # several, since some frames of a clip may be identical
LATE_STEP = 10**9
MAX_BATCHES = 6  # the trial ends earlier once every trainable parameter has had a gradient
UNPREPARED_WARNING = "{} fails in the trial step, perhaps only since that leaves out prepare: {}"
COPY_WARNING = (
    "model.appearance_encoder gets the target itself and passes on a whole map, so the decoder can "
    "copy the image and needs no landmarks. Train on two frames of a clip, or give "
    "transforms/tps_pair both a source_warp and a driving_warp."
)


def dry_run(
    cfg: Mapping[str, Any], datasets: LazyDatasets | None = None, draws: bool = False
) -> list[str]:
    """Run a config's forward pass, backward pass and evaluation on two items, with fresh weights.

    This does not change the random numbers that are drawn afterwards.

    Args:
        cfg: resolved config; what ``train.init`` names need not be trained yet.
        datasets: the config's datasets, if they are already built.
        draws: also try drawing the results, as the run will do at its end.

    Returns:
        The warnings that were issued, for example about trainable parameters without a gradient.

    Raises:
        ConfigError: the model cannot learn, or a part cannot process the items. The message names
            that part and, if the image size is the cause, the nearest sizes that work.
        RunError: the GPU cannot be used.
    """
    check_shapes(cfg)
    with checkpoint.keep_rng_state():
        datasets = datasets or LazyDatasets(parse_section(cfg, "data"))
        trial = _Trial(cfg, datasets)
        metrics = build_split_metrics(cfg, datasets)[0] if cfg.get("evaluate") else {}
        with warnings.catch_warnings(), use_feature_cache(None), torch.enable_grad():
            warnings.simplefilter("ignore")  # the run itself will give these
            notes = trial.run(metrics, draws)
    for note in notes if get_rank() == 0 else ():
        warn(as_finding(note, "trial_step"))
    return notes


@checkpoint.keep_rng_state()
def has_unused_parameters(cfg: Mapping[str, Any], datasets: LazyDatasets) -> bool:
    """Return whether DDP needs ``find_unused_parameters``, judging by one forward pass."""
    items = training_items(datasets, parse_section(cfg, "train").seed)
    with warnings.catch_warnings(action="ignore"), use_feature_cache(None), torch.enable_grad():
        module = _build_module(cfg).train()
        try:
            values = module(**collate([items[index] for index in range(NUM_ITEMS)]))
            used = set(find_parameters(_sum_losses(values)))
        except Exception:  # the model may need prepare first; True is always safe
            return True
    return any(p.requires_grad and p not in used for p in module.parameters())


class _Trial:
    """The steps of a trial, and what is needed to explain where one of them failed."""

    def __init__(self, cfg: Mapping[str, Any], datasets: LazyDatasets) -> None:
        self.cfg = cfg
        self.datasets = datasets
        self.settings: Train = parse_section(cfg, "train")
        self.items = training_items(datasets, self.settings.seed)
        self.components: dict[str, Any] = {}
        self.arrays: dict[str, Any] | None = None  # the batch, during a forward pass
        self.landmarks: Landmarks | None = None
        self.has_appearance_map = False
        self.lacks_preparation = False  # whether the run calls a prepare that the trial skips

    def run(self, metrics: Metrics, draws: bool) -> list[str]:
        """Try the data, a training step and inference, and return the warnings."""
        try:
            notes = self._check_data()
            with explain_misfits(self.cfg):
                module = self._build(metrics)
                notes += self._try_training(module)
            check_silent_misfits(self.cfg, module.pipeline.eval())
            return notes + try_inference(module.pipeline, self.cfg, self.datasets, metrics, draws)
        except ConfigError, OSError:  # these already say what and where
            raise
        except (Exception, SystemExit) as error:  # a plugin may call exit()
            component = find_failing_component(error, self.components, self.cfg)
            if self.lacks_preparation and not as_run_error(error):
                return [*notes, UNPREPARED_WARNING.format(component, format_error(error))]
            if isinstance(error, MissingFieldError):
                raise
            raise explain_failure(error, component, self.cfg, self.arrays) from error

    def _check_data(self) -> list[str]:
        notes = []
        self.datasets("val")
        for split, dataset in self.datasets.built.items():
            self.components[f"data.{split}"] = dataset
            if split != "prior":
                check_images(dataset, split)
            uses_labels = split == "prior" or (split == "train" and self.datasets.data.annotated)
            if dataset is not None and uses_labels:
                notes += describe_pixel_keypoints(dataset, split)
        return notes

    def _build(self, metrics: Metrics) -> TrainModule:
        torch.manual_seed(self.settings.seed)
        module = _build_module(self.cfg)
        self.components |= {f"data.transforms.{i}": t for i, t in enumerate(module.transforms)}
        self.components |= {name: part for name, part in module.named_modules() if name}
        self.lacks_preparation = has_own_preparation(module.pipeline, self.datasets("train"))
        if not module.losses:
            raise ConfigError("losses: the section is empty. Add at least one loss.")
        self._check_pairs(module)
        drop_unscorable(metrics, module.pipeline)
        for name in self.settings.init:
            get_submodule(module.pipeline, name)
        if self.settings.checkpointing:
            enable_checkpointing(module.pipeline)
        return module

    def _check_pairs(self, module: TrainModule) -> None:
        """Refuse a loss on the motion between two frames if it would get the same frame twice."""
        for name, loss in module.losses.items():
            if not any(getattr(part, "needs_motion", False) is True for part in loss.modules()):
                continue
            batch = self._draw_pairs(module)
            if batch.flow is None and need(batch, "source").equal(need(batch, "driving")):
                raise ConfigError(
                    f"losses.{name} needs two frames of a clip, but data.train gives the same "
                    "image twice. Train on video, with data.train.pair=clip and "
                    f"data.train.pair_range=(1,4), or remove losses.{name}."
                )

    def _check_copying(self, module: TrainModule) -> list[str]:
        """Return a warning if the decoder gets a spatial feature map of its own target image."""
        decoder = getattr(module.pipeline, "decoder", None)
        if not self.has_appearance_map or "appearance.codes" in get_ports(decoder):  # it is pooled
            return []
        batch = self._draw_pairs(module)
        if batch.source is None or batch.target is None or not batch.source.equal(batch.target):
            return []
        return [Finding("decoder_can_copy", COPY_WARNING)]

    def _draw_pairs(self, module: TrainModule) -> Batch:
        arrays = collate([self.items[index] for index in range(NUM_CHECKED_PAIRS)])
        return to_batch(arrays, select_device(), module.transforms)

    def _try_training(self, module: TrainModule) -> list[str]:
        settings = self.settings
        keys = runner_settings(self.cfg)
        optimizer = build_optimizer(module, settings, keys.get("optim_wrapper"))
        wrapper = build_optim_wrapper(optimizer, settings, keys.get("optim_wrapper"))
        build_schedulers(keys.get("param_scheduler"), wrapper, settings.iterations)
        check = GradientCheck(module.train(), self.cfg)
        hooks = [
            loss.register_forward_pre_hook(partial(self._inspect_inputs, name))
            for name, loss in module.losses.items()
        ]
        size = min(NUM_ITEMS, settings.pass_size)
        for start in range(0, MAX_BATCHES * size, size):
            self.arrays = collate([self.items[start + index] for index in range(size)])
            with wrapper.optim_context(module):
                values = module(**self.arrays)
            self.arrays = None
            check.backward(_sum_losses(values))
            if not check.find_idle():
                break
            for count in find_step_counts(module):  # a schedule may switch a loss on only later
                count.fill_(LATE_STEP)
        for hook in hooks:
            hook.remove()
        self._check_landmarks(list(check.find_idle()))
        _try_optimizer(optimizer, self.cfg)
        return [*check.describe(optimizer), *module.notes, *self._check_copying(module)]

    def _inspect_inputs(self, name: str, loss: Any, inputs: tuple[Any, ...]) -> None:
        outputs, batch = inputs
        # a user's prepare may add fields to the batch, so the batch is then not checked
        check_loss(name, loss, outputs, None if self.lacks_preparation else batch)
        self.landmarks = getattr(outputs, "landmarks", None)
        appearance = getattr(outputs, "appearance", None)
        if isinstance(appearance, Appearance) and appearance.image is not None:
            self.has_appearance_map = appearance.image.shape[-2:].numel() > 1

    def _check_landmarks(self, idle_parts: list[str]) -> None:
        """Refuse a model whose landmarks have collapsed to one point and get no gradient."""
        if not idle_parts or self.landmarks is None:
            return
        points = self.landmarks.xy.flatten(0, 1)
        if len(points) > 1 and (points == points[0]).all():
            raise ConfigError(
                f"{idle_parts[0]} gets no gradient, and all landmarks of all images lie at one "
                "point. Heatmaps of a single pixel cause this: use an encoder with larger maps."
            )


def _sum_losses(values: Mapping[str, torch.Tensor]) -> torch.Tensor:
    """Return the total loss. It need not be finite, since the run may start from other weights."""
    losses = [value for name, value in values.items() if name.startswith("loss_")]
    total = torch.stack(losses).sum()
    if not total.requires_grad:
        raise ConfigError(
            "losses: none of them depends on a trainable parameter, so there is no gradient. "
            "Unfreeze a part of the model, or remove a detach() from it."
        )
    return total


def _try_optimizer(optimizer: torch.optim.Optimizer, cfg: Mapping[str, Any]) -> None:
    """Take one step with zero gradients if ``optim_wrapper.optimizer`` names the optimizer."""
    if node := get_optimizer_config(cfg):
        for group in optimizer.param_groups:
            for parameter in group["params"]:
                parameter.grad = torch.zeros_like(parameter) if parameter.requires_grad else None
        problem = f"optim_wrapper.optimizer: {node['type']} cannot take a step"
        with prefix_errors(problem, Exception, describe=format_error):
            optimizer.step()


def _build_module(cfg: Mapping[str, Any]) -> TrainModule:
    """Build pipeline and losses on the training device, without downloading weights."""
    pipeline = build_model(cfg, to_fill=True)
    losses = build(without_pretrained(cfg.get("losses", {}), "losses"), "losses", "losses")
    transforms = build(
        list(cfg.get("data", {}).get("transforms", ())), "data.transforms", "transforms"
    )
    module = TrainModule(pipeline, losses, transforms)
    refuse_lazy_layers(module)
    module.to(select_device())
    return to_channels_last(module)
