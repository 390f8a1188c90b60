"""Video prediction without landmarks, and futures that are drawn: SVG and SAVP."""

import cv2
import numpy as np
import pytest
import scipy.ndimage
import torch
from torch.distributions import Normal, kl_divergence

import zoo
from components.losses.frames import Frames
from components.ops.landmark_states import from_states, to_states
from components.ops.latent_noise import fixed_noise
from components.ops.latent_noise import kl_divergence as divergence
from components.pipelines.next_frames import NextFrames
from components.predictors.learned_prior import LearnedPrior
from components.predictors.savp import Savp, apply_kernels
from registry import ConfigError, build, load_config
from registry.contract import Batch, Outputs
from zoo.tracking.inference.predict_files import predict_to_files


def test_divergence_is_torch_s_and_its_own_monte_carlo_estimate():
    torch.manual_seed(0)
    mean, spread, other, others = torch.randn(4, 3, 5)
    one, two = Normal(mean, (spread / 2).exp()), Normal(other, (others / 2).exp())
    found = divergence(mean, spread, other, others)
    torch.testing.assert_close(found, kl_divergence(one, two).sum(dim=-1))
    drawn = one.sample((200_000,))
    estimate = (one.log_prob(drawn) - two.log_prob(drawn)).sum(dim=-1).mean(dim=0)
    torch.testing.assert_close(found, estimate, rtol=0.05, atol=0.05)


def test_each_image_is_filtered_with_its_own_kernels():
    torch.manual_seed(0)
    images, kernels = torch.rand(2, 3, 7, 9), torch.rand(2, 4, 5, 5)
    found = apply_kernels(images, kernels)
    for b, n, c in np.ndindex(2, 4, 3):
        wanted = scipy.ndimage.correlate(
            images[b, c].numpy(), kernels[b, n].numpy(), mode="nearest"
        )
        np.testing.assert_allclose(found[b, n, c], wanted, rtol=1e-4)


def test_noise_decides_between_futures():
    torch.manual_seed(0)
    model = LearnedPrior(num_landmarks=3, latent=4, width=8).eval()
    states = torch.rand(2, 6, 3, 5)
    likeliest = model(states, 3)
    torch.testing.assert_close(model(states, 3), likeliest)
    drawn = [model(states, 3, noise) for noise in fixed_noise(2, (2, 8, 4), states)]
    assert not torch.allclose(drawn[0], drawn[1])
    # what is seen before a step decides it, and nothing later
    changed = states.clone()
    changed[:, -1] += 1
    torch.testing.assert_close(model(changed, 0)[:, :-1], model(states, 0)[:, :-1])


def test_what_it_learned_from_the_outcome_costs_nothing_if_it_was_guessed():
    model = LearnedPrior(num_landmarks=3, latent=4, width=8)
    for layer in (model.guess, model.tell):
        torch.nn.init.zeros_(layer.weight)
        torch.nn.init.ones_(layer.bias)
    model(torch.rand(2, 6, 3, 5), 0)
    assert model.divergence.shape == (2, 5)
    assert float(model.divergence.detach().abs().max()) == 0


def test_points_alone_are_their_own_state():
    xy = torch.rand(2, 3, 2)
    torch.testing.assert_close(to_states(xy, None, "points"), xy)
    assert from_states(xy, "points")[1] is None


def test_savp_mixes_the_frames_it_knows():
    """Whatever the weights, a grey clip stays within its own grey and that of new pixels."""
    torch.manual_seed(0)
    model = Savp(image_size=16, latent=2, width=2, posterior_width=2).eval()
    torch.nn.init.constant_(model.masks.bias, 0.0)
    with torch.no_grad():
        model.masks.bias[-1] = -100.0  # no new pixels
        found = model(torch.full((2, 3, 3, 16, 16), 0.25), 2)
    torch.testing.assert_close(found, torch.full_like(found, 0.25))


def test_svg_joins_the_maps_of_the_frame_before_but_of_none_after_the_last_seen():
    cfg = load_config("svg_puppets", {"width": 2, "image_size": 16, "vector": 4, "context": 3})
    predictor = build(cfg["model"]["predictor"], "model", "predictors").eval()
    frames = torch.rand(1, 5, 3, 16, 16)
    joined = []
    predictor.decoder.register_forward_pre_hook(lambda _, given: joined.append(given[1].levels[0]))
    predictor(frames, 0)
    own = predictor.encoder(frames[0]).levels[0]
    torch.testing.assert_close(joined[0], own[[0, 1, 2, 2]])


def test_svg_reads_the_frames_that_it_has_drawn():
    cfg = load_config("svg_puppets", {"width": 2, "image_size": 16, "vector": 4, "context": 3})
    predictor = build(cfg["model"]["predictor"], "model", "predictors").eval()
    frames, read = torch.rand(2, 3, 3, 16, 16), []
    predictor.encoder.register_forward_pre_hook(lambda _, given: read.append(given[0]))
    found = predictor(frames, 3)
    assert found.shape == (2, 5, 3, 16, 16)
    for step, image in enumerate(read[1:], 2):
        torch.testing.assert_close(image, found[:, step])
    assert len(read) == 4
    torch.testing.assert_close(predictor(frames, 2), found[:, :4])


def test_the_pipeline_s_futures_are_repeatable_and_its_baseline_stands_still():
    torch.manual_seed(0)
    predictor = Savp(image_size=16, latent=2, width=2, posterior_width=2)
    pipeline = NextFrames(predictor=predictor, context=2, samples=3).eval()
    batch = Batch(frames=torch.rand(2, 5, 3, 16, 16))
    one, two = pipeline.infer(batch), pipeline.infer(batch)
    assert one.frames.shape == (2, 3, 3, 16, 16)
    assert one.extra["samples"].shape == (2, 3, 3, 3, 16, 16)
    torch.testing.assert_close(one.extra["samples"], two.extra["samples"])
    still = pipeline.copy_last(batch).frames
    torch.testing.assert_close(still, batch.frames[:, 1:2].expand(-1, 3, -1, -1, -1))
    with pytest.raises(ValueError, match="nothing is left to predict in clips of 2"):
        pipeline.infer(Batch(frames=batch.frames[:, :2]))
    with pytest.raises(ValueError, match="one future only"):
        NextFrames(predictor=Savp(image_size=16, latent=0, width=2), samples=3)


def test_a_model_without_landmarks_is_published_and_says_what_it_cannot_do(tmp_path):
    cfg = load_config("svg_puppets", {"width": 2, "image_size": 16, "vector": 4})
    model = build(cfg["model"], "model").eval()
    zoo.save(model, tmp_path / "svg", name="svg", license="mit", cfg=cfg)
    assert zoo.verify(tmp_path / "svg")
    again, clip = zoo.load(tmp_path / "svg"), torch.rand(1, 10, 3, 16, 16)
    torch.testing.assert_close(again.forecast(clip, 3), model.forecast(clip, 3))
    cv2.imwrite(str(tmp_path / "photo.png"), np.zeros((16, 16, 3), np.uint8))
    with pytest.raises(ConfigError, match="does not find landmarks"):
        next(predict_to_files(tmp_path / "svg", [tmp_path / "photo.png"], tmp_path / "out"))


def test_predicted_frames_are_compared_with_the_last_true_ones():
    clip = torch.rand(2, 4, 3, 8, 8)
    batch = Batch(frames=clip)
    assert Frames()(Outputs(frames=clip[:, 1:]), batch) == 0
    found = Frames(distance="l1", weight=2.0)(Outputs(frames=clip[:, 1:] + 0.5), batch)
    assert float(found) == pytest.approx(1.0)
