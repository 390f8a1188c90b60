"""Reconstruct images with moved landmarks."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import chain, islice
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch

from components.data.media.resize import fit_image
from components.rendering.animation import as_renders, find_poses
from components.rendering.methods import finds_subject
from registry.contract import Landmarks, Outputs, need
from registry.errors import ConfigError
from registry.limits import MAX_EDITED_FRAMES
from registry.signatures import accepts
from registry.type_aliases import Array, PathLike
from zoo.catalog.abilities import advise_models
from zoo.drawing.canvas import LAYERS, Canvas, check_layer
from zoo.drawing.clip_files import open_clip
from zoo.drawing.display_aspect import Image, resize
from zoo.drawing.drawing import Drawing, load_for_drawing, with_own_detector
from zoo.drawing.factorization import ALL_LAYERS, draw_panels, draw_row
from zoo.drawing.subject_windows import SubjectWindows
from zoo.models.model import Model
from zoo.tracking.inference.crops.cropping import Cropping
from zoo.tracking.inference.inputs import Source


class Editor:
    """Frames that a model reconstructs in poses of one's choice.

    Args:
        model, device: as for ``zoo.predict``.
        inputs: each as ``zoo.predict`` takes it; only the first `MAX_EDITED_FRAMES` frames count.
        box: (left, top, width, height) in pixels: the part of each frame to work on, for a model
            with a ``working_size``. Such a model renders frames at their own size. For a model of
            heads, the box only chooses the head.
        crop: instead of a box, find the subject of each input as ``prepare video`` does. In a
            video, other frames then show the background behind it. None crops for a model that has
            learned from crops, unless the input is one already.
        subject: as for ``zoo.predict``; it implies ``crop``.

    Attributes:
        frames: as the model sees them, (S, S, 3) uint8 RGB.
        affines: from pixels of the originals to [-1, 1], (2, 3) each.
        origins: the input of each frame, and its number there.
        layers: those of `LAYERS` that the model has.
        landmarks, canvas: functions from a frame's index to its landmarks, and to its `Canvas`.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not reconstruct images.
        OSError, ValueError: an input cannot be read.
    """

    def __init__(
        self,
        model: Model | PathLike,
        inputs: Iterable[Source],
        box: Sequence[int] | None = None,
        *,
        crop: bool | None = None,
        subject: str | None = None,
        device: str | None = None,
    ) -> None:
        if (crop or subject is not None) and box is not None:
            raise ValueError("--box excludes --crop and --subject. Give only one of them.")
        self.model: Any
        self.model, ref = load_for_drawing(model, device)
        if crop is None and subject is None:  # or else the user has said how to crop
            self.model = with_own_detector(self.model)
        renders = as_renders(self.model)
        if renders is None or self.model.preprocess is None:
            raise ConfigError(f"{ref} does not reconstruct images. {advise_models('draw')}")
        self._renders, self._drawing = renders, Drawing(self.model, ref, box)
        self._finds_subject = finds_subject(self.model)
        if crop is False and subject is not None:
            raise ValueError("--subject chooses what to crop. Leave out --no-crop.")
        self._crop = True if subject is not None else crop and not self._finds_subject
        self._subject = subject
        self._windows: dict[Path, SubjectWindows] = {}
        background = self._drawing.background
        clips = [open_clip(each, background, f"image {n}") for n, each in enumerate(inputs)]
        if not clips:
            raise ValueError("there are no images. Give at least one.")
        self._clips = {clip.path: clip.head(MAX_EDITED_FRAMES) for clip in clips}
        fitted = chain.from_iterable(self._iter_fitted(clip.path) for clip in clips)
        self.frames, self.affines, self.origins = zip(*islice(fitted, MAX_EDITED_FRAMES))
        self.canvas = lru_cache(maxsize=8)(self._open_canvas)
        self.layers = [name for name in LAYERS if name in renders.layer_names]
        self.landmarks = lru_cache(maxsize=64)(self._predict_landmarks)
        self._renderer = lru_cache(maxsize=1)(self.make_renderer)

    def _iter_fitted(self, path: Path) -> Iterator[tuple[Image, Any, tuple[Any, int]]]:
        """Yield each frame of an input as the model sees it, with its affine and its origin."""
        preprocess = self._drawing.preprocess
        clip = self._clips[path]
        clip.drop_unreadable()
        crops = self._drawing.needs_crops(clip) if self._crop is None else self._crop
        if crops:
            cropping = Cropping.of_model(self.model, subject=self._subject)
            self._windows[path] = SubjectWindows(clip, cropping)
        for position, frame in enumerate(clip):
            if crops:
                window = self._windows[path].window(position)
                image, affine = fit_image(
                    frame, preprocess.image_size, crop=window, border=cv2.BORDER_REPLICATE
                )
            else:
                image, affine = preprocess.fitted(frame)
            if not position:
                self._drawing.check([image if crops else frame], path)
            yield image, affine, (path, position)

    @torch.no_grad()
    def _predict_landmarks(self, number: int) -> Landmarks:
        region = self.canvas(number).region
        if not self._finds_subject:
            return find_poses(self._renders, self._drawing.to_tensor([region]))
        return self._drawing.find_subject(region, self.describe(number))

    def find_file(self, number: int) -> tuple[Path, int]:
        """Return the file that holds a frame, which may be in a folder, and its number there."""
        path, position = self.origins[number]
        images = self._clips[path].images
        return (images[position], 0) if images else (path, position)

    def describe(self, number: int) -> str:
        """Return what messages call a frame."""
        file, position = self.find_file(number)
        return f"frame {position} of '{file}'" if position else f"'{file}'"

    @torch.no_grad()
    def make_renderer(
        self, number: int, region: Image | None = None
    ) -> Callable[[Landmarks], Outputs]:
        """Return a function that draws a frame, or a reduced copy of its region, in poses."""
        source = self._drawing.to_tensor([self.canvas(number).source if region is None else region])
        renderer: Callable[..., Callable[[Landmarks], Outputs]] = self._renders.renderer
        if self._finds_subject and accepts(renderer, source, source_pose=None):
            # a second search would take time, and find other joints in a reduced copy
            return renderer(source, source_pose=self.landmarks(number))
        return renderer(source)

    def find_shown(self, number: int) -> Array:
        """Return which landmarks (K,) of a frame count; a model leaves out those beyond it."""
        pose, threshold = self.landmarks(number), self.model.predict_thresholds.min_keypoint_score
        if pose.score is None:
            return np.ones(pose.xy.shape[1], bool)
        return np.asarray(~(pose.score[0] < threshold).cpu())

    def _open_canvas(self, number: int) -> Canvas:
        """Read a frame again if its own size is needed: all of them might not fit into memory."""
        path, position = self.origins[number]

        def read() -> Image:
            return next(islice(self._clips[path], position, None))

        if path in self._windows:
            return self._drawing.narrow(self._windows[path].canvas(position, read()))
        canvas = self._drawing.reopen((self.frames[number], self.affines[number]), read)
        return self._drawing.keep_transparent(canvas, self._clips[path], position)

    @torch.no_grad()
    def draw(
        self, number: int, xy: Any = None, *, appearance: int | None = None, layer: str = "render"
    ) -> Image:
        """Render a frame from its landmarks as an undistorted picture, (H, W, 3) uint8 RGB.

        With a ``working_size``, it is the whole frame that gives the appearance. A model of people
        keeps its transparency, as a fourth channel.

        Args:
            number: index of the frame that gives the pose.
            xy: (K, 2), new positions of its landmarks in [-1, 1]; None leaves them where they are.
            appearance: index of the frame that gives the appearance; None for the same frame.
            layer: ``render``, or one of ``self.layers``. ``subject`` is the foreground in RGBA.
                ``all`` is a row of :meth:`draw_panels` with titles. Of a head, it is a close-up.

        Raises:
            ValueError: ``xy`` has the wrong shape, or the model has no such layer.

        Source: factorized fig 6
        """
        if layer == ALL_LAYERS:
            return draw_row(self.draw_panels(number, xy, appearance, for_figure=True))
        check_layer(layer, self.layers)
        canvas, outputs = self._render(number, xy, appearance)
        return resize(canvas.compose(outputs, layer=layer), canvas.size)

    def draw_panels(
        self, number: int, xy: Any = None, appearance: int | None = None, for_figure: bool = False
    ) -> dict[str, Image]:
        """Return the frame, its landmarks, any maps, each layer and the render, by their names."""
        canvas, outputs = self._render(number, xy, appearance)
        pose = need(outputs, "landmarks")
        points = np.where(self.find_shown(number)[:, None], pose.xy[0].float().cpu(), np.nan)
        edges = self.model.keypoints["edges"]
        return draw_panels(canvas, outputs, points, edges, self.layers, for_figure=for_figure)

    @torch.no_grad()
    def _render(self, number: int, xy: Any, appearance: int | None) -> tuple[Canvas, Outputs]:
        appearance = number if appearance is None else appearance
        pose = self.pose(number, xy, appearance)
        # Only a model that finds its subject is slow to start; another may have new weights.
        make_renderer = self._renderer if self._finds_subject else self.make_renderer
        outputs = make_renderer(appearance)(pose)
        return self.canvas(appearance), replace(outputs, landmarks=outputs.landmarks or pose)

    def original(self, number: int) -> Image:
        """Return a frame itself, at the size at which :meth:`draw` renders it."""
        return resize(self.canvas(number).picture, self.canvas(number).size)

    def pose(self, number: int, xy: Any = None, appearance: int | None = None) -> Landmarks:
        """Return the pose that a renderer gets; the arguments are those of :meth:`draw`."""
        pose = found = self.landmarks(number)
        if xy is not None:
            new_xy = torch.as_tensor(xy, dtype=pose.xy.dtype, device=pose.xy.device)[None]
            if new_xy.shape != pose.xy.shape or not new_xy.isfinite().all():
                raise ValueError(f"a frame has {pose.xy.shape[1]} landmarks, each with x and y.")
            pose = replace(pose, xy=new_xy)
        if self._finds_subject and appearance not in (None, number):
            pose = self.model.retarget(pose, self.landmarks(appearance), found)
        return pose
