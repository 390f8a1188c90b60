"""What a command or a function may replace, and which format a file gets.

``test_folder_rule.py`` repeats every command in its own folder.
"""

import json
import os
import shutil
from dataclasses import replace
from pathlib import Path

import av
import numpy as np
import pytest
from PIL import Image

import zoo
from components.data.formats.result_formats import FORMATS
from components.data.media.video_writer import write_video
from tests.support.paths import ROOT
from zoo.cli import main

pytestmark = pytest.mark.filterwarnings("ignore::zoo.KeypointZooWarning")

# The commands that write one file, whose name follows; and the suffix of their format.
COMMANDS = {
    "swap": ("swap factorized-puppets photos --out", ".png"),
    "edit": ("edit factorized-puppets photos --out", ".png"),
    "animate": ("animate fomm-puppets photos/0.png photos --out", ".gif"),
    "forecast": ("forecast forecast-puppets clip.mp4 --frames 1 --out", ".mp4"),
    "export": ("export package --format torch_export --out", ".pt2"),
    "report": ("report package --out", ".html"),
    "evaluate": ("evaluate points.csv --labels labels.csv --json", ".json"),
}
FUNCTIONS = {
    "overlay": (lambda tracks, path: tracks.save_overlay(path), ".mp4"),
    "overlay gif": (lambda tracks, path: tracks.save_overlay(path), ".gif"),
    "cutout": (lambda tracks, path: tracks.save_cutout(path), ".webm"),
    "cutout mov": (lambda tracks, path: tracks.save_cutout(path), ".mov"),
    **{
        name: (lambda tracks, path, name=name: tracks.save(path, name), Path(f"a{end}").suffix)
        for name, (end, _) in FORMATS.items()
    },
}
SUFFIXES = {name: suffix for name, (_, suffix) in (COMMANDS | FUNCTIONS).items()}


@pytest.fixture(scope="module")
def inputs(tmp_path_factory):
    """A folder with photos, a clip, labels and a package; and the tracks of the clip."""
    folder = tmp_path_factory.mktemp("inputs")
    frames = np.random.default_rng(0).integers(0, 256, (12, 32, 32, 3), np.uint8)
    (folder / "photos").mkdir()
    for t in range(2):
        Image.fromarray(frames[t]).save(folder / f"photos/{t}.png")
    write_video(folder / "clip.mp4", frames, 25)
    shutil.copytree(ROOT / "zoo/bundled/factorized-puppets", folder / "package")
    for name in ("labels", "points"):
        (folder / f"{name}.csv").write_text("file,a_x,a_y,b_x,b_y\nphotos/0.png,1,2,9,9\n")
    return folder, zoo.predict("factorized-puppets", folder / "clip.mp4", masks=True)


@pytest.fixture
def write(inputs, tmp_path, monkeypatch, capsys):
    """A function that lets a writer write a path, and returns its error; '' if it has none."""
    monkeypatch.chdir(shutil.copytree(inputs[0], tmp_path / "place"))
    monkeypatch.setattr("zoo.reports.html_report.score", lambda *_, **__: [])  # takes seconds
    tracks = replace(inputs[1], source="clip.mp4")

    def write(name, path):
        if name not in FUNCTIONS:
            status = main([*COMMANDS.get(name, (name,))[0].split(), path])
            return capsys.readouterr().err.rpartition("error: ")[2] if status else ""
        try:
            FUNCTIONS[name][0](tracks, path)
        except ValueError as error:
            return str(error)
        return ""

    return write


def read_all():
    return {file: file.read_bytes() for file in Path().rglob("*") if file.is_file()}


def assert_refused(write, name, path, reason):
    before = read_all()
    assert reason in write(name, path)
    assert read_all() == before


@pytest.mark.promise("A result replaces only an earlier result")
@pytest.mark.parametrize("name", SUFFIXES)
def test_a_file_of_the_user_is_kept(name, write):
    Path(file := f"mine{SUFFIXES[name]}").write_text('{"notes": "on keypoint-zoo"}')
    assert_refused(write, name, file, "Move it away")
    Path(folder := f"folder{SUFFIXES[name]}").mkdir()
    assert_refused(write, name, folder, "Move it away")


