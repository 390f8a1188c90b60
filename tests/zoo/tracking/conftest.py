"""What the tests of tracking share."""

import pytest


@pytest.fixture
def still_camera(monkeypatch):
    """Compare only a few frames to see that the camera stands."""
    monkeypatch.setattr("components.data.motion.camera.NUM_SHIFT_FRAMES", 2)
    monkeypatch.setattr("components.data.motion.analysis.NUM_STEP_PAIRS", 2)
