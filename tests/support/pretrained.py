"""Real pretrained weights for tests: from the Hub or its cache, or else the test is skipped."""

from pathlib import Path

import pytest

from components.layers.pretrained.backbone import HUB_FILENAME, parse_hub_weights
from registry.errors import MissingWeightsError
from registry.io.downloads import hub_file

RESNET18 = "hf:timm/resnet18.a1_in1k"
DINOV2_SMALL = "hf:facebook/dinov2-small@ed25f3a31f01632728cabb09d1542f84ab7b0056"


def hub_file_or_skip(weights: str, filename: str = HUB_FILENAME) -> Path:
    """Return a file of the repository ``hf:OWNER/REPO[@REVISION]``, or skip the calling test."""
    try:
        return hub_file(*parse_hub_weights(weights), filename)
    except MissingWeightsError as error:
        pytest.skip(f"the Hub is unreachable: {error}")
