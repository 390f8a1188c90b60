"""Scores as the authors' scripts compute them, by scikit-learn, scikit-image, torchmetrics, lpips.

Each test does what one script does, in its own coordinates, and knows nothing of ours. The metrics
are those of the shipped configs, as they stand.
"""

from functools import partial

import lpips
import numpy as np
import pytest
import torch
from torch import Tensor, nn

from components.metrics.embedding_distance import EmbeddingDistance
from components.metrics.lpips import lpips_network
from components.ops.image.quality import psnr, ssim
from registry import build
from registry.config.loader import load_config
from registry.config.sections import parse_section
from registry.contract import Batch, Encoding, Landmarks, Outputs
from zoo.tracking.parts.metrics.keypoint_distance import KeypointDistance

LANDMARKS = 10
RNG = np.random.default_rng(0)
MIX = RNG.normal(0, 0.2, (2 * LANDMARKS, 64))  # how keypoints depend on landmarks


def frames(count: int, keypoints: int) -> tuple[np.ndarray, np.ndarray]:
    """Landmarks (N, K, 2) and keypoints (N, J, 2) in [-1, 1]; eyes (0, 1) are never close."""
    xy = RNG.uniform(-0.9, 0.9, (count, LANDMARKS, 2)).astype(np.float16)  # as stored by a script
    y = xy.reshape(count, -1) @ MIX[:, : 2 * keypoints] + RNG.normal(
        0, 0.05, (count, 2 * keypoints)
    )
    y = y.reshape(count, keypoints, 2)
    y[:, 0] += (3, 0.1)
    return xy.astype(np.float32), y.astype(np.float32)


def score(config: str, name: str, *parts: tuple, names=None, sizes=None) -> dict:
    """The row of a shipped config's metric, fitted on all parts but the last."""
    metric = build(
        dict(parse_section(load_config(config), "evaluate").metrics[name]), "m", "metrics"
    )
    steps = [metric.update] if len(parts) == 1 else [metric.fit, metric.update]
    for add, (xy, truth) in zip(steps, parts):
        labels = names or [f"clip/{i}" for i in range(len(xy))]
        size = None if sizes is None else torch.from_numpy(sizes[: len(xy)])
        batch = Batch(keypoints=torch.from_numpy(truth), name=tuple(labels), size=size)
        add(Outputs(landmarks=Landmarks(xy=torch.from_numpy(xy))), batch)
    return metric.compute()


def regressed(x: np.ndarray, y: np.ndarray, tested: np.ndarray) -> np.ndarray:
    from sklearn.linear_model import Ridge

    rows = [part.reshape(len(part), -1) for part in (x, y, tested)]
    model = Ridge(alpha=0, fit_intercept=False, solver="svd").fit(*rows[:2])
    return model.predict(rows[2]).reshape(len(tested), *y.shape[1:])


def test_imm_on_mafl():
    """In pixels from the top left corner, y first, by the distance of the eyes."""
    fit, test = frames(300, 5), frames(80, 5)
    x, y, tested, truth = ((part[..., ::-1].astype(float) + 1) / 2 * 128 for part in (*fit, *test))
    missed = np.linalg.norm(regressed(x, y, tested) - truth, axis=2)
    eyes = np.linalg.norm(truth[:, 0] - truth[:, 1], axis=1)
    wanted = 100 * (missed / eyes[:, None]).mean()
    assert score("imm_celeba", "mafl", fit, test)["value"] == pytest.approx(wanted, rel=1e-5)


def test_the_factorized_model_on_bbc_pose():
    """From the centre of boxes of any size; hits are counted in a frame of half the size."""
    fit, test = frames(300, 7), frames(400, 7)
    sizes = RNG.integers(200, 300, (400, 2)).astype(np.float32)
    corners = RNG.integers(0, 90, (400, 1, 2))
    in_frame = [(y.astype(float) + 1) / 2 * sizes[: len(y), None] + corners[: len(y)]
                for y in (fit[1], test[1])]  # fmt: skip
    y = (in_frame[0] - corners[:300] - sizes[:300, None] / 2) / sizes[:300, None]
    found = regressed(fit[0], y, test[0]) * sizes[:, None] + sizes[:, None] / 2 + corners
    halves = [0.5 * (points - 1) + 1 for points in (found, in_frame[1])]
    hits = 100 * (np.linalg.norm(halves[0] - halves[1], axis=2) <= 6).mean()
    row = score("factorized_bbc", "accuracy", fit, test, sizes=sizes)
    assert 20 < hits < 80
    assert row["value"] == pytest.approx(hits, rel=1e-5)


