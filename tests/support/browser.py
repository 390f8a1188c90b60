"""A page of zoo/cli/web_server.py in a real browser."""

import contextlib
import shutil
import threading

import pytest

PHONE = 360  # pixels
# Without a GPU, Chromium would emulate one, which costs more than drawing the pages directly.
NO_GPU = ("--disable-gpu", "--disable-software-rasterizer")


@contextlib.contextmanager
def opened(server):
    """Yield the page of a server in Chromium.

    Afterwards, check that no script has failed, and that nothing is cut off at a phone's width.
    """
    with server, launched() as window, opened_in(window, server) as page:
        yield page


@contextlib.contextmanager
def launched():
    """Yield a window for `opened_in`, which a file's tests share; `opened` fails meanwhile."""
    if (browser := shutil.which("chromium")) is None:
        pytest.skip("no chromium")
    from playwright.sync_api import sync_playwright

    with (
        sync_playwright() as tool,
        tool.chromium.launch(executable_path=browser, args=NO_GPU) as chromium,
        chromium.new_context(viewport={"width": 1000, "height": 800}) as window,
    ):
        window.set_default_timeout(60_000)
        yield window


@contextlib.contextmanager
def opened_in(window, server):
    """Yield the page of a server in a browser that is `launched`, with the checks of `opened`."""
    wrong = []

    def note_error(event):
        wrong.append(str(event.error))

    earlier = window.pages
    window.on("weberror", note_error)
    with server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            page = window.new_page()
            page.goto(server.address)
            yield page
            page.set_viewport_size({"width": PHONE, "height": 700})
            assert page.evaluate("document.documentElement.scrollWidth") <= PHONE
            assert wrong == []
        finally:
            server.shutdown()
            window.remove_listener("weberror", note_error)
            for tab in {*window.pages} - {*earlier}:
                tab.close()


def locate(page, fractions):
    """Return where the labelling page shows a place of its frame, in pixels of the window."""
    box = page.locator("canvas").bounding_box()
    x, y, width = page.evaluate("p => [...toCanvas(p), canvas.width]", list(map(float, fractions)))
    return box["x"] + x * box["width"] / width, box["y"] + y * box["width"] / width


def drag(page, start, end):
    page.mouse.move(*start)
    page.mouse.down()
    page.mouse.move(*end, steps=2)
    page.mouse.up()
