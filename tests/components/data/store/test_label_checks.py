"""Wrong labels are corrected or named alike by prepare, check-data and fit; right ones pass."""

import shutil

import numpy as np
import pytest
from PIL import Image, ImageOps

from components.data.formats.labels import make_labels
from components.data.sources.label_corrections import correct_labels
from components.data.store.label_checks import check_labels
from components.data.store.reader import FrameStore, read_prepared
from components.data.store.writer import prepare
from components.readers.coco import COCO
from registry.errors import ConfigError
from tests.support.cases import for_each
from tests.support.readers.walking_mouse import (
    NAMES,
    POINTS,
    SIZE,
    write_coco,
    write_frames,
    write_table,
)
from zoo.cli import main
from zoo.tracking.parts.readers.video import Video
from zoo.tracking.training.labels.label_table import open_labelled

X, Y = POINTS[..., 0], POINTS[..., 1]
MISTAKES = [
    (POINTS / SIZE, "fractions of the frame"),
    (POINTS / SIZE * 2 - 1, "fractions of the frame"),
    (POINTS / SIZE * 100, "percent"),
    (POINTS / 2, "resized copy"),
    (POINTS * 3, "resized copy"),
    (POINTS * 200 / SIZE, "resized copy"),
    (POINTS[..., ::-1], "x and y are exchanged"),
    (np.stack((X, 239 - Y), -1), "counts upwards"),
    (np.stack((Y, 319 - X), -1), "EXIF"),
    (np.stack((Y / 240, 1 - X / 320), -1) * SIZE, "EXIF"),
    (np.vstack((POINTS[:1] / SIZE, POINTS[1:])), "fractions of the frame"),
]


@pytest.fixture(scope="module")
def sets(tmp_path_factory):
    """A folder with `frames`, and unlabelled sets of them: `whole` and `cropped`."""
    folder = tmp_path_factory.mktemp("labels")
    raw = str(write_frames(folder / "frames"))
    for name, options in (("whole", {"autocrop": False}), ("cropped", {})):
        origin = {"reader": "video", "options": options}
        prepare(Video(raw=raw, **options), folder / name, origin=origin, image_size=64)
    return folder


def findings(root, file):
    return check_labels(FrameStore(root, annotations=file))


def pixels(store, t):
    left, top, width, height = store.window(0, t)
    return (store.instances(0, t) + 1) / 2 * (width, height) + (left, top) - 0.5


@pytest.mark.parametrize("name", ["whole", "cropped"])
def test_right_labels_pass(name, sets, tmp_path):
    assert findings(sets / name, write_table(tmp_path / "a.csv", POINTS, size=SIZE)) == []


@for_each(("points", "cause"), MISTAKES)
def test_a_wrong_scale_or_orientation_is_named(points, cause, sets, tmp_path):
    for name in ("whole", "cropped"):
        [finding] = findings(sets / name, write_table(tmp_path / "a.csv", points))
        assert finding.severity == "error", finding
        assert cause in finding
        assert "'frames/0.png'" in finding


def test_crops_around_wrong_labels_are_compared_with_their_images(sets, tmp_path):
    file = write_coco(tmp_path / "a.json", enumerate(np.stack((X, 239 - Y), -1)))
    reader = COCO(raw=file, images=str(sets / "frames"))
    prepare(reader, tmp_path / "set", origin={"reader": "coco"}, image_size=32)
    [finding] = check_labels(FrameStore(tmp_path / "set"))
    assert "counts upwards" in finding


@for_each(("points", "size"), [(POINTS / SIZE, SIZE), ((POINTS + 0.5) * 2 - 0.5, 2 * SIZE)])
def test_a_stated_size_corrects_the_scale(points, size, sets, tmp_path):
    file = write_table(tmp_path / "a.csv", points, size=size)
    store = FrameStore(sets / "cropped", annotations=file)
    np.testing.assert_allclose(pixels(store, 3)[0], POINTS[3], atol=1e-3)
    assert [finding.severity for finding in check_labels(store)] == ["note"]
    reader = Video(raw=str(sets / "frames"), annotations=file)
    np.testing.assert_allclose(reader.labels.xy, POINTS, atol=1e-3)
    assert "'0.png'" in reader.notes[0]


def test_the_size_of_a_box_is_not_taken_for_that_of_the_frame(sets, tmp_path):
    file = write_table(tmp_path / "a.csv", POINTS, size=(40, 30))
    np.testing.assert_array_equal(
        Video(raw=str(sets / "frames"), annotations=file).labels.xy, POINTS
    )


