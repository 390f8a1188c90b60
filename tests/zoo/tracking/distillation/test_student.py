"""Students from teachers of each kind, which see what they expect; and their way to the Hub."""

import json
from types import SimpleNamespace

import cv2
import numpy as np
import pytest
import torch

import zoo
from components.base_pipeline import BasePipeline
from components.bottlenecks.peak import Peak
from components.data.formats.detect_format import read_labels
from components.data.store.reader import FrameStore
from components.ops.grid import plane
from registry.config.loader import load_config
from registry.contract import Landmarks
from registry.data.out_of_distribution import OodDetector
from registry.errors import ConfigError
from registry.findings import collect_findings
from tests.support.tiny.discovery import BACKBONE
from tests.support.tiny.students import (
    EYE,
    Colours,
    disc,
    draw,
    iou,
    make_colour_student,
    save_clip,
    small_student,
)
from zoo.cli import main
from zoo.models.model import Model
from zoo.models.preprocess import Preprocess
from zoo.tracking.distillation import distill as distill_module
from zoo.tracking.distillation import student as student_module
from zoo.tracking.distillation.student import write_teacher_points
from zoo.tracking.parts.pipelines.student import Student

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("short_summaries")]

LENGTH = 16
DISCOVERY = {
    **small_student(3, 2),
    "num_landmarks": 3,
    "data.train.frame_dataset.encoder.encoder": BACKBONE,
    "data.train.frame_dataset.encoder.features": 16,
}


def walk(t):
    return 30 + 4 * t, 50 + t % 7


def prepare(folder, frames):
    (folder / "masks").mkdir()
    for t in range(len(frames)):
        cv2.imwrite(str(folder / f"masks/{t:05d}.png"), 255 * disc(walk(t)).astype(np.uint8))
    clip = save_clip(folder / "clip.mp4", frames)
    return clip, zoo.prepare(clip, folder / "set", masks=folder / "masks", size=64).folder


@pytest.fixture(scope="module")
def recording(tmp_path_factory):
    frames = draw(walk, LENGTH, other=lambda t: (200 - 4 * t, 100))
    return prepare(tmp_path_factory.mktemp("walk"), frames)


class EyeFinder(BasePipeline):
    """Finds the green eye, and keeps the share of each image that the animal fills."""

    def __init__(self):
        super().__init__()
        self.unused = torch.nn.Parameter(torch.zeros(1))
        self.shares = []

    def find_landmarks(self, images):
        red, green, blue = images.unbind(dim=1)
        self.shares += (red > green + 0.3).float().mean(dim=(1, 2)).tolist()
        prob = (30 * (green - red / 2 - blue / 2)).flatten(1).softmax(dim=1)
        return Landmarks(xy=(prob @ plane(*red.shape[1:]).flatten(0, 1))[:, None])


def make_teacher(crop_scale):
    student = make_colour_student()
    return Model.from_pipeline(
        EyeFinder(),
        entry=student.entry,
        keypoints=student.keypoints,
        preprocess=Preprocess(128),
        ood_detector=OodDetector(0, {}, crop_scale),
    )


@pytest.mark.parametrize("crop_scale", [1.25, 2.5, None])
def test_a_teacher_sees_few_frames_and_those_as_it_expects(
    recording, tmp_path, crop_scale, monkeypatch
):
    monkeypatch.setattr(student_module, "MAX_FRAMES", 10)
    teacher = make_teacher(crop_scale)
    write_teacher_points(teacher, FrameStore(recording[1]), tmp_path / "points.csv")
    area = np.pi / 4 / crop_scale**2 if crop_scale else disc(walk(0)).mean()
    np.testing.assert_allclose(teacher.shares, [area] * 10, rtol=0.15)
    labels = read_labels(tmp_path / "points.csv")
    times = [int(name[-6:]) for name in labels.frames]
    assert (times[0], times[-1]) == (0, LENGTH - 1)
    np.testing.assert_allclose(labels.xy[:, 0], np.add([walk(t) for t in times], EYE), atol=1.5)


