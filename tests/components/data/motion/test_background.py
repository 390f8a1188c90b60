"""What the empty scene of a clip teaches: where it comes from, and the parts that learn from it."""

import math

import cv2
import numpy as np
import pytest
import torch

from components.data.motion.background import camera_path, estimate_clip_background
from components.datasets.frames import Frames
from components.datasets.puppets import Puppets
from components.ops.affine import local_similarity
from components.ops.image.foreground_mask import foreground_mask
from components.ops.stats.ridge import fit_ridge, ridge_on_points
from registry import build
from registry.contract import Batch, Encoding, Landmarks, Layers, Motion, Outputs, Pose
from tests.support.tiny.recordings import animal, floor, walk
from zoo.cli import main


def tensor(pictures):
    return torch.from_numpy(np.stack(pictures)).permute(0, 3, 1, 2).float() / 255


def overlap(found, truth):
    return (found & truth).sum() / (found | truth).sum()


# scenes


@pytest.mark.slow
@pytest.mark.parametrize(("background", "least"), [("static", 0.78), ("moving", 0.65)])
def test_what_moved_is_the_puppet(background, least):
    """The puppets hardly leave their place, so a plain median shows most of them."""
    data = Puppets(clips=6, frames_per_clip=32, background=background, scene=True)
    rng = np.random.default_rng(0)
    samples = [data.sample(index, rng) for index in range(0, len(data), 5)]
    found = foreground_mask(*(tensor([s[key] for s in samples]) for key in ("target", "scene")))
    masks = np.stack([sample["mask"] for sample in samples]) > 0
    assert overlap(found[:, 0].numpy() > 0.5, masks) > least


def test_a_scene_is_put_together_from_windows():
    scene = floor()
    windows = np.array([[4.0 * t, 2.0 * t, 64, 64] for t in range(30)])
    frames = [scene[int(y) : int(y) + 64, int(x) : int(x) + 64].copy() for x, y, *_ in windows]
    for frame in frames:
        frame[24:40, 24:40] = (250, 0, 0)  # it stays in the middle of the crop
    found = estimate_clip_background(frames.__getitem__, windows)
    behind = found.behind(frames[15], windows[15]).astype(int)
    assert np.abs(behind - scene[30:94, 60:124]).max() < 8


def test_the_camera_path_is_known_beside_what_moves():
    scene = floor()
    shifts = np.array([[0, 0], [1.5, 0.5], [3, 1], [4, 2.5]])
    frames = [
        animal(cv2.getRectSubPix(scene, (96, 96), (120 + x, 90 + y)), 30 + 9 * t, 48, 7)
        for t, (x, y) in enumerate(shifts)
    ]
    np.testing.assert_allclose(camera_path(frames), -shifts, atol=0.15)


