"""The detector that `fit` learns from the same labels, and the crops that it cuts."""

import errno
import json
import shutil
from types import SimpleNamespace

import cv2
import numpy as np
import pytest
import torch

import zoo
from components.data.formats.coco import read_coco
from components.data.media.images import read_image
from components.data.media.resize import fit_affine, to_pixels
from components.data.media.video_writer import write_video
from components.data.store.reader import FrameStore
from registry.build import build
from registry.contract import Batch
from registry.errors import ConfigError
from tests.support.tiny.recordings import animal, floor, walk
from zoo.cli import main
from zoo.tracking.fewshot.detection import decision
from zoo.tracking.fewshot.detection.decision import _gains_from_crops
from zoo.tracking.fewshot.detection.frames import crops_around, crops_on_trunks
from zoo.tracking.fewshot.detection.held_out import detect_held_out
from zoo.tracking.fewshot.planning.schedule import Schedule
from zoo.tracking.fewshot.recipe import load_recipe
from zoo.tracking.parts.transforms.paste_neighbour import PasteNeighbour
from zoo.tracking.training.labels.label_table import (
    from_normalized,
    labelled_instances,
    open_labelled,
    write_labels,
)
from zoo.tracking.training.labels.marks import write_empty

pytestmark = pytest.mark.usefixtures("short_summaries")

TINY = {"image_size": 32, "width": 4, "model.encoder.levels": 2, "train.iterations": 2}
LABELLED = (0, 7, 14, 21, 28)


def centres(t, count):
    x, y = np.round(walk(3 * t))
    return [(x, y), (220 - x, 180 - y)][:count]


def pose(x, y):
    return [(x - 10, y), (x + 20, y)]


def frame(t, count):
    image = floor()
    for x, y in centres(t, count):
        image = animal(image, x, y, size=5)
    return image


def prepare(folder, count, *options):
    """A set of 30 frames with `count` animals, of which five frames are labelled."""
    write_video(folder / "clip.mp4", [frame(t, count) for t in range(30)], 25)
    rows = [
        f"clip/{t:06d},{name},{','.join(map(str, np.ravel(pose(*centre))))}"
        for t in LABELLED
        for name, centre in zip("ab", centres(t, count))
    ]
    file = folder / "labels.csv"
    file.write_text("\n".join(["file,individual,nose_x,nose_y,tail_x,tail_y", *rows]))
    args = ["prepare", "video", str(folder / "clip.mp4"), "--out", str(folder / "set")]
    assert main([*args, "--workers", "0", "--set", f"annotations={file}", *options]) == 0
    return open_labelled(folder / "set", None)[1]


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    return prepare(tmp_path_factory.mktemp("pair"), 2, "autocrop=false")


def learn_detector(store, recipe, folder, initial, validate=False):
    iterations = recipe.configs.get("instance_detector", {}).get("train", {}).get("iterations")
    schedule = Schedule([], detector_iterations=iterations, validate_detector=validate)
    return decision.learn_detector(store, recipe, folder, initial, schedule)


def recipe(**options):
    return load_recipe(None, {**TINY, **options})


@pytest.mark.exhaustive
def test_the_detector_finds_animals_in_frames_without_labels(pair, tmp_path):
    options = {
        "input_side": 20,
        "model.instance_detector.encoder.width": 8,
        "model.instance_detector.encoder.levels": 2,
        "origins.instance_detector.image_size": 64,
        "origins.instance_detector.train.iterations": 250,
    }
    detection = learn_detector(pair, recipe(**options), tmp_path, None, validate=True)
    detector = build(detection.config, "detector", "detectors").eval()
    detector.load_state_dict(detection.weights)
    assert not detector.single
    for t in (3, 10, 24):
        found = detector.find_instances([frame(t, 2)], 0.3)[0].centers
        expected = np.array(sorted(centres(t, 2))) + np.array([5, 0])
        np.testing.assert_allclose(found[found[:, 0].argsort()], expected, atol=5)
    assert not len(detector.find_instances([floor()], 0.3)[0])

    crops = FrameStore(detection.crops)
    labels = [
        to_pixels(xy, fit_affine((0, 0), crop=crops.window(*key)))
        for key, [xy] in labelled_instances(crops).items()
    ]
    expected = [pose(*centre) for t in LABELLED for centre in centres(t, 2)]
    np.testing.assert_allclose(labels, expected, atol=0.01)
    assert len(crops.lengths) > 2 * 20  # the other frames' animals, for self-training

    # Validation cuts each labelled animal as a detector of the other frames finds it.
    held_out = detect_held_out(pair, crops, labelled_instances(crops), None, 32, tmp_path)
    assert len(held_out.images) + held_out.num_missed == 10
    assert held_out.num_missed < 5
    for key, ((left, top, side, _), _) in held_out.windows.items():
        centre = np.mean(expected[list(labelled_instances(crops)).index(key)], axis=0)
        np.testing.assert_allclose((left + side / 2, top + side / 2), centre, atol=12)


