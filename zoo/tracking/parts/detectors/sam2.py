"""The finder on features, with outlines that SAM 2 draws."""

from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any

from components.data.media.recording import Recording
from registry.roles import DETECTORS
from registry.subjects import Subjects
from registry.type_aliases import Array
from zoo.tracking.parts.detectors.features import DINOV2_SMALL, Features

SAM2_TINY = "hf:facebook/sam2.1-hiera-tiny@de431c4043854a71d8101e17995dfe596bf101a5"
SIZE_STEP = 32  # pixels; the coarsest stride of SAM 2
MIN_AGREEMENT = 0.5  # IoU with the outline by colours, below which SAM 2 has drawn something else


@DETECTORS.register_module("detectors/sam2")
class Sam2:
    """Finds the subject as ``detectors/features`` does; SAM 2 then draws it in each keyframe.

    This is slower, and meant for sharper masks. SAM 2 has learned from labelled masks, so a model
    that learns from its outlines depends on labels too.
    It downloads SAM 2.1 once (156 MB, Apache-2.0).

    Args:
        name, weights, layers, interval: as for ``detectors/features``.
        segmenter: ``hf:OWNER/REPO[@REVISION]`` or a folder, of a SAM 2 in transformers' format.
        input_size: side of SAM 2's input, a multiple of 32; 1024 with CUDA, and otherwise 512.

    Shapes:
        frames (H, W, 3) uint8 RGB -> Subjects
    Source: none
    """

    fetches_weights = True
    follows_prompt = True

    def __init__(
        self,
        *,
        name: str = "vit_small_patch14_dinov2",
        weights: str = DINOV2_SMALL,
        layers: Sequence[int] = (8, 11),
        interval: float = 0.125,
        segmenter: str = SAM2_TINY,
        input_size: int | None = None,
    ) -> None:
        self._features = Features(name=name, weights=weights, layers=layers, interval=interval)
        self.input_size = check_input_size(input_size)
        self.segmenter = segmenter

    def find(self, recording: Recording) -> Subjects:
        """Return the subject.

        Raises:
            ConfigError: any weights are not cached, and cannot be downloaded.
        """
        _ = self._segmenter  # a failed download is reported before the long search
        return replace(self._features.find_outlined(recording, self._redraw), supervision="SAM 2")

    def _redraw(self, image: Array, scores: Array) -> Array:
        """Return the SAM 2 mask closest to the GrabCut mask; the latter if they disagree."""
        from zoo.tracking.finders.subjects.outlines import snap_to_colours  # this imports torch

        by_colours = snap_to_colours(image, scores)
        mask, agreement = self._segmenter.redraw(image, by_colours)
        return mask if agreement >= MIN_AGREEMENT else by_colours

    @cached_property
    def _segmenter(self) -> Any:
        from zoo.tracking.finders.networks.segmenter import Segmenter  # this imports torch

        return Segmenter(self.segmenter, self.input_size)


def check_input_size(size: int | None) -> int | None:
    """Return a side of SAM 2's input; raise ValueError if it cannot take that."""
    if size is not None and (size <= 0 or size % SIZE_STEP):
        raise ValueError(f"input_size={size} must be a positive multiple of {SIZE_STEP}.")
    return size
