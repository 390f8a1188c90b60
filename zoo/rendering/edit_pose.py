"""Reconstruct images with moved landmarks."""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import chain, islice
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch

from components.data.media.resize import fit_image, to_normalized, to_pixels
from components.rendering.animation import as_renders, find_poses
from components.rendering.methods import finds_subject
from components.visualization.images import write_png
from registry.contract import Landmarks, Outputs
from registry.errors import ConfigError
from registry.limits import MAX_EDITED_FRAMES
from registry.signatures import accepts
from registry.type_aliases import Array
from zoo.inference.crops.cropping import Cropping
from zoo.models.load import best_device, load
from zoo.rendering.canvas import LAYERS, Canvas, Drawing, check_layer
from zoo.rendering.clip_files import open_clip
from zoo.rendering.display_aspect import Image, resize
from zoo.rendering.factorization import ALL_LAYERS, draw_factorization
from zoo.rendering.subject_windows import SubjectWindows


class Editor:
    """Frames that a model reconstructs in poses of one's choice.

    Args:
        ref: as for ``zoo.load``.
        inputs: images, folders of images and videos; only the first `MAX_EDITED_FRAMES` frames.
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
        ref: str | Path,
        inputs: Iterable[str | Path],
        box: Sequence[int] | None = None,
        *,
        crop: bool | None = None,
        subject: str | None = None,
    ) -> None:
        if (crop or subject is not None) and box is not None:
            raise ValueError("--box excludes --crop and --subject. Give only one of them.")
        self.model: Any = load(ref, device=best_device())
        renders = as_renders(self.model)
        if renders is None or self.model.preprocess is None:
            raise ConfigError(
                f"{ref} does not reconstruct images. Give a model that has a decoder."
            )
        self._renders, self._drawing = renders, Drawing(self.model, ref, box)
        self._finds_subject = finds_subject(self.model)
        if crop is False and subject is not None:
            raise ValueError("--subject chooses what to crop. Leave out --no-crop.")
        self._crop = True if subject is not None else crop and not self._finds_subject
        self._subject = subject
        self._windows: dict[str | Path, SubjectWindows] = {}
        inputs = list(inputs)
        self._clips = {path: open_clip(Path(path), self._drawing.background) for path in inputs}
        fitted = chain.from_iterable(map(self._iter_fitted, inputs))
        self.frames, self.affines, self.origins = zip(*islice(fitted, MAX_EDITED_FRAMES))
        self.canvas = lru_cache(maxsize=8)(self._open_canvas)
        self.layers = [name for name in LAYERS if name in renders.layer_names]
        self.landmarks = lru_cache(maxsize=64)(self._predict_landmarks)
        self._renderer = lru_cache(maxsize=1)(self.make_renderer)

    def _iter_fitted(self, path: str | Path) -> Iterator[tuple[Image, Any, tuple[Any, int]]]:
        """Yield each frame of an input as the model sees it, with its affine and its origin."""
        preprocess = self._drawing.preprocess
        clip = self._clips[path]
        crops = self._drawing.needs_crops(clip) if self._crop is None else self._crop
        if crops:
            cropping = Cropping.of_model(self.model, subject=self._subject)
            self._windows[path] = SubjectWindows(clip, cropping, MAX_EDITED_FRAMES)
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
        path, position = self.origins[number]
        where = f"frame {position} of '{path}'" if position else f"'{path}'"
        return self._drawing.find_subject(region, where)

    @torch.no_grad()
    def make_renderer(
        self, number: int, region: Image | None = None
    ) -> Callable[[Landmarks], Outputs]:
        """Return a function that draws a frame, or a reduced copy of its region, in poses."""
        source = self._drawing.to_tensor([self.canvas(number).region if region is None else region])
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
        return self._drawing.reopen((self.frames[number], self.affines[number]), read)

    @torch.no_grad()
    def draw(
        self, number: int, xy: Any = None, *, appearance: int | None = None, layer: str = "render"
    ) -> Image:
        """Render a frame from its landmarks as an undistorted picture, (H, W, 3) uint8 RGB.

        With a ``working_size``, it is the whole frame that gives the appearance.

        Args:
            number: index of the frame that gives the pose.
            xy: (K, 2), new positions of its landmarks in [-1, 1]; None leaves them where they are.
            appearance: index of the frame that gives the appearance; None for the same frame.
            layer: ``render``, or one of ``self.layers``. ``subject`` is the foreground in RGBA.
                ``all`` is a row with titles: the frame, the landmarks, any part maps, each layer
                and the render. Of a head, it is a close-up.

        Raises:
            ValueError: ``xy`` has the wrong shape, or the model has no such layer.

        Source: factorized fig 6
        """
        appearance = number if appearance is None else appearance
        canvas, pose = self.canvas(appearance), self.pose(number, xy, appearance)
        check_layer("render" if layer == ALL_LAYERS else layer, self.layers)
        # Only a model that finds its subject is slow to start; another may have new weights.
        make_renderer = self._renderer if self._finds_subject else self.make_renderer
        outputs = make_renderer(appearance)(pose)
        if layer != ALL_LAYERS:
            return resize(canvas.compose(outputs, layer=layer), canvas.size)
        pose = outputs.landmarks or pose
        points = np.where(self.find_shown(number)[:, None], pose.xy[0].float().cpu(), np.nan)
        return draw_factorization(
            canvas, outputs, points, self.model.keypoints["edges"], self.layers
        )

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


def write_edit(
    editor: Editor,
    image: str | Path,
    moves: Mapping[int, Sequence[float]] | Mapping[str, Sequence[float]],
    out: str | Path,
    layer: str,
) -> list[list[float]]:
    """Write an image reconstructed with moved landmarks.

    Args:
        editor: one that has opened the image, after ``out`` was claimed.
        image: the file of that image.
        moves: a landmark's index or name -> (x, y) by which it moves, in pixels of the image.
            A group of the model moves as one, and so do all names that begin with ``left_ear``.
        out: the PNG file; it has the size of the image if the model has a ``working_size``, and
            else the model's resolution and the aspect ratio of what it sees of the image.
        layer: ``render``, or the ``mask``, ``foreground`` or ``background`` of a model with layers.
            Its ``subject`` is transparent outside the mask. ``all`` shows the image, its landmarks,
            any part maps, the layers and the render side by side.

    Returns:
        The new landmarks in pixels of the image, (K, 2), also those that lie beyond it.

    Raises:
        ValueError: there is no such landmark or layer.
    """
    affine = editor.affines[0]
    pixels = to_pixels(editor.landmarks(0).xy[0].cpu().numpy(), affine)
    names = list(editor.model.keypoints["names"])
    for landmark, offset in moves.items():
        indices = _select_landmarks(landmark, names, editor.model.keypoints.get("groups", {}))
        if not (shown := [index for index in indices if editor.find_shown(0)[index]]):
            name = landmark if isinstance(landmark, str) else names[landmark]
            raise ValueError(f"--move: '{image}' does not show {name}. Move another one.")
        pixels[shown] += offset
    drawn = editor.draw(0, to_normalized(pixels, affine), layer=layer)
    write_png(Path(out), drawn, synthetic=True)
    landmarks: list[list[float]] = pixels.tolist()
    return landmarks


def _select_landmarks(
    landmark: int | str, names: Sequence[str], groups: Mapping[str, Sequence[int]]
) -> list[int]:
    """Return the indices that a number, a name, a group or the first words of names mean."""
    if not isinstance(landmark, str):
        if not 0 <= landmark < len(names):
            raise ValueError(f"--move: landmarks are 0 to {len(names) - 1}, not {landmark}.")
        return [landmark]
    if landmark in names:
        return [names.index(landmark)]
    if landmark in groups:
        return list(groups[landmark])
    if indices := [index for index, name in enumerate(names) if name.startswith(f"{landmark}_")]:
        return indices
    stems = ", ".join(dict.fromkeys(re.sub(r"_\d+$", "", name) for name in (*names, *groups)))
    raise ValueError(f"--move: no landmark is called '{landmark}'. Give one of {stems}.")
