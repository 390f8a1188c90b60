"""A model from one labelled frame: the labels are propagated, and no error is stated."""

import json
import shutil

import cv2
import numpy as np
import pytest
import torch
from torch.nn import functional as F

import zoo
from components.data.formats.detect_format import read_labels
from components.data.motion.keyframe_choice import select_around
from components.data.motion.point_tracker import GRID_SIZE, Transition, estimate_transition
from components.data.store.reader import FrameStore
from components.ops.grid import plane
from registry.errors import ConfigError
from registry.runtime.precision import PrecisionPlan
from tests.support.tiny.discovery import BACKBONE
from tests.support.tiny.walking_animal import NAMES, page_points, truth
from zoo.cli import main
from zoo.models.runs import describe_fit, training_seconds
from zoo.moved_projects import relocated_paths
from zoo.tracking.annotate.session import AnnotationSession
from zoo.tracking.fewshot import settings
from zoo.tracking.fewshot.evaluation.report import least_confident
from zoo.tracking.fewshot.planning.propagation import (
    choose_rotation,
    open_propagated,
    propagate_keypoints,
)
from zoo.tracking.fewshot.recipe import load_recipe
from zoo.tracking.fewshot.training.warm_start import learned_frames
from zoo.tracking.training.labels.label_table import from_normalized, open_labelled, write_labels

PATCHES = 24
CELLS = plane(GRID_SIZE, GRID_SIZE)
TINY = {"image_size": 32, "width": 4, "model.encoder.levels": 2, "train.iterations": 2}
TINY["model.feature_encoder.backbone"] = BACKBONE


def draw_features(xy, looks):
    """Noise (T, C, h, w) with a spot at each point (T, J, 2), in the channel of its look."""
    distances = (plane(PATCHES, PATCHES) - xy[:, :, None, None]).norm(dim=-1)
    spots = torch.exp(-0.5 * (distances / 0.06) ** 2).nan_to_num()
    features = torch.einsum("tjhw,jc->tchw", spots, F.one_hot(torch.tensor(looks), 128).float())
    return features + 0.05 * torch.randn(features.shape, generator=torch.manual_seed(0))


def walking(start, step):
    """Seven poses that move by a step, and their true transitions."""
    step = torch.tensor(step)
    xy = torch.tensor(start) + torch.arange(7)[:, None, None] * step
    return xy, [Transition(CELLS + step, CELLS - step)] * 6


def only(xy, *frames):
    labels = torch.full_like(xy, torch.nan)
    labels[list(frames)] = xy[list(frames)]
    return labels


def test_the_flow_tells_parts_apart_that_look_alike_in_both_directions_of_time():
    # each steps to where the other has just been
    xy, transitions = walking([[-0.85, 0.0], [-0.6, 0.0]], [0.25, 0.0])
    found = propagate_keypoints(draw_features(xy, [0, 0]), transitions, only(xy, 3))
    torch.testing.assert_close(found, xy, atol=0.05, rtol=0)


def test_a_hidden_point_gets_no_label_and_is_found_again_without_flow():
    xy, _ = walking([[-0.5, -0.4], [-0.3, 0.4]], [0.1, 0.0])
    xy[2:4, 1] = torch.nan
    still = [Transition(CELLS, CELLS)] * 6
    found = propagate_keypoints(draw_features(xy, [0, 1]), still, only(xy, 0))
    torch.testing.assert_close(found, xy, atol=2 / PATCHES, rtol=0, equal_nan=True)


def test_a_second_label_teaches_a_new_look():
    xy, transitions = walking([[-0.5, 0.0]], [0.1, 0.05])
    features = torch.cat((draw_features(xy, [0])[:4], draw_features(xy, [1])[4:]))
    transitions[3] = None
    assert propagate_keypoints(features, transitions, only(xy, 0))[4:].isnan().all()
    found = propagate_keypoints(features, transitions, only(xy, 0, 6))
    torch.testing.assert_close(found, xy, atol=0.05, rtol=0)


def test_a_transition_adds_up_the_motion_of_skipped_frames():
    noise = np.random.default_rng(0).integers(256, size=(16, 16, 3), dtype=np.uint8)
    image = cv2.resize(noise, (100, 100), interpolation=cv2.INTER_CUBIC)
    forward, backward = estimate_transition([np.roll(image, 2 * t, axis=1) for t in range(4)])
    assert (forward - CELLS)[24, 24].tolist() == pytest.approx([0.12, 0], abs=0.01)
    assert (backward - CELLS)[24, 24].tolist() == pytest.approx([-0.12, 0], abs=0.01)


def test_keyframes_span_a_short_clip_and_stay_near_the_labels_of_a_long_one():
    assert select_around(np.array([5, 8]), [(1, 3)], 4) == [(1, 1), (1, 3), (1, 5), (1, 7)]
    frames = select_around(np.array([9000]), [(0, 50), (0, 7001)], 4)
    assert [t for _, t in frames] == [46, 50, 54, 6997, 7001, 7005]


def test_the_next_frame_is_the_least_confident_that_shows_the_subject():
    assert least_confident(np.array([[0.9, 0.9], [0.0, 0.1], [0.9, 0.3], [0.8, 0.8]])) == 2


