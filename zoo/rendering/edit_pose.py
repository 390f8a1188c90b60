"""Reconstruct images in another pose: with moved landmarks, or in each other's poses."""

from __future__ import annotations

import re
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import chain, islice
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch

from components.data.media.displayed import iter_displayed
from components.data.media.resize import fit_image, to_normalized, to_pixels
from components.data.media.skipped_files import report_all_but_images
from components.data.subjects.find import MOTION_FINDER
from components.rendering.animation import as_renders, find_poses
from components.rendering.methods import finds_subject
from components.visualization.images import encode_png, to_uint8, write_png
from registry.contract import Landmarks, Outputs
from registry.errors import ConfigError
from registry.findings import Finding, KeypointZooWarning, warn, with_origin
from registry.io.folders import PICTURE, claim_file
from registry.runtime.progress import write_line
from registry.runtime.threads import take_turns
from registry.type_aliases import Array
from zoo.models.load import best_device, load
from zoo.rendering.canvas import LAYERS, Canvas, Drawing, check_layer, select_layer
from zoo.rendering.display_aspect import Image, resize
from zoo.rendering.driving import DrivingVideo
from zoo.rendering.factorization import ALL_LAYERS, draw_factorization
from zoo.rendering.subject_windows import SubjectWindows

PAGE = Path(__file__).with_name("edit_pose.html")
MAX_FRAMES = 600  # that an editor holds in memory


