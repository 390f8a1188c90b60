"""Metrics that need no annotation: values by hand, and what must not look good by them."""

import numpy as np
import pytest
import torch

from components.data.media.video_writer import write_video
from registry import build
from registry.build import build_model
from registry.config.loader import load_config
from registry.contract import Batch, Landmarks, Outputs
from zoo.evaluation.label_free_scores import score_without_labels

CLIP = tuple(f"clip/{i}" for i in range(8))


def metric(name):
    return build({"type": f"metrics/{name}"}, "m", "metrics")


def points(xy) -> Landmarks:
    return Landmarks(xy=torch.as_tensor(np.asarray(xy, np.float32)))


def blank(count: int, names=None) -> Batch:
    return Batch(driving=torch.zeros(count, 3, 32, 32), name=names)


# equivariance


def equivariance(found, seen, batch):
    m = metric("equivariance")
    m.update(Outputs(landmarks=points(found), warped_landmarks=points(seen)), batch)
    return m.compute()


def test_equivariance_by_hand():
    """Errors 0.1 and 0.1; variances 0.04 and 0.01 around the same mean: 0.01 of 0.05."""
    batch = Batch(driving=torch.zeros(2, 3, 8, 8), warp=lambda xy: xy, name=("a/0", "a/1"))
    row = equivariance([[[0, 0]], [[0.4, 0]]], [[[0.1, 0]], [[0.3, 0]]], batch)
    assert row["value"] == pytest.approx(20, rel=1e-5)
    assert row["extra"]["distance in % of image"] == pytest.approx(5, rel=1e-5)


def test_equivariance_against_all_pairs_of_images():
    rng = np.random.default_rng(0)
    found, seen = rng.uniform(-1, 1, (2, 7, 1, 2))
    batch = Batch(driving=torch.zeros(7, 3, 8, 8), warp=lambda xy: xy / 2, name=CLIP[:7])
    own = [((seen[i, 0] / 2 - found[i, 0]) ** 2).sum() for i in range(7)]
    other = [((seen[i, 0] / 2 - found[j, 0]) ** 2).sum() for i in range(7) for j in range(7)]
    value = equivariance(found, seen, batch)["value"]
    assert value == pytest.approx(100 * np.mean(own) / np.mean(other), rel=1e-5)


def test_only_landmarks_that_follow_the_content_look_equivariant():
    """One that follows, one that stands still, one at a place of a still background, noise."""
    m = metric("equivariance")
    view = m.view(blank(400, tuple(f"a/{i}" for i in range(400))))
    rng = np.random.default_rng(0)
    content = torch.from_numpy(rng.uniform(-0.5, 0.5, (400, 1, 2)).astype(np.float32))
    scene = torch.tensor([0.3, 0.2]).expand(400, 1, 2)
    still = torch.tensor([-0.1, 0.1]).expand(400, 1, 2)
    noise = [torch.from_numpy(rng.normal(0, 0.2, (400, 1, 2)).astype(np.float32)) for _ in "ab"]
    kinds = {
        "follows": (content, view.warp.invert(content)),
        "still": (still, still),
        "scene": (scene, view.warp.invert(scene)),
        "scene, unsteadily": (scene, view.warp.invert(scene) + 0.01 * noise[0]),
        "noise": noise,
    }
    found = {name: equivariance(*pair, view)["value"] for name, pair in kinds.items()}
    assert found.pop("follows") == pytest.approx(0, abs=1e-3)
    assert found.pop("noise") > 90
    assert found == pytest.approx(dict.fromkeys(found, 100), abs=0.1)


def test_the_warp_tells_where_the_content_went():
    """A blob drawn at known places; its centre in the warped image, mapped back."""
    side = 64
    centres = torch.tensor([[0.1, -0.3], [-0.2, 0.2], [0.3, 0.25]])
    axis = (2 * torch.arange(side) + 1) / side - 1
    away = (axis - centres[:, :1])[:, None] ** 2 + (axis - centres[:, 1:])[..., None] ** 2
    images = (-away / 0.005).exp()[:, None].expand(-1, 3, -1, -1)
    view = metric("equivariance").view(Batch(driving=images, name=CLIP[:3]))
    mass = view.warped[:, 0] / view.warped[:, 0].sum(dim=(1, 2), keepdim=True)
    seen = torch.stack((mass.sum(1) @ axis, mass.sum(2) @ axis), dim=-1)
    assert (seen - centres).norm(dim=-1).min() > 0.02  # it moved
    torch.testing.assert_close(view.warp(seen[:, None])[:, 0], centres, atol=0.01, rtol=0)
    alone = metric("equivariance").view(Batch(driving=images[2:], name=CLIP[2:3]))
    torch.testing.assert_close(alone.warped, view.warped[2:])  # whatever batch it is in


# health


def test_health_counts_the_useless_landmarks():
    """A square of 8 pixels walks over a still scene of 40; eight frames, five landmarks."""
    scene = np.random.default_rng(0).uniform(0, 0.3, (40, 40))
    frames = np.repeat(scene[None], 8, axis=0)
    for t in range(8):
        frames[t, 16:24, 4 * t : 4 * t + 8] = 1
    x = (2 * (4 * np.arange(8) + 4)) / 40 - 1
    zero = np.zeros(8)
    found = np.stack(
        [
            np.stack((x, zero), 1),  # in the square
            np.stack((x, zero + 0.02), 1),  # the same once more
            np.stack((zero, zero), 1),  # dead, where the square passes
            np.stack((x, zero - 0.9), 1),  # moves, but over the background
            np.stack((x[::-1], zero), 1),  # moves the other way: in the square only when they meet
        ],
        axis=1,
    )
    images = torch.from_numpy(frames.astype(np.float32))[:, None].expand(-1, 3, -1, -1)
    m = metric("health")
    for part in (slice(5), slice(5, None)):
        m.update(
            Outputs(landmarks=points(found[part])), Batch(driving=images[part], name=CLIP[part])
        )
    row = m.compute()
    # the dead one is also behind in some frames, which counts once
    assert row["extra"] == {"dead": 1, "duplicates": 1, "on the background": 3}
    met = sum(abs(4 * t - 4 * (7 - t)) < 8 + 2 for t in range(8))
    assert row["value"] == pytest.approx(100 * (3 * 8 + 8 - met) / 40)


