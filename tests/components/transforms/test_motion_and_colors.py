"""transforms/motion_mask and transforms/recolor."""

import torch

from components.transforms.motion_mask import MotionMask
from components.transforms.recolor import Recolor
from registry.contract import Batch


def test_the_mask_is_the_speed_where_the_images_differ():
    driving = torch.zeros(1, 3, 8, 8)
    driving[..., 2:4, 5] = 1
    flow = torch.tensor([0.03, -0.04]).view(1, 2, 1, 1).expand(1, 2, 2, 2)
    batch = Batch(driving=driving, source=torch.full_like(driving, 0.01), flow=flow)
    seeds = torch.zeros(1, dtype=torch.long)
    torch.testing.assert_close(MotionMask()(batch, seeds).mask, 0.05 / 0.2 * driving[:, :1])
    torch.testing.assert_close(MotionMask(full_speed=0.01)(batch, seeds).mask, driving[:, :1])


def test_equal_colours_stay_equal_and_a_dark_one_can_become_the_brighter():
    images = torch.tensor([0.1, 0.5, 0.1]).expand(64, 3, 1, 3)
    batch = Recolor()(Batch(driving=images, source=images), torch.arange(64))
    assert batch.target is batch.source is images
    dark, bright, again = batch.driving.unbind(dim=-1)
    torch.testing.assert_close(dark, again)
    assert 0 <= batch.driving.min() <= batch.driving.max() <= 1
    is_reversed = dark.mean(dim=(1, 2)) > bright.mean(dim=(1, 2))
    assert 0 < is_reversed.sum() < 32
    alone = Recolor()(Batch(driving=images[:1]), torch.tensor([5])).driving
    torch.testing.assert_close(alone[0], batch.driving[5])
    unchanged = Recolor(strength=0)(Batch(driving=images), torch.arange(64)).driving
    torch.testing.assert_close(unchanged, images)
