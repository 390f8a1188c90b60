"""The page about a model: whole in one file, and plain about what is wrong."""

import io
import re
from base64 import b64decode
from pathlib import Path

import numpy as np
import pytest
from PIL import Image

from components.data.media.images import image_size
from tests.support.browser import PHONE, opened
from tests.support.paths import ROOT
from tests.support.runs import THREE_POINTS, write_config
from zoo.cli import main
from zoo.cli.web_server import create_server
from zoo.reports.html_pages import write_tables
from zoo.reports.html_report import diagnose, report

pytestmark = pytest.mark.usefixtures("short_summaries")


def row(protocol, value, baselines=None, **extra):
    return {
        "protocol": protocol, "value": value, "unit": "%", "higher_is_better": False,
        "metric": "keypoint_error",
        "baselines": baselines or {}, "extra": extra, "interval": [value, value],
    }  # fmt: skip


def test_a_simple_method_that_does_as_well_is_named():
    others = {"predict_mean": 9.0, "ridge_on_pixels": 4.0, "untrained": 1.0}
    better, worse, ridged = diagnose(
        [
            row("a", 3.0, others),
            row("b", 5.0, others),
            row("c", 5.0, others, **{"with ridge": 2.0}),
        ],
        [],
    )
    baseline = "the 4 of the best baseline (ridge on pixels)"
    assert better == f"The mean keypoint error 'a' is 3 %, which is better than {baseline}."
    assert worse.endswith(f"'b' is 5 %, which is no better than {baseline}. Do not rely on it.")
    assert "'c' with ridge regression is 2 %, which is better than" in ridged


def test_a_score_of_a_plugin_keeps_its_name_and_unit():
    own = row("tail_angle", 3.0, {"flat": 4.0}) | {"metric": "angle", "unit": "degrees"}
    [finding] = diagnose([own], [])
    assert finding.startswith("The score 'tail angle' is 3 degrees, which is better than the 4 ")


def test_useless_landmarks_are_reported():
    bad = row("health", 50.0, **{"dead": 2.0, "duplicates": 0.0, "on the background": 1.0})
    shaky = row("jitter", 1.0, **{"jitter per movement": 1.6})
    lines = [*diagnose([], [bad, shaky, row("equivariance", 60.0)])]
    assert [line.split(":")[0] for line in lines] == [
        "Landmarks that hardly move",
        "Landmarks on the background",
        "Landmarks jitter from frame to frame. Smooth them",
        "Landmarks do not follow when the image is rotated or shifted. Train longer.",
    ]
    assert not [*diagnose([], [bad], is_named=True)]
    healthy = row("health", 0.0, **{"dead": 0.0, "duplicates": 0.0, "on the background": 0.0})
    assert [*diagnose([], [healthy])] == ["Every landmark moves with the foreground."]


@pytest.fixture(scope="module")
def entry_page(tmp_path_factory):
    file = tmp_path_factory.mktemp("entry") / "entry.html"
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("zoo.evaluation.label_free_scores.MAX_FRAMES", 6)
        assert main(["report", "keypointgan-puppets", "--out", str(file)]) == 0
    return file


@pytest.mark.slow
def test_the_page_of_a_run_and_of_an_entry(entry_page, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("zoo.evaluation.label_free_scores.MAX_FRAMES", 6)
    words = ["train", str(write_config(tmp_path)), "--work-dir", "run<1>", "--cfg-options"]
    assert main([*words, "train.iterations=2", "data.test.frames_per_clip=6"]) == 0
    assert main(["report", "run<1>"]) == 0
    for file, title, num_images in (
        (tmp_path / "run<1>" / "report.html", "run&lt;1&gt;", 4),
        (entry_page, "keypointgan-puppets", 1),
    ):
        text = file.read_text()
        assert f"<h1>{title}</h1>" in text
        assert text.count('src="data:image/') == text.count("src=") == num_images
        assert text.count("</p>\n<img") == num_images  # each follows its explanation
        assert not re.search(r"https?://|href=", text)  # nothing is fetched
        assert "mean pose" in text or "predict mean" in text
    assert "Do not rely on it." in capsys.readouterr().out  # after two iterations


@pytest.mark.slow
def test_a_phone_shows_a_picture_and_each_score_in_plain_words(entry_page):
    with opened(create_server(entry_page, lambda *_: None)) as page:
        page.set_viewport_size({"width": PHONE, "height": 700})
        finding = page.inner_text("li >> nth=0")
        assert finding.startswith("The mean keypoint error is 2.779 % of the image's side, ")
        assert "_" not in "".join(page.locator("h3, li, td, th").all_inner_texts())
        width, box = page.eval_on_selector(
            "img", "image => [image.naturalWidth, image.getBoundingClientRect().toJSON()]"
        )
        assert width == image_size(ROOT / "zoo/bundled/keypointgan-puppets/assets/preview.png")[0]
        assert box["right"] <= PHONE
        meanings = {
            "Mean keypoint error": "labelled keypoints",
            "Share of useless landmarks": "hardly move",
            "Colour error in moving regions": "something has moved",
        }
        for name, meaning in meanings.items():
            text = page.inner_text(f"h3:text-is('{name}') + p")
            assert meaning in text
            assert "Lower is better." in text
        cells = page.eval_on_selector_all(
            "td, th", "all => all.map(cell => [cell.innerText, cell.getBoundingClientRect().right])"
        )
    texts, right_edges = zip(*cells)
    assert all(texts)
    assert max(right_edges) <= PHONE
    assert texts[texts.index("predict mean: always the mean pose") + 1] == "10.1"


@pytest.mark.slow
@pytest.mark.parametrize(("fit", "aspect_ratio"), [("stretch", 2), ("pad", 1)])
def test_frames_keep_their_aspect_ratio(tmp_path, monkeypatch, fit, aspect_ratio):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("zoo.reports.html_report.score", lambda *_, **__: [])
    Path("frames/clip").mkdir(parents=True)
    frames = np.random.default_rng(0).integers(256, size=(3, 32, 64, 3), dtype=np.uint8)
    for index, frame in enumerate(frames):
        Image.fromarray(frame).save(f"frames/clip/{index}.png")
    sections = f"""
data = dict(train=dict(type="datasets/frames", root="frames", image_size=32, fit="{fit}"))
train = dict(iterations=1, batch_size=2, lr=1e-3, panels_every=1)
"""
    config = write_config(tmp_path, text=THREE_POINTS + sections)
    assert main(["train", str(config), "--work-dir", "run"]) == 0
    page = report("run")[0].read_text()
    gif = Image.open(io.BytesIO(b64decode(re.search(r"data:image/gif;base64,([^\"]+)", page)[1])))
    assert gif.size == (3 * 256 * aspect_ratio, 256)  # source, landmarks, animation
    assert image_size("run/training.png")[0] == 2 * 160 * aspect_ratio  # source, driving
    (panel,) = Path("run/panels").glob("*.png")
    assert image_size(panel)[0] == 5 * 160 * aspect_ratio


def test_names_stay_text_in_html(tmp_path):
    name = '<b>"a"&b</b>'
    Image.new("RGB", (2, 2)).save(tmp_path / "plot.png")
    tables = {name: [[name], [name]]}
    write_tables(tmp_path / "page", name, tables, [name], {name: tmp_path / "plot.png"})
    page = (tmp_path / "page.html").read_text()
    assert "<b>" not in page
    assert page.count("&lt;b&gt;&quot;a&quot;&amp;b&lt;/b&gt;") == 7