@pytest.mark.exhaustive
def test_the_detector_travels_with_the_model(pair, tmp_path, capsys):
    out, clip = tmp_path / "run", pair.root.with_name("clip.mp4")
    result = zoo.fit(pair.root, out, options={**TINY, "model.feature_encoder": None})
    assert (result.has_detector, result.num_labelled_frames) == (True, len(LABELLED))
    transforms = json.loads((out / "config.json").read_text())["data"]["transforms"]
    assert "transforms/paste_neighbour" in [each["type"] for each in transforms]
    package = tmp_path / "package"
    assert main(["publish", str(out), "--out", str(package), "--license", "mit"]) == 0
    assert "--crop" not in (package / "README.md").read_text()
    trained = torch.load(out / "trials/detector.pth", weights_only=True)["model"]
    torch.testing.assert_close(zoo.load(package).instance_detector.state_dict(), dict(trained))
    capsys.readouterr()
    # a set of whole frames stands for its recording
    args = ["predict", str(package), str(pair.root), "--out", str(tmp_path), "--individuals", "2"]
    assert main([*args, "--json"]) == 0
    [written] = json.loads(capsys.readouterr().out)
    assert (written["frames"], written["individuals"]) == (30, 2)

    store = FrameStore(pair.root, annotations=str(clip.with_name("labels.csv")))
    labels = from_normalized(store, labelled_instances(store).items())
    labels.xy[0, 0, 0] += 0.05
    write_labels(other := tmp_path / "other.csv", labels)
    with pytest.raises(ConfigError, match="has learned from other labels"):
        zoo.fit(pair.root, out, labels=other, options={**TINY, "model.feature_encoder": None})
    other.write_text(clip.with_name("labels.csv").read_text().replace("clip/000007", "clip/000008"))
    with pytest.raises(ConfigError, match="has learned from other labels"):
        learn_detector(open_labelled(pair.root, other)[1], recipe(), out / "trials", None)


@pytest.mark.exhaustive
@pytest.mark.parametrize("autocrop", [True, False])
def test_crops_that_follow_one_animal_are_kept(autocrop, tmp_path, capsys):
    store = prepare(tmp_path, 1, f"autocrop={autocrop}")
    detection = learn_detector(store, recipe(), tmp_path / "first", None)
    assert detection.config["single"]
    assert (detection.crops is None) == autocrop
    assert detection.config["crop_sides"][1] == (store.window(0, 0)[2] if autocrop else 42)
    (tmp_path / "clip.mp4").unlink()
    assert learn_detector(store, recipe(), tmp_path / "second", None) is None
    assert "the model gets no detector" in capsys.readouterr().err


