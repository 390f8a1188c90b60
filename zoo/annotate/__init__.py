"""The page on which a person places keypoints on frames, and its server side."""

from zoo.annotate.project import PREVIEW_SIZE_PX
from zoo.annotate.session import (
    MAX_TRACKING_FRAMES,
    PAGE,
    PREFER_TRACKING_FRAMES,
    AnnotationSession,
    PagePoints,
)

__all__ = [
    "MAX_TRACKING_FRAMES",
    "PAGE",
    "PREFER_TRACKING_FRAMES",
    "PREVIEW_SIZE_PX",
    "AnnotationSession",
    "PagePoints",
]
