"""The parts of factorized_subject and forecast_subject, against scenes whose layers are known."""

import cv2
import numpy as np
import pytest
import torch
from scipy.stats import truncnorm
from torch import nn

from components.bottlenecks.regions import Regions
from components.compositors.inpaint import Inpaint
from components.data.landmark_sequences import StateClips, resample
from components.datasets.backgrounds import Backgrounds
from components.datasets.frames import Frames
from components.losses.regions import Regions as RegionsLoss
from components.losses.scored_state import ScoredState
from components.motions.regions import Regions as RegionsMotion
from components.ops.grid import plane
from components.ops.regions import grid_cells, silhouette_coordinates
from components.predictors.relative_lstm import RelativeLstm
from components.rendering.context_background import reveal_background
from components.transforms.cut_and_paste import CutAndPaste
from components.transforms.move_states import MoveStates, cut_at_sides
from registry import load_config
from registry.build import build, build_model
from registry.contract import Batch, Outputs
from registry.data.loader import RunCache
from registry.errors import ConfigError
from tests.support.paths import ROOT

RED, GREY = (0.9, 0.1, 0.1), 0.5


def boxes(*places, size=32):
    """Logits (1, K, size, size) that are high in (left, top, width, height); None is absent."""
    logits = torch.full((1, len(places), size, size), -20.0)
    for k, place in enumerate(places):
        if place:
            left, top, width, height = place
            logits[0, k, top : top + height, left : left + width] = 20
    return logits


def scene(left, width=4, size=32):
    """A red bar on grey (1, 3, size, size), and its mask."""
    mask = (boxes((left, 8, width, 16), size=size) > 0).float()
    return GREY + mask * (torch.tensor(RED)[:, None, None] - GREY), mask


def walker(length=30, speed=0.02, start=-0.4):
    """Scored states (1, length, 4, 6) of a column of landmarks that travels to the right."""
    states = torch.tensor([0.0, 0.0, 0.05, 0.0, 0.1, 0.9]).repeat(1, length, 4, 1)
    states[..., 0] = start + speed * torch.arange(length)[:, None]
    states[..., 1] = torch.linspace(-0.45, 0.45, 4)
    return states


def test_a_region_has_the_moments_of_its_rectangle_and_an_absent_one_no_score():
    found = Regions()(boxes((4, 8, 8, 16), None))
    assert found.xy[0, 0].tolist() == pytest.approx([-0.5, 0.0], abs=1e-4)
    # a uniform distribution over a length w has the variance w^2 / 12
    assert found.cov[0, 0].diagonal().tolist() == pytest.approx([0.25 / 12, 1 / 12], rel=0.02)
    assert found.score[0, 0] > 0.85
    assert found.score[0, 1] < 1e-3
    assert found.extra["foreground"].sum() == pytest.approx(8 * 16, abs=0.01)


def test_the_cells_of_a_silhouette_have_equal_areas():
    triangle = torch.ones(64, 64).tril()[None, None]
    cells = grid_cells(silhouette_coordinates(triangle), 3, 2).argmax(dim=1, keepdim=True)
    areas = torch.bincount(cells[triangle > 0])
    assert (areas / triangle.sum()).tolist() == pytest.approx([1 / 6] * 6, abs=0.015)
    assert cells[0, 0, 63, [0, 63]].tolist() == [4, 5]


def test_the_body_stays_where_it_is_when_one_region_moves():
    body = [(14, 4 + 6 * row, 4, 6) for row in range(4)]
    source, driving = (Regions()(boxes(*body, (left, 10, 4, 2))) for left in (20, 26))
    motion = RegionsMotion()(scene(14)[0], driving, source)
    flows = 16 * (motion.grids[0] - plane(32, 32, like=motion.grids))  # in pixels
    assert flows[0, 11, 28].tolist() == pytest.approx([-6, 0], abs=0.1)
    assert flows[0, 24, 16].tolist() == pytest.approx([0, 0], abs=0.1)
    assert flows[1].abs().max() < 0.05


