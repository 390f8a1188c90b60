"""All ways to draw, derived from the two methods of ``registry.protocols.Renders``."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, cast

import torch
from torch import Tensor

from components.rendering.methods import find_layer_names
from components.rendering.relative_motion import relative_motion
from registry.contract import Landmarks, Outputs, need
from registry.protocols import Driver, Renders
from registry.signatures import find_method


class Rendering:
    """A pipeline that draws, with the defaults of all that ``Renders`` leaves optional."""

    def __init__(self, pipeline: Any) -> None:
        self.renderer = pipeline.renderer
        self.driver = find_method(pipeline, "driver")
        self.working_size = getattr(pipeline, "working_size", None)
        self.layer_names: Sequence[str] = find_layer_names(pipeline)
        self._pipeline = pipeline

    def predict(self, images: Tensor) -> Outputs:
        """Return what the pipeline's own ``predict`` does; a loaded model would resize images."""
        pipeline = self._pipeline
        return getattr(pipeline, "pipeline_class", type(pipeline)).predict(pipeline, images)


def as_renders(pipeline: Any) -> Renders | None:
    """Return a pipeline with every attribute of the protocol; None if it does not draw."""
    return cast(Renders, Rendering(pipeline)) if find_method(pipeline, "renderer") else None


def find_poses(pipeline: Any, images: Tensor) -> Landmarks:
    """Return the poses of images (B, 3, H, W) as they are; a loaded model would resize them."""
    predict = getattr(pipeline, "pipeline_class", type(pipeline)).predict
    return need(predict(pipeline, images), "landmarks")


def landmark_driver(
    find: Driver, source: Tensor, initial: Tensor | None, adapt_scale: bool
) -> Driver:
    """Return the default driver of ``Renders``; ``find`` returns the poses of images."""
    if initial is None:
        return find
    source_pose, initial_pose = find(source), find(initial)
    return lambda frames: relative_motion(source_pose, find(frames), initial_pose, adapt_scale)


@torch.no_grad()
def start_animation(
    model: Renders, source: Tensor, initial: Tensor | None, adapt_scale: bool = False
) -> Callable[[Tensor], Outputs]:
    """Return a function that draws a source in the poses of a video's frames, given in order.

    Shapes:
        (1, 3, H, W), (1, 3, S, S) -> function of (T, 3, S, S) to Outputs with render (T, 3, H, W)
    """
    driver = find_method(model, "driver") or partial(landmark_driver, partial(find_poses, model))
    drive = driver(source, initial, adapt_scale)
    render = model.renderer(source)
    return torch.no_grad()(lambda frames: render(drive(frames)))


class RenderingMixin:
    """Gives a pipeline that implements ``Renders`` the methods with which programs draw."""

    working_size: int | None = None
    driver: Any = None
    renderer: Callable[..., Callable[[Landmarks], Outputs]]

    @torch.no_grad()
    def animate(self, image: Tensor, path: Sequence[Landmarks]) -> list[Tensor]:
        """Render ``image`` in each pose of a landmark sequence; its appearance is encoded once.

        Shapes:
            (B, 3, H, W), T Landmarks -> T of (B, 3, H, W)
        """
        render = self.renderer(image)
        return [need(render(pose), "render") for pose in path]

    def edit(self, image: Tensor, landmarks: Landmarks) -> Tensor:
        """Render ``image`` with its landmarks moved to ``landmarks``.

        Shapes:
            (B, 3, H, W), Landmarks -> (B, 3, H, W)
        """
        return self.animate(image, [landmarks])[0]

    def animator(
        self: Any, source: Tensor, initial: Tensor | None = None, adapt_scale: bool = False
    ) -> Callable[[Tensor], Tensor]:
        """Return a function that animates one source image, encoded once, by driving frames.

        Args:
            source: (3, H, W).
            initial: (3, H, W) driving frame in the source's pose: the source then moves as the
                driving frames do relative to this frame; None copies the driving poses.
            adapt_scale: scale movements by the source's size relative to ``initial``.

        Shapes:
            -> function of (T, 3, H, W) to (T, 3, H, W)
        """
        initial = None if initial is None else initial[None]
        draw = start_animation(self, source[None], initial, adapt_scale)
        return lambda frames: need(draw(frames), "render")

    def transfer(
        self, source: Tensor, driving_frames: Tensor, initial: Tensor | None = None
    ) -> Tensor:
        """Animate one source image by the frames of a clip: ``animator`` for all of them at once.

        Shapes:
            (3, H, W), (T, 3, H, W), (3, H, W) -> (T, 3, H, W)
        """
        return self.animator(source, initial)(driving_frames)
