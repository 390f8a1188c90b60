"""Released functions and methods that have no successor still give their results."""

from typing import Literal

import numpy as np
import torch

from components._compat import functions as components_functions
from components._compat.centernet import ReleasedCenterNet
from registry._compat import functions as registry_functions
from registry.instances import Detections


def test_literals_and_roles_of_arguments():
    class Part:
        def __init__(self, *, norm: Literal["batch", "instance"], width: int) -> None: ...

    assert registry_functions.literals_of(Part) == {"norm": ("batch", "instance")}
    assert registry_functions.slot_role("appearance_encoder") == "encoders"
    assert registry_functions.slot_role("width") is None


def test_limbs_and_the_size_of_an_image_in_eye_distances():
    assert components_functions.limbs({"model": {"rasterizer": {"edges": [[0, 1]]}}}) == [[0, 1]]
    eyes = torch.tensor([[[-0.25, 0.0], [0.25, 0.0]]])  # a quarter of the image apart
    assert components_functions.ruler("eyes", None, eyes).tolist() == [[400, 400]]


def test_the_released_detector_returns_a_row_for_each_instance():
    class OneInstance(ReleasedCenterNet):
        def find_instances(self, frames, min_score, zoom):
            centers, sides, scores = np.array([[3.0, 4.0]]), np.array([8.0]), np.array([0.5])
            return [Detections(centers=centers, sides=sides, scores=scores)]

    assert OneInstance().detect(np.zeros((8, 8, 3), np.uint8), 0.1).tolist() == [[3, 4, 8, 0.5]]
