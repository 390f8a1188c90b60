"""A pipeline's backbone and the parts of factorized_signers, against known shapes and motions."""

import numpy as np
import pytest
import torch
from torch import nn

from components.bottlenecks.affine import Affine
from components.datasets.figures import Figures
from components.encoders.keypoint_hourglass import KeypointHourglass
from components.losses.feature_reconstruction import find_moving
from components.metrics.regression import Regression
from components.ops.regions import find_silhouette
from components.wiring.on_backbone import on_backbone
from registry import load_config
from registry.build import build_model
from registry.contract import Batch, Landmarks, Outputs
from registry.errors import ConfigError


def test_a_head_on_a_backbone_has_the_shapes_and_affine_maps_of_the_encoder_it_replaces():
    torch.manual_seed(0)
    backbone, images = nn.Conv2d(3, 8, 8, stride=8), torch.rand(2, 3, 64, 96)
    encoder = KeypointHourglass(num_landmarks=3, width=4, max_width=8, depth=2)
    head = on_backbone(encoder, Affine(num_landmarks=3), backbone).eval()
    images[:, 0, 16:48, 24:72] += 2
    head.learn_images([images])
    own, maps = encoder(images).maps, head(images).maps
    assert maps.shape == own.shape == (2, 15, 10, 18)
    assert (maps - own)[:, 3:].abs().mean() < 0.15


def test_a_backbone_drops_the_initial_weights_of_the_encoder_and_labels_are_kept(tmp_path):
    file = tmp_path / "mine.py"
    file.write_text('data = dict(train=dict(type="datasets/frames", root="clips"))')
    origin = load_config("sanchez_puppets", data=file)["origins"]["hourglass_puppets"]
    assert origin["data"]["train"]["type"] == "datasets/puppets"
    options = {"model.backbone": {"type": "encoders/pretrained"}}
    assert load_config("sanchez_puppets", options)["train"]["init"] == {}


def test_a_mask_that_a_pipeline_cannot_give_is_an_error():
    with pytest.raises(ConfigError, match="only in pipelines/reconstruction"):
        build_model(load_config("factorized_subject", {"model.compositor.hole": "foreground"}))
    with pytest.raises(ValueError, match="Use bottlenecks/regions"):
        find_silhouette({})


def test_only_the_part_that_moves_against_the_body_is_found():
    source = torch.randn(1, 32, 16, 16, generator=torch.Generator().manual_seed(0))
    features, foreground = source.roll(2, dims=3), torch.zeros(1, 1, 16, 16)
    features[..., 4, 6], foreground[..., 3:13, 4:12] = source[..., 10, 6], 1
    assert find_moving(features, source, foreground)[0, 0].nonzero().tolist() == [[4, 6]]


def test_a_penalised_regression_is_the_ridge_of_scikit_learn():
    from sklearn.linear_model import Ridge

    x, y = torch.rand(2, 20, 3, 2, generator=torch.Generator().manual_seed(0))
    metric = Regression(intercept=True, penalty=0.5, keypoints=(1,))
    for add in (metric.fit, metric.update):
        add(Outputs(landmarks=Landmarks(xy=x)), Batch(keypoints=y))
    inputs, targets = x.flatten(1).numpy(), y[:, 1].numpy()
    errors = Ridge(alpha=0.5).fit(inputs, targets).predict(inputs) - targets
    assert metric.compute()["value"] == pytest.approx(50 * np.hypot(*errors.T).mean(), rel=1e-3)


def test_figures_of_a_studio_face_the_camera_and_keep_their_limits():
    limits = [(joint, ((0, 0),) * 3) for joint in ("pelvis", "spine", "skull")]
    names = ("head_top", "pelvis", "left_shoulder", "right_shoulder")
    figures = Figures(view="studio", keypoints=names, framed=names[:2], limits=limits)
    head, pelvis, left, right = np.stack([figures.keypoints(i) for i in range(12)], axis=1)
    assert (left[:, 0] > right[:, 0]).all()
    assert np.abs(head - pelvis)[:, 0].max() < 0.2
