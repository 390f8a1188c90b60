"""COCO keypoints: people or animals in photographs, each cropped."""

from collections.abc import Iterator

from components.data.formats.detect_format import find_export, read_labels
from components.data.sources.instance_crops import instance_clips, locate_images
from registry.raw import About, RawClip
from registry.roles import READERS


@READERS.register_module("readers/coco")
class COCO:
    """One square crop around the keypoints of each object; every tenth image is for testing.

    Without the images, the set holds only poses and can serve as the prior of another set.

    Args:
        raw: a COCO file of keypoints, CVAT's XML, Label Studio's JSON, or the folder of an export.
        images: folder with the images; if None, they are looked for near the file.
        scale: side of the square crop, as a multiple of the longer side of the keypoints' bounding
            box.

    Attributes:
        notes: warnings about missing images, and what was corrected in the labels.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is of another format.
    """

    about = About(
        title="COCO keypoints",
        origin="cocodataset.org, or any program that writes this format",
        licence="that of the images",
        layout="a COCO file of keypoints, or an export of CVAT, Label Studio or imglab, "
        "and its images",
    )
    flip_pairs = ()

    def __init__(self, *, raw: str, images: str | None = None, scale: float = 1.5) -> None:
        file = find_export(raw)
        self.scale = scale
        self.labels, self.folder, self.notes = locate_images(read_labels(file), file, images)
        self.keypoint_names = self.labels.names
        self.edges = self.labels.edges

    def clips(self) -> Iterator[RawClip]:
        """Yield ``train/0``, ``test/0`` ..., at most 500 objects each."""
        yield from instance_clips(self.labels, self.folder, self.scale)
