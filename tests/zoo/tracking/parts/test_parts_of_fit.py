"""The data, augmentation and losses of `instance_detector` and `named_features`."""

import json
import math

import cv2
import numpy as np
import pytest
import torch
from scipy.ndimage import gaussian_filter

from components.losses.annotated import Annotated
from components.transforms.lighting import Lighting
from registry.build import build
from registry.contract import Batch, Landmarks, Outputs
from registry.data.loader import collate, to_batch
from tests.support.tiny.discovery import BACKBONE
from zoo.tracking.parts.datasets.instance_patches import InstancePatches
from zoo.tracking.parts.losses.center_focal import CenterFocal

UNCHANGED = dict(gamma=0, gain=0, offset=0)


@pytest.fixture
def coco(tmp_path):
    """A red disc with a box and keypoints, and a blue one to be ignored, on a black frame."""
    image = np.zeros((200, 300, 3), np.uint8)
    cv2.circle(image, (100, 80), 10, (0, 0, 255), -1)
    cv2.circle(image, (170, 120), 10, (255, 0, 0), -1)
    cv2.imwrite(str(tmp_path / "a.png"), image)
    keypoints = [90, 80, 2, 100, 70, 2, 110, 80, 2, 100, 90, 2]
    annotations = [
        {"image_id": 7, "bbox": [80.5, 65.5, 40, 30], "keypoints": keypoints},
        {"image_id": 7, "bbox": [150.5, 100.5, 40, 40], "iscrowd": 1},
    ]
    file = tmp_path / "boxes.json"
    images = [{"id": 7, "file_name": "a.png"}]
    file.write_text(json.dumps({"images": images, "annotations": annotations}))
    return file


def test_boxes_stay_on_their_animals_in_every_patch(coco):
    dataset = InstancePatches(annotations=str(coco), image_size=64, instance_side=20, paste=1)
    num_checked = num_pasted = 0
    for seed in range(40):
        item = dataset.sample(0, np.random.default_rng(seed))
        num_pasted += int(item["boxes"][1, 2] > 0)
        for channel, key in ((0, "boxes"), (2, "ignored_boxes")):
            is_disc = (item["target"][..., channel] > 127).astype(np.uint8)
            _, _, statistics, centroids = cv2.connectedComponentsWithStats(is_disc)
            boxes = item[key][item[key][:, 2] > 0]
            for x, y, side in (boxes + np.array([1, 1, 0])) * 32 - (0.5, 0.5, 0):
                others = np.concatenate((item["boxes"], item["ignored_boxes"]))[:, :2] * 32 + 31.5
                is_alone = np.sum(np.hypot(*(others - (x, y)).T) < 15) == 1
                if is_alone and min(x, y) > 8 and max(x, y) < 55:
                    nearest = 1 + np.hypot(*(centroids[1:] - (x, y)).T).argmin()
                    np.testing.assert_allclose(centroids[nearest], (x, y), atol=0.5)
                    assert statistics[nearest, cv2.CC_STAT_WIDTH] == pytest.approx(side / 2, abs=2)
                    num_checked += 1
    assert num_checked > 10
    assert num_pasted > 15


def test_a_file_without_boxes_is_refused(coco):
    coco.write_text(json.dumps({"images": [], "annotations": [{"image_id": 7}]}))
    with pytest.raises(ValueError, match="each with a 'bbox'"):
        InstancePatches(annotations=str(coco))


def test_the_loss_of_the_centres_pixel_by_pixel():
    logits, log_sides = torch.randn(2, 1, 40, 40, generator=torch.Generator().manual_seed(0))
    boxes, ignored = [(0.2, -0.4, 0.9), (-0.5, 0.5, 1.3), (0, 0, 0)], [(0.35, -0.4, 1.0), (0, 0, 0)]
    total = mass = 0.0
    for row, column in np.ndindex(40, 40):
        place = (column + 0.5) / 20 - 1, (row + 0.5) / 20 - 1
        target, side = max(
            (math.exp(-0.5 * (math.dist(place, box[:2]) / (0.07 * box[2])) ** 2), box[2])
            for box in boxes[:2]
        )
        p = 1 / (1 + math.exp(-logits[0, row, column]))
        if target > 0.1 or math.dist(place, ignored[0][:2]) >= 1 / 3:
            total -= (target * math.log(p) + (1 - target) * math.log(1 - p)) * (p - target) ** 2
        total += 0.2 * target * abs(log_sides[0, row, column].item() - math.log(side / 0.8))
        mass += target
    extra = {"boxes": [boxes], "ignored_boxes": [ignored], "typical_side": [0.8]}
    batch = Batch(extra={key: torch.tensor(value) for key, value in extra.items()})
    loss = CenterFocal()(Outputs(extra={"center_logits": logits, "log_sides": log_sides}), batch)
    assert loss.item() == pytest.approx(total / mass, rel=1e-4)


