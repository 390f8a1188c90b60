"""The tutorials run from top to bottom in an empty folder, and the notebook says the same.

Their trainings are shortened like those of the other pages; see test_docs.py.
"""

import json
import re
import runpy
import shutil
import sys
from pathlib import Path
from unittest.mock import Mock

import numpy as np
import pytest

import registry
from components.datasets import rodents
from tests.project.test_docs import (  # noqa: F401  fixtures
    BLOCK,
    DOCS,
    hub,
    parse_shell,
    read_page,
    run_shell,
    workspace,
)
from tests.support.paths import ROOT
from tests.support.platforms import posix_only

TUTORIALS = DOCS / "tutorials"
NOTEBOOK = runpy.run_path(str(ROOT / "tools/docs/make_notebook.py"))
FRAMES = 48  # of the mouse's video


@pytest.fixture
def run(workspace, short_summaries, short_verdicts, monkeypatch):  # noqa: F811
    """Return a function that runs a tutorial, and returns the variables of its Python blocks."""
    for path in workspace.iterdir():  # what the other pages need
        shutil.rmtree(path) if path.is_dir() and not path.is_symlink() else path.unlink()
    write_clip = rodents.write_clip
    shorter = {"frames": FRAMES, "label_every": 8}
    monkeypatch.setattr(rodents, "write_clip", lambda *a, **k: write_clip(*a, **k | shorter))
    monkeypatch.setenv("MPLBACKEND", "agg")

    def run_page(name):
        page, variables = TUTORIALS / f"{name}.md", {}
        for reason, language, block in BLOCK.findall(read_page(page)):
            if language == "bash":
                parse_shell(block, page)
                if not reason:  # the shortened configs set the length, not the clock
                    run_shell(re.sub(r"--minutes \d+", "", block), page)
            elif file := re.match(r"# (\w+\.py)\n", block):
                Path(file[1]).write_text(block)
            elif language != "text":
                exec(compile(block, f"{name}: {block[:60]}", "exec"), variables)
        return variables

    yield run_page
    if sys.modules.pop("my_parts", None):
        del registry.ENCODERS.module_dict["encoders/acme/dilated"]
    if sys.modules.pop("my_bottleneck", None):
        del registry.BOTTLENECKS.module_dict["bottlenecks/acme/sharp"]


@pytest.mark.slow
@posix_only
@pytest.mark.filterwarnings("ignore:.*unlike those that the model was trained on:UserWarning")
def test_track_your_animal(run):
    variables = run("track-your-animal")
    assert variables["tracks"].xy.shape == variables["truth"].shape == (FRAMES, 1, 5, 2)
    assert list(variables["tracks"].names) == variables["names"]
    files = [*NOTEBOOK["RESULTS"].values(), "data/mouse/points.csv", "speed.png"]
    assert [file for file in files if not Path(file).is_file()] == []
    # 20 pixels per frame are 2 cm in 1/30 s
    speed = variables["speed"](np.arange(FRAMES)[:, None, None] * [12, 16])
    np.testing.assert_allclose(speed, np.full((FRAMES - 5, 1), 60), rtol=1e-3)


@pytest.mark.slow
@posix_only
def test_discover_and_animate(run):
    variables = run("discover-and-animate")
    assert Path("moved.mp4").is_file()
    assert Path("next.mp4").is_file()
    found = variables["layers"].mask[0, 0].numpy() > 0.5
    true = variables["puppets"].render(95, 0)[1][2::4, 2::4] > 0
    assert (found & true).sum() / (found | true).sum() > 0.6


@pytest.mark.slow
@posix_only
@pytest.mark.filterwarnings("ignore::DeprecationWarning")  # of the Hub's client, in its threads
@pytest.mark.filterwarnings("ignore:.*unlike those that the model was trained on:UserWarning")
def test_build_a_method(run, hub, capsys):  # noqa: F811
    variables = run("build-a-method")
    assert variables["pixels"].shape == (6, 16, 2)
    assert "author's component `encoders/" in Path("my_package/README.md").read_text("utf-8")
    assert "python -m zoo publish" in capsys.readouterr().out
    shared = variables["zoo"].load("hf:alice/dilated-puppets")
    batch = shared.preprocess(variables["images"])
    pixels = batch.to_original(shared.predict(batch).landmarks.xy)
    np.testing.assert_allclose(pixels, variables["pixels"], atol=0.01)


@pytest.mark.exhaustive
@posix_only
def test_compare_the_papers(run, monkeypatch):
    monkeypatch.setattr("zoo.evaluation.label_free_scores.MAX_FRAMES", 6)
    monkeypatch.setattr("zoo.training.process_pool.MAX_CPU_WORKERS", 1)
    run("compare-the-papers")
    found = json.loads(Path("work_dirs/compare/compare.json").read_text())
    assert len(found["runs"]) == 11
    assert len({result["scores"][0]["of"]["digest"] for result in found["runs"]}) == 1
    paired = {(row["group"], row["reference"]) for row in found["differences"]}
    groups = {result["group"] for result in found["runs"]}
    assert sum(reference in groups for _, reference in paired) == 10
    assert {group for group, reference in paired if reference == "its start"} == groups
    assert ("fomm_video_flow_no_flow", "fomm_video_flow") in paired


def test_the_notebook_has_the_code_of_its_page():
    page = TUTORIALS / "track-your-animal.md"
    stored = read_page(page.with_suffix(".ipynb"))
    assert stored == NOTEBOOK["notebook"](), "run python tools/docs/make_notebook.py"
    cells = ["".join(c["source"]) for c in json.loads(stored)["cells"] if c["cell_type"] == "code"]
    cells = [cell for cell in cells[1:] if not cell.startswith(("Image(", "Video("))]
    blocks = [code for _, language, code in BLOCK.findall(read_page(page)) if language != "text"]
    assert [cell.removeprefix("!").split() for cell in cells] == [
        code.replace("\\\n", "").split() for code in blocks if "keypoint-zoo annotate" not in code
    ]


def test_the_notebook_finds_the_programs_of_its_kernel(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))  # that of a server from another environment
    monkeypatch.setitem(sys.modules, "IPython.display", Mock())
    exec(NOTEBOOK["SETUP_CODE"].partition("if find_spec")[0], {})
    assert Path(shutil.which("pytest")).is_relative_to(sys.prefix)


def test_every_picture_is_shown_and_small():
    text = "".join(map(read_page, TUTORIALS.glob("*.md")))
    sizes = {file.name: file.stat().st_size for file in (TUTORIALS / "figures").iterdir()}
    assert sorted(re.findall(r"\]\(figures/(.+?)\)", text)) == sorted(sizes)
    assert max(sizes.values()) < 150_000
