"""named-rodent-v2 on generated recordings, and its adaptation by distill."""

import json

import numpy as np
import pytest
import torch
from PIL import Image

import zoo
from components.data.formats.detect_format import read_labels
from components.data.media.frame import Frame
from components.data.media.images import image_size
from components.data.media.video import VideoReader
from components.datasets.rodents import Rodents, write_clip
from registry.errors import ConfigError
from zoo.tracking.distillation import adaptation
from zoo.tracking.distillation.adaptation import SelfLabeller
from zoo.tracking.distillation.distill import distill
from zoo.tracking.fewshot.training.warm_start import match_keypoints

RODENT = "named-rodent-v2"
BODY = slice(6)  # from the snout to the base of the tail
SHORT = {"train.iterations": 4}


def clip(file, frames=12, body_length=70, seed=0, **options):
    """Write a video; return its true keypoints (T, N, J, 2)."""
    options = {"coat": "black", "floor": "plain", **options}
    size = (round(body_length * 2.5) * 2, round(body_length * 2) * 2)
    return write_clip(file, frames=frames, size=size, body_length=body_length, seed=seed, **options)


def share_found(found, truth, body_length):
    """Return the share of true points within a tenth of the body of those of the nearest pose."""
    errors = np.linalg.norm(truth[:, :, None, BODY] - found[:, None, :, BODY], axis=-1)
    return (errors < 0.1 * body_length).mean(axis=-1).max(axis=-1).mean()


@pytest.fixture
def few_frames(monkeypatch):
    monkeypatch.setattr(adaptation, "NUM_FRAMES", 12)
    monkeypatch.setitem(adaptation.DETECTOR_OPTIONS, "train.iterations", 4)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("body_length", "options"),
    [
        (70, {}),
        (30, {"coat": "white", "floor": "dark"}),
        pytest.param(200, {"coat": "hooded", "floor": "wood"}, marks=pytest.mark.slow),
        pytest.param(70, {"coat": "brown", "animals": 2}, marks=pytest.mark.slow),
    ],
)
def test_the_bundled_model_finds_rodents_of_any_coat_and_size(body_length, options, tmp_path):
    truth = clip(tmp_path / "clip.mp4", 6, body_length, **options)
    tracks = zoo.predict(RODENT, tmp_path / "clip.mp4", num_individuals=truth.shape[1])
    assert share_found(tracks.xy, truth, body_length) > 0.8


@pytest.mark.slow
def test_sure_points_are_right_and_an_empty_floor_has_none(tmp_path):
    truth = clip(tmp_path / "clip.mp4", 1)[0, 0]
    [frame] = map(Frame, VideoReader(tmp_path / "clip.mp4"))
    labeller = SelfLabeller(zoo.load(RODENT), [frame])
    [xy] = labeller(frame).xy
    assert np.isfinite(xy[BODY]).all()  # also the ears, which change places in the mirrored views
    assert np.linalg.norm(xy - truth, axis=-1)[BODY].max() < 7
    assert not len(labeller(Frame(np.full_like(frame.image, 128))))


@pytest.mark.exhaustive
@pytest.mark.usefixtures("few_frames")
def test_distill_adapts_a_model_with_a_detector_to_whole_frames(tmp_path):
    video, out = tmp_path / "clip.mp4", tmp_path / "adapted"
    truth = clip(video, body_length=120)
    distill(RODENT, video, out, options=SHORT)
    teacher, adapted = zoo.load(RODENT), zoo.load(out)
    assert adapted.keypoints == teacher.keypoints
    assert adapted.instance_detector.single
    assert adapted.instance_detector.crop_sides[1] == pytest.approx(2.4 * 120, rel=0.25)
    for part in ("encoder", "instance_detector"):
        old, new = (next(getattr(model, part).parameters()) for model in (teacher, adapted))
        assert not torch.equal(old, new)
    assert share_found(zoo.predict(adapted, video).xy, truth, 120) > 0.85
    assert len(read_labels(out / "adaptation/crops.csv").files) == 12
    coco = json.loads((out / "adaptation/frames/instances.json").read_bytes())
    left, top, side, _ = coco["annotations"][0]["bbox"]
    scale = image_size(out / "adaptation/frames" / coco["images"][0]["file_name"])[0] / 600
    assert np.array([left, top]) + side / 2 == pytest.approx(scale * truth[0, 0, 4], abs=4)

    weights = (out / "last.pth").read_bytes()
    clip(other := tmp_path / "other.mp4", seed=1)
    with pytest.raises(ConfigError, match="content of the data has changed"):
        distill(RODENT, other, out, options=SHORT)
    with pytest.raises(ConfigError, match="another teacher"):
        distill("keypointgan-puppets", video, out, options=SHORT)
    assert (out / "last.pth").read_bytes() == weights
    out = out.rename(tmp_path / "moved")
    distill(RODENT, video, out, options=SHORT)
    torch.testing.assert_close(zoo.load(out).state_dict(), adapted.state_dict())


@pytest.mark.usefixtures("few_frames")
def test_a_recording_without_animals_is_refused(tmp_path):
    (folder := tmp_path / "frames").mkdir()
    for number in range(2):
        Image.new("RGB", (96, 64), "grey").save(folder / f"{number}.png")
    with pytest.raises(ConfigError, match="sure of only 0 animals in 2 frames"):
        distill(RODENT, folder, tmp_path / "adapted")


@pytest.mark.slow
@pytest.mark.parametrize(("teacher", "subject"), [("named-person-v2", None), (RODENT, "20,20")])
def test_a_person_or_a_chosen_subject_gets_a_student(teacher, subject, tmp_path, monkeypatch):
    clip(video := tmp_path / "clip.mp4", 2)
    monkeypatch.setattr("zoo.tracking.distillation.distill.prepare_data", lambda *_: None)
    monkeypatch.setattr(
        "zoo.tracking.distillation.distill.train_network", lambda cfg, *_, **__: cfg
    )
    cfg = distill(teacher, video, tmp_path / "new", subject=subject)
    assert cfg["model"]["type"] == "pipelines/student"


@pytest.mark.slow
def test_crops_are_not_taken_for_whole_frames(tmp_path):
    crops = Rodents(body_length=(0.45, 0.5), animals=(1, 1), coat="black", floor="plain")
    for number in range(6):
        Image.fromarray(crops.image(number)).save(tmp_path / f"{number}.png")
    assert not adaptation.open_whole_frames(zoo.load(RODENT), tmp_path)


def test_a_model_with_another_detector_is_not_adapted():
    model = zoo.load(RODENT)
    assert adaptation.can_be_adapted(model)
    model.instance_detector = torch.nn.Identity()
    assert not adaptation.can_be_adapted(model)


def test_a_mistake_in_the_options_is_refused_before_any_work(tmp_path):
    clip(video := tmp_path / "clip.mp4", 1)
    with pytest.raises(ConfigError, match="Did you mean 'iterations'"):
        distill(RODENT, video, tmp_path / "out", options={"train.iteration": 1})
    assert not (tmp_path / "out").exists()


def test_keypoints_match_whatever_their_spelling():
    old = ["snout", "left_ear", "LeftEar", "tail_base"]
    assert match_keypoints(["Tail Base", "paw", "left_ear", "Snout"], old) == {0: 3, 2: 1, 3: 0}
