"""``data.finder``: crops around a disc, whose place in each picture is known."""

import cv2
import numpy as np
import pytest
import torch

from registry.build import build
from registry.config.sections import parse_section
from registry.contract import Landmarks, Outputs
from registry.data.loader import LazyDatasets, collate, to_batch
from registry.data.subject_crops import crop_to_subjects
from registry.errors import ConfigError
from registry.instances import Detections

WIDTH, HEIGHT, RADIUS, SIDE = 200, 100, 8, 40
RNG = np.random.default_rng(0)


class DiscFinder:
    def find_instances(self, frames, min_score, zoom):
        places = [np.argwhere(frame[..., 0] > 127)[:, ::-1] for frame in frames]
        centres = [each.mean(axis=0)[None] if len(each) else np.zeros((0, 2)) for each in places]
        return [Detections(c, np.full(len(c), SIDE), np.ones(len(c))) for c in centres]


class Model:
    instance_detector = DiscFinder()


def write_pictures(folder, centres):
    """Write a picture for each centre, with a label on the disc's right edge; None has no disc."""
    folder.mkdir()
    rows = ["file,edge_x,edge_y"]
    for number, centre in enumerate(centres):
        image = np.zeros((HEIGHT, WIDTH, 3), np.uint8)
        x, y = centre or (WIDTH // 2, HEIGHT // 2)
        if centre:
            cv2.circle(image, centre, RADIUS, (255, 255, 255), -1)
        cv2.imwrite(str(folder / f"{number:03d}.png"), image)
        rows.append(f"{number:03d}.png,{x + RADIUS},{y}")
    (folder.parent / "labels.csv").write_text("\n".join(rows))
    return {"type": "datasets/frames", "root": str(folder), "image_size": SIDE}


def crop(**splits):
    cfg = {"data": {"finder": "model", **splits}}
    datasets = LazyDatasets(parse_section(cfg, "data"))
    crop_to_subjects(datasets, Model(), cfg)
    return datasets


def centroid(image):
    return np.argwhere(image[..., 0] > 127).mean(axis=0)


def test_a_crop_has_the_subject_in_its_middle_at_the_resolution_of_the_file(tmp_path):
    frames = write_pictures(tmp_path / "photos", [(30, 40), None, (170, 70)]) | {"pair": "same"}
    labelled = frames | {"annotations": str(tmp_path / "labels.csv"), "labelled_only": True}
    datasets = crop(train=frames, test=labelled)
    assert (len(datasets("train")), len(datasets("test"))) == (2, 3)  # a score counts all
    for index in (0, 2):
        item = datasets("test").sample(index, RNG)
        assert centroid(item["target"]) == pytest.approx([19.5, 19.5], abs=0.6)
        assert (item["target"][..., 0] > 127).sum() == pytest.approx(np.pi * RADIUS**2, rel=0.05)
        assert item["keypoints"][0] == pytest.approx([2 * RADIUS / SIDE, 0], abs=0.03)


def test_a_score_on_crops_is_in_percent_of_the_whole_picture(tmp_path):
    frames = write_pictures(tmp_path / "photos", [(30, 40), (170, 70)]) | {"pair": "same"}
    test = crop(test=frames | {"annotations": str(tmp_path / "labels.csv")})("test")
    batch = to_batch(collate([test.sample(index, RNG) for index in (0, 1)]), torch.device("cpu"))
    metric = build({"type": "metrics/keypoint_error"})
    ten_pixels = torch.tensor([2 * 10 / SIDE, 0])
    metric.update(Outputs(landmarks=Landmarks(xy=batch.keypoints + ten_pixels)), batch)
    assert metric.compute()["value"] == pytest.approx(100 * 10 / WIDTH)


def test_the_crops_of_a_clip_follow_the_subject_between_keyframes(tmp_path):
    frames = write_pictures(tmp_path / "clip", [(30 + 3 * t, 50) for t in range(36)])
    pairs = {"type": "datasets/flow_pairs", "frame_dataset": frames, "gaps": [2], "flow": "dis"}
    train = crop(train=pairs)("train")
    for t in (3, 8, 17):
        assert centroid(train.frame_dataset.image(t)) == pytest.approx([19.5, 19.5], abs=1)
    assert np.abs(train.sample(8, RNG)["flow"]).max() < 0.05  # 0.06 in the whole frame


@pytest.mark.parametrize(
    "wrapper",
    [
        None,
        {"type": "datasets/flow_pairs", "gaps": [2], "flow": "dis"},
        {"type": "datasets/clips", "length": 4},
    ],
)
def test_a_training_leaves_out_the_stretch_of_a_clip_without_the_subject(wrapper, tmp_path):
    # Its keyframes are 0, 15, 30, 44 and 59, and the subject is absent around the third.
    frames = write_pictures(tmp_path / "clip", [(50, 50)] * 24 + [None] * 13 + [(50, 50)] * 23)
    node = wrapper | {"frame_dataset": frames} if wrapper else frames
    datasets = crop(train=node, test=frames)
    train = datasets("train")
    for index in np.linspace(0, len(train) - 1, 60).astype(int):
        item = train.sample(index, RNG)
        images = item["frames"] if "frames" in item else (item["source"], item["target"])
        assert all(image.max() == 255 for image in images)
    assert len(datasets("test")) == 60


class CountingFinder(DiscFinder, torch.nn.Linear):
    calls = 0

    def find_instances(self, frames, min_score, zoom):
        self.calls += 1
        return super().find_instances(frames, min_score, zoom)


def test_a_network_searches_a_picture_again_only_if_its_weights_have_changed(tmp_path, monkeypatch):
    monkeypatch.setenv("KEYPOINT_ZOO_FEATURE_CACHE", str(tmp_path / "cache"))
    monkeypatch.setattr(Model, "instance_detector", finder := CountingFinder(1, 1))
    frames = write_pictures(tmp_path / "photos", [(30, 40), None]) | {"pair": "same"}
    first, second = (crop(train=frames)("train") for _ in range(2))
    assert (finder.calls, len(second)) == (2, 1)
    assert np.array_equal(first.image(0), second.image(0))
    finder.weight.data += 1
    crop(train=frames)("train")
    assert finder.calls == 4


def test_pictures_without_the_subject_are_refused(tmp_path):
    frames = write_pictures(tmp_path / "photos", [None, None]) | {"pair": "same"}
    with pytest.raises(ConfigError, match="finds no subject in these pictures"):
        crop(train=frames)("train")
