"""The joints that stored poses give to an animation."""

from pathlib import Path

import numpy as np

from components.rendering.bodies.anatomy import JOINTS
from tests.support.stick_figures import stand, wave
from zoo.rendering.people import Dance
from zoo.results.tracks import Tracks


def make_dance(xy, **options):
    tracks = Tracks(
        xy=xy - 0.5,
        scores=None,
        edges=(),
        frames=[str(t) for t in range(len(xy))],
        names=list(JOINTS),
        source="",
        **options,
    )
    return Dance(Path("poses"), tracks, None)


def test_the_main_person_goes_on_after_a_cut_and_a_bystander_never_drives():
    xy = np.full((20, 3, 15, 2), np.nan)
    xy[:12, 0], xy[5:15, 1], xy[12:, 2] = wave()[:12], stand(metre=40), wave()[12:]
    np.testing.assert_allclose(make_dance(xy).find_joints(None), wave(), atol=1e-3)


def test_only_the_predicted_frames_drive_and_keep_their_speed():
    xy, frames = np.full((20, 1, 15, 2), np.nan), np.arange(10, 20, 3)
    xy[frames, 0] = wave()[frames]
    dance = make_dance(xy, fps=30.0, predicted_frames=frames)
    np.testing.assert_allclose(dance.find_joints(None), wave()[frames], atol=1e-3)
    assert dance.fps == 10
