"""The subject finder without labels: by motion before a static camera, or else by features."""

from typing import Any

from components.data.media.recording import Recording
from registry.protocols import SubjectFinder
from registry.roles import DETECTORS
from registry.subjects import Subjects
from zoo.tracking.finders.subjects.routing import route
from zoo.tracking.parts.detectors.features import Features
from zoo.tracking.parts.detectors.motion import Motion


@DETECTORS.register_module("detectors/auto")
class Auto:
    """Chooses between two finders, by what the camera does.

    ``moving`` is used if the camera moves, after a cut, for photographs, if the user gives a
    prompt, and if ``static`` finds no motion or is unsure. ``static`` also handles frames of under
    100 pixels.

    Args:
        static: for a static camera; ``detectors/motion`` by default.
        moving: for everything else; ``detectors/features`` by default.

    Shapes:
        frames (H, W, 3) uint8 RGB -> Subjects
    Source: none
    """

    fetches_weights = True
    follows_prompt = True

    def __init__(
        self, *, static: SubjectFinder | None = None, moving: SubjectFinder | None = None
    ) -> None:
        self.static: Any = static or Motion()
        self.moving: Any = moving or Features()
        self.candidates = self.moving, self.static

    def find(self, recording: Recording) -> Subjects:
        """Return the subjects of the finder that suits the recording.

        Raises:
            ConfigError: the finder that suits it has weights, which cannot be downloaded.
            ValueError: the user has pointed, and the images have different sizes.
        """
        return route(recording, self.static, self.moving)
