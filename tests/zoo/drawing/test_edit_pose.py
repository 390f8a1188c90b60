"""Images reconstructed by the bundled models: landmarks moved, poses exchanged, clips continued."""

import io
import json
import shutil
from pathlib import Path

import cv2
import numpy as np
import pytest
from PIL import Image

from components.datasets.puppets import Puppets
from tests.support.frames import iter_frames
from zoo.cli import main
from zoo.drawing.edit_pose import Editor

MODEL = "factorized-puppets"


@pytest.fixture(scope="module")
def clip(tmp_path_factory):
    """A folder with the frames of two puppets."""
    folder = tmp_path_factory.mktemp("puppets") / "clip"
    folder.mkdir()
    data = Puppets(seed=5, clips=2, frames_per_clip=12)
    for i in range(24):
        image = data.sample(i, np.random.default_rng(0))["target"]
        cv2.imwrite(str(folder / f"{i:02d}.png"), image[..., ::-1])
    return folder


def read(path):
    return cv2.imread(str(path)).astype(int)


@pytest.mark.slow
def test_the_image_changes_where_a_landmark_moves(clip, tmp_path, capsys):
    image = str(clip / "00.png")
    for name, move in (("still", "0:0,0"), ("moved", "0:0,-12")):
        words = ["edit", MODEL, image, "--move", move, "--out", str(tmp_path / f"{name}.png")]
        assert main([*words, "--json"]) == 0
        x, y = json.loads(capsys.readouterr().out)["landmarks"][0]
    changed = np.abs(read(tmp_path / "moved.png") - read(tmp_path / "still.png")).sum(axis=-1)
    rows, columns = np.indices(changed.shape)
    near = (abs(rows - y - 6) < 16) & (abs(columns - x) < 10)  # along its way
    assert changed[near].mean() > 4 * changed[~near].mean()


@pytest.mark.slow
def test_each_image_is_drawn_in_each_pose(clip, tmp_path):
    images = [str(clip / name) for name in ("03.png", "15.png")]
    assert main(["swap", MODEL, *images, "--out", str(tmp_path / "swap.png")]) == 0
    table = read(tmp_path / "swap.png")
    cells = table.reshape(3, 256, 3, 256, 3).swapaxes(1, 2)
    assert (cells[0, 0] == 255).all()
    np.testing.assert_array_equal(cells[0, 1:], cells[1:, 0])
    errors = np.abs(cells[1:, 1:, None] - cells[0, 1:]).mean(axis=(3, 4, 5))  # look, pose, image
    assert (errors[[0, 1], [0, 1]].argmin(axis=-1) == [0, 1]).all()  # in its own pose: itself


@pytest.mark.slow
def test_a_forecast_shows_what_was_seen_and_what_comes(clip, tmp_path, capsys):
    out = tmp_path / "next.gif"
    words = ["forecast", "forecast-puppets", str(clip), "--out", str(out), "--frames", "3"]
    assert main(words) == 0
    assert "10 frames seen, 3 predicted" in capsys.readouterr().out

    frames = list(iter_frames(out))
    assert len(frames) == 13
    red = [int(frame[0, 0, 0]) - int(frame[0, 0, 1]) > 100 for frame in frames]
    assert red == [False] * 10 + [True] * 3


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["edit", MODEL, "{}", "--move", "40:1,1", "--out", "x.png"], "landmarks are 0 to 15"),
        (["edit", MODEL, "{}", "--move", "4", "--out", "x.png"], "write 3:10,-4"),
        (["edit", MODEL, "{}", "--move", "4:1,1"], "--move needs --out"),
        (["edit", "named-rodent-v2", "{}"], "does not reconstruct images"),
        (["forecast", MODEL, "{}", "--out", "x.gif"], "does not forecast"),
        (["forecast", "forecast-puppets", "{}", "--out", "x.gif"], "has 1 frame, but"),
    ],
)
def test_what_cannot_be_done_is_reported(words, message, clip, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    assert main([word.format(clip / "00.png") for word in words]) == 2
    assert message in capsys.readouterr().err
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
def test_frames_that_are_not_square_keep_their_aspect_ratio(clip, tmp_path):
    wide, tall = tmp_path / "wide", tmp_path / "tall.png"
    wide.mkdir()
    for file in sorted(clip.iterdir())[:10]:
        cv2.imwrite(str(wide / file.name), cv2.resize(cv2.imread(str(file)), (256, 128)))
    cv2.imwrite(str(tall), cv2.resize(cv2.imread(str(clip / "15.png")), (100, 150)))
    image, out, gif = str(wide / "00.png"), str(tmp_path / "out.png"), str(tmp_path / "out.gif")
    assert main(["edit", MODEL, image, "--move", "0:1,1", "--out", out]) == 0
    assert read(out).shape == (64, 128, 3)
    assert main(["swap", MODEL, image, str(tall), "--out", out]) == 0
    cells = read(out).reshape(3, 384, 3, 512, 3).swapaxes(1, 2)
    for row, shape in ((1, (256, 512)), (2, (384, 256))):
        for cell in cells[row]:
            content = (cell < 255).any(axis=-1)
            assert (content.any(axis=1).sum(), content.any(axis=0).sum()) == shape
    assert main(["forecast", "forecast-puppets", str(wide), "--out", gif, "--frames", "1"]) == 0
    assert Image.open(io.BytesIO(Path(gif).read_bytes())).size == (512 + 6, 256 + 6)  # with border
    for file in sorted(wide.iterdir())[2:]:  # only a forecast needs ten frames
        file.unlink()
    words = ["animate", MODEL, str(tall), str(wide), "--out", gif]
    for options, size in (([], (64, 96)), (["--side-by-side"], (64 + 192 + 64, 96))):
        assert main([*words, *options]) == 0
        assert Image.open(io.BytesIO(Path(gif).read_bytes())).size == size


@pytest.mark.parametrize("limit", [10, 600])
def test_the_editor_leaves_out_a_damaged_image(clip, tmp_path, monkeypatch, limit):
    folder = shutil.copytree(clip, tmp_path / "clip")
    (folder / "02.png").write_bytes(b"no image")
    monkeypatch.setattr("zoo.drawing.edit_pose.MAX_EDITED_FRAMES", limit)
    editor = Editor(MODEL, [folder])
    names = [editor.find_file(number)[0].name for number in range(len(editor.frames))]
    assert names == [f"{t:02d}.png" for t in range(min(limit, 24)) if t != 2]
