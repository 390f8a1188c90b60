"""The server's side of the page on which landmarks are dragged."""

import base64
import re
from collections import Counter
from collections.abc import Sequence
from functools import lru_cache
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch

from components.rendering.methods import finds_subject
from components.visualization.images import encode_png
from registry.contract import has_field, need
from registry.runtime.threads import take_turns
from registry.type_aliases import Array
from zoo.drawing.canvas import Canvas, check_layer
from zoo.drawing.display_aspect import Image, resize, shrink_to
from zoo.drawing.edit_pose import Editor
from zoo.drawing.landmark_groups import find_parts, list_groups

PAGE = Path(__file__).with_name("edit_page.html")
PREVIEW_SIDE = 640  # pixels; the page shows no more, and the time of a drag grows with the area
MAX_DETAIL = 2  # previews along the side of a render, for a model that draws the whole picture
FRAME_SIDE = 4096  # pixels of the picture that the page zooms into; a PNG of it would be slow
JPEG_OPTIONS = (  # subsampled colours would blur lips and eyes in a close-up
    *(cv2.IMWRITE_JPEG_QUALITY, 95),
    *(cv2.IMWRITE_JPEG_SAMPLING_FACTOR, cv2.IMWRITE_JPEG_SAMPLING_FACTOR_444),
)
SUBJECT_MARGIN = 2  # the side of a close-up, in extents of its landmarks
MAX_CLOSE_UP = 0.7  # of the picture; a larger one would gain too little to hide the rest

View = tuple[float, float, float]  # left, top and size, in fractions of a picture's sides
WHOLE: View = (0, 0, 1)


