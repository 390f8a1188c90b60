"""The parts of the model of `fit`: median, hidden keypoints, calibration, and mirrored views."""

import numpy as np
import pytest
import torch
from scipy.optimize import minimize
from scipy.special import expit, logit

from components.losses.hidden import Hidden
from components.ops.stats.calibration import fit_calibration
from registry.build import build
from registry.contract import Batch, Landmarks, Outputs
from tests.support.tiny.component_arguments import ENSEMBLE
from zoo.tracking.parts.bottlenecks.median import Median

CENTRES = (np.arange(64) + 0.5) / 32 - 1
GRID = np.stack(np.meshgrid(CENTRES, CENTRES), axis=-1)


def peak(x, y):
    prob = np.exp(-np.square(GRID - (x, y)).sum(axis=-1) / 0.002) + 1e-12
    return prob / prob.sum()


def logits(prob):
    return torch.from_numpy(np.log(prob)).float()[None, None]


def test_the_median_has_the_least_expected_distance():
    prob = 0.4 * peak(-0.5, 0) + 0.3 * peak(0.3, 0.4) + 0.3 * peak(0.4, -0.3)
    best = minimize(lambda xy: (prob * np.linalg.norm(GRID - xy, axis=-1)).sum(), (0, 0)).x
    np.testing.assert_allclose(Median(iterations=80)(logits(prob)).xy[0, 0], best, atol=0.01)
    prob = 0.85 * peak(-0.5, 0) + 0.15 * peak(0.5, 0)
    np.testing.assert_allclose(Median()(logits(prob)).xy[0, 0], (-0.5, 0), atol=0.015)


def test_only_hidden_keypoints_are_punished_for_a_peak():
    prob = torch.zeros(1, 4, 8, 8)
    prob[..., :2, :2] = 1 / 4  # a sixteenth of the map
    # shown, outside the image, hidden, and unknown
    xy = torch.tensor([[[0.0, 0.0], [1.5, 0.0], [np.nan] * 2, [np.nan] * 2]])
    batch = Batch(keypoints=xy, visible=torch.tensor([[1.0, 0, 0, 0]]))
    loss = Hidden(weight=1.0, probabilities=(0, 0, 1, 0))
    for maps, expected in ((prob, np.log(16) / 2), (torch.full_like(prob, 1 / 64), 0)):
        outputs = Outputs(landmarks=Landmarks(xy=xy, prob=maps))
        assert loss(outputs, batch).item() == pytest.approx(expected)


def test_calibration_recovers_the_probabilities_that_made_the_outcomes():
    rng = np.random.default_rng(0)
    mass = expit(rng.normal(1, 1, (3000, 1)) + rng.normal(0, 1, (3000, 4)))
    odds = logit(mass)
    outcomes = rng.random(mass.shape) < expit(0.5 * odds + 0.7 * odds.mean(1, keepdims=True) - 1)
    is_right = np.where(rng.random(mass.shape) < 0.1, np.nan, outcomes)
    found = fit_calibration(torch.from_numpy(mass), torch.from_numpy(is_right))
    np.testing.assert_allclose(found, (0.5, 0.7, -1), atol=0.1)


def test_the_score_is_low_where_the_networks_disagree():
    model = build({"type": "pipelines/ensemble", **ENSEMBLE, "prior": None}, "model")
    here, there = logits(peak(-0.5, 0)), logits(peak(0.5, 0))
    assert model.decode([(0.7, here), (0.3, here)]).score.item() > 0.95
    assert model.decode([(0.9, here), (0.1, there)]).score.item() < 0.9
    assert model.decode([(1.0, 0 * here)]).score.item() < 0.02


def test_a_mirrored_image_has_mirrored_points_with_exchanged_sides():
    torch.manual_seed(0)
    node = {"type": "pipelines/ensemble", **ENSEMBLE, "prior": None, "feature_weight": 1.0}
    model, images = build(node, "model").eval(), torch.rand(2, 3, 64, 64)
    torch.nn.init.normal_(model.feature_encoder.heads[0].linear.weight)
    xy, mirrored = (model.predict(x).landmarks.xy for x in (images, images.flip(-1)))
    assert xy.std() > 0.1
    torch.testing.assert_close(
        mirrored[:, [1, 0, 2]] * torch.tensor([-1, 1]), xy, atol=0.02, rtol=0
    )
