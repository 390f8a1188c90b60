"""Where a journey's landmarks must lie, worked out without the code that predicts."""

from dataclasses import dataclass

import numpy as np
import torch

from tests.support.journey.choices import FRAMINGS
from tests.support.journey.recordings import HEIGHT, NUM_FRAMES, WIDTH


@dataclass(frozen=True)
class Reference:
    """The trained network on the frames as its training set made them.

    Attributes:
        images: (T, 3, h, w) in [0, 1].
        points: (T, K, 2) in pixels of the original frames.
        sensitivity: by how many pixels the points move, at most, if the images are framed wrongly.
    """

    images: torch.Tensor
    points: np.ndarray
    sensitivity: float


def make_reference(journey, network, dataset):
    """Apply the network of a finished training to the frames of its training set."""
    frames = getattr(dataset, "frame_dataset", dataset)
    pixels = np.stack([frames.image(t) for t in range(NUM_FRAMES)])
    images = torch.from_numpy(pixels).permute(0, 3, 1, 2) / 255
    aspect = 1 if journey.is_prepared else images.shape[3] / images.shape[2]
    framing = {} if journey.layout == "prepared by a finder" else FRAMINGS[journey.framing]
    corner, size = find_window(aspect, **framing)

    def find_points(images):
        xy = network.predict(images).landmarks.xy.numpy()
        return corner + (xy + 1) / 2 * size - 0.5  # the centres of pixels are at integers

    points = find_points(images)
    without_margins = torch.nn.functional.interpolate(images[..., 4:-4, :], images.shape[2:])
    return Reference(images, points, np.abs(find_points(without_margins) - points).max())


def find_window(aspect, fit="stretch", crop=(0, 0, WIDTH, HEIGHT)):
    """Return the corner and the size of the part of a frame that fills the model's image.

    All sizes are chosen so that both are whole numbers.
    """
    corner, region = np.array(crop[:2]), np.array(crop[2:])
    if fit == "stretch":
        return corner, region
    shape = np.array([aspect, 1])
    scales = region / shape
    size = shape * (scales.max() if fit == "pad" else scales.min())
    return corner + (region - size) / 2, size