@pytest.fixture
def data(walk_set, tmp_path):
    data = shutil.copytree(walk_set, tmp_path / "set")
    session = AnnotationSession(data, (*NAMES, "hidden"), 1)
    session.set_instances(0, 20, [[*page_points(session, 0, 20), "hidden"]])
    return data


def test_without_a_backbone_the_pixels_are_followed(data, tmp_path, capsys):
    store = open_labelled(data, None)[1]
    recipe = load_recipe(None, {"propagation_frames": 4})
    file, _ = open_propagated(store, recipe, tmp_path, has_backbone=False)
    labels = read_labels(file)
    expected = [truth(int(name[-6:])) for name in labels.files]
    assert len(labels) == 5
    assert np.abs(labels.xy[:, :2] - expected)[:, 0].max() < 3
    assert "tail could not be followed" in capsys.readouterr().err  # it is outside the crop
    assert np.isnan(labels.xy[:, 2]).all()


def test_a_subject_is_upright_only_if_the_whole_clip_shows_that(data):
    store = open_labelled(data, None)[1]

    def rotation(frames, speed):
        along = {t: np.array([np.cos(speed * t), np.sin(speed * t)]) for t in frames}
        poses = [((0, t), np.outer([-0.4, 0.1, 0.4], each)) for t, each in along.items()]
        write_labels(data / "other.csv", from_normalized(store, poses))
        return choose_rotation(FrameStore(data, annotations=str(data / "other.csv")))

    assert rotation(range(0, 60, 2), 0) == 15
    assert rotation(range(0, 60, 2), 0.1) == rotation(range(10), 0) == 180


def test_photographs_need_four_labels(tmp_path):
    (tmp_path / "photos").mkdir()
    for number, noise in enumerate(np.random.default_rng(0).integers(256, size=(8, 9, 9, 3))):
        cv2.imwrite(f"{tmp_path}/photos/{number}.png", cv2.resize(np.uint8(noise), (96, 96)))
    args = ["prepare", "video", str(tmp_path / "photos"), "--out", str(tmp_path / "set")]
    assert main([*args, "--workers", "0", "--set", "autocrop=false"]) == 0
    AnnotationSession(tmp_path / "set", NAMES, 1).set_instances(0, 0, [[[0.3, 0.3], [0.6, 0.6]]])
    with pytest.raises(ConfigError, match="Label at least 4"):
        open_labelled(tmp_path / "set", None)


def test_the_check_of_int8_gets_the_frames_of_the_set(data, tmp_path, monkeypatch):
    images = []

    def choose(model, device, *, sample, is_training):
        images.extend(sample(3))
        return PrecisionPlan(model)

    monkeypatch.setattr(settings, "choose_precision", choose)
    settings.settle_precision(tmp_path, load_recipe(None, TINY), open_labelled(data, None)[1])
    assert [image.shape for image in images] == [(3, 128, 128)] * 3


@pytest.mark.exhaustive
@pytest.mark.usefixtures("short_summaries")
def test_one_label_gives_an_ordinary_model_and_no_error(data, tmp_path, capsys):
    out = tmp_path / "named"
    options = TINY | {"propagation_frames": 15, "propagation_ratio": 0.003}
    del options["train.iterations"]
    args = ["fit", str(data), "--out", str(out), "--json", "--cfg-options"]
    labels = (data / "points.csv").read_bytes()
    capsys.readouterr()
    assert main([*args, *(f"{key}={value}" for key, value in options.items())]) == 0
    printed = capsys.readouterr()
    result = json.loads(printed.out)
    assert "no frame has the point hidden" in printed.err
    assert (
        result["num_labelled_frames"],
        result["expected_error"],
        result["keypoint_errors_px"],
    ) == (1, None, [None] * 3)
    assert not (out / "metrics.json").exists()
    assert (data / "points.csv").read_bytes() == labels
    assert learned_frames(out) == {"clip/000020"}  # so that later labels can test it
    assert describe_fit(out)["labelled_frames"] == 1
    assert describe_fit(out)["seconds"] > training_seconds(out)

    model = zoo.load(out)
    assert model.keypoints["names"] == [*NAMES, "hidden"]
    assert not model.calibrated
    assert model.min_mean_score > 0
    [stage] = json.loads((out / "plan.json").read_text())["stages"]
    assert stage["iterations"] == 3
    assert model.predict(torch.rand(1, 3, 64, 64)).landmarks.xy.isfinite().all()
    state = AnnotationSession(data, model=str(out)).handle_request("/state", None)
    assert not state["unfinished"]  # such frames would open first
    assert f"clip/{state['proposed'][0][1]:06d}" == result["next_frame"] != "clip/000020"

    assert zoo.fit(data, out, options=options).next_frame == result["next_frame"]
    with pytest.raises(ConfigError, match="different propagation_frames"):
        zoo.fit(data, out, options=options | {"propagation_frames": 9})
    moved = out.rename(tmp_path / "moved")
    paths = relocated_paths(json.loads((moved / "config.json").read_text()), moved)
    assert paths == {"data.train.annotations": str(moved / "trials" / "propagated.csv")}
