"""Scores in blocks and on subsets, as large datasets need them, against direct calculations."""

import pickle

import numpy as np
import pytest
import torch

from components import baselines
from components.data.media import image_spool
from components.metrics.regression import Regression
from components.ops.stats import aggregate
from components.ops.stats.ridge import BLOCK_ROWS, fix_swapped_labels
from registry.contract import Batch, Landmarks, Outputs


@pytest.mark.slow
def test_the_papers_regression_is_fitted_on_every_frame():
    rng = np.random.default_rng(0)
    count = 2 * BLOCK_ROWS + 3
    landmarks = rng.uniform(-1, 1, (count, 3, 2)).astype(np.float32)
    landmarks[:, 2] = landmarks[:, 1]  # collapsed
    drift = np.linspace(0, 1, count, dtype=np.float32)[:, None, None]
    keypoints = drift * landmarks[:, :2]
    metric = Regression()
    for add, rows in ((metric.fit, slice(None)), (metric.update, slice(50))):
        outputs = Outputs(landmarks=Landmarks(xy=torch.tensor(landmarks[rows])))
        add(outputs, Batch(keypoints=torch.tensor(keypoints[rows])))
    x = landmarks[:, :2].reshape(count, 4).astype(float)
    weights = np.linalg.solve(x.T @ x, x.T @ keypoints.reshape(count, 4))
    errors = np.linalg.norm((x[:50] @ weights).reshape(50, 2, 2) - keypoints[:50], axis=-1)
    row = metric.compute()
    assert row["value"] == pytest.approx(50 * errors.mean(), rel=1e-9)
    assert row["extra"]["frames fitted on"] == count
    assert row["extra"]["with ridge"] == pytest.approx(row["value"], rel=0.2)


def test_swapped_labels_are_found_in_every_block():
    truth = np.random.default_rng(0).normal(size=(BLOCK_ROWS + 500, 2, 2))
    labels = truth.copy()
    labels[::7] = truth[::7, ::-1]
    fixed, _ = fix_swapped_labels(truth.reshape(-1, 4), labels, [1, 0])
    np.testing.assert_array_equal(fixed, truth)


@pytest.mark.parametrize("batch_size", [1, 7, 100])
def test_the_baselines_learn_from_evenly_spaced_frames(batch_size, monkeypatch):
    monkeypatch.setattr(baselines, "MAX_FIT_FRAMES", 30)
    monkeypatch.setattr(baselines, "BLOCK_FRAMES", 4)
    monkeypatch.setattr(image_spool, "MAX_MEMORY_BYTES", 200)
    levels = torch.arange(100.0)
    images = (levels / 255).view(-1, 1, 1, 1).expand(-1, 3, 8, 8)
    points = (levels / 100).view(-1, 1, 1).expand(-1, 1, 2)
    predictor = baselines.KeypointBaselines()
    for driving, keypoints in zip(images.split(batch_size), points.split(batch_size)):
        predictor.fit(Batch(driving=driving, keypoints=keypoints))
    predictor.update(Batch(driving=images[1::4]))
    for each in (predictor, pickle.loads(pickle.dumps(predictor))):
        predictions = each.predict()
        nearest, note = predictions["nearest_frame"]
        np.testing.assert_array_equal(nearest, points[::4])
        assert note == "from 25 of the 100 frames of data.fit"
        np.testing.assert_allclose(predictions["ridge_pixels"][0], points[1::4], atol=1e-4)


def test_the_bootstrap_draws_the_same_in_parts(monkeypatch):
    monkeypatch.setattr(aggregate, "MAX_DRAWS", 100)
    scores = np.arange(33.0)
    means = scores[np.random.default_rng(0).integers(33, size=(1000, 33))].mean(axis=1)
    interval = aggregate.summarize(scores, [f"clip/{i}" for i in range(33)])["interval"]
    assert interval == pytest.approx(np.quantile(means, (0.025, 0.975)))
