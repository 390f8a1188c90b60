"""Whatever a model draws says so in its metadata, as other programs read them."""

import io
from base64 import b64decode
from xml.etree import ElementTree

import av
import cv2
import pytest
from PIL import Image

from components.datasets.puppets import Puppets
from zoo.cli import main
from zoo.drawing.edit_page import EditPage
from zoo.drawing.edit_pose import Editor

MODEL = "factorized-puppets"
COMMANDS = {
    "animate.mp4": ["animate", MODEL, "clip/00.png", "short"],
    "animate.gif": ["animate", MODEL, "clip/00.png", "short", "--side-by-side"],
    "forecast.mp4": ["forecast", "forecast-puppets", "clip", "--frames", "1"],
    "edit.png": ["edit", MODEL, "clip/00.png", "--move", "0:1,1"],
    "swap.png": ["swap", MODEL, "clip/00.png", "clip/05.png"],
}


@pytest.fixture
def clip(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    puppets = Puppets(clips=1, frames_per_clip=10)
    for folder, count in (("clip", 10), ("short", 2)):
        (tmp_path / folder).mkdir()
        for t in range(count):
            cv2.imwrite(f"{folder}/{t:02d}.png", puppets.image(t))


def read_comment(file):
    if str(file).endswith(".mp4"):
        with av.open(str(file)) as container:
            return container.metadata.get("comment", "")
    with Image.open(file) as image:
        return image.info.get("Comment") or image.info.get("comment", b"").decode()


@pytest.mark.slow
@pytest.mark.parametrize(("out", "words"), COMMANDS.items())
def test_the_result_of_a_command_says_that_it_is_synthetic(out, words, clip):
    assert main([*words, "--out", out]) == 0
    assert read_comment(out).startswith("Synthetic")


@pytest.mark.parametrize("route", ["/preview/0", "/full/0"])
def test_the_editor_marks_its_renders_with_iptcs_term_but_not_the_original(clip, route):
    def to_file(answer):
        return io.BytesIO(b64decode(answer["image"].partition(",")[2]))

    request = EditPage(Editor(MODEL, ["clip/00.png"])).handle_request
    frame = request("/frame/0", None)
    assert not read_comment(to_file(frame))
    body = {"points": frame["points"], "appearance": 0, "layer": "render"}
    with Image.open(to_file(request(route, body))) as image:
        [[description]] = ElementTree.fromstring(image.info["XML:com.adobe.xmp"])
    term = description.get("{http://iptc.org/std/Iptc4xmpExt/2008-02-29/}DigitalSourceType")
    assert term.endswith("/compositeWithTrainedAlgorithmicMedia")
