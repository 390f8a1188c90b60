"""YOLO pose datasets of Ultralytics, Roboflow, CVAT and Label Studio: each instance is cropped."""

from collections.abc import Iterator
from dataclasses import replace

from components.data.formats.detect_format import hide_stand_ins
from components.data.formats.yolo import read_yolo_dataset
from components.data.sources.instance_crops import instance_clips
from components.data.sources.label_corrections import correct_labels
from registry.raw import About, RawClip
from registry.roles import READERS


@READERS.register_module("readers/yolo")
class YOLO:
    """One square crop around the keypoints of each instance; splits as in the YAML file.

    Args:
        raw: the data.yaml of a YOLO pose dataset, or its folder.
        scale: side of the square crop, as a multiple of the longer side of the keypoints' bounding
            box.

    Attributes:
        notes: the number of images that were skipped for lack of labels, and corrections made to
            the labels.

    Raises:
        FileNotFoundError: the YAML file or the training images do not exist.
        ValueError: the YAML file or a label is invalid.
    """

    about = About(
        title="YOLO pose",
        origin="docs.ultralytics.com/datasets/pose, or an export of Roboflow, CVAT or Label Studio",
        licence="that of the images",
        layout="data.yaml with kpt_shape, and the folders images and labels",
    )
    edges = ()

    def __init__(self, *, raw: str, scale: float = 1.5) -> None:
        self.dataset = read_yolo_dataset(raw)
        self.scale = scale
        self.keypoint_names = self.dataset.labels.names
        self.flip_pairs = self.dataset.flip_pairs
        self.labels, self.notes = correct_labels(hide_stand_ins(self.dataset.labels, raw), raw)
        if unlabelled := self.dataset.unlabelled:
            self.notes.append(
                f"images without labels are left out: {len(unlabelled)}, such as '{unlabelled[0]}'."
            )

    def clips(self) -> Iterator[RawClip]:
        """Yield ``train/0``, ``val/0``, ``test/0`` ..., at most 500 instances each."""
        for split in dict.fromkeys(self.dataset.splits):
            rows = [row for row, name in enumerate(self.dataset.splits) if name == split]
            subset = self.labels.select(rows)
            for number, clip in enumerate(instance_clips(subset, self.dataset.root, self.scale)):
                yield replace(clip, name=f"{split}/{number}", split=split)
