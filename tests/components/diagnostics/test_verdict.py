"""The verdict doubts landmarks that miss the limbs or slide, and scores the start beside them."""

from pathlib import Path

import numpy as np
import pytest
import torch
from torch import nn

import zoo
from components.data.media.resize import fit_affine, to_normalized
from components.data.store.reader import FrameStore
from components.diagnostics.verdict import judge_landmarks
from registry.config.sections import parse_section
from registry.contract import Landmarks, Outputs
from registry.data.loader import LazyDatasets
from registry.subjects import Mask, Subjects, SubjectTrack
from tests.support.tiny import biped, walker
from tests.support.tiny.handheld import prepare, write_frames

SIZE, LENGTH = 96, 20
TRUNK = np.array([[-0.4, -0.35], [0.0, -0.55], [0.0, -0.2], [0.4, -0.35]])
ON_TRUNK, ON_LEGS, SLIDING = range(3)


class WholeFrames:
    def find(self, footage):
        masks = [Mask(biped.body(t, SIZE)[0] > 0) for t in range(LENGTH)]
        boxes = np.tile([0, 0, SIZE, SIZE], (LENGTH, 1))
        return Subjects(tracks=[SubjectTrack(start=0, boxes=boxes, masks=masks)])


class Scripted(nn.Module):
    """Recognises the pose of a frame, and places its points as its one weight says."""

    infers, frames = frozenset({"landmarks"}), 1

    def __init__(self, dataset, manner, length=LENGTH):
        super().__init__()
        self.manner = nn.Parameter(torch.tensor(float(manner)))
        self.known = torch.tensor(np.stack([dataset.image(t) for t in range(length)])) / 255

    def points(self, t):
        if self.manner == ON_TRUNK:
            return TRUNK + 0.02 * np.sin(t)
        legs = [biped.HIPS + share * (biped.feet(t) - biped.HIPS) for share in (0.3, 0.6, 0.9)]
        xy = np.concatenate([TRUNK, *legs])
        return np.roll(xy, t, axis=0) if self.manner == SLIDING else xy

    def predict(self, images):
        times = torch.cdist(images.movedim(1, -1).flatten(1), self.known.flatten(1)).argmin(dim=1)
        xy = torch.tensor(np.stack([self.points(t) for t in times.tolist()])).float()
        return Outputs(landmarks=Landmarks(xy=xy))


@pytest.fixture
def judge(register, tmp_path):
    clip = write_frames(tmp_path / "clip", [biped.image(t, SIZE) for t in range(LENGTH)])
    finder = register("detectors", WholeFrames)["type"]
    root = prepare(clip, "--finder", finder, "--set", "crop_scale=1")
    node = {"type": "datasets/frames", "root": str(root), "image_size": SIZE, "pair": "same"}
    datasets = LazyDatasets(parse_section({"data": {"train": node}}, "data"))

    def judge(manner, start):
        model = Scripted(datasets("train"), manner)
        findings = judge_landmarks(model, datasets, 0, {"manner": torch.tensor(float(start))})
        assert model.manner == manner
        return findings[0].values, [finding.code for finding in findings[1:]]

    return judge


@pytest.mark.slow
def test_only_landmarks_that_follow_the_legs_are_plausible(judge):
    values, codes = judge(ON_LEGS, start=ON_TRUNK)
    assert (values["verdict"], codes) == ("plausible", [])
    assert values["start_limbs"] < 0.1 < 0.9 < values["limbs"]

    values, codes = judge(ON_TRUNK, start=ON_TRUNK)
    assert (values["verdict"], codes) == ("doubtful", ["uncovered_limbs"])
    assert values["on_subject"] == 1

    values, codes = judge(SLIDING, start=ON_LEGS)
    assert (values["verdict"], codes) == ("doubtful", ["sliding_landmarks"])
    assert values["start_sliding"] < 0.2 < 0.9 < values["sliding"]


def raw_datasets(tmp_path):
    clip = write_frames(tmp_path / "clip", [biped.image(t, SIZE) for t in range(LENGTH)])
    node = {"type": "datasets/frames", "root": str(clip), "image_size": SIZE, "pair": "same"}
    return LazyDatasets(parse_section({"data": {"train": node}}, "data"))


def test_a_start_whose_shapes_have_changed_is_not_scored(tmp_path):
    datasets = raw_datasets(tmp_path)
    model = Scripted(datasets("train"), ON_LEGS)
    values = judge_landmarks(model, datasets, 0, {"manner": torch.zeros(0)})[0].values
    assert "sliding" in values
    assert "start_sliding" not in values


def test_a_model_is_not_given_the_frames_within_a_users_wrapper(tmp_path):
    class Halved:
        def __init__(self, frame_dataset):
            self.frame_dataset = frame_dataset

        def __len__(self):
            return LENGTH

        def image(self, index):
            return self.frame_dataset.image(index)[::2, ::2].copy()

        def sample(self, index, rng):
            return {"target": self.image(index)}

    datasets = raw_datasets(tmp_path)
    datasets.replace("train", Halved(datasets("train")))
    verdict = judge_landmarks(Scripted(datasets("train"), ON_LEGS), datasets, 0)[0]
    assert verdict.values["verdict"] == "undecided"


@pytest.mark.slow
@pytest.mark.parametrize("is_exchanged", [False, True])
def test_landmarks_that_change_legs_are_doubted_with_a_frame_to_label(is_exchanged, tmp_path):
    truth = walker.walk()
    masks = [
        np.kron(mask, np.full((2, 2), 255, np.uint8)) for mask in walker.draw_masks(truth).numpy()
    ]
    frames = [np.dstack((mask, mask, np.full_like(mask, 2 * t))) for t, mask in enumerate(masks)]
    clip, outlines = write_frames(tmp_path / "clip", frames), tmp_path / "masks"
    write_frames(outlines, [np.dstack([mask] * 3) for mask in masks])
    data = zoo.prepare(clip, tmp_path / "set", masks=outlines, size=SIZE)
    node = {"type": "datasets/frames", "root": str(data.folder), "image_size": SIZE, "pair": "same"}
    datasets = LazyDatasets(parse_section({"data": {"train": node}}, "data"))
    model, store = Scripted(datasets("train"), ON_LEGS, walker.LENGTH), FrameStore(data.folder)
    pixels = ((walker.by_side(truth) if is_exchanged else truth).numpy() + 1) * SIZE / 2 - 0.5
    model.points = lambda t: to_normalized(pixels[t], fit_affine((0, 0), crop=store.window(0, t)))
    found = [each for each in judge_landmarks(model, datasets, 0) if each.code == "exchanged_limbs"]
    assert len(found) == is_exchanged
    for finding in found:
        assert finding.values["pairs"].startswith("0 and 1")
        assert truth[int(Path(finding.values["frame"]).stem), 0, 0] < 0
