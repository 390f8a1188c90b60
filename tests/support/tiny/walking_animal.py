"""A prepared set of one animal that walks, and labels for it as the page would send them."""

from types import SimpleNamespace
from unittest.mock import patch

from components.data.media.video_writer import write_video
from tests.support.tiny.recordings import animal, floor, walk
from zoo.cli import main
from zoo.tracking.annotate.session import AnnotationSession
from zoo.tracking.parts.detectors.tracked import Tracked

NAMES = ("body", "tail")


def truth(t):
    """Pixels of the middle of the body and the end of the tail."""
    x, y = walk(t)
    return [[round(x), round(y)], [round(x) + 48, round(y)]]


def page_points(session, clip, t):
    """The true points of a frame as the page sends them: shares of the crop's sides."""
    left, top, width, height = session.data.window(clip, t)
    return [[(x + 0.5 - left) / width, (y + 0.5 - top) / height] for x, y in truth(t)]


def annotated(data, frames=8):
    session = AnnotationSession(data, NAMES, frames)
    for clip, t in session.proposed:
        session.set_instances(clip, t, [page_points(session, clip, t)])
    return session


def prepare_walk(folder):
    """Return a set of 60 frames, cropped to the animal, without points; clip.mp4 is beside it."""
    scene = floor()
    write_video(folder / "clip.mp4", [animal(scene, *walk(t)) for t in range(60)], 25)
    args = ["prepare", "video", str(folder / "clip.mp4"), "--out", str(folder / "set")]
    # DETR takes seconds to say that it does not know this animal.
    with patch.object(Tracked, "_detector", SimpleNamespace(detect=lambda *_: [])):
        assert main([*args, "--workers", "0"]) == 0
    return folder / "set"
