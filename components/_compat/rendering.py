"""Pipelines that were written before ``Renders``, and draw through methods of their own."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from torch import Tensor

from registry.contract import Landmarks, Outputs
from registry.errors import ConfigError


def has_released_methods(pipeline: Any) -> bool:
    """Return whether a pipeline's ``animator``, ``edit`` or ``animate`` is not one of ours."""
    return any(_is_own(pipeline, name) for name in ("animator", "edit", "animate"))


def _is_own(pipeline: Any, name: str) -> bool:
    method = getattr(type(pipeline), name, None)
    return method is not None and not method.__module__.startswith("components.")


class ReleasedRendering:
    """Implements ``Renders`` with the methods that the commands of 0.5.0 called."""

    def __init__(self, pipeline: Any) -> None:
        self._pipeline = pipeline
        self.working_size = getattr(pipeline, "working_size", None)
        fills = getattr(getattr(pipeline, "compositor", None), "fills", ())
        self.layer_names = getattr(pipeline, "layer_names", tuple(fills))
        has_animator = _is_own(pipeline, "animator") and self.working_size is None
        self.driver = self._animate if has_animator else getattr(pipeline, "driver", None)

    def predict(self, images: Tensor) -> Outputs:
        """Return what the pipeline's own ``predict`` does."""
        pipeline = self._pipeline
        return getattr(pipeline, "pipeline_class", type(pipeline)).predict(pipeline, images)

    def _animate(self, source: Tensor, initial: Tensor | None, adapt_scale: bool) -> Any:
        stills = [image[0] for image in (source, initial) if image is not None]
        animator = self._pipeline.animator(*stills, adapt_scale=adapt_scale)
        return lambda x: Landmarks(xy=x.new_zeros(len(x), 0, 2), extra={"render": animator(x)})

    def renderer(self, source: Tensor) -> Callable[[Landmarks], Outputs]:
        """Return a function that draws a pose, unless the pipeline's ``animator`` has done so."""
        pipeline = self._pipeline
        render = pipeline.renderer(source) if hasattr(pipeline, "renderer") else None
        has_own = _is_own(pipeline, "edit") or _is_own(pipeline, "animate")

        def draw(pose: Landmarks) -> Outputs:
            if "render" in pose.extra:
                return Outputs(render=pose.extra["render"])
            if render is not None and (not has_own or self.working_size is not None):
                return render(pose)
            if not has_own:
                raise ConfigError(f"{type(pipeline).__name__} only animates; it has no renderer.")
            images = source.expand(len(pose.xy), -1, -1, -1)
            layers = None if render is None else render(pose).layers
            if render is None and self.layer_names:
                layers = pipeline.compose(images, pipeline.rasterizer(pose)).layers
            if _is_own(pipeline, "edit"):
                return Outputs(render=pipeline.edit(images, pose), layers=layers)
            return Outputs(render=pipeline.animate(images, [pose])[0], layers=layers)

        return draw
