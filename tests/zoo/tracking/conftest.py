import pytest


@pytest.fixture
def short_verdicts(monkeypatch):
    """Let a run judge its landmarks on one pair of frames; the flow of all 12 takes seconds."""
    monkeypatch.setattr("components.diagnostics.pose_scores.NUM_PAIRS", 1)


@pytest.fixture
def still_camera(monkeypatch):
    """Compare only a few frames to see that the camera stands."""
    monkeypatch.setattr("components.data.motion.camera.NUM_SHIFT_FRAMES", 2)
    monkeypatch.setattr("components.data.motion.analysis.NUM_STEP_PAIRS", 2)
