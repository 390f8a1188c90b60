"""Geometry at 96 x 64 against formulas in pixels, and ``extra`` through transforms and datasets."""

import cv2
import numpy as np
import pytest
import torch

from components.datasets.backgrounds import Backgrounds
from components.datasets.first_source import FirstSource
from components.datasets.flow_pairs import FlowPairs
from components.datasets.puppets import Puppets
from components.motions.dense_motion import local_motions
from registry import ROLES
from registry.build import build
from registry.contract import Batch, Landmarks, Outputs
from registry.data.loader import collate, sample_fixed, to_batch
from registry.typecheck import is_shipped
from tests.support.spots import PIXELS, POINTS, SIZE, draw_spots, find_spots, normalize, to_pixels
from tests.support.tiny.component_arguments import EXAMPLES
from zoo.tracking.parts.datasets.self_training import SelfTraining

COUNT = 6
SEEDS = torch.arange(COUNT)
HALF_SIDE = (96 * 64) ** 0.5 / 2  # pixels in one isotropic unit
ROTATION = dict(type="warps/similarity", rotation=180.0, scale=0.0, shift=0.0)
# find_spots needs the colours of the spots, and one copy of each
KEEP_SPOTS = {
    "transforms/appearance_pair": dict(hue=0.0, saturation=0.0),
    "transforms/color_jitter": dict(hue=0.0, saturation=0.0),
    "transforms/lighting": dict(blur=1.0),
    "transforms/recolor": dict(strength=0.0),
    "transforms/cut_and_paste": dict(paste=0.0),
    "transforms/paste_neighbour": dict(distance=(3.0, 3.0)),
}


def shipped(role):
    return [name for name in ROLES[role].names() if is_shipped(ROLES[role].get(name))]


def transform(name, **arguments):
    """Return a batch of spots after a transform."""
    images = draw_spots(POINTS).expand(COUNT, -1, -1, -1)
    batch = Batch(
        **dict.fromkeys(("source", "driving", "target"), images),
        **dict.fromkeys(("scene", "source_scene"), torch.zeros_like(images)),
        keypoints=normalize(POINTS).expand(COUNT, -1, -1),
        visible=torch.ones(COUNT, 3),
        flow=torch.zeros_like(images[:, :2]) if name == "transforms/flow_mask" else None,
        states=torch.full((COUNT, 12, 3, 6), 0.5),
        extra={"label": SEEDS, "map": images, "word": list("abcdef")},
    )
    return build({"type": name, **arguments})(batch, SEEDS)


def assert_within_half_a_pixel(actual, expected):
    assert (actual - expected).norm(dim=-1).max() < 0.5


@pytest.mark.parametrize("name", shipped("transforms"))
def test_known_points_follow_each_transform(name):
    batch = transform(name, **KEEP_SPOTS.get(name, EXAMPLES[name]))
    expected = POINTS if batch.keypoints is None else to_pixels(batch.keypoints)
    assert batch.driving.shape[-2:] == SIZE
    assert_within_half_a_pixel(find_spots(batch.driving), expected)


@pytest.mark.parametrize("name", shipped("transforms"))
def test_extra_stays_with_its_item_and_is_not_warped(name):
    batch = transform(name, **EXAMPLES[name])
    copies = len(batch.driving) // COUNT
    assert batch.extra["label"].tolist() == copies * list(range(COUNT))
    assert batch.extra["word"] == copies * list("abcdef")
    assert torch.equal(batch.extra["map"], draw_spots(POINTS).expand_as(batch.driving))


@pytest.mark.parametrize("name", shipped("warps"))
def test_each_warp_maps_the_second_view_back(name):
    # each pixel holds its own position, since a strong bend would shift the centroid of a spot
    positions = PIXELS.permute(2, 0, 1)[[0, 1, 1]].expand(COUNT, -1, -1, -1)
    view = build(dict(type="transforms/second_view", driving_warp=dict(type=name)))
    batch = view(Batch(driving=positions), SEEDS)
    x, y = POINTS.round().long().T
    origins = to_pixels(batch.warp(normalize(POINTS.round()[None])))
    assert_within_half_a_pixel(origins, batch.warped[:, :2, y, x].mT)


def test_a_rotation_keeps_distances_in_pixels():
    batch = transform("transforms/second_view", driving_warp=ROTATION)
    spots = find_spots(batch.warped)
    assert (torch.cdist(spots, spots) - torch.cdist(POINTS, POINTS)).abs().max() < 0.2
    sides = torch.tensor([64.0, 96.0])
    slope = batch.warp.slope(batch.keypoints) * sides[:, None] / sides
    assert torch.allclose(slope @ slope.mT, torch.eye(2), atol=1e-5)