def test_health_takes_the_other_frame_of_a_pair_where_there_is_no_clip():
    """Single pairs: a square was at the left and is at the right."""
    source, driving = torch.zeros(2, 2, 3, 40, 40)
    source[..., 16:24, :8], driving[..., 16:24, -8:] = 1, 1
    found = [[[0.8, 0], [0, 0]], [[0.6, 0], [0.1, 0]]]
    m = metric("health")
    m.update(
        Outputs(landmarks=points(found)), Batch(source=source, driving=driving, name=("a/0", "b/0"))
    )
    row = m.compute()
    assert row["extra"] == {"dead": 0, "duplicates": 0, "on the background": 1}
    assert row["value"] == 50


def test_health_does_not_guess_what_the_background_is():
    """A moving camera: everything differs from the median and from the source."""
    images = torch.from_numpy(np.random.default_rng(0).uniform(0, 1, (8, 3, 20, 20))).float()
    m = metric("health")
    m.update(
        Outputs(landmarks=points(np.random.default_rng(1).uniform(-1, 1, (8, 3, 2)))),
        Batch(driving=images, source=images.flip(0), name=CLIP),
    )
    assert m.compute()["value"] == 0


# moving_region


def test_moving_region_by_hand():
    """Two of four pixels move: one redrawn exactly, one half way. The other two do not count."""
    source = torch.tensor([0.0, 0.0, 0.5, 0.5]).view(1, 1, 2, 2).expand(1, 3, 2, 2)
    target = torch.tensor([1.0, 0.6, 0.5, 0.5]).view(1, 1, 2, 2).expand(1, 3, 2, 2)
    render = torch.tensor([1.0, 0.3, 0.0, 1.0]).view(1, 1, 2, 2).expand(1, 3, 2, 2)
    still = Batch(source=source, target=source, name=("a/1",))
    batch = Batch(source=source, target=target, name=("a/0",))
    m, copied = metric("moving_region"), metric("moving_region")
    m.update(Outputs(render=render), batch)
    m.update(Outputs(render=render), still)
    copied.update(copied.guess(batch), batch)
    row = m.compute()
    assert row["value"] == pytest.approx(100 * 0.3 / 1.6, rel=1e-6)
    assert row["n"] == 1
    assert copied.compute()["value"] == 100
    alone = metric("moving_region")
    alone.update(Outputs(render=render), still)
    with pytest.raises(ValueError, match="source and target are the same"):
        alone.compute()


# all of them


@pytest.mark.parametrize("is_video", [True, False])
def test_single_images_are_scored_by_what_needs_no_pairs(tmp_path, is_video):
    images = np.random.default_rng(0).integers(0, 255, (9, 4, 4, 3), np.uint8)
    images = images.repeat(8, axis=1).repeat(8, axis=2)
    if is_video:
        images = np.stack([np.roll(images[0], 3 * t, axis=1) for t in range(9)])
    write_video(tmp_path / "clip.mp4", images, fps=10)
    options = {"image_size": 32, "width": 4, "data.train.root": str(tmp_path / "clip.mp4")}
    cfg = load_config("autolink_video", options)
    rows = {row["protocol"]: row for row in score_without_labels(build_model(cfg), cfg)}
    assert set(rows) == {"equivariance", "health", "jitter"}
    assert ("warnings" in rows["jitter"]) != is_video
    assert all(row["of"]["data"]["split"] == "data.train" for row in rows.values())


def test_a_landmark_beside_the_same_part_on_every_individual():
    """One is always 10 % right of its keypoint, the other 5 % left or right of it."""
    rng = np.random.default_rng(0)
    m = build({"type": "metrics/consistency"}, "m", "metrics")
    for clip, side in (("a", -0.1), ("b", 0.1)):
        keypoints = rng.uniform(-0.8, 0.8, (20, 2, 2))
        landmarks = np.stack([keypoints[:, 1] + (0.2, 0), keypoints[:, 0] + (side, 0)], axis=1)
        xy, points = (torch.tensor(x, dtype=torch.float32) for x in (landmarks, keypoints))
        names = tuple(f"{clip}/{i}" for i in range(20))
        m.update(Outputs(landmarks=Landmarks(xy=xy)), Batch(keypoints=points, name=names))
    assert m.compute()["value"] == pytest.approx((0 + 5) / 2, rel=1e-5)
    one = build({"type": "metrics/consistency"}, "m", "metrics")
    one.update(Outputs(landmarks=Landmarks(xy=xy)), Batch(keypoints=points, name=names))
    assert one.compute()["value"] == pytest.approx(0, abs=1e-4)  # the frames of one clip
    single = build({"type": "metrics/consistency"}, "m", "metrics")
    single.update(
        Outputs(landmarks=Landmarks(xy=xy[:1])), Batch(keypoints=points[:1], name=("a/0",))
    )
    with pytest.raises(ValueError, match="no keypoint is annotated in two of them"):
        single.compute()
