"""The server's side of the page on which landmarks are dragged."""

import base64
import re
from functools import lru_cache
from pathlib import Path
from typing import Any

import numpy as np
import torch

from components.visualization.images import encode_png
from registry.contract import has_field, need
from registry.runtime.threads import take_turns
from registry.type_aliases import Array
from zoo.rendering.canvas import check_layer
from zoo.rendering.display_aspect import Image, resize
from zoo.rendering.edit_pose import Editor

PAGE = Path(__file__).with_name("edit_page.html")
PREVIEW_SIDE = 640  # pixels; the page shows no more, and the time of a drag grows with the area


class EditPage:
    """Previews an editor's frames at the page's size, and draws at their own size to save one."""

    def __init__(self, editor: Editor) -> None:
        self._editor = editor
        self._canvas = lru_cache(maxsize=8)(lambda n: editor.canvas(n).reduced(PREVIEW_SIDE))
        self._renderer = lru_cache(maxsize=1)(
            lambda number: self._editor.make_renderer(number, self._canvas(number).region)
        )

    def handle_request(self, path: str, body: Any) -> Any:
        """Serve ``/state``, ``/frame/N``, ``/preview/N`` and ``/full/N``; see zoo/cli/web_server.

        The body of the last two has ``points`` (K, 2) in [0, 1], ``appearance`` and ``layer``.
        An answer's ``image`` is the data URL of a PNG.
        """
        editor = self._editor
        if path == "/state":
            return {"frames": len(editor.frames), "layers": editor.layers}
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
                return self._preview(number, xy, appearance, layer)
            image = editor.draw(number, xy, appearance=appearance, layer=layer)
        return {"image": _to_url(image, synthetic=True)}

    def _describe(self, number: int) -> dict[str, Any]:
        """Return a frame, its points and their names; one that is left out has no name."""
        editor, canvas = self._editor, self._canvas(number)
        names = zip(editor.model.keypoints["names"], editor.find_shown(number))
        return {
            "image": _to_url(resize(canvas.region, canvas.size), synthetic=False),
            "points": ((editor.landmarks(number).xy[0] + 1) / 2).tolist(),
            "names": [name if is_shown else None for name, is_shown in names],
        }

    @torch.no_grad()
    def _preview(self, number: int, xy: Array, appearance: int, layer: str) -> dict[str, Any]:
        """Return a small render, and the ``points`` as far as the model could follow them."""
        check_layer(layer, self._editor.layers)
        canvas, pose = self._canvas(appearance), self._editor.pose(number, xy, appearance)
        outputs = self._renderer(appearance)(pose)
        if has_field(outputs, "motion.extra.joints"):
            wanted = pose.xy[0].float().cpu().numpy()
            reached = need(outputs, "motion.extra.joints")[0].float().cpu().numpy()
            # in the appearance of another frame, the pose has been shifted and scaled
            xy = xy + (reached - wanted) * xy.std(axis=0) / wanted.std(axis=0).clip(1e-6)
        image = resize(canvas.compose(outputs, layer=layer), canvas.size)
        return {"image": _to_url(image, synthetic=True), "points": ((xy + 1) / 2).tolist()}


def _to_url(image: Image, *, synthetic: bool) -> str:
    png = encode_png(image, synthetic=synthetic)
    return f"data:image/png;base64,{base64.b64encode(png).decode()}"