def test_keypointgan_on_human36m():
    """The mean over activities of the mean distance in [0, 1]; in pixels for the whole set."""
    found, truth = RNG.uniform(-1, 1, (2, 60, 32, 2)).astype(np.float32)
    activities = ("waiting", "posing", "greeting", "directions", "discussion", "walking")
    own = RNG.permutation(np.repeat(np.arange(6), (1, 4, 9, 11, 15, 20)))
    names = [f"{activities[number]}/{i}" for i, number in enumerate(own)]
    missed = np.linalg.norm((found.astype(float) - truth) / 2, axis=2).mean(axis=1)
    wanted = 100 * np.mean([missed[own == number].mean() for number in range(6)])
    row = score("keypointgan_h36m", "direct", (found, truth), names=names)
    assert row["value"] == pytest.approx(wanted, rel=1e-5)


def test_autolink_on_human36m():
    """Left and right of the labels are exchanged where that fits better, in the test too."""
    order = np.arange(32)
    metrics = parse_section(load_config("autolink_h36m"), "evaluate").metrics
    for left, right in metrics["regression"]["flip_pairs"]:
        order[[left, right]] = right, left
    fit, test = frames(500, 32), frames(100, 32)
    for part in (fit[1], test[1]):
        wrong = RNG.random(len(part)) < 0.2
        part[wrong] = part[wrong][:, order]
    fit[1][:5] += 4  # outliers

    def distances(found: np.ndarray, truth: np.ndarray) -> np.ndarray:
        return np.linalg.norm(found - truth, axis=2).mean(axis=1)

    x, y, tested, truth = ((part.astype(float) + 1) / 2 for part in (*fit, *test))
    exchanged = 500
    while exchanged > 10:
        found = regressed(x, y, x)
        better = distances(found, y[:, order]) < distances(found, y)
        y[better] = y[better][:, order]
        exchanged = better.sum()
    missed = distances(regressed(x, y, x), y)
    kept = missed <= missed.mean() + 3 * missed.std()
    assert 5 <= (~kept).sum() < 15
    found = regressed(x[kept], y[kept], tested)
    wanted = 100 * np.minimum(distances(found, truth), distances(found, truth[:, order])).mean()
    row = score("autolink_h36m", "regression", fit, test)
    assert row["extra"]["oracle left/right"] == pytest.approx(wanted, rel=1e-5)


class Judge(nn.Module):
    """Knows what belongs to the image with a grey level of i / 255."""

    def __init__(self, points: np.ndarray, there: np.ndarray) -> None:
        super().__init__()
        self.points, self.there = torch.from_numpy(points), torch.from_numpy(there)

    def which(self, images: Tensor) -> Tensor:
        return (images.mean(dim=(1, 2, 3)) * 255).round().long()

    def forward(self, maps: Tensor) -> Landmarks:
        which = self.which(maps)
        return Landmarks(xy=self.points[which], score=self.there[which].float())


class Embedder(Judge):
    def forward(self, image: Tensor) -> Encoding:
        return Encoding(codes=self.points[self.which(image)])


def transferred(metric) -> dict:
    """The row of a metric for images 0 to 9 as renders of images 10 to 19."""
    images = (torch.arange(20) / 255).view(-1, 1, 1, 1).expand(-1, 3, 256, 256)
    names = tuple(f"{i}/0" for i in range(10))
    metric.update(Outputs(render=images[:10]), Batch(target=images[10:], name=names))
    return metric.compute()