class EditPage:
    """Previews an editor's frames at the page's size, and draws at their own size to save one.

    Args:
        editor: has the frames and the model.
        notes: warnings about the inputs, which the page shows with every frame.
    """

    def __init__(self, editor: Editor, notes: Sequence[str] = ()) -> None:
        self._editor, self._notes = editor, list(notes)
        self._canvas = lru_cache(maxsize=8)(self._reduce_canvas)
        self._renderer = lru_cache(maxsize=1)(
            lambda number: self._editor.make_renderer(number, self._canvas(number).region)
        )

    def handle_request(self, path: str, body: Any) -> Any:
        """Serve ``/state``, ``/frame/N``, ``/preview/N`` and ``/full/N``; see zoo/cli/web_server.

        The body of the last two has ``points`` (K, 2) in [0, 1], ``appearance`` and ``layer``.
        That of a preview may have a `View` as ``view``. An answer's ``image`` is a data URL.
        """
        editor = self._editor
        if path == "/state":
            return {
                "frames": len(editor.frames),
                "layers": editor.layers,
                "groups": list(list_groups(editor.model.keypoints).items()),
                "parts": find_parts(editor.model.keypoints),
                "warnings": self._notes,
            }
        match = re.fullmatch(r"/(frame|preview|full)/(\d+)", path)
        if not match or int(match[2]) >= len(editor.frames):
            raise LookupError(path)
        route, number = match[1], int(match[2])
        with take_turns(editor.model):  # each request has a thread of its own
            if route == "frame":
                return self._describe(number)
            xy = 2 * np.array(body["points"], np.float32) - 1
            appearance, layer = int(body["appearance"]), str(body["layer"])
            if not 0 <= appearance < len(editor.frames):
                raise ValueError(f"there is no frame {appearance}.")
            if route == "preview":
                return self._preview(number, xy, appearance, layer, body.get("view", WHOLE))
            image = editor.draw(number, xy, appearance=appearance, layer=layer)
        return {"image": _to_url(encode_png(image, synthetic=True), "png")}

    def _describe(self, number: int) -> dict[str, Any]:
        """Return a frame, its points and their names; one that is left out has no name.

        A frame without a subject has no points, and its ``error`` says so.
        """
        editor = self._editor
        canvas = editor.canvas(number).reduced(FRAME_SIDE)
        pixels = cv2.cvtColor(resize(canvas.region, canvas.size), cv2.COLOR_RGB2BGR)
        jpeg = cv2.imencode(".jpg", pixels, JPEG_OPTIONS)[1]
        frame = {
            "image": _to_url(jpeg.tobytes(), "jpeg"),
            "file": editor.find_file(number)[0].name,
            "stem": self._choose_stem(number),
        }
        try:
            points = (editor.landmarks(number).xy[0] + 1) / 2
        except ValueError as error:
            return frame | {"points": [], "names": [], "view": WHOLE, "error": str(error)}
        names = zip(editor.model.keypoints["names"], editor.find_shown(number))
        return frame | {
            "points": points.tolist(),
            "names": [name if is_shown else None for name, is_shown in names],
            "view": self._frame_subject(number),
        }

    def _choose_stem(self, number: int) -> str:
        """Return how the names of a frame's saved pictures begin; its number makes that unique."""
        stems = [self._editor.find_file(n)[0].stem for n in range(len(self._editor.frames))]
        is_unique = Counter(map(str.casefold, stems))[stems[number].casefold()] == 1
        return stems[number] if is_unique else f"{stems[number]}_frame{number}"

    def _frame_subject(self, number: int) -> View:
        """Return the view with which a frame opens: a close-up, if its subject is small."""
        editor = self._editor
        if not finds_subject(editor.model):
            return WHOLE
        xy = editor.landmarks(number).xy[0].float().cpu().numpy()[editor.find_shown(number)]
        if len(xy) < 2:
            return WHOLE
        low, high = (xy.min(axis=0) + 1) / 2, (xy.max(axis=0) + 1) / 2
        size = SUBJECT_MARGIN * float((high - low).max())
        if not 0 < size <= MAX_CLOSE_UP:
            return WHOLE
        left, top = ((low + high - size) / 2).clip(0, 1 - size).tolist()
        return left, top, size

    def _reduce_canvas(self, number: int) -> Canvas:
        """Return a frame at the size at which its close-up fills a preview."""
        detail = 1 / self._frame_subject(number)[2]
        if not self._editor.model.draws_locally:  # its time grows with the picture
            detail = min(detail, MAX_DETAIL)
        return self._editor.canvas(number).reduced(round(detail * PREVIEW_SIDE))

    @torch.no_grad()
    def _preview(
        self, number: int, xy: Array, appearance: int, layer: str, view: View
    ) -> dict[str, Any]:
        """Return a small render, its ``warnings``, and the ``points`` that the model reached."""
        check_layer(layer, self._editor.layers)
        canvas, pose = self._canvas(appearance), self._editor.pose(number, xy, appearance)
        outputs = self._renderer(appearance)(pose)
        if has_field(outputs, "motion.extra.joints"):
            wanted = pose.xy[0].float().cpu().numpy()
            reached = need(outputs, "motion.extra.joints")[0].float().cpu().numpy()
            # in the appearance of another frame, the pose has been shifted and scaled
            xy = xy + (reached - wanted) * xy.std(axis=0) / wanted.std(axis=0).clip(1e-6)
        if appearance != number and finds_subject(self._editor.model):  # which is elsewhere
            view = self._frame_subject(appearance)
        image = _cut_view(resize(canvas.compose(outputs, layer=layer), canvas.size), view)
        return {
            "image": _to_url(encode_png(image, synthetic=True), "png"),
            "points": ((xy + 1) / 2).tolist(),
            "warnings": list(outputs.extra.get("findings", ())),
        }


def _cut_view(image: Image, view: View) -> Image:
    """Return a part of an image in that image's shape, with at most `PREVIEW_SIDE` pixels."""
    left, top, size = map(float, view)
    if not 0 < size <= 1:
        raise ValueError(f"the size of a view must be above 0 and at most 1, and not {size}.")
    sides = np.array(image.shape[1::-1])
    target = np.rint(sides * min(PREVIEW_SIDE / sides.max(), 1)).clip(1).astype(int)
    if (size * sides > target).all():  # a warp alone would alias
        sides = np.rint(target / size).astype(int)
        image = shrink_to(image, sides.tolist())
    step = size * sides / target
    # The corners need not lie on whole pixels, and OpenCV counts from the middle of the first.
    affine = np.column_stack((np.diag(step), sides * (left, top) + (step - 1) / 2))
    flags = cv2.INTER_CUBIC | cv2.WARP_INVERSE_MAP
    return np.asarray(
        cv2.warpAffine(image, affine, target.tolist(), flags=flags, borderMode=cv2.BORDER_REPLICATE)
    )


def _to_url(data: bytes, image_format: str) -> str:
    return f"data:image/{image_format};base64,{base64.b64encode(data).decode()}"