@pytest.mark.slow
def test_the_scene_of_a_recording_is_kept_and_cut_as_the_frames_are(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    scene = floor()
    (tmp_path / "walk").mkdir()
    for t in range(80):
        frame = animal(scene, *walk(t))
        cv2.imwrite(f"walk/{t:03d}.png", frame[..., ::-1])
    assert main(["prepare", "video", "walk", "--out", "set", "--finder", "motion"]) == 0
    capsys.readouterr()
    data = Frames(root="set", image_size=64, scene=True)
    sample = data.sample(40, np.random.default_rng(0))
    there = foreground_mask(tensor([sample["target"]]), tensor([sample["scene"]]))[0, 0] > 0.5
    dark = tensor([sample["target"]]).amax(dim=1)[0] < 0.25
    assert overlap(there.numpy(), dark.numpy()) > 0.8


def test_edges_may_be_a_pixel_off():
    scene = torch.zeros(1, 3, 8, 8)
    scene[..., 4:] = 1
    assert not foreground_mask(scene.roll(1, -1)[..., 1:], scene[..., 1:]).any()
    image = scene.clone()
    image[0, 1, 2, 2] = 0.08  # of one colour, halfway between `low` and `high`
    assert foreground_mask(image, scene)[0, 0, 2, 2].item() == pytest.approx(0.5)


# what learns from them


def test_layers_by_hand():
    """Two pixels far apart: one has moved, one has not."""
    scene, target = torch.zeros(1, 3, 1, 9), torch.zeros(1, 3, 1, 9)
    target[..., 0] = 1
    mask = torch.full((1, 1, 1, 9), 0.25)
    layers = Layers(foreground=0.5 * target, background=scene + 0.1, mask=mask)
    loss = build(
        dict(type="losses/layers", mask=1.0, foreground=3.0, background=5.0, pos_weight=2.0)
    )
    found = loss(
        Outputs(layers=layers),
        Batch(target=target, scene=scene, source=scene, source_scene=scene),
    )
    entropy = (2 * -math.log(0.25) + 8 * -math.log(0.75)) / 9
    expected = entropy + 3 * 0.5 * 1 / (1 + 1) + 5 * 0.1 * 9 / (9 + 1)
    assert found.item() == pytest.approx(expected, rel=1e-5)


def test_landmarks_are_drawn_to_what_moves():
    scene, image = torch.zeros(2, 3, 16, 16), torch.zeros(2, 3, 16, 16)
    image[0, :, :4, :4] = 1  # nothing moves in the second
    prob = torch.zeros(2, 1, 16, 16)
    prob[:, 0, 1, 1], prob[:, 0, 12, 12] = 0.25, 0.75
    loss = build(dict(type="losses/on_moving", weight=2.0))
    landmarks = Landmarks(xy=torch.zeros(2, 1, 2), prob=prob)
    found = loss(Outputs(landmarks=landmarks), Batch(target=image, scene=scene))
    assert found.item() == pytest.approx(2 * math.log(4) / 2, rel=1e-5)


def test_what_moves_is_covered_by_landmarks():
    scene, image = torch.zeros(2, 3, 16, 16), torch.zeros(2, 3, 16, 16)
    image[0, :, 4:6, 4:6] = 1  # nothing moves in the second; each square is one cell of the loss
    image[0, :, 14:, 14:] = 1
    xy = torch.tensor([[-0.375, -0.175], [0.1, 0.1]]).expand(2, 2, 2).clone().requires_grad_()
    loss = build(dict(type="losses/covering", weight=3.0, temperature=1e-4, max_sq_distance=0.5))
    found = loss(Outputs(landmarks=Landmarks(xy=xy)), Batch(target=image, scene=scene))
    assert found.item() == pytest.approx(3 * (0.2**2 + 0.5) / (2 + 1) / 2, rel=1e-4)
    found.backward()
    assert xy.grad is not None
    assert xy.grad[0, 0, 1] > 0  # it is drawn up, to the first square
    assert not xy.grad[0, 1].any()  # nothing is drawn to the second one, which is too far away


def test_the_share_of_motion_by_hand():
    scene, image = torch.zeros(1, 3, 1, 2), torch.zeros(1, 3, 1, 2)
    image[..., 0] = 1
    scene[..., 1] = image[..., 1] = 0.5
    weights = torch.tensor([[0.2, 0.6], [0.8, 0.4]]).view(1, 2, 1, 2)
    motion = Motion(grid=torch.zeros(1, 1, 2, 2), weights=weights)
    loss = build(dict(type="losses/motion_mask", weight=3.0))
    found = loss(Outputs(motion=motion), Batch(driving=image, scene=scene))
    assert found.item() == pytest.approx(3 * -(math.log(0.8) + math.log(0.6)) / 2, rel=1e-5)


def test_anchors_fade_and_leave_other_maps_alone():
    torch.manual_seed(0)
    inner = dict(type="encoders/light_unet", num_landmarks=5, width=4)
    whole = build(
        dict(type="encoders/anchored", encoder=inner, num_landmarks=4, steps=2, strength=8.0)
    )
    whole.encoder.eval()  # the same maps in every step
    image = torch.rand(1, 3, 32, 32)
    plain = whole.encoder(image).maps
    first, second, third = (whole(image).maps - plain for _ in range(3))
    assert not first[:, 4].any()
    assert not third.any()
    assert not second.any()
    # the highest place of each landmark's pull is its anchor
    highest = first[0, :4].flatten(1).argmax(dim=1)
    places = torch.stack((highest % 16, highest // 16), dim=-1) / 8 - 1 + 1 / 16
    assert (places - whole.anchors).abs().max() <= 1 / 16 + 1e-6
    assert torch.cdist(places, places).add(torch.eye(4)).min() > 0.5


def test_each_image_is_encoded_once_with_the_same_result():
    torch.manual_seed(0)
    node = dict(
        type="pipelines/reconstruction",
        encoder=dict(type="encoders/light_unet", num_landmarks=3, width=4),
        bottleneck=dict(type="bottlenecks/gaussian"),
        rasterizer=dict(type="rasterizers/gaussian", image_size=32, stride=2),
        appearance_encoder=dict(type="encoders/landmark_features", features=4, out_channels=5),
        decoder=dict(type="decoders/light_unet", num_landmarks=3, appearance_channels=5, width=4),
        compositor=dict(type="compositors/opacity", num_landmarks=3, width=4),
    )
    once, twice = build({**node, "symmetric_pairs": True}), build(node)
    twice.load_state_dict(once.state_dict())
    image = torch.rand(2, 3, 32, 32)
    pair = Batch(driving=image, target=image, source=torch.rand(2, 3, 32, 32))
    batch = build(dict(type="transforms/both_ways"))(pair, torch.arange(2))
    assert torch.equal(batch.driving[2:], pair.source)
    assert torch.equal(batch.source[2:], pair.driving)
    a, b = once(batch), twice(batch)
    torch.testing.assert_close(a.render, b.render, atol=1e-5, rtol=1e-4)
    torch.testing.assert_close(a.source_landmarks.xy, b.source_landmarks.xy, atol=1e-5, rtol=0)


def test_codes_have_the_colour_at_the_landmark():
    """With the image's own colours projected, a red dot has a red code wherever the rest is."""
    node = dict(type="encoders/landmark_features", features=1, out_channels=3, sharpness=8.0)
    part = build(node)
    with torch.no_grad():
        part.project.weight.copy_(torch.eye(3, 4).roll(1, 1)[..., None, None])
        part.project.bias.zero_()
    image = torch.zeros(1, 3, 32, 32)
    image[0, 0, 8:16, 8:16] = 1
    draw = build(dict(type="rasterizers/gaussian", image_size=32, stride=2, variance=0.01))
    landmarks = Landmarks(xy=torch.tensor([[[-0.25, -0.25], [0.5, 0.5]]]))
    pose = dict(landmarks=landmarks, drawn=draw(landmarks))
    encoding = Encoding(features=torch.zeros(1, 1, 16, 16))
    codes = part(image, Pose(encoding=encoding, **pose)).codes[0]
    assert codes[0, 0] > 0.9
    assert codes[1, 0] < -0.9
    assert codes[:, 1:].max() < -0.9


# turns


def turned(points, angle):
    matrix = np.array([[np.cos(angle), np.sin(angle)], [-np.sin(angle), np.cos(angle)]])
    return points @ matrix


def test_a_limb_turns_as_its_landmarks_do():
    arm = np.array([[0.0, 0.0], [0.1, 0.0], [0.2, 0.0], [0.3, 0.0]])
    still = np.array([[3.0, 0.0], [3.1, 0.0], [3.0, 0.2], [3.2, 0.1]])  # far away
    before = torch.tensor(np.concatenate([arm, still])).float()[None]
    after = torch.tensor(np.concatenate([turned(arm, 0.7), still])).float()[None]
    found = local_similarity(before, after, 0.2)[0]
    angles = torch.atan2(found[:, 1, 0], found[:, 0, 0])
    assert torch.allclose(angles[4:], torch.zeros(4), atol=1e-6)
    assert 0.5 < angles[:4].min() < angles[:4].max() < 0.75
    same = local_similarity(before, before, 0.2)
    torch.testing.assert_close(same, torch.eye(2).expand_as(same))


def test_few_labels_hold_for_every_direction():
    """Labels of a body that looks to the right predict it when it looks anywhere."""
    rng = np.random.default_rng(0)
    body, keypoints = rng.normal(size=(6, 2)), rng.normal(size=(3, 2))

    def seen(count, widest):
        angles, places = rng.uniform(-widest, widest, count), rng.normal(size=(count, 1, 2))
        return (
            np.stack([turned(part, angle) for angle in angles]) + places
            for part in (body, keypoints)
        )

    x, y = seen(10, 0.5)
    x += 0.01 * rng.normal(size=x.shape)
    others, truth = seen(50, np.pi)
    groups, wanted = np.arange(10), y.reshape(10, -1)
    found = ridge_on_points(x, wanted, others, groups).reshape(truth.shape)
    predict, _ = fit_ridge(x.reshape(10, -1), wanted, groups)
    plain = predict(others.reshape(50, -1)).reshape(truth.shape)
    assert np.abs(found - truth).max() < 0.1 < np.abs(plain - truth).max()


def test_a_plain_ridge_is_used_where_directions_matter():
    """Points that stay where they are, however the landmarks turn."""
    rng = np.random.default_rng(0)
    x = rng.normal(size=(40, 5, 2))
    y = np.tile([0.5, -0.25], (40, 1))
    found = ridge_on_points(x[:30], y[:30], x[30:], np.arange(30))
    assert np.abs(found - y[30:]).max() < 0.05