@pytest.mark.slow
def test_several_animals_need_their_recording(tmp_path):
    store = prepare(tmp_path, 2, "autocrop=false")
    write_video(tmp_path / "clip.mp4", [255 - frame(t, 2) // 4 for t in range(30)], 25)
    with pytest.raises(ConfigError, match="has changed since the set was prepared"):
        learn_detector(store, recipe(), tmp_path / "trials", None)
    assert not (tmp_path / "trials").exists()


@pytest.mark.slow
def test_a_subject_that_fills_its_frames_needs_no_detector(pair, tmp_path):
    data, file = shutil.copytree(pair.root.parent, tmp_path / "copy"), tmp_path / "labels.csv"
    args = ["prepare", "video", str(data / "clip.mp4"), "--out", str(tmp_path / "set")]
    assert main([*args, "--workers", "0", "--set", "autocrop=false"]) == 0
    rows = [f"clip/{t:06d},{20 + t},90,{200 + t},80" for t in LABELLED]
    file.write_text("\n".join(["file,nose_x,nose_y,tail_x,tail_y", *rows]))
    store = open_labelled(tmp_path / "set", file)[1]
    assert learn_detector(store, recipe(), tmp_path, None) is None
    # unless the user has set something that only a detector would use
    assert learn_detector(store, recipe(input_side=24), tmp_path, None).config["input_side"] == 24


def test_several_animals_cannot_do_without_a_detector(pair, tmp_path):
    with pytest.raises(ConfigError, match=r"several animals, so model\.instance_detector cannot"):
        learn_detector(pair, recipe(**{"model.instance_detector": None}), tmp_path, None)


def test_a_crop_does_not_depend_on_the_direction_of_its_animal():
    poses = np.array([[(0, 0), (30, 40), (np.nan,) * 2], [(10, 10), (60, 10), (30, 15)]])
    np.testing.assert_allclose(crops_around(poses), [(15, 20, 70), (35, 10, 70)], atol=0.01)


def test_a_neighbour_is_pasted_beside_the_subject():
    images = torch.zeros(8, 3, 64, 64)
    images[:, :, 30:34, 28:36] = 1
    xy = torch.tensor([[(-0.1, 0.0), (0.1, 0.0), (torch.nan, torch.nan)]]).repeat(8, 1, 1)
    batch = Batch(driving=images, keypoints=xy, visible=xy[..., 0].isfinite().float())
    pasted = PasteNeighbour(probability=1, distance=(0.6, 0.6))(batch, torch.arange(8)).driving
    for added in (pasted - images)[:, 0]:
        assert added.min() == 0
        assert added.sum() == pytest.approx(32, abs=1)
        offset = (added.nonzero() * added[added > 0][:, None]).sum(dim=0) / added.sum() - 31.5
        assert offset.norm() == pytest.approx(0.6 * 32, abs=0.2)
    assert PasteNeighbour(probability=0)(batch, torch.arange(8)).driving.equal(images)


@pytest.mark.slow
def test_a_full_disk_is_not_taken_for_a_missing_recording(tmp_path, monkeypatch):
    store = prepare(tmp_path, 1, "autocrop=false")

    def full_disk(*_):
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr("registry.io.checkpoint.save", full_disk)
    with pytest.raises(OSError, match=r"detector\.pth' is not finished.*No space"):
        learn_detector(store, recipe(), tmp_path / "trials", None)


def test_crops_of_bent_bodies_are_centred_on_the_trunk_unless_the_points_crowd_at_one_end():
    trunk = [(0, y) for y in (0, 10, 20, 30, 40)] + [(x, y) for x in (-8, 8) for y in (10, 30)]
    bent = np.array([*trunk, (15, 48), (30, 35), (np.nan, np.nan)], float)
    assert crops_around([bent])[0, 0] > 6  # at the edge of the body
    [(x, y, side)] = crops_on_trunks([bent])
    assert abs(x) < 4
    assert 15 < y < 35
    assert np.nanmax(np.hypot(*(bent - (x, y)).T)) < side / 2
    headed = np.array([(0, 0), (-4, 6), (4, 6), (0, 60)], float)
    np.testing.assert_array_equal(crops_on_trunks([headed]), crops_around([headed]))


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_marked", [False, True])
def test_the_detector_sees_the_empty_arena(is_marked, tmp_path):
    store = prepare(tmp_path, 1, "autocrop=false")
    write_empty(store, [(0, 3)] * is_marked)
    detection = learn_detector(store, recipe(), tmp_path / "trials", None)
    [file] = tmp_path.glob("trials/whole_frames/*.json")
    labels = read_coco(file)
    assert len(labels.frames) - len(labels) == 1 + is_marked
    arena = read_image(file.with_name(labels.frames[-1]))
    assert np.abs(arena - cv2.resize(floor(), arena.shape[1::-1]).astype(int)).max() < 60
    assert 0.15 <= detection.thresholds["min_presence"] <= 0.5
    # Only if the animal may be absent is a frame without a detection left as it is.
    assert ("fallback_score_ratio" in detection.thresholds) != is_marked


@pytest.mark.parametrize(
    ("is_cropped", "shift", "expected"),
    [(True, 30, True), (True, 18, False), (False, 18, True), (False, 6, False)],
)
def test_an_animal_that_moves_in_its_stored_frames_gets_new_crops(is_cropped, shift, expected):
    # It is 60 pixels long, and lies `shift` pixels left or right of the middle of 100.
    frames = dict.fromkeys(range(2), SimpleNamespace(windows=[(0, 0, 100, 100)], file=None))
    crops = {t: np.array([[49.5 + side * shift, 49.5, 60]]) for t, side in enumerate((-1, 1))}
    assert _gains_from_crops(frames, crops, is_cropped) is expected
