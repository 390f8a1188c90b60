"""Pipelines that were written before ``Renders``, and draw through methods of their own."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from functools import cache
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor, nn

from registry.contract import Landmarks, Outputs
from registry.errors import ConfigError
from registry.optional_methods import accepts, find_method

LAYER_NAMES = ("mask", "foreground", "background")
ANIMATED = "animator.render"  # in the extra of a pose: what a pipeline's own animator has drawn
# method -> the number of arguments that it is called with
NUM_ARGUMENTS = {
    "animate": 2,
    "compose": 2,
    "driver": 3,
    "edit": 2,
    "iter_forecast": 3,
    "render": 2,
    "renderer": 1,
}


def drawing_method(pipeline: Any, name: str) -> Any:
    """Return a method of `NUM_ARGUMENTS`; None if the pipeline lacks it or means another thing."""
    return find_method(pipeline, name, NUM_ARGUMENTS[name])


def own_method(pipeline: Any, name: str) -> Any:
    """Return a method that draws, unless the pipeline lacks it or inherits it from one of ours."""
    method = (
        drawing_method(pipeline, name) if name in NUM_ARGUMENTS else getattr(pipeline, name, None)
    )
    if not callable(method) or isinstance(method, nn.Module):
        return None
    is_bound = getattr(method, "__self__", None) is pipeline
    return None if is_bound and method.__module__.startswith("components.") else method


def compositor_layers(pipeline: Any) -> tuple[str, ...]:
    """Return the layers that the compositor of a pipeline gives."""
    compositor = getattr(pipeline, "compositor", None)
    if compositor is None:
        return ()
    fills = tuple(getattr(compositor, "fills", ("mask",)))
    any_size = getattr(pipeline, "working_size", None) is not None
    return (*fills, "foreground", "background") if any_size else fills


def find_layer_names(pipeline: Any) -> tuple[str, ...]:
    """Return ``layer_names`` if these are layers of a picture, and else what 0.5.0 inferred."""
    names = getattr(pipeline, "layer_names", None)
    if isinstance(names, Collection) and (not len(names) or any(n in LAYER_NAMES for n in names)):
        return tuple(names)
    is_released = names is not None or _has_own_methods(pipeline)
    return compositor_layers(pipeline) if is_released else ()


def _has_own_methods(pipeline: Any) -> bool:
    return any(own_method(pipeline, name) for name in ("animator", "edit", "animate"))


def draws(pipeline: Any) -> bool:
    """Return whether a pipeline draws, in the way of any release."""
    return drawing_method(pipeline, "renderer") is not None or _has_own_methods(pipeline)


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
