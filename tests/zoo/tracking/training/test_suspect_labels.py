"""The labels that held-out predictions contradict, from the list of fit to the page."""

import json
from types import SimpleNamespace

import numpy as np
import pytest

from components.data.store.reader import FrameStore
from components.data.store.writer import prepare
from components.readers.coco import COCO
from tests.support.browser import opened
from tests.support.readers.walking_mouse import NAMES, POINTS, write_coco, write_frames
from zoo.cli.web_server import create_server
from zoo.tracking.annotate.serving import PAGE
from zoo.tracking.annotate.session import AnnotationSession
from zoo.tracking.fewshot.evaluation.cross_validation import HeldOutPredictions, assign_folds
from zoo.tracking.fewshot.evaluation.report import summarize
from zoo.tracking.parts.readers.video import Video
from zoo.tracking.training.labels.label_table import labelled_instances
from zoo.tracking.training.labels.suspect_labels import (
    find_suspects,
    locate_suspects,
    read_suspects,
)

LABELS = POINTS.copy()
LABELS[5, [0, 3]] = POINTS[5, [3, 0]]
LABELS[2, 1] += (0, 15)


@pytest.fixture
def sets(tmp_path):
    """The same labels on whole frames and on crops around them."""
    frames, file = (
        write_frames(tmp_path / "images"),
        write_coco(tmp_path / "a.json", enumerate(LABELS)),
    )
    options = {"autocrop": False}
    whole = Video(raw=str(frames), annotations=file, **options)
    prepare(
        whole, tmp_path / "whole", origin={"reader": "video", "options": options}, image_size=32
    )
    prepare(COCO(raw=file), tmp_path / "crops", origin={"reader": "coco"}, image_size=32)
    return FrameStore(tmp_path / "whole"), FrameStore(tmp_path / "crops")


def held_out(store):
    """Predictions within a pixel of the true points."""
    points, windows = labelled_instances(store), store.windows(0)[:, None]
    pixels = POINTS + np.random.default_rng(0).uniform(-0.7, 0.7, POINTS.shape)
    predicted = (pixels + 0.5 - windows[..., :2]) / windows[..., 2:] * 2 - 1
    names = np.array([f"{store.name(0)}/{name}" for name in store.frame_names(0)])
    labels = np.concatenate(list(points.values()))
    return HeldOutPredictions(predicted, labels, windows[:, 0, 2:], names)


def report(store, out):
    out.mkdir()
    (out / "metrics.json").write_text(json.dumps([{"baselines": {}, "n": 8}]))
    return summarize(store, {"heatmaps": held_out(store)}, [out], assign_folds(8), False, out)


def test_an_exchange_and_a_slip_are_listed(sets, tmp_path):
    exchange, slip = report(sets[1], tmp_path / "out").suspect_labels
    assert (exchange.frame, {exchange.keypoint, exchange.exchanged_with}) == (
        "000005_5",
        {"snout", "tail"},
    )
    assert (slip.keypoint, slip.exchanged_with, [slip.x, slip.y]) == (
        "left_ear",
        "",
        LABELS[2, 1].tolist(),
    )
    np.testing.assert_allclose((slip.predicted_x, slip.predicted_y), POINTS[2, 1], atol=0.71)
    assert read_suspects(tmp_path / "out") == [exchange, slip]


def test_a_model_that_is_poor_everywhere_contradicts_nothing(sets):
    labels = held_out(sets[1]).predicted
    predicted = labels + np.random.default_rng(0).normal(0, 0.3, labels.shape)
    assert find_suspects(sets[1], [(0, t) for t in range(8)], labels, predicted) == []


def test_suspects_of_other_crops_are_found_until_they_are_corrected(sets):
    whole, crops = sets
    predictions, instances = held_out(whole), labelled_instances(crops)
    predictions.predicted[1, 0] += 0.5
    suspects = find_suspects(whole, list(instances), predictions.labels, predictions.predicted)
    assert list(locate_suspects(crops, NAMES, instances, suspects)) == [(0, 1), (0, 5)]
    instances[0, 5] = instances[0, 5][:, [3, 1, 2, 0]]
    assert list(locate_suspects(crops, NAMES, instances, suspects)) == [(0, 1)]


@pytest.fixture
def session(sets, tmp_path, monkeypatch):
    report(sets[1], tmp_path / "out")
    model = SimpleNamespace(keypoints={"semantics": "named", "names": NAMES, "edges": []})
    monkeypatch.setattr("zoo.tracking.annotate.session.load", lambda *_, **__: model)
    monkeypatch.setattr("zoo.tracking.annotate.session.select_frames", lambda *_: [])
    return AnnotationSession(sets[1].root, model=str(tmp_path / "out"))


def test_annotate_proposes_them_first(session):
    assert [t for _, t in session.state["proposed"]] == [5, 2, 0, 1, 3, 4, 6, 7]
    assert "seem to be exchanged" in session.handle_request("/points/0/5", None)["note"]


@pytest.mark.slow
def test_the_page_opens_them_one_by_one(session):
    with opened(create_server(PAGE, session.handle_request, 0)) as page:
        page.wait_for_selector("#note:has-text('seem to be exchanged')")
        page.evaluate("nextProposedFrame()")
        page.wait_for_selector("#note:has-text('left_ear is 1')")


def test_a_model_that_often_errs_contradicts_only_where_it_is_sure(sets):
    labels, frames = held_out(sets[1]).predicted, [(0, t) for t in range(8)]
    predicted, confidence = labels.copy(), np.full(labels.shape[:2], 0.9)
    wrong = np.arange(8), np.arange(8) % 4
    predicted[wrong] += 0.7
    confidence[wrong] = [0.9, *[0.2] * 7]
    assert len(find_suspects(sets[1], frames, labels, predicted, confidence)) == 1
    assert len(find_suspects(sets[1], frames, labels, predicted)) == 8


def test_a_keypoint_is_exchanged_with_one_other_at_most(sets):
    labels = np.tile([[0.0, 0.0], [0.5, 0.02], [0.5, -0.02], [-0.5, 0.0]], (8, 1, 1))
    predicted = labels + 0.01
    predicted[3] *= -1  # both ears are now at the tail
    suspects = find_suspects(sets[1], [(0, t) for t in range(8)], labels, predicted)
    assert sorted(bool(suspect.exchanged_with) for suspect in suspects) == [False, True]