@pytest.fixture(scope="module")
def student(recording, tmp_path_factory):
    """The run of a student that has learned from `EyeFinder`."""
    out = tmp_path_factory.mktemp("student") / "run"
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(distill_module, "load", lambda _: make_teacher(1.25))
        patch.setattr(student_module, "describe_as_part", lambda *_: ({}, {}))
        schedule = (0, 0.2), (5, 1), (40, 1), (70, 0.05)
        options = {**small_student(1, 70), "train.lr_factors": schedule}
        zoo.distill("teacher", recording[1], out, options=options)
    return out


def assert_follows(model, clip):
    tracks = zoo.predict(model, clip)
    errors = tracks.xy[:, 0, 0] - np.add([walk(t) for t in range(LENGTH)], EYE)
    assert np.linalg.norm(errors, axis=1).max() < 3
    assert min(iou(tracks.masks[t, 0], disc(walk(t))) for t in range(LENGTH)) > 0.75
    return tracks


def test_the_student_needs_no_teacher_and_no_finder(student, recording, tmp_path):
    zoo.save(zoo.load(student), tmp_path / "package", name="eye", license="mit")
    config = json.loads((tmp_path / "package/config.json").read_text())
    assert config["architecture"]["type"] == "pipelines/student"
    card = (tmp_path / "package/README.md").read_text()
    assert "--crop" not in card
    assert "Frames without its subject get no points" in card
    tracks = assert_follows(tmp_path / "package", recording[0])
    words = ["predict", student, recording[0], "--masks", "--no-video", "--out", tmp_path / "out"]
    assert main(list(map(str, words))) == 0
    written = zoo.Tracks.load(tmp_path / "out/clip_landmarks.csv")
    np.testing.assert_allclose(written.xy, tracks.xy, atol=0.01)
    assert len(list((tmp_path / "out/clip_masks").glob("*.png"))) == LENGTH


def test_the_student_does_not_take_the_other_animal(student):
    with collect_findings() as findings:
        tracks = zoo.predict(student, draw(lambda t: None, 5, other=walk), fps=12)
    assert np.isnan(tracks.xy).all()
    assert [finding.code for finding in findings] == ["subject_not_seen"]


@pytest.mark.usefixtures("short_verdicts")
def test_a_student_is_adapted_from_its_own_weights(student, recording, tmp_path):
    options = {"train.iterations": 2, "train.lr": 1e-5}
    zoo.distill(student, recording[1], tmp_path, options=options)
    assert_follows(tmp_path, recording[0])


@pytest.mark.usefixtures("short_verdicts")
def test_other_data_are_refused_before_they_change_a_run(student, recording, tmp_path, monkeypatch):
    def interrupt(*_, **__):
        raise KeyboardInterrupt

    _, other = prepare(tmp_path, draw(walk, 12))
    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):  # noqa: PT012
        patch.setattr(distill_module, "train_network", interrupt)
        zoo.distill(student, recording[1], tmp_path / "run")
    for data in (other, tmp_path / "clip.mp4"):
        with pytest.raises(ConfigError, match="the data has changed"):
            zoo.distill(student, data, tmp_path / "run")
    assert not (tmp_path / "run/crops").exists()
    options = {"train.iterations": 1}
    zoo.distill(student, recording[1], tmp_path / "run", options=options)


def test_a_student_says_that_it_cannot_teach_another_animal(tmp_path):
    _, data = prepare(tmp_path, draw(walk, 12, eye=lambda t: False))
    with collect_findings() as findings:
        write_teacher_points(make_colour_student(), FrameStore(data), tmp_path / "points.csv")
    assert [finding.code for finding in findings] == ["unknown_subject"]


def test_a_student_teaches_only_where_it_sees_its_subject(tmp_path):
    _, data = prepare(tmp_path, draw(walk, 12, eye=lambda t: t < 5))
    write_teacher_points(make_colour_student(), FrameStore(data), tmp_path / "points.csv")
    assert [int(name[-6:]) for name in read_labels(tmp_path / "points.csv").frames] == [*range(5)]


