"""Deferred images against ordinary ones: the same pixels, and keys that follow the pixels."""

import pytest
import torch

from registry.build import build
from registry.data.deferred_images import DeferredImages, identify_images
from registry.data.feature_cache import FeatureCache
from registry.data.loader import to_batch

CPU = torch.device("cpu")
STORED = torch.randint(256, (4, 8, 8, 3), generator=torch.Generator().manual_seed(0)).byte()
TRANSFORMS = [
    dict(type="transforms/flip_pair", time=False),
    dict(type="transforms/second_view", driving_warp=dict(type="warps/similarity")),
]


def make_batch(stored=STORED, seeds=(0, 1, 2, 3), defers=True):
    arrays = {"source": stored, "target": stored, "seed": torch.tensor(seeds)}
    return to_batch(arrays, CPU, build(TRANSFORMS, "data.transforms", "transforms"), defers=defers)


@pytest.mark.parametrize("field", ["source", "driving", "warped"])
def test_any_operation_gets_the_pixels_of_an_ordinary_batch(field):
    expected = getattr(make_batch(defers=False), field)
    deferred = getattr(make_batch(), field)
    assert isinstance(deferred, DeferredImages)
    with torch.autocast("cpu", torch.bfloat16):
        assert torch.equal(torch.cat([deferred, deferred])[4:], expected)
    assert (deferred.numpy() == expected.numpy()).all()
    assert deferred.stride() == expected.stride()
    assert type(deferred + 0) is torch.Tensor


def test_a_key_follows_the_item_and_its_view():
    keys = identify_images(make_batch().warped)
    assert len(set(keys)) == 4
    assert identify_images(make_batch(STORED.flip(0), (3, 2, 1, 0)).warped) == keys[::-1]
    changed = STORED.clone()
    changed[0, 0, 0, 0] += 1
    others = identify_images(make_batch(changed, (0, 1, 2, 9)).warped)
    assert [a == b for a, b in zip(keys, others)] == [False, True, True, False]


def test_pixels_that_are_overwritten_get_new_keys():
    images = make_batch().driving
    keys = identify_images(images)
    images.mul_(0.5)
    assert set(keys).isdisjoint(identify_images(images))


def test_known_features_need_no_pixels(tmp_path, monkeypatch):
    monkeypatch.setenv("KEYPOINT_ZOO_FEATURE_CACHE", str(tmp_path))
    cache = FeatureCache(lambda _: None)
    expected = cache(torch.neg, "0" * 64, make_batch().warped)
    assert torch.equal(expected, -make_batch(defers=False).warped.half().float())
    monkeypatch.setattr(DeferredImages, "pixels", lambda _: pytest.fail("pixels are made"))
    assert torch.equal(cache(torch.neg, "0" * 64, make_batch().warped), expected)