def test_lighting_is_a_power_and_a_gaussian_blur():
    images = 0.1 + 0.8 * torch.rand(4, 3, 16, 16, generator=torch.Generator().manual_seed(0))

    def changed(**options):
        return Lighting(**{**UNCHANGED, **options})(Batch(driving=images), torch.arange(4)).driving

    torch.testing.assert_close(changed(), images)
    torch.testing.assert_close(changed(invert=1), 1 - images)
    powers = (changed(gamma=0.5).log() / images.log()).flatten(1)
    assert powers.std(dim=1).max() < 1e-4 < powers[:, 0].std()
    assert powers.log().abs().max() <= 0.5
    for image, blurred in zip(images.numpy(), changed(blur=1).numpy()):
        candidates = [
            gaussian_filter(image, (0, std, std), mode="nearest", radius=(0, 2, 2))
            for std in np.arange(0.3, 1.01, 0.01)
        ]
        assert min(np.abs(each - blurred).max() for each in candidates) < 0.01


def test_an_earlier_stage_has_its_own_weight_and_deviation():
    prob = torch.rand(2, 1, 2, 256, generator=torch.Generator().manual_seed(0)).softmax(dim=-1)
    xy = torch.tensor([[[0.1, 0.2], [-0.3, 0.5]]])
    last, earlier = (Landmarks(xy=xy, prob=each.view(1, 2, 16, 16)) for each in prob)
    batch = Batch(keypoints=xy, visible=torch.ones(1, 2))
    loss = Annotated(deviation=0.1, earlier_deviation=0.3, earlier_weight=0.5)
    expected = Annotated(deviation=0.1)(Outputs(landmarks=last), batch)
    expected += Annotated(deviation=0.3, weight=0.5)(Outputs(landmarks=earlier), batch)
    torch.testing.assert_close(
        loss(Outputs(landmarks=last, earlier_landmarks=(earlier,)), batch), expected
    )


def frozen_features(backbone=BACKBONE, **options):
    encoder = dict(type="encoders/fusion", backbone=backbone, num_landmarks=15, width=8)
    bottleneck = dict(type="bottlenecks/peak")
    return build(
        dict(type="pipelines/frozen_features", encoder=encoder, bottleneck=bottleneck, **options)
    )


def test_views_in_memory_give_what_their_images_give():
    warp = dict(type="warps/similarity", rotation=90, scale=0.0, shift=0.0)
    augmentation = [dict(type="transforms/tps_pair", driving_warp=warp)]
    model = frozen_features(augmentation=augmentation, num_views=5).eval()
    puppets = dict(type="datasets/puppets", image_size=32, clips=1, frames_per_clip=2)
    dataset = build(dict(type="datasets/self_training", labelled=puppets, pseudo_labelled=puppets))
    views = model.prepare(dataset, None)
    rng = np.random.default_rng(0)
    items = [views.sample(i, rng) for i in range(len(views))]
    assert len(items) == 2 * 3 + 2
    assert len({item["features"].numpy().tobytes() for item in items}) == 8
    original = dataset.sample(3, rng)
    np.testing.assert_array_equal(items[-1]["keypoints"], original["keypoints"])
    with torch.no_grad():
        found = model(to_batch(collate(items[-1:]), torch.device("cpu"))).landmarks.prob
    expected = model.predict(torch.from_numpy(original["target"])[None].movedim(-1, 1) / 255)
    torch.testing.assert_close(found, expected.landmarks.prob, rtol=0.02, atol=0)


def test_a_backbone_that_is_meant_to_be_trained_is_refused():
    with pytest.raises(ValueError, match="the backbone must be frozen"):
        frozen_features({**BACKBONE, "frozen": False})