@pytest.mark.promise("What a result replaces")
@pytest.mark.parametrize("name", SUFFIXES)
def test_the_suffix_of_another_format_is_refused(name, write):
    for suffix in (".jpg", ".avi", ".onnx", ".png" if SUFFIXES[name] == ".csv" else ".csv"):
        assert_refused(write, name, f"new{suffix}", SUFFIXES[name])


@pytest.mark.parametrize(
    ("name", "file"),
    [
        ("swap", "photos/1.png"),
        ("edit", "photos/1.png"),
        ("swap", "package/assets/preview.png"),
        ("animate", "clip.mp4"),
        ("forecast", "clip.mp4"),
        ("overlay", "clip.mp4"),
        ("evaluate", "package/evaluation.json"),
        ("coco", "package/config.json"),
        ("csv", "labels.csv"),
    ],
)
@pytest.mark.parametrize("link", [None, os.link, os.symlink])
def test_what_is_read_is_kept_under_any_name(name, file, link, write):
    if link is not None:
        if link is os.link and "assets" in file:
            return  # only the new name would get another content
        link(file, file := f"LINK{Path(file).suffix.upper()}")
    assert_refused(write, name, file, "another")


def test_an_earlier_result_that_is_an_input_is_kept(write):
    assert not write("edit", "drawn.png")
    assert_refused(write, "edit factorized-puppets drawn.png --out", "./drawn.png", "is an input")


@pytest.mark.parametrize("name", [name for name in SUFFIXES if name != "export"])
def test_a_result_has_its_format_and_is_written_again_among_the_inputs(name, write):
    file = Path(f"photos/0a{SUFFIXES[name]}")
    file.touch()  # as from `tempfile`
    file.chmod(0o600)
    sizes = []
    for _ in range(2):
        assert not write(name, str(file))
        if file.suffix in (".png", ".gif"):
            with Image.open(file) as image:
                assert image.format == file.suffix[1:].upper()
                sizes.append(image.size)
        elif file.suffix in (".mp4", ".mov", ".webm"):
            with av.open(str(file)) as video:
                assert file.suffix[1:] in video.format.name
    assert sizes[:1] == sizes[1:]  # the first result was no input of the second
    assert os.name == "nt" or file.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(
    ("command", "file"),
    [
        ("predict factorized-puppets clip.mp4 --no-video --out", "clip_landmarks.mp4"),
        ("predict factorized-puppets clip.mp4 --out", "clip_tracks.npz"),
        ("predict factorized-puppets clip.mp4 --cutout webm --out", "clip_cutout.webm"),
        ("predict factorized-puppets photos --out", "photos_landmarks/0_landmarks.png"),
        ("leaderboard factorized_puppets package --out", "leaderboard.md"),
        ("compare factorized_puppets --out", "compare.json"),
        ("pull package --dest", "photo.png"),
    ],
)
def test_a_file_of_the_user_in_an_output_folder_is_kept(command, file, write):
    Path("out", file).parent.mkdir(parents=True)
    Path("out", file).write_text("mine")
    Path("out/clip_landmarks.csv").write_text("frame,x,y")  # of another program, as is this:
    Path("out/manifest.json").write_text(json.dumps({"files": [file, "clip_landmarks.csv"]}))
    assert_refused(write, command, "out", "another")


def test_masks_and_models_do_not_replace_a_folder_of_the_user(inputs, write):
    before = read_all()
    with pytest.raises(FileExistsError):
        inputs[1].masks.save("photos")
    with pytest.raises(FileExistsError):
        zoo.save(zoo.load("package"), "photos", name="a", license="mit", overwrite=True)
    assert read_all() == before


@pytest.mark.skipif(os.name == "nt", reason="Windows has no such permissions")
def test_a_private_folder_stays_private(inputs, write):
    folder = inputs[1].masks.save("masks")
    (folder / "000000.png").chmod(0o600)
    folder.chmod(0o700)
    inputs[1].masks.save(folder)
    assert [path.stat().st_mode & 0o777 for path in (folder, folder / "000000.png")] == [
        0o700,
        0o600,
    ]
