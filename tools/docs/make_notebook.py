"""Make the first tutorial's notebook from its page: `python tools/docs/make_notebook.py`.

Code blocks become code cells, and a picture becomes a cell that shows the reader's own result. A
paragraph under `<!-- page only -->` is left out. A block under `<!-- terminal only -->` or
`<!-- not run: reason -->` stays text.
"""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

TUTORIALS = Path(__file__).resolve().parents[2] / "docs/tutorials"
PAGE = TUTORIALS / "track-your-animal.md"
PARTS = re.compile(
    r"(?:<!-- (?P<mark>.+?) -->\n)?```(?P<language>\w+)\n(?P<code>(?s:.*?))^```$"
    r"|^!\[.*\]\(figures/(?P<figure>.+)\)$",
    re.M,
)
RESULTS = {  # the file of the reader's that a picture shows
    "track-video.jpg": "mouse.mp4",
    "track-crops.jpg": "data/mouse/sheets/mouse.png",
    "track-training.jpg": "work_dirs/mouse/training.png",
    "track-result.jpg": "results/mouse_landmarks.mp4",
}
SETUP_TEXT = """\
keypoint-zoo is not on PyPI. For Colab, run `pip wheel --no-deps .` in the repository's folder on
your computer, and choose the `.whl` file that this writes when the next cell asks for it. In
Jupyter, install keypoint-zoo beforehand. This notebook is untested on Colab itself."""
SETUP_CODE = """\
# ruff: noqa
import os
import sysconfig
from importlib.util import find_spec

from IPython.display import Image, Video

# Lines with "!" use the PATH of Jupyter's server, which may lack this kernel's environment.
os.environ["PATH"] = sysconfig.get_path("scripts") + os.pathsep + os.environ["PATH"]

if find_spec("zoo") is None:
    from google.colab import files

    [wheel] = files.upload()
    %pip install --quiet "{wheel}\""""


def iter_cells(page: str) -> Iterator[tuple[str, str]]:
    """Yield the kind and the source of each cell."""
    before, _, after = re.split(r"(<!-- page only -->\n.*?\n\n)", page, maxsplit=1, flags=re.S)
    yield "markdown", before + SETUP_TEXT
    yield "code", SETUP_CODE
    text, start = "", 0
    for part in PARTS.finditer(after):
        text, start = text + after[start : part.start()], part.end()
        if part["figure"]:
            if (file := RESULTS.get(part["figure"])) is None:
                continue
            code = f'Video("{file}", embed=True)' if file.endswith(".mp4") else f'Image("{file}")'
        elif part["mark"] or part["language"] == "text":
            text += f"```{part['language']}\n{part['code']}```"
            continue
        elif part["language"] == "bash":
            code = re.sub(r"^(?=.)", "!", re.sub(r"\\\n\s*", "", part["code"]), flags=re.M)
        else:
            code = part["code"]
        yield from (("markdown", text), ("code", code))
        text = ""
    yield "markdown", text + after[start:]


def notebook() -> str:
    """Return the content of the notebook's file."""
    cells: list[dict[str, Any]] = []
    for kind, source in iter_cells(PAGE.read_text(encoding="utf-8")):
        if kind == "markdown":  # the manual's other pages are not beside a notebook
            source = re.sub(r"\[([^]]+)\]\(\.\./([^)#]+)[^)]*\)", r"\1 (`docs/\2`)", source)
            source = re.sub(r"\n{3,}", "\n\n", source)
        if lines := source.strip().splitlines(keepends=True):
            outputs = {"execution_count": None, "outputs": []} if kind == "code" else {}
            cells.append({"cell_type": kind, "metadata": {}, "source": lines, **outputs})
    kernel = {"display_name": "Python 3", "language": "python", "name": "python3"}
    content = {"cells": cells, "metadata": {"kernelspec": kernel}}
    return json.dumps({**content, "nbformat": 4, "nbformat_minor": 4}, indent=1) + "\n"


if __name__ == "__main__":
    PAGE.with_suffix(".ipynb").write_text(notebook(), encoding="utf-8")
