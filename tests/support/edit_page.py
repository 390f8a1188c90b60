"""The page of `edit` in Chromium: what a user does on it, and what it shows."""

import base64
import contextlib
from types import SimpleNamespace

import cv2
import numpy as np

from tests.support.browser import opened
from zoo.cli.web_server import create_server
from zoo.drawing.edit_page import PAGE, EditPage

WIDTH, HEIGHT = 1366, 768  # of a small laptop


@contextlib.contextmanager
def share_browser():
    """Yield a function that shows an editor afresh, always in the same browser."""
    shown = SimpleNamespace(handle=lambda path, body: {}[path])
    with opened(create_server(PAGE, lambda path, body: shown.handle(path, body))) as page:

        def show(editor, notes=()):
            shown.handle = EditPage(editor, notes).handle_request
            page.unroute_all(behavior="ignoreErrors")
            page.set_viewport_size({"width": WIDTH, "height": HEIGHT})
            page.mouse.move(0, 0)
            page.evaluate("sessionStorage.clear()")
            page.reload()
            read_preview(page)
            return page

        yield show


def read_preview(page):
    """Wait for the preview, and return it as (H, W, 3) BGR."""
    page.wait_for_function("points && !isDrawing")
    png = base64.b64decode(page.get_attribute("#result", "src").partition(",")[2])
    return cv2.imdecode(np.frombuffer(png, np.uint8), cv2.IMREAD_COLOR).astype(int)


def locate(page, landmark):
    """Return where a landmark is, in pixels of the window."""
    return np.array(page.evaluate(f"view.toPixels(handles()[{landmark}])"))


def drag(page, start, shift, button="left"):
    page.mouse.move(*start)
    page.mouse.down(button=button)
    page.mouse.move(*(np.add(start, shift)), steps=2)
    page.mouse.up(button=button)


def save(page):
    """Return the name and the BGR pixels of what the button saves."""
    with page.expect_download() as download:
        page.click("#save")
    return download.value.suggested_filename, cv2.imread(download.value.path())