def test_a_student_keeps_limbs_that_are_given_backwards():
    student = Student(encoder=Colours(), bottleneck=Peak(), num_landmarks=3, feature_channels=1)
    student.prepare(SimpleNamespace(skeleton=[(2, 1), (0, 1)]), None)
    assert student.limbs() == [(0, 1), (1, 2)]


def test_a_student_is_judged_by_the_masks_of_its_set(student):
    [row, *_] = zoo.evaluate(student, without_labels=True)
    assert not row.get("warnings")


def test_a_student_points_the_finder_at_its_subject(recording):
    box, _, frame = student_module._choose_subject(
        make_colour_student(), recording[0], None
    ).partition("@")
    left, top, width, height = map(int, box.split(","))
    np.testing.assert_allclose((left + width / 2, top + height / 2), walk(int(frame)), atol=1.5)


@pytest.mark.usefixtures("short_verdicts")
def test_photographs_are_cropped_for_their_teacher(student, recording, tmp_path, monkeypatch):
    monkeypatch.setattr(distill_module, "is_filmed", lambda *_: False)
    teacher = zoo.load(student)
    object.__setattr__(teacher.preprocess, "finder", {"type": "detectors/motion"})
    zoo.save(teacher, tmp_path / "teacher", name="eye", license="mit")
    clip = save_clip(tmp_path / "clip.mp4", draw(lambda t: walk(3 * t), LENGTH))
    options = {"train.iterations": 1, "width": 4, "data.fit": None, "data.test": None}
    job = zoo.distill(tmp_path / "teacher", clip, tmp_path / "run", options=options)
    store = FrameStore(job.cfg["data"]["train"]["root"])
    np.testing.assert_allclose(store.windows(0)[:, 2], 1.25 * 37, rtol=0.15)


def test_frames_in_a_folder_count_as_a_video_and_photographs_do_not(tmp_path):
    frames = [tmp_path / f"{t}.png" for t in range(12)]
    for file, frame in zip(frames, draw(walk, 12)):
        cv2.imwrite(str(file), frame)
    assert student_module.is_filmed(frames, make_teacher(1.25))
    assert not student_module.is_filmed(frames, make_teacher(None))
    for seed, file in enumerate(frames):
        colours = np.random.default_rng(seed).integers(256, size=(3, 4, 3), dtype=np.uint8)
        cv2.imwrite(str(file), cv2.resize(colours, (60 + seed, 50)))
    assert not student_module.is_filmed(frames, make_teacher(1.25))


@pytest.mark.usefixtures("short_verdicts")
def test_discovery_teaches_a_student_also_without_the_recording(tmp_path):
    clip, data = prepare(tmp_path, draw(walk, 12))
    clip.unlink()
    with collect_findings() as findings:
        run = zoo.train("discovery_student", data, work_dir=tmp_path / "run", options=DISCOVERY)
    assert "only_crops" in [finding.code for finding in findings]
    assert len(zoo.load(run).keypoints["edges"]) == 2
    assert "--crop" not in "".join(run.next_commands)


def test_discovery_of_a_student_says_that_it_needs_masks(recording, tmp_path):
    with pytest.raises(ConfigError, match="prepare video"):
        zoo.train("discovery_student", recording[0], work_dir=tmp_path, options=DISCOVERY)


def test_options_and_data_files_reach_the_frames_of_a_student(tmp_path):
    file = tmp_path / "mine.py"
    file.write_text('data = dict(train=dict(type="datasets/frames", root="mine", image_size=128))')
    for cfg in (
        load_config("discovery_student", {"data.train.root": "mine"}),
        load_config("discovery_student", data=file),
    ):
        tracks = cfg["data"]["train"]["frame_dataset"]
        assert tracks["type"] == "datasets/point_tracks"
        assert tracks["frame_dataset"]["root"] == "mine"
