"""The joints that stored poses give to an animation."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import torch

from components.data.media.recording import Recording
from registry.contract import Landmarks
from tests.support.stick_figures import stand, wave
from zoo.drawing import people
from zoo.drawing.people import Dance
from zoo.tracking.people.anatomy import JOINTS
from zoo.tracking.results.tracks import Tracks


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


def test_each_shot_is_retargeted_by_itself(monkeypatch):
    clips = []

    def retarget_clip(pose, clip, absolute):
        clips.append(clip)
        return Landmarks(xy=torch.tensor(clip.xy), score=torch.ones(len(clip.xy), 15))

    monkeypatch.setattr(people, "retarget_clip", retarget_clip)
    monkeypatch.setattr(people, "to_known_pixels", lambda pose: wave()[:1])
    rooms = np.random.default_rng(0).integers(0, 256, (2, 12, 16, 3), np.uint8)
    frames = list(rooms.repeat((12, 8), axis=0).repeat(8, axis=1).repeat(8, axis=2))
    dance = replace(make_dance(wave()[:, None]), clip=Recording.of_images(frames))
    poses = people.retarget_dance(dance, SimpleNamespace(region=frames[0]), None, None, False, 14)
    assert [(len(clip.xy), clip.home_frame) for clip in clips] == [(12, None), (8, 2)]
    np.testing.assert_allclose(poses.xy, wave(), atol=1e-3)


def test_only_the_predicted_frames_drive_and_keep_their_speed():
    xy, frames = np.full((20, 1, 15, 2), np.nan), np.arange(10, 20, 3)
    xy[frames, 0] = wave()[frames]
    dance = make_dance(xy, fps=30.0, predicted_frames=frames)
    np.testing.assert_allclose(dance.find_joints(None), wave()[frames], atol=1e-3)
    assert dance.fps == 10