@pytest.mark.parametrize("covariance", [None, "fixed", "circular"])
def test_gaussians_are_round(covariance):
    sq_distance = (PIXELS - POINTS[0]).square().sum(dim=-1)
    variance = 16 / HALF_SIDE**2
    landmarks = Landmarks(xy=normalize(POINTS[None, :1]))
    if covariance:
        given = {"variance": variance} if covariance == "fixed" else {}
        bottleneck = build(dict(type="bottlenecks/gaussian", covariance=covariance, **given))
        landmarks = bottleneck(-sq_distance[None, None] / 32)
    drawn = build(dict(type="rasterizers/gaussian", image_size=SIZE, variance=variance))(landmarks)
    assert torch.allclose(drawn, 1 / (1 + sq_distance / 16), atol=1e-3)


@pytest.mark.parametrize("reduction", ["max", "sum"])
def test_limbs_are_equally_thick_in_every_direction(reduction):
    node = dict(type="rasterizers/skeleton", edges=[(0, 1)], image_size=SIZE, squared=True)
    drawn = build(node | {"reduction": reduction})(Landmarks(xy=normalize(POINTS[None])))
    line = torch.lerp(POINTS[0], POINTS[1], torch.linspace(0, 1, 200)[:, None])
    distance = torch.cdist(PIXELS, line).amin(dim=-1) / HALF_SIDE
    assert torch.allclose(drawn, 2 * torch.exp(-((distance / 0.2) ** 2)) - 1, atol=1e-3)


def test_local_motions_rotate_without_shear():
    turned = (POINTS - POINTS[0]).flip(-1) * torch.tensor([-1, 1]) + POINTS[0]
    poses = [Landmarks(xy=normalize(points[None])) for points in (POINTS, turned)]
    grid = to_pixels(local_motions(*poses, *SIZE, "half_pixel", radius=0.4))[0, 1]
    cos, sin = grid[0, 1] - grid[0, 0]
    assert sin > 0.9
    assert torch.allclose(grid[1, 0] - grid[0, 0], torch.stack((-sin, cos)), atol=1e-4)


@pytest.mark.parametrize("offset", [(3.0, 0.0), (0.0, 3.0)])
@pytest.mark.parametrize("normaliser", ["image", "eyes"])
def test_errors_mean_the_same_along_both_axes(offset, normaliser):
    metric = build(dict(type="metrics/keypoint_error", normaliser=normaliser, eyes=(0, 1)))
    landmarks = Landmarks(xy=normalize(POINTS[None] + torch.tensor(offset)))
    batch = Batch(driving=draw_spots(POINTS), keypoints=normalize(POINTS[None]))
    metric.update(Outputs(landmarks=landmarks), batch)
    unit = 2 * HALF_SIDE if normaliser == "image" else float(torch.dist(*POINTS[:2]))
    assert metric.compute()["value"] == pytest.approx(300 / unit, rel=1e-4)


def test_puppets_have_rigid_limbs_under_their_joints():
    puppets = Puppets(image_size=SIZE, background="moving")
    item = sample_fixed(puppets, 0)
    joints = to_pixels(torch.from_numpy(item["keypoints"]))
    x, y = joints.round().long().T.numpy()
    assert item["mask"][y, x].all()
    assert item["size"].tolist() == [64, 96]
    ratios = torch.pdist(joints) / torch.pdist(torch.from_numpy(Puppets().keypoints(0)))
    assert ratios.max() / ratios.min() < 1.001
    origins = PIXELS.numpy() + puppets.flow(0, 3) * np.float32([32, 48])
    moved = cv2.remap(puppets.image(3), origins, None, cv2.INTER_LINEAR)
    assert np.median(cv2.absdiff(moved, item["target"])) <= 1


class GreyPuppets(Puppets):
    """Frames (H, W), whose items also hold their number."""

    def parts(self, clip, frame):
        image, parts = super().parts(clip, frame)
        return image[..., 0].copy(), parts

    def sample(self, index, rng):
        return {**super().sample(index, rng), "number": index}


WRAPPERS = {
    "first_source": lambda frames: FirstSource(frame_dataset=frames),
    "flow_pairs": lambda frames: FlowPairs(frame_dataset=frames, flow="dis"),
    "nested": lambda frames: FlowPairs(frame_dataset=FirstSource(frame_dataset=frames), flow="dis"),
    "backgrounds": lambda frames: Backgrounds(frame_dataset=frames, encoder=torch.nn.Identity()),
    "self_training": lambda frames: SelfTraining(labelled=frames, unlabelled=frames),
}


@pytest.mark.parametrize("name", WRAPPERS)
def test_wrapping_datasets_pass_on_extra_and_grey_images(name):
    frames = GreyPuppets(image_size=SIZE, clips=2, frames_per_clip=4)
    batch = to_batch(collate([sample_fixed(WRAPPERS[name](frames), 5)]), "cpu")
    assert batch.extra["number"].tolist() == [5]
    assert torch.equal(batch.target[0], torch.from_numpy(frames.image(5)).expand(3, -1, -1) / 255)


@pytest.mark.parametrize("channels", [(), (1,)])
def test_grey_clips_get_three_channels(channels):
    frames = torch.full((2, 4, *SIZE, *channels), 255, dtype=torch.uint8)
    assert torch.equal(to_batch({"frames": frames}, "cpu").frames, torch.ones(2, 4, 3, *SIZE))
