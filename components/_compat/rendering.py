"""Pipelines that were written before ``Renders``, and draw through methods of their own."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cache
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from components.rendering.methods import drawing_method, find_layer_names, own_method
from registry.contract import Landmarks, Outputs
from registry.errors import ConfigError
from registry.optional_methods import accepts

ANIMATED = "animator.render"  # in the extra of a pose: what a pipeline's own animator has drawn


@torch.no_grad()
def iter_released_forecast(
    pipeline: Any, frames: Tensor, steps: int, last: Tensor
) -> Iterator[Tensor]:
    """Stand in for ``iter_forecast``, with the three methods that 0.5.0 called."""
    if not all(hasattr(pipeline, name) for name in ("read", "predictor", "render")):
        raise ConfigError(
            f"{type(pipeline).__name__} has a working_size, so it needs a method "
            "iter_forecast(frames, steps, last). Add it, or set working_size to None."
        )
    states = pipeline.predictor(pipeline.read(frames), steps)[:, -steps:]
    for state in states.split(1, dim=1):
        yield pipeline.render(last, state)[:, 0]


class KeepsSubmodules:
    """Lets a subclass of our pipelines keep a submodule called ``renderer`` or ``driver``."""

    if not TYPE_CHECKING:  # or mypy would allow any attribute

        def __setattr__(self, name: str, value: Any) -> None:
            super().__setattr__(name, value)
            if name in ("renderer", "driver") and name in vars(self).get("_modules", ()):
                vars(self)[name] = value  # nn.Module would find the class's member first


class ReleasedRendering:
    """Implements all of ``Renders`` for a pipeline of any release.

    Args:
        pipeline: one that `draws`.
        edits: whether its own ``edit``, ``animate`` and ``compose`` go before its ``renderer``.
    """

    def __init__(self, pipeline: Any, edits: bool = False) -> None:
        self._pipeline = pipeline
        self._renderer = drawing_method(pipeline, "renderer")
        self.working_size = getattr(pipeline, "working_size", None)
        self.layer_names: Any = find_layer_names(pipeline)
        self.driver = drawing_method(pipeline, "driver")
        self._edits = edits and self.working_size is None
        if own_method(pipeline, "animator") and None in (self.working_size, self._renderer):
            self.driver = self._animate

    def predict(self, images: Tensor) -> Outputs:
        """Return what the pipeline's own ``predict`` does."""
        pipeline = self._pipeline
        return getattr(pipeline, "pipeline_class", type(pipeline)).predict(pipeline, images)

    def _animate(self, source: Tensor, initial: Tensor | None, adapt_scale: bool) -> Any:
        stills = [image[0] for image in (source, initial) if image is not None]
        start = self._pipeline.animator
        if adapt_scale or accepts(start, *stills, adapt_scale=False):
            animator = start(*stills, adapt_scale=adapt_scale)
        else:  # the summary of a run asked for no more
            animator = start(*stills)
        return lambda x: Landmarks(xy=x.new_zeros(len(x), 0, 2), extra={ANIMATED: animator(x)})

    def renderer(self, source: Tensor) -> Callable[[Landmarks], Outputs]:
        """Return a function that draws a pose, unless the pipeline's ``animator`` has done so."""
        if self.driver != self._animate:
            return self._start(source)
        # Lazily, since a renderer beside an animator may be a helper that takes something else.
        start = cache(lambda: self._start(source))

        def draw(pose: Landmarks) -> Outputs:
            return Outputs(render=pose.extra[ANIMATED]) if ANIMATED in pose.extra else start()(pose)

        return draw

    def _start(self, source: Tensor) -> Callable[[Landmarks], Outputs]:
        pipeline = self._pipeline
        render: Callable[[Landmarks], Outputs] | None = self._renderer and self._renderer(source)
        edit = own_method(pipeline, "edit")
        animate = own_method(pipeline, "animate")
        compose = self._find_compose()
        if render is not None and not (self._edits and (edit or animate or compose)):
            return render
        if render is None and not (edit or animate):
            raise ConfigError(f"{type(pipeline).__name__} only animates; it has no renderer.")

        def draw(pose: Landmarks) -> Outputs:
            images = source.expand(len(pose.xy), -1, -1, -1)
            outputs = Outputs() if render is None else render(pose)
            layers = (
                compose(images, pipeline.rasterizer(pose)).layers if compose else outputs.layers
            )
            if edit:
                return Outputs(render=edit(images, pose), layers=layers)
            picture = animate(images, [pose])[0] if animate else outputs.render
            return Outputs(render=picture, layers=layers)

        return draw

    def _find_compose(self) -> Any:
        """Return the pipeline's own ``compose``, if 0.5.0 drew the layers with it."""
        pipeline = self._pipeline
        overrides_ours = any(
            base.__module__.startswith("components.") and "compose" in vars(base)
            for base in type(pipeline).__mro__
        )
        was_called = self._renderer is None or overrides_ours
        if not (was_called and self.layer_names) or own_method(pipeline, "renderer"):
            return None
        return own_method(pipeline, "compose")