def test_a_region_that_the_source_lacks_follows_the_body_and_takes_its_colour():
    source = Regions()(boxes((0, 8, 4, 16), None))
    driving = Regions()(boxes((16, 8, 4, 16), (12, 8, 4, 16)))
    motion = RegionsMotion()(scene(0)[0], driving, source)
    flow = 16 * (motion.grid[0] - plane(32, 32, like=motion.grid))
    assert flow[16, 13].tolist() == pytest.approx([-16, 0], abs=0.1)
    assert motion.extra["colours"][0, :, 16, 13].tolist() == pytest.approx(RED, abs=0.01)


def test_the_loss_prefers_the_true_mask_with_its_cells_in_order():
    mask = scene(12, width=8)[1]
    cutouts = torch.cat((mask, mask, silhouette_coordinates(mask), 0 * mask), dim=1)
    batch = Batch(extra={"cutouts": torch.stack((cutouts, cutouts), dim=1)})

    def loss(*places, columns=2):
        pose = Regions()(boxes(*places))
        return RegionsLoss(columns=columns)(Outputs(landmarks=pose, source_landmarks=pose), batch)

    left, right = (12, 8, 4, 16), (16, 8, 4, 16)
    assert loss(left, right) < min(loss(right, left), loss(left, None), loss(left, (20, 8, 4, 16)))
    with pytest.raises(ValueError, match="2 landmarks do not fill columns=3"):
        loss(left, right, columns=3)


def test_a_pasted_subject_lies_under_its_mask_and_may_leave_the_image():
    (source, _), (target, _) = scene(10), scene(16)
    empty, count = torch.full_like(source, GREY), 48
    images = dict(source=source, target=target, scene=empty, source_scene=empty)
    black = {"backdrop": torch.zeros(count, 32, 32, 3, dtype=torch.uint8)}
    batch = Batch(**{k: v.expand(count, -1, -1, -1) for k, v in images.items()}, extra=black)
    pasted = CutAndPaste(paste=1.0, tint=0.0)(batch, torch.arange(count))
    masks, x = pasted.extra["cutouts"][:, :, 0], pasted.extra["cutouts"][:, :, 2]
    for index, image in enumerate((pasted.source, pasted.target)):
        redness = image[:, 0] - image[:, 1]
        assert redness[masks[:, index] == 0].abs().max() < 1e-5
        assert redness[masks[:, index] > 0.99].median() > 0.5
    assert 5 < (masks[:, 0, :, [0, -1]].amax(dim=(1, 2)) > 0.5).sum() < 30
    # also in a mirrored pair, the regions count from the left of the image
    assert (x.diff(dim=-1) > -1e-5).all()


def test_a_cast_shadow_starts_at_the_feet_and_only_darkens_the_ground():
    image, empty = scene(14)[0], torch.full((1, 3, 32, 32), GREY)
    images = dict(source=image, target=image, scene=empty, source_scene=empty)
    batch = Batch(**{name: value.expand(8, -1, -1, -1) for name, value in images.items()})
    lit, shaded = (CutAndPaste(paste=0, shadow=p)(batch, torch.arange(8)) for p in (0, 1))
    mask, shadow = (shaded.extra["cutouts"][:, 0, channel] for channel in (0, 4))
    assert lit.extra["cutouts"][:, :, 4].max() == 0
    assert (shaded.source < lit.source - 0.02)[:, 1][shadow > 0.3].all()
    assert (shadow * mask.round()).max() <= 0.5
    for own, cast in zip(mask > 0.5, shadow > 0.05):
        feet = own.any(dim=1).nonzero().max()
        assert (cast.any(dim=1).nonzero() - feet).abs().min() <= 2


class Redness(nn.Module):
    """Stands for a pretrained network: coarse features that tell the subject from the floor."""

    def __init__(self):
        super().__init__()
        self.unused, self.calls = nn.Parameter(torch.zeros(())), 0

    def forward(self, images):
        self.calls += 1
        redness = nn.functional.max_pool2d(images[:, :1] - images[:, 1:2], 4)
        return torch.cat((redness, 0.8 - redness), dim=1)


def clips_of(folder, lefts):
    for clip, places in enumerate(lefts):
        (folder / str(clip)).mkdir(parents=True)
        for t, left in enumerate(places):
            image = scene(left or 0, width=4 * (left is not None))[0][0].movedim(0, -1)
            pixels = (255 * image.flip(-1)).round().byte().numpy()
            cv2.imwrite(str(folder / f"{clip}/{t}.png"), pixels)
    return Frames(root=str(folder), image_size=32)


