"""A page of zoo/cli/web_server.py in a real browser."""

import contextlib
import shutil
import threading

import pytest

PHONE = 360  # pixels


@contextlib.contextmanager
def opened(server):
    """Yield the page of a server in Chromium.

    Afterwards, check that no script has failed, and that nothing is cut off at a phone's width.
    """
    with server, launched() as window, opened_in(window, server) as page:
        yield page


@contextlib.contextmanager
def launched():
    """Yield a Chromium for `opened_in`, which a file's tests share; `opened` fails meanwhile."""
    if (browser := shutil.which("chromium")) is None:
        pytest.skip("no chromium")
    from playwright.sync_api import sync_playwright

    with sync_playwright() as tool:
        window = tool.chromium.launch(executable_path=browser)
        yield window
        window.close()


@contextlib.contextmanager
def opened_in(window, server):
    """Yield the page of a server in a browser that is `launched`, with the checks of `opened`."""
    wrong = []
    with server, window.new_context(viewport={"width": 1000, "height": 800}) as context:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            context.set_default_timeout(60_000)
            context.on("weberror", lambda event: wrong.append(str(event.error)))
            page = context.new_page()
            page.goto(server.address)
            yield page
            page.set_viewport_size({"width": PHONE, "height": 700})
            assert page.evaluate("document.documentElement.scrollWidth") <= PHONE
            assert wrong == []
        finally:
            server.shutdown()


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