@for_each("orientation", [5, 6, 7, 8])
def test_an_ignored_exif_orientation_is_applied(orientation, tmp_path):
    stored, exif = np.zeros((20, 30), np.uint8), Image.Exif()
    stored[4, 7], exif[0x0112] = 255, orientation
    Image.fromarray(stored).save(tmp_path / "a.png", exif=exif)
    with Image.open(tmp_path / "a.png") as image:
        [(y, x)] = np.argwhere(np.array(ImageOps.exif_transpose(image)))
    labels = make_labels(["dot"], ["a.png"], [[(7, 4)]], [[2]], [(30, 20)])
    labels, [note] = correct_labels(labels, "f", lambda _: (20, 30), lambda _: tmp_path / "a.png")
    assert labels.xy.tolist() == [[[x, y]]]
    assert "EXIF" in note
    upright = make_labels(["dot"], ["a.png"], [[(7, 4)]], sizes=[(30, 20)], format="label_studio")
    labels, notes = correct_labels(upright, "f", lambda _: (20, 30), lambda _: tmp_path / "a.png")
    assert (labels.xy.tolist(), notes) == ([[[7, 4]]], [])


@for_each("value", [0, -1, -999])
def test_usual_stand_ins_count_as_hidden(value, sets, tmp_path):
    points = POINTS.copy()
    points[[2, 5], 1] = value
    store = FrameStore(sets / "whole", annotations=write_table(tmp_path / "a.csv", points))
    assert np.isnan(pixels(store, 2)[0, :, 0]).tolist() == [False, True, False, False]
    [finding] = check_labels(store)
    assert finding.endswith(f"at {value}, {value} count as hidden: '2.png', '5.png'.")


@for_each("place", [(1, 1), (319, 239), (9999, 9999)])
def test_another_stand_in_is_named(place, sets, tmp_path):
    points = POINTS.copy()
    points[[2, 5], 1] = place
    finding = findings(sets / "whole", write_table(tmp_path / "a.csv", points))[-1]
    assert finding.severity == "note"
    expected = f"{place[0]}, {place[1]} is the place of left_ear in 'frames/2.png', 'frames/5.png'."
    assert finding.startswith(expected)


def test_a_stand_in_is_named_although_other_points_are_empty(sets, tmp_path):
    points = POINTS.copy()
    points[[2, 5], 1] = 319, 239
    points[[0, 2, 4, 6], 2], points[[1, 3], 1] = np.nan, np.nan
    finding = findings(sets / "whole", write_table(tmp_path / "a.csv", points))[-1]
    assert finding.startswith("319, 239 is the place of left_ear")


def test_a_point_of_the_apparatus_is_named_only_if_no_crop_holds_it(sets, tmp_path):
    spout = np.full((8, 1, 2), (300.0, 200))
    spout[:3] += 1
    file = write_table(tmp_path / "a.csv", np.hstack((POINTS, spout)), (*NAMES, "spout"))
    assert findings(sets / "whole", file) == []
    [finding] = findings(sets / "cropped", file)
    assert finding.startswith("spout lies outside the crop in 8 of its 8 labels")


def test_duplicates(sets, tmp_path):
    images = shutil.copytree(sets / "frames", tmp_path / "images")
    shutil.copy(images / "6.png", images / "8.png")
    instances = [*enumerate(POINTS), (1, POINTS[1]), (4, POINTS[4] + 0.8), (8, POINTS[6])]
    reader = COCO(raw=write_coco(tmp_path / "a.json", instances))
    assert reader.notes[0].endswith("1 exact copies of an instance are left out: '1.png'.")
    prepare(reader, tmp_path / "set", origin={"reader": "coco"}, image_size=32)
    assert len(read_prepared(tmp_path / "set").files) == 10
    twice, copied = check_labels(FrameStore(tmp_path / "set"))
    assert "labelled twice in 'train/0/000004_4'." in twice
    assert "as 'train/0/000006_6', 'train/0/000010_8'." in copied


@pytest.mark.slow
def test_the_three_commands_agree(sets, tmp_path, capsys):
    file, out = write_table(tmp_path / "a.csv", POINTS[..., ::-1]), str(tmp_path / "set")
    options = ["--set", f"annotations={file}", "autocrop=false", "--workers", "0", "--size", "64"]
    for words in (
        ["prepare", "video", str(sets / "frames"), "--out", out, *options],
        ["check-data", out],
    ):
        assert main(words) == 1
        said = capsys.readouterr().out
        assert "x and y are exchanged" in said
        assert "next:" not in said
    with pytest.raises(ConfigError, match="x and y are exchanged"):
        open_labelled(out, None)
    write_table(tmp_path / "set/points.csv", POINTS)  # it replaces the stored labels
    assert main(["check-data", out]) == 0
    open_labelled(out, None)