def test_the_background_lacks_a_subject_that_never_moves_and_is_stored(tmp_path):
    frames = clips_of(tmp_path / "clips", [[12] * 4, [4, 10, 16, 22]])
    cache = RunCache(tmp_path, "config", 0, lambda text, done: None)
    first, second = (Backgrounds(frame_dataset=frames, encoder=Redness()) for _ in range(2))
    for dataset in (first, second):
        dataset.prepare(cache)
        for index in (0, 5):
            assert (dataset.sample(index, np.random.default_rng(0))["scene"] == 128).all()
    assert (first.encoder.calls, second.encoder.calls) == (2, 0)
    assert cv2.imread(str(tmp_path / "backgrounds.png")).shape == (64, 64, 3)


def test_clips_without_a_subject_are_refused(tmp_path):
    frames = clips_of(tmp_path / "clips", [[None] * 3])
    dataset = Backgrounds(frame_dataset=frames, encoder=Redness())
    with pytest.raises(ConfigError, match=r"data\.train: nothing .* around the subject"):
        dataset.prepare(RunCache(tmp_path, "config", 0, lambda text, done: None))


def test_earlier_frames_show_what_inpainting_cannot_know():
    pattern = torch.rand(1, 3, 32, 32, generator=torch.Generator().manual_seed(0))
    masks = torch.stack([scene(left)[1] for left in (0, 6, 14, 24)], dim=1)
    frames = pattern[:, None] * (1 - masks)
    revealed = reveal_background(frames, masks, frames[:, -1])
    assert (revealed - pattern).abs().max() < 0.03


def test_a_filled_hole_gets_the_stripes_beside_it():
    stripes = GREY + 0.03 * (-1.0) ** torch.arange(64)[:, None].expand(1, 3, 64, 64)
    mask = boxes((28, 16, 6, 32), size=64).sigmoid().round()
    errors = []
    for texture in (False, True):
        compositor = Inpaint(margin=1, texture=texture).eval()
        image, _ = compositor(torch.zeros(1, 4, 64, 64), mask, stripes * (1 - mask), mask)
        errors.append(float((image - stripes)[..., 20:44, 28:34].abs().mean()))
    assert errors == pytest.approx([0.03, 0], abs=0.003)


def test_a_gaussian_at_the_side_has_the_moments_of_the_truncated_one():
    states = torch.tensor([[0.95, 0.2, 0.1, 0.0, 0.3, 0.9], [-1.5, 0.0, 0.1, 0.0, 0.1, 0.9]])
    cut, inside = cut_at_sides(states), truncnorm(-np.inf, 0.5, loc=0.95, scale=0.1)
    assert cut[0].tolist() == pytest.approx(
        [inside.mean(), 0.2, inside.std(), 0, 0.3, 0.9], abs=1e-4
    )
    assert cut[1, 5] == 0


def test_a_traveller_enters_from_behind_and_its_future_stays_whole():
    moved = MoveStates(enter=1.0)(
        Batch(states=walker(speed=0.05).repeat(16, 1, 1, 1)), torch.arange(16)
    )
    x, score = moved.states[..., 0], moved.states[..., 5]
    assert (x[:, 0] < -0.85).all()
    assert score[:, 0].mean() < 0.4
    assert (score[:, 10:] == 0.9).all()
    assert x[:, 10:].diff(n=2, dim=1).abs().max() < 1e-5


def test_a_retimed_window_keeps_its_path_and_is_absent_after_the_clip():
    states = walker(length=4, speed=0.1, start=0.0)[0].numpy()
    states[0, 0] = (9, 9, 9, 9, 9, 0)  # absent, so its place means nothing
    window = resample(states, np.array([0.5, 1.25, 3.0, 3.5]))
    assert window[:3, 1, 0] == pytest.approx([0.05, 0.125, 0.3])
    assert window[0, 0, [0, 5]] == pytest.approx([0.1, 0.45], abs=1e-4)
    assert (window[3, :, 5] == 0).all()
    clips = StateClips(walker(length=60)[0].numpy(), [("a", 60)], 10, tempo=0.3)
    windows = [clips.sample(0, np.random.default_rng(seed))["states"] for seed in range(50)]
    factors = [(window[1, 0, 0] - window[0, 0, 0]) / 0.02 for window in windows]
    assert (min(factors), max(factors)) == pytest.approx((np.exp(-0.3), np.exp(0.3)), abs=0.04)


