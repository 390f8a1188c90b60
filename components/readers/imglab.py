"""dlib's imglab: objects in photographs, each cropped."""

from __future__ import annotations

from collections.abc import Iterator

from components.data.formats.detect_format import read_labels
from components.data.sources.instance_crops import instance_clips, locate_images
from registry.raw import About, RawClip
from registry.roles import READERS


@READERS.register_module("readers/imglab")
class Imglab:
    """One frame per object, in squares around its keypoints; every tenth image is for testing.

    Without the images, the set holds only poses and can serve as the prior of another set.

    Args:
        raw: the XML file of imglab.
        images: folder with the images; if None, they are looked for near the file.
        scale: side of the squares, as a multiple of the longer side of the keypoints' box.

    Attributes:
        notes: warnings about missing images, and what was corrected in the labels.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is of another format.
    """

    about = About(
        title="imglab (dlib)",
        origin="github.com/davisking/dlib, tools/imglab",
        licence="that of the images",
        layout="an XML file whose boxes have parts, and its images",
    )
    flip_pairs = ()

    def __init__(self, *, raw: str, images: str | None = None, scale: float = 1.5) -> None:
        self.labels, self.folder, self.notes = locate_images(read_labels(raw), raw, images)
        self.scale = scale
        self.keypoint_names, self.edges = self.labels.names, self.labels.edges

    def clips(self) -> Iterator[RawClip]:
        """Yield ``train/0``, ``test/0`` ..., at most 500 objects each."""
        yield from instance_clips(self.labels, self.folder, self.scale)