def test_fomm_s_pose_evaluation():
    """Absolute differences of coordinates, not distances; and sums of squares."""
    points = RNG.uniform(-1, 1, (20, 18, 2)).astype(np.float32)
    there = RNG.random((20, 18)) < 0.8
    in_pixels = (points.astype(float) + 1) / 2 * 256
    both, asked = there[:10] & there[10:], there[10:]
    missed = np.abs(in_pixels[:10] - in_pixels[10:]).mean(axis=2)
    wanted = np.mean([row[known].mean() for row, known in zip(missed, both)])
    rate = np.mean([(~row)[known].mean() for row, known in zip(there[:10], asked)])
    row = transferred(KeypointDistance(detector=Judge(points, there)))
    assert row["value"] == pytest.approx(wanted, rel=1e-5)
    assert row["extra"]["missing rate"] == pytest.approx(rate, rel=1e-5)

    codes = RNG.normal(0, 1, (20, 1, 128)).astype(np.float32)
    row = transferred(EmbeddingDistance(encoder=Embedder(codes, there), weights="own"))
    wanted = ((codes[:10].astype(float) - codes[10:]) ** 2).sum(axis=(1, 2)).mean()
    assert row["value"] == pytest.approx(wanted, rel=1e-5)
    same = EmbeddingDistance(encoder=Embedder(np.tile(codes[:10], (2, 1, 1)), there), weights="own")
    assert transferred(same)["extra"]["Frechet"] == pytest.approx(0, abs=1e-6)


def test_images_as_scikit_image_compares_them():
    from skimage.metrics import peak_signal_noise_ratio, structural_similarity

    x = RNG.random((2, 3, 40, 57))
    y = np.clip(x + RNG.normal(0, 0.2, x.shape), 0, 1)
    settings = dict(gaussian_weights=True, sigma=1.5, use_sample_covariance=False, channel_axis=0)
    wanted = [structural_similarity(*pair, data_range=1, **settings) for pair in zip(x, y)]
    assert ssim(torch.from_numpy(x), torch.from_numpy(y)).numpy() == pytest.approx(
        wanted, abs=1e-12
    )
    wanted = [peak_signal_noise_ratio(*pair, data_range=1) for pair in zip(x, y)]
    assert psnr(torch.from_numpy(x), torch.from_numpy(y)).numpy() == pytest.approx(
        wanted, abs=1e-10
    )


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:The parameter 'pretrained':UserWarning")
@pytest.mark.filterwarnings("ignore:Arguments other than a weight enum:UserWarning")
def test_images_as_torchmetrics_and_lpips_compare_them():
    from torchmetrics.functional.image import peak_signal_noise_ratio as other_psnr
    from torchmetrics.functional.image import structural_similarity_index_measure as other_ssim
    from torchmetrics.functional.image.lpips import _LPIPS

    x = torch.from_numpy(RNG.random((2, 3, 64, 72), dtype=np.float32))
    y = (x + 0.2 * torch.from_numpy(RNG.normal(size=x.shape).astype(np.float32))).clamp(0, 1)
    options = dict(data_range=1.0, reduction="none")
    # its mean includes the border, where the window leaves the image
    _, similar = other_ssim(x, y, sigma=1.5, return_full_image=True, **options)
    for ours, theirs in (
        (ssim(x, y), similar[..., 5:-5, 5:-5].mean(dim=(1, 2, 3))),
        (psnr(x, y), other_psnr(x, y, dim=(1, 2, 3), **options)),
    ):
        assert ours.numpy() == pytest.approx(theirs.numpy(), abs=1e-5)

    network = lpips_network("random")
    wanted = network(x, y, normalize=True).flatten()
    # their own files of weights cannot be read by torch 2.16
    for kind in (partial(lpips.LPIPS, verbose=False), _LPIPS):
        other = kind(pretrained=False, pnet_rand=True).eval()
        other.load_state_dict(network.state_dict(), strict=False)
        found = other(x, y, normalize=True).flatten()
        assert found.detach().numpy() == pytest.approx(wanted.numpy(), abs=1e-5)
