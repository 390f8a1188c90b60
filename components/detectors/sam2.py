"""The finder on features, with outlines that SAM 2 draws."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from importlib.util import find_spec
from typing import Any

from components.data.subjects.footage import Footage
from components.detectors.features import DINOV2_SMALL, Features
from registry.errors import ConfigError
from registry.roles import DETECTORS
from registry.subjects import Subjects
from registry.type_aliases import Array

SAM2_TINY = "hf:facebook/sam2.1-hiera-tiny@de431c4043854a71d8101e17995dfe596bf101a5"
MIN_AGREEMENT = 0.5  # IoU with the outline by colours, below which SAM 2 has drawn something else


@DETECTORS.register_module("detectors/sam2")
class Sam2(Features):
    """Finds the subject as ``detectors/features`` does; SAM 2 then draws it in each keyframe.

    This is slower, and meant for sharper masks. SAM 2 has learned from labelled masks, so a model
    that learns from its outlines depends on labels too.
    It needs the extra ``sam``, and downloads
    SAM 2.1 once (156 MB, Apache-2.0).

    Args:
        name, weights, layers, interval: as for ``detectors/features``.
        segmenter: ``hf:OWNER/REPO[@REVISION]`` or a folder, of a SAM 2 in transformers' format.

    Raises:
        ConfigError: transformers is not installed.

    Shapes:
        frames (H, W, 3) uint8 RGB -> Subjects
    Source: none
    """

    def __init__(
        self,
        *,
        name: str = "vit_small_patch14_dinov2",
        weights: str = DINOV2_SMALL,
        layers: Sequence[int] = (8, 11),
        interval: float = 0.125,
        segmenter: str = SAM2_TINY,
    ) -> None:
        super().__init__(name=name, weights=weights, layers=layers, interval=interval)
        if find_spec("transformers") is None:
            raise ConfigError("SAM 2 needs the extra 'sam'. Run pip install -e '.[sam]'.")
        self.segmenter = segmenter

    def find(self, footage: Footage) -> Subjects:
        """Return the subject.

        Raises:
            ConfigError: any weights are not cached, and cannot be downloaded.
        """
        _ = self._segmenter  # a failed download is reported before the long search
        return super().find(footage)

    def redraw(self, image: Array, scores: Array) -> Array:
        """Return the one of SAM 2's masks that agrees best with the outline by colours."""
        mask, agreement = self._segmenter.redraw(image, by_colours := super().redraw(image, scores))
        return mask if agreement >= MIN_AGREEMENT else by_colours

    @cached_property
    def _segmenter(self) -> Any:
        from components.layers.pretrained.segmenter import Segmenter  # this imports torch

        return Segmenter(self.segmenter)
