"""The feature cache against the network itself: what is reused, and what never is."""

import shutil
from types import SimpleNamespace

import pytest
import torch

from registry import ConfigError, load_config
from registry.build import build
from registry.data.feature_cache import FeatureCache, FrozenLayer, memory_budget, use_feature_cache
from registry.training.runner import train
from tests.support.tiny import discovery
from tests.support.tiny.discovery import BACKBONE

IMAGES = torch.rand(3, 3, 8, 8, generator=torch.Generator().manual_seed(0))
KEY = "0" * 64


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.setenv("KEYPOINT_ZOO_FEATURE_CACHE", str(tmp_path / "cache"))
    return tmp_path / "cache"


def run(images, key=KEY):
    """Pass images through a new cache; return features, images computed, and lines said."""
    seen, lines = [], []

    def network(batch):
        seen.extend(batch)
        return batch / 3

    return FeatureCache(lines.append)(network, key, images), len(seen), lines


def test_another_run_computes_only_new_images_each_once():
    assert run(IMAGES[:2])[1] == 2
    features, computed, _ = run(IMAGES[[2, 0, 2, 1]])
    assert computed == 1
    assert torch.equal(features, (IMAGES[[2, 0, 2, 1]] / 3).half().float())


@pytest.mark.parametrize("is_off", [False, True])
def test_mixed_precision_changes_nothing(is_off, monkeypatch):
    if is_off:
        monkeypatch.setenv("KEYPOINT_ZOO_FEATURE_CACHE", "off")
    with torch.autocast("cpu", torch.bfloat16):
        assert torch.equal(run(IMAGES)[0], (IMAGES / 3).half().float())


def test_the_size_is_announced_only_if_something_is_written(folder):
    # 3 x 8 x 8 values of two bytes
    assert run(IMAGES)[2] == [
        f"caching the backbone's features in {folder}: 0.00038 MB for each image"
    ]
    assert run(IMAGES)[2] == []


@pytest.mark.parametrize("length", [0, 40, 200])
def test_a_cut_off_entry_is_computed_again(folder, length):
    expected = run(IMAGES)[0]
    file = next(folder.rglob("*.npy"))
    file.write_bytes(file.read_bytes()[:length])
    features, computed, _ = run(IMAGES)
    assert computed == 1
    assert torch.equal(features, expected)
    assert run(IMAGES)[1] == 0


@pytest.mark.parametrize("problem", ["full", "file"])
def test_an_unusable_folder_costs_one_line_and_changes_no_result(folder, monkeypatch, problem):
    if problem == "full":
        monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=1000))
    else:
        folder.write_text("")
    features, _, lines = run(IMAGES)
    assert torch.equal(features, (IMAGES / 3).half().float())
    assert len(lines) == 2
    assert lines[1].startswith(f"cannot add to the feature cache {folder}: ")


def test_entries_belong_to_the_weights_and_to_frozen_backbones(folder):
    torch.manual_seed(0)
    encoder, other = build(BACKBONE), build(BACKBONE)
    expected = [encoder(IMAGES).maps, other(IMAGES).maps]
    assert not folder.exists()  # as in prediction
    assert not torch.allclose(*expected, atol=0.1)
    with use_feature_cache(FeatureCache(lambda _: None)):
        torch.testing.assert_close(encoder(IMAGES).maps, expected[0], atol=1e-3, rtol=1e-3)
        encoder.load_state_dict(other.state_dict())
        torch.testing.assert_close(encoder(IMAGES).maps, expected[1], atol=1e-3, rtol=1e-3)
        assert build({**BACKBONE, "frozen": False})(IMAGES).maps.requires_grad
    assert len(list(folder.rglob("*.npy"))) == 6


def test_turned_off_it_gives_the_same_features_and_touches_no_file(folder, tmp_path, monkeypatch):
    expected = run(IMAGES)[0]
    shutil.rmtree(folder)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KEYPOINT_ZOO_FEATURE_CACHE", "off")
    for _ in range(2):
        features, computed, lines = run(IMAGES)
        assert (computed, lines) == (3, [])
        assert torch.equal(features, expected)
        assert features.stride() == expected.stride()
    assert not list(tmp_path.iterdir())


def test_one_cache_tells_apart_images_that_differ_in_one_value_or_in_their_shape():
    cache = FeatureCache()
    changed = IMAGES.clone()
    changed[:, 0, 0, 0] = 0
    for images in IMAGES, changed, torch.ones(1, 3, 4, 8), torch.ones(1, 3, 8, 4), IMAGES:
        assert torch.equal(cache(lambda batch: batch, KEY, images), images.half().float())


def test_memory_holds_what_the_last_layer_gives_up_to_its_budget():
    projected = []

    def project(features):
        projected.append(features)
        return features.sum(dim=-1, keepdim=True)

    cache = FeatureCache(lambda _: None)
    expected = (IMAGES / 3).half().float().sum(dim=1, keepdim=True)
    with cache.keep_in_memory(2 * 8 * 8 * 4):  # two images
        for _ in range(3):
            result = cache(lambda x: x / 3, KEY, IMAGES, FrozenLayer(project, "first"))
            torch.testing.assert_close(result, expected)
        assert len(projected) == 3 + 1 + 1
        other = cache(lambda x: x / 3, KEY, IMAGES, FrozenLayer(torch.neg, "second"))
        assert torch.equal(other, -(IMAGES / 3).half().float())
    cache(lambda x: x / 3, KEY, IMAGES, FrozenLayer(project, "first"))
    assert len(projected) == 5 + 3


def test_a_head_never_gets_the_projection_of_its_earlier_weights():
    head = build(dict(type="encoders/feature_head", encoder=BACKBONE, num_landmarks=2, features=4))
    cache = FeatureCache(lambda _: None)
    with use_feature_cache(cache), cache.keep_in_memory(10**6):
        before = head(IMAGES).features
        head.weight.mul_(2)
        torch.testing.assert_close(head(IMAGES).features, 2 * before)


def test_a_budget_that_is_no_number_is_refused(monkeypatch):
    monkeypatch.setenv("KEYPOINT_ZOO_FEATURE_MEMORY_MB", "2GB")
    with pytest.raises(ConfigError, match="whole number of megabytes, not '2GB'"):
        memory_budget()


@pytest.mark.slow
@pytest.mark.parametrize("checkpointing", [False, True])
def test_a_run_is_the_same_wherever_its_features_are_kept(checkpointing, tmp_path, monkeypatch):
    photographs = discovery.write_photographs(tmp_path / "images", range(8))
    short = {"train.iterations": 3, "train.panels_every": 0, "train.checkpointing": checkpointing}
    cfg = load_config("discovery_frames", discovery.options(photographs, **short))
    weights = []
    for name, value in (("MEMORY_MB", "1"), ("MEMORY_MB", "0"), ("CACHE", "off")):
        monkeypatch.setenv(f"KEYPOINT_ZOO_FEATURE_{name}", value)
        weights.append(train(cfg, tmp_path / value).module.state_dict())
    for other in weights[1:]:
        torch.testing.assert_close(other, weights[0], rtol=0, atol=0)
