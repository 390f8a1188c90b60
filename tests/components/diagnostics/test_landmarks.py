"""Health knows the background of a hand-held clip from its masks, or says that it does not."""

import numpy as np
import pytest
import torch

from registry import build
from registry.config.sections import parse_section
from registry.contract import Landmarks, Outputs
from registry.data.loader import LazyDatasets
from registry.evaluation.batch_loop import score_predictors
from tests.support.tiny.handheld import RED, RedFinder, prepare, shot, write_frames

SIZE = 96


@pytest.fixture
def clip(tmp_path):
    return write_frames(tmp_path / "clip", shot(10)[0])


@pytest.fixture
def prepared(clip, register):
    return prepare(clip, "--finder", register("detectors", RedFinder)["type"])


def score(root, on_subject, wrap=lambda dataset: dataset):
    """Return the health of random points on the red subject, or far from it."""
    rng = np.random.default_rng(0)

    def predict(batch):
        is_red = (255 * batch.driving.movedim(1, -1) - torch.tensor(RED)).abs().amax(-1) < 50
        is_far = torch.max_pool2d(is_red.float(), 17, 1, 8) == 0
        pixels = [rng.choice(mask.nonzero().numpy(), 4) for mask in (is_far, is_red)[on_subject]]
        xy = (2 * np.array(pixels)[..., ::-1] + 1) / SIZE - 1
        return Outputs(landmarks=Landmarks(xy=torch.tensor(xy).float()))

    node = {"type": "datasets/frames", "root": str(root), "image_size": SIZE}
    nodes = {"health": {"type": "metrics/health"}}
    cfg = {"data": {"train": node, "test": node, "workers": 0}, "evaluate": {"metrics": nodes}}
    datasets = LazyDatasets(parse_section(cfg, "data"))
    datasets.replace("test", wrap(datasets("test")))
    metrics = build(nodes, "evaluate.metrics", "metrics")
    scored = score_predictors({"a": predict}, metrics, datasets, "test", cfg, torch.device("cpu"))
    return scored["a"]["health"].compute()


def test_points_beside_the_masks_are_useless(prepared):
    assert score(prepared, on_subject=False)["value"] == 100
    row = score(prepared, on_subject=True)
    assert row["value"] == 0
    assert "warnings" not in row


def test_a_moving_camera_without_masks_is_not_judged(clip):
    (finding,) = score(clip, on_subject=False)["warnings"]
    assert (finding.code, finding.values) == ("no_background", {"count": 10, "total": 10})


def test_masks_are_not_used_for_images_that_a_wrapper_has_changed(prepared):
    class Flipped:
        def __init__(self, dataset):
            self.frame_dataset = dataset

        def __len__(self):
            return len(self.frame_dataset)

        def sample(self, index, rng):
            item = self.frame_dataset.sample(index, rng)
            return item | {"target": item["target"][::-1].copy()}

    assert score(prepared, True, Flipped)["warnings"][0].code == "no_background"
