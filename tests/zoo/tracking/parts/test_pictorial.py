"""`bottlenecks/pictorial`: other landmarks decide between the peaks of a map."""

import math

import numpy as np
import pytest
import torch

from components.bottlenecks.peak import Peak
from components.ops.grid import axis
from zoo.tracking.parts.bottlenecks.pictorial import Pictorial

NAN = math.nan


def bumps(*places, size=32):
    """Logits (size, size) with a bump at each (x, y, height)."""
    grid = axis(size, like=torch.zeros(()))
    return torch.stack(
        [top - ((grid - x).square() + (grid[:, None] - y).square()) / 0.01 for x, y, top in places]
    ).amax(dim=0)


def poses(count=8):
    """Three keypoints: the second is under the first, the third anywhere."""
    rng = np.random.default_rng(0)
    first, third = rng.uniform(-0.8, 0.8, (2, count, 2))
    second = np.stack([first[:, 0] + 0.1, rng.uniform(-0.8, 0.8, count)], axis=1)
    return torch.from_numpy(np.stack([first, second, third], axis=1))


@pytest.mark.parametrize("reach", [1e-6, 0.15, 0.45, 3.0])
def test_a_landmark_is_the_mean_near_the_peak_also_at_the_edge(reach):
    maps = 3 * torch.randn(4, 5, 12, 20, generator=torch.Generator().manual_seed(0)).double()
    maps[0, 0, 0, 0] = maps[1, 2, 11, 19] = maps[2, 3, 5, 0] = 12
    found = Peak(radius=reach)(maps)
    x, y = np.meshgrid((2 * np.arange(20) + 1) / 20 - 1, (2 * np.arange(12) + 1) / 12 - 1)
    for place in np.ndindex(4, 5):
        weights = np.exp(maps[place].numpy())
        top = np.unravel_index(weights.argmax(), weights.shape)
        near = weights * (np.hypot(x - x[top], y - y[top]) <= reach)
        mean = [(near * x).sum() / near.sum(), (near * y).sum() / near.sum()]
        np.testing.assert_allclose(found.xy[place], mean, atol=1e-12)
        np.testing.assert_allclose(found.score[place], near.sum() / weights.sum())


def test_a_surer_landmark_decides_between_two_peaks():
    # the first keypoint is seen once; the second one's map has a higher peak at a wrong place
    maps = torch.stack(
        [
            bumps((-0.5, 0.3, 20)),
            bumps((0.6, -0.2, 10), (-0.4, 0.7, 9)),
            bumps((0.2, 0.2, 10), (-0.7, -0.7, 9)),
        ]
    )[None]
    plain, joined = Peak()(maps), Pictorial(num_landmarks=3)
    untaught = joined(maps)
    assert torch.equal(untaught.xy, plain.xy)
    assert torch.equal(untaught.score, plain.score)
    joined.learn(poses())
    found = joined(maps)
    np.testing.assert_allclose(plain.xy[0, 1], [0.6, -0.2], atol=0.02)
    np.testing.assert_allclose(found.xy[0, 1], [-0.4, 0.7], atol=0.02)
    assert torch.equal(found.xy[0, [0, 2]], plain.xy[0, [0, 2]])  # the third lies anywhere
    assert found.score[0, 1] < 0.5 < plain.score[0, 1]  # and the map is not sure of it
    assert torch.equal(found.prob, plain.prob)
    alone = Pictorial(num_landmarks=3, max_penalty=0)
    alone.learn(poses())
    assert torch.equal(alone(maps).xy, plain.xy)


def test_what_it_learns_are_mean_and_variance_of_the_distances():
    known = poses()
    known[0, 1] = NAN
    known[3:, 2] = NAN  # three poses have it: too few
    joined = Pictorial(num_landmarks=3, min_std=0.1)
    joined.learn(known)
    apart = known[1:, 1].numpy() - known[1:, 0].numpy()
    np.testing.assert_allclose(joined.offset[:, 1, 0], apart.mean(axis=0), rtol=1e-5)
    variance = (apart.var(axis=0, ddof=1) + 0.01) * (1 + 1 / 7)
    np.testing.assert_allclose(joined.precision[:, 1, 0], 1 / variance, rtol=1e-5)
    assert not joined.precision[:, 2].any()
    assert not joined.precision[:, :, 2].any()


@pytest.mark.parametrize("seed", range(3))
def test_it_is_the_highest_sum_of_map_and_partners(seed):
    """Against loops over landmarks, partners and pixels."""
    rng = torch.Generator().manual_seed(seed)
    maps = 6 * torch.randn(2, 3, 8, 8, generator=rng)
    joined = Pictorial(num_landmarks=3, radius=0.01, max_penalty=4.0)
    joined.learn(poses())
    first, found, grid = Peak(radius=0.01)(maps), joined(maps), axis(8, like=maps)
    for b in range(2):
        for k in range(3):
            total = maps[b, k].clone()
            surer = [i for i in range(3) if first.score[b, i] > first.score[b, k]]
            for a in range(2):
                if surer:
                    own = joined.precision[a, k]
                    i = max(surer, key=own.__getitem__)
                    for place in range(8):
                        missed = grid[place] - first.xy[b, i, a] - joined.offset[a, k, i]
                        line = total[:, place] if a == 0 else total[place]
                        line -= min(float(own[i] * missed**2 / 2), 4.0)
            y, x = divmod(int(total.argmax()), 8)
            assert found.xy[b, k].tolist() == pytest.approx([float(grid[x]), float(grid[y])])