class Editor:
    """Frames that a model reconstructs in poses of one's choice.

    Args:
        ref: as for ``zoo.load``.
        inputs: images, folders of images and videos; their first `MAX_FRAMES` frames are used.
        box: (left, top, width, height) in pixels: the part of each frame to work on, for a model
            with a ``working_size``. Such a model renders frames at their own size.
        crop: instead of a box, find the subject of each input as ``prepare video`` does. In a
            video, other frames then show the background behind it.
        subject: as for ``zoo.predict``; it implies ``crop``.

    Attributes:
        frames: as the model sees them, (S, S, 3) uint8 RGB.
        affines: from pixels of the originals to [-1, 1], (2, 3) each.
        layers: those of `LAYERS` that the model has.
        landmarks: a function from a frame's index to its landmarks.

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
        crop: bool = False,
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
        self._crops = subject is not None or (crop and not self._finds_subject)
        if self._crops:
            self._drawing.require_own_size("--crop")
        self._subject = subject
        self._windows: dict[str | Path, SubjectWindows] = {}
        inputs = list(inputs)
        for path in inputs:
            report_all_but_images(Path(path))
        fitted = chain.from_iterable(map(self._iter_fitted, inputs))
        self.frames, self.affines, self._origins = zip(*islice(fitted, MAX_FRAMES))
        self._canvas = lru_cache(maxsize=8)(self._open_canvas)
        self.layers = [name for name in LAYERS if name in renders.layer_names]
        self.landmarks = lru_cache(maxsize=64)(self._predict_landmarks)
        self._renderer = lru_cache(maxsize=1)(self._make_renderer)

    def _read(self, path: str | Path) -> Iterator[Image]:
        return iter_displayed(path, background=self._drawing.background)

    def _iter_fitted(self, path: str | Path) -> Iterator[tuple[Image, Any, tuple[Any, int]]]:
        """Yield each frame of an input as the model sees it, with its affine and its origin."""
        preprocess = self._drawing.preprocess
        crop_scale = self.model.ood_detector.room if self.model.ood_detector else None
        if self._crops:
            background = self._drawing.background
            fps = DrivingVideo(Path(path), background).fps
            finder = preprocess.choose_finder(None, self._subject)
            if finder == {"type": MOTION_FINDER}:  # it finds nothing in a single picture
                finder = None
            subject = preprocess.choose_subject(self._subject)
            search = crop_scale, background, finder, subject, MAX_FRAMES
            self._windows[path] = SubjectWindows(Path(path), fps, *search)
        for position, frame in enumerate(self._read(path)):
            if self._crops:
                window = self._windows[path].window(position)
                image, affine = fit_image(
                    frame, preprocess.image_size, crop=window, border=cv2.BORDER_REPLICATE
                )
            else:
                image, affine = preprocess.fitted(frame)
            if not position:
                self._drawing.check([image if self._crops else frame], path)
                is_whole = not (self._crops or preprocess.crop) and len(frame) != frame.shape[1]
                is_whole &= not self._finds_subject
                if is_whole and crop_scale and self._renders.working_size:
                    message = "the model expects a crop, and '{path}' is none. Add --crop."
                    write_line(Finding("crop_expected", message, path=path))
            yield image, affine, (path, position)

    @torch.no_grad()
    def _predict_landmarks(self, number: int) -> Landmarks:
        image = self._drawing.to_tensor([self._canvas(number).region])
        if not self._finds_subject:
            return find_poses(self._renders, image)
        path, position = self._origins[number]
        where = f"frame {position} of '{path}'" if position else f"'{path}'"
        pose: Landmarks = self.model.find_subject(image, where)
        return pose

    def _make_renderer(self, number: int) -> Callable[[Landmarks], Outputs]:
        return self._renders.renderer(self._drawing.to_tensor([self._canvas(number).region]))

    def find_shown(self, number: int) -> Array:
        """Return which landmarks (K,) of a frame count; a model leaves out those beyond it."""
        pose, threshold = self.landmarks(number), self.model.predict_thresholds.min_keypoint_score
        if pose.score is None:
            return np.ones(pose.xy.shape[1], bool)
        return np.asarray(~(pose.score[0] < threshold).cpu())

    def _open_canvas(self, number: int) -> Canvas:
        """Read a frame again if its own size is needed: all of them might not fit into memory."""
        path, position = self._origins[number]

        def read() -> Image:
            return next(islice(self._read(path), position, None))

        if self._crops:
            return self._windows[path].canvas(position, read())
        return self._drawing.reopen((self.frames[number], self.affines[number]), read)

    @torch.no_grad()
    def reconstruct(
        self, number: int, xy: Any = None, *, appearance: int | None = None, layer: str = "render"
    ) -> torch.Tensor:
        """Render a frame from its landmarks.

        Args:
            number: index of the frame that gives the pose.
            xy: new positions of its landmarks, in [-1, 1]; None leaves them where they are.
            appearance: index of the frame that gives the appearance; None for the same frame.
            layer: ``render``, one of ``self.layers``, or ``subject`` for foreground and mask.

        Shapes: xy (K, 2) -> (C, S, S) in [0, 1]; with a ``working_size``, the size of
            the part that the model sees of the frame that gives the appearance

        Raises:
            ValueError: ``xy`` has the wrong shape, or the model has no such layer.
        """
        appearance = number if appearance is None else appearance
        outputs = self._render(number, xy, appearance, layer)
        return select_layer(self._canvas(appearance).over_backdrop(outputs), layer)[0].clamp(0, 1)

    def draw(
        self, number: int, xy: Any = None, *, appearance: int | None = None, layer: str = "render"
    ) -> Image:
        """Return :meth:`reconstruct` as an undistorted picture, (H, W, 3) uint8 RGB.

        With a ``working_size``, it is the whole frame that gives the appearance. The layer
        ``subject`` is RGBA. The layer ``all`` is a row with titles: the frame, the landmarks, each
        layer and the render.

        Source: factorized fig 6
        """
        appearance = number if appearance is None else appearance
        canvas = self._canvas(appearance)
        outputs = self._render(number, xy, appearance, "render" if layer == ALL_LAYERS else layer)
        if layer != ALL_LAYERS:
            return resize(canvas.compose(outputs, layer=layer), canvas.size)
        pose = outputs.landmarks or self.landmarks(number)
        points = np.where(self.find_shown(number)[:, None], pose.xy[0].float().cpu(), np.nan)
        return draw_factorization(
            canvas, outputs, points, self.model.keypoints["edges"], self.layers
        )

    def original(self, number: int) -> Image:
        """Return a frame itself, at the size at which :meth:`draw` renders it."""
        return resize(self._canvas(number).picture, self._canvas(number).size)

    @torch.no_grad()
    def _render(self, number: int, xy: Any, appearance: int, layer: str) -> Outputs:
        pose = self.landmarks(number)
        if xy is not None:
            new_xy = torch.as_tensor(xy, dtype=pose.xy.dtype, device=pose.xy.device)[None]
            if new_xy.shape != pose.xy.shape or not new_xy.isfinite().all():
                raise ValueError(f"a frame has {pose.xy.shape[1]} landmarks, each with x and y.")
            pose = replace(pose, xy=new_xy)
        check_layer(layer, self.layers)
        if not self._finds_subject:  # its weights may have been changed since the last call
            return self._make_renderer(appearance)(pose)
        if number != appearance:
            pose = self.model.retarget(pose, self.landmarks(appearance), self.landmarks(number))
        return self._renderer(appearance)(pose)

    def handle_request(self, path: str, body: Any) -> Any:
        """Serve the page's ``/state``, ``/image/N``, ``/points/N``, ``/names/N`` and ``/redraw/N``.

        See zoo/cli/web_server.py. The body of ``/redraw`` has ``points`` in [0, 1], ``appearance``
        and ``layer``.
        """
        if path == "/state":
            return {"frames": len(self.frames), "layers": self.layers}
        match = re.fullmatch(r"/(image|points|names|redraw)/(\d+)", path)
        if not match or int(match[2]) >= len(self.frames):
            raise LookupError(path)
        route, number = match[1], int(match[2])
        if route == "names":  # None for one that is left out
            with take_turns(self.model):
                shown = self.find_shown(number)
            return [
                name if own else None for name, own in zip(self.model.keypoints["names"], shown)
            ]
        if route == "points":
            with take_turns(self.model):  # each request has a thread of its own
                return ((self.landmarks(number).xy[0] + 1) / 2).tolist()
        image, size = self._canvas(number).region, self._canvas(number).region_size
        if route == "redraw":
            xy = 2 * np.array(body["points"], np.float32) - 1
            appearance, layer = int(body["appearance"]), str(body["layer"])
            if not 0 <= appearance < len(self.frames):
                raise ValueError(f"there is no frame {appearance}.")
            with take_turns(self.model):
                image = to_uint8(self.reconstruct(number, xy, appearance=appearance, layer=layer))
        return encode_png(resize(image, size), synthetic=route == "redraw")


def edit(
    ref: str | Path,
    image: str | Path,
    moves: Mapping[int, Sequence[float]] | Mapping[str, Sequence[float]],
    out: str | Path,
    *,
    box: Sequence[int] | None = None,
    layer: str = "render",
    crop: bool = False,
    subject: str | None = None,
) -> list[list[float]]:
    """Write an image reconstructed with moved landmarks.

    Args:
        ref, image, box, crop, subject: see :class:`Editor`.
        moves: a landmark's index or name -> (x, y) by which it moves, in pixels of the image.
        out: the PNG file; it has the size of the image if the model has a ``working_size``, and
            else the model's resolution and the aspect ratio of what it sees of the image.
        layer: ``render``, or the ``mask``, ``foreground`` or ``background`` of a model with layers.
            Its ``subject`` is transparent outside the mask. ``all`` shows the image, its landmarks,
            the layers and the render side by side.

    Returns:
        The new landmarks in pixels of the image, (K, 2), also those that lie beyond it.

    Raises:
        ValueError: there is no such landmark or layer.
    """
    with claim_file(Path(out), PICTURE, inputs=[image]):
        editor = Editor(ref, [image], box, crop=crop, subject=subject)
        return write_edit(editor, image, moves, out, layer)


def write_edit(
    editor: Editor,
    image: str | Path,
    moves: Mapping[int, Sequence[float]] | Mapping[str, Sequence[float]],
    out: str | Path,
    layer: str,
) -> list[list[float]]:
    """Do what :func:`edit` does, with an editor that has opened the image after the claim."""
    affine = editor.affines[0]
    pixels = to_pixels(editor.landmarks(0).xy[0].cpu().numpy(), affine)
    names = list(editor.model.keypoints["names"])
    for landmark, offset in moves.items():
        if isinstance(landmark, str) and landmark not in names:
            raise ValueError(
                f"--move: no landmark is called '{landmark}'. Give one of {', '.join(names)}."
            )
        index = names.index(landmark) if isinstance(landmark, str) else landmark
        if not 0 <= index < len(pixels):
            raise ValueError(f"--move: landmarks are 0 to {len(pixels) - 1}, not {landmark}.")
        if not editor.find_shown(0)[index]:
            raise ValueError(f"--move: '{image}' does not show {names[index]}. Move another one.")
        pixels[index] += offset
    drawn = editor.draw(0, to_normalized(pixels, affine), layer=layer)
    write_png(Path(out), drawn, synthetic=True)
    landmarks: list[list[float]] = pixels.tolist()
    return landmarks


def swap(
    ref: str | Path,
    images: Sequence[str | Path],
    out: str | Path,
    *,
    box: Sequence[int] | None = None,
    crop: bool = False,
    subject: str | None = None,
) -> int:
    """Write a PNG grid in which each image is rendered in the pose of every other.

    The first row shows the poses, the first column the appearances. A rendering has the aspect
    ratio of its appearance, and is centred on white if the images differ in shape. A model with a
    ``working_size`` renders each image at its own size.

    Args:
        ref, images, box, crop, subject: see :class:`Editor`.
        out: the file.

    Returns:
        The number of images.

    Source: factorized fig 5; keypointgan fig 11
    """
    with claim_file(Path(out), PICTURE, inputs=images):
        editor = Editor(ref, images, box, crop=crop, subject=subject)
        write_png(Path(out), _draw_grid(editor), synthetic=True)
    return len(editor.frames)


def _draw_grid(editor: Editor) -> Image:
    indices, scale = range(len(editor.frames)), editor._canvas(0).magnification
    pictures = [editor.original(i) for i in indices]
    cell_height, cell_width = scale * np.max([picture.shape[:2] for picture in pictures], 0)
    blank = np.full((cell_height, cell_width, 3), 255, np.uint8)

    def make_cell(image: Image) -> Image:
        image = image.repeat(scale, 0).repeat(scale, 1)
        height, width = image.shape[:2]
        top, left = (cell_height - height) // 2, (cell_width - width) // 2
        cell: Image = blank.copy()
        cell[top : top + height, left : left + width] = image
        return cell

    originals = [make_cell(picture) for picture in pictures]
    rows = [np.hstack([blank, *originals])]
    for appearance in indices:
        cells = [make_cell(_draw_pair(editor, appearance, pose)) for pose in indices]
        rows.append(np.hstack([originals[appearance], *cells]))
    return np.vstack(rows)


def _draw_pair(editor: Editor, appearance: int, pose: int) -> Image:
    """Return one frame in the pose of another; the model's warnings name both inputs."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", KeypointZooWarning)
        image = editor.draw(pose, appearance=appearance)
    pair = f"'{editor._origins[appearance][0]}' in the pose of '{editor._origins[pose][0]}'"
    for each in caught:
        if isinstance(each.message, KeypointZooWarning):
            finding = with_origin(each.message.args[0], pair, "drawing")
            warn(finding, stacklevel=3, category=each.category)
        else:
            warnings.warn_explicit(each.message, each.category, each.filename, each.lineno)
    return image
