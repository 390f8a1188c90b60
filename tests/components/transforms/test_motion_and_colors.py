"""What moves in a pair of frames, and changes of their colours."""

import cv2
import numpy as np
import pytest
import torch

from components.datasets.flow_pairs import FlowPairs
from components.datasets.frames import Frames
from components.transforms.flow_mask import FlowMask
from components.transforms.recolor import Recolor
from registry.contract import Batch


def test_the_mask_is_the_speed_where_the_images_differ():
    driving = torch.zeros(1, 3, 8, 8)
    driving[:, 0, 2:4, 5] = 1
    source = driving.flip(1) + 0.01  # blue for red, and noise
    flow = torch.tensor([0.03, -0.04]).view(1, 2, 1, 1).expand(1, 2, 2, 2)
    batch = Batch(driving=driving, source=source, flow=flow)
    seeds = torch.zeros(1, dtype=torch.long)
    torch.testing.assert_close(FlowMask()(batch, seeds).mask, 0.05 / 0.2 * driving[:, :1])
    torch.testing.assert_close(FlowMask(full_speed=0.01)(batch, seeds).mask, driving[:, :1])


def test_only_the_moving_share_of_a_clip_gives_targets(tmp_path):
    """A square rests for five frames, and then moves right by two pixels a frame."""
    for t in range(8):
        image = np.zeros((32, 32, 3), np.uint8)
        left = 6 + 2 * max(t - 4, 0)
        image[10:20, left : left + 10] = 255
        cv2.imwrite(str(tmp_path / f"{t}.png"), image)
    frames = Frames(root=str(tmp_path), image_size=32)
    pairs = FlowPairs(frame_dataset=frames, gaps=(1,), flow="dis", moving_share=0.3)
    items = [pairs[index] for index in range(len(pairs))]
    assert [int(item["name"][-6:]) for item in items] == [5, 6, 7]
    assert items[0]["flow"][15, 13].tolist() == pytest.approx([-2 / 16, 0], abs=0.03)
    with pytest.raises(ValueError, match="moving_share=0 must be above 0"):
        FlowPairs(frame_dataset=frames, flow="dis", moving_share=0)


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