@pytest.fixture
def predictor():
    torch.manual_seed(0)
    return RelativeLstm(num_landmarks=4, width=8, horizon=5).eval()


def test_the_forecast_does_not_depend_on_the_place(predictor):
    shift = torch.tensor([0.3, -0.2, 0, 0, 0, 0])
    here, there = predictor(walker(10), 12), predictor(walker(10) + shift, 12)
    assert (there - shift - here).abs().max() < 1e-3


def test_whatever_the_weights_who_stood_still_stays_and_an_empty_scene_stays_empty(predictor):
    nn.init.normal_(predictor.head.weight)
    still = walker(10, speed=0.0)
    assert (predictor(still, 12) - still[:, :1]).abs().max() < 1e-4
    assert predictor(still * torch.tensor([1, 1, 1, 1, 1, 0]), 12)[..., 5].abs().max() == 0


def test_before_training_a_traveller_keeps_its_speed_out_of_the_image(predictor):
    nn.init.zeros_(predictor.head.weight)
    truth = walker(40, speed=0.05)
    assert (predictor(truth[:, :10], 30) - truth[:, 1:])[:, 9:, :, 0].abs().max() < 0.01


def test_only_landmarks_that_are_present_count_in_the_loss():
    truth, predicted = walker(3), walker(3)
    truth[:, :, 0, 5], predicted[:, :, 0, 0] = 0, 5.0
    predicted[..., 1] += 0.25  # a shift of the whole body is no error of its pose
    loss = ScoredState(steps=2)(Outputs(states=predicted, true_states=truth), Batch())
    assert loss == pytest.approx(0.25, abs=1e-3)


class RedEncoder(nn.Module):
    """Stands for a trained encoder: two halves of what is red, and what is black."""

    def forward(self, images):
        is_red = nn.functional.avg_pool2d(images[:, :1] - images[:, 1:2], 2) > 0.4
        is_upper = torch.arange(16)[:, None] < 8
        is_shadow = nn.functional.avg_pool2d(images[:, :1], 2) < 0.1
        maps = torch.cat((is_red & is_upper, is_red & ~is_upper, is_shadow), dim=1)
        return torch.where(maps, 20.0, -20.0)


def test_a_forecast_moves_the_subject_over_the_seen_background_at_the_size_of_the_clip():
    options = {"image_size": 32, "num_landmarks": 2, "width": 4}
    model = build_model(load_config(ROOT / "configs/forecast_subject.py", options)).eval()
    model.image_pipeline.encoder = RedEncoder()
    for head in (model.predictor.head, model.image_pipeline.decoder.net.head):
        for parameter in head.parameters():
            nn.init.zeros_(parameter)
    floor = 0.3 + 0.4 * (torch.arange(96) // 3 % 2).expand(3, 64, 96)
    clip = floor.repeat(8, 1, 1, 1)
    for t, frame in enumerate(clip):
        frame[:, 16:48, 6 + 12 * t : 18 + 12 * t] = torch.tensor(RED)[:, None, None]
        frame[:, 52:60, 6 + 12 * t : 18 + 12 * t] = 0
    future = model.forecast(clip[None, :4], 3)[0]
    assert (future[2, 0] - future[2, 1])[24:40, 82:86].min() > 0.3  # where the bar is in frame 6
    assert (future[2, 0] - future[2, 1])[:, :60].max() < 0.01  # no ghost
    assert (future[2] - floor)[..., 48:54].abs().max() < 0.03  # the stripes behind the last bar
    assert future[2, :, 54:58, 80:88].max() < 0.05  # the shadow has come along
    # the same model copies a pose
    copied = model.transfer(clip[3], clip[:1])[0]
    assert (copied[0] - copied[1])[24:40, 10:14].min() > 0.3


@pytest.mark.parametrize(
    ("options", "message"),
    [({"tempo": 0.2}, "needs scored states"), ({"context_background": True}, "with a compositor")],
)
def test_options_that_the_parts_cannot_serve_are_refused(options, message):
    model = load_config("i2v_puppets", {"width": 4})["model"]
    with pytest.raises(ConfigError, match=message):
        build(model | options, "model")
