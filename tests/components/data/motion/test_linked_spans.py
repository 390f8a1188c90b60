"""Spans of frames that overlap share their optical flow."""

from unittest.mock import Mock

import numpy as np
import torch

from components.data.motion import point_tracker
from tests.support.tiny import biped


def test_spans_are_linked_as_their_frames_are_and_no_flow_is_estimated_twice(monkeypatch):
    monkeypatch.setattr(point_tracker, "FLOW_SIZE", 64)
    noise = np.random.default_rng(0).integers(256, size=(8, 8, 3), dtype=np.uint8)
    frames = [*(biped.image(t, 96) for t in range(5)), noise.repeat(12, 0).repeat(12, 1)]
    spans = [range(start, start + 3) for start in range(4)]
    expected = [point_tracker.link_frames([frames[t] for t in span]) for span in spans]
    assert [each is None for each in expected] == [False, False, False, True]

    monkeypatch.setattr(point_tracker, "dis_flow", flow := Mock(wraps=point_tracker.dis_flow))
    found = list(point_tracker.link_spans(frames.__getitem__, spans))
    torch.testing.assert_close(found, expected, rtol=0, atol=0)
    assert flow.call_count == 2 * 4
