"""How a model's subjects are cut out of a recording: as those of its training set were."""

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from components.data.formats.regions import Regions
from components.data.media.recording import Recording
from components.data.media.resize import DEFAULT_CROP_SCALE
from registry.build import build
from registry.errors import OptionError
from registry.image_size import ImageSize, as_pair
from registry.runtime.device import use_device
from registry.runtime.progress import write_line
from registry.subject_selection import Selection, divide_selection
from registry.subjects import LABEL_FREE_FINDER, MOTION_FINDER
from zoo.models.model import Model
from zoo.tracking.finders.subjects.find import finder_config
from zoo.tracking.parts.readers.video import Video


def has_learned_crops(model: Model) -> bool:
    """Return whether a model was trained on the crops of a subject finder."""
    return bool(model.crop_scale or (model.preprocess and model.preprocess.crop_size))


@dataclass
class Cropping:
    """A subject finder with its settings. Predictions and drawings both take their crops from it.

    Attributes:
        finder: its config; None for ``detectors/auto``, or in regions for ``detectors/motion``.
        subject: what it is told, as for ``readers/video``.
        regions: in each of which it looks by itself.
        scale: side of a crop in lengths of its subject.
        size: side in pixels at which a crop is compressed.
        image_size: the model's, to which a crop is then stretched.
        device: of the finder's networks.
        is_learned: whether the model has learned from such crops.
        is_implied: whether that is the only reason to crop.
    """

    finder: Mapping[str, Any] | None
    subject: str | None
    regions: Regions | None
    scale: float
    size: int
    image_size: ImageSize
    device: str
    is_learned: bool = False
    is_implied: bool = False
    _selections: dict[Path, Selection] = field(default_factory=dict)
    _readers: dict[bool, Video] = field(default_factory=dict)

    @classmethod
    def of_model(
        cls,
        model: Model,
        finder: str | Mapping[str, Any] | None = None,
        subject: str | None = None,
        regions: Regions | None = None,
    ) -> Cropping:
        """Return that of a model's training set, unless the user has chosen otherwise."""
        preprocess = model.preprocess
        assert preprocess is not None
        chosen = preprocess.choose_finder(finder, subject)
        return cls(
            chosen and finder_config(chosen),
            preprocess.choose_subject(subject) if regions is None else subject,
            regions,
            model.crop_scale or DEFAULT_CROP_SCALE,
            preprocess.crop_size or max(as_pair(preprocess.image_size)),
            preprocess.image_size,
            str(next(model.parameters()).device),
            is_learned=has_learned_crops(model),
        )

    def is_crop(self, recording: Recording) -> bool:
        """Return whether a recording's frames are crops already: squares of at most `size`."""
        sizes = [recording.size] if recording.size else [f.image.shape for f in recording.sample(2)]
        return all(size[0] == size[1] <= self.size for size in sizes)

    def divide_subject(self, paths: Sequence[Path]) -> None:
        """Note what `subject` says of each of these recordings, which it may name.

        Raises:
            OptionError: it cannot be read.
        """
        try:
            self._selections = dict(zip(paths, divide_selection(self.subject, paths)))
        except ValueError as error:
            raise OptionError(str(error)) from error

    def select(self, recording: Recording) -> Selection:
        """Return what `subject` says of a recording."""
        if recording.path not in self._selections:
            self.divide_subject([recording.path])
        return self._selections[recording.path]

    def choose_finder(self, recording: Recording) -> Mapping[str, Any] | None:
        """Return `finder`, unless it needs motion and the recording is one picture."""
        needs_motion = (self.finder or {}).get("type") == MOTION_FINDER
        return None if needs_motion and recording.is_single_image else self.finder

    def describe(self, recording: Recording) -> dict[str, Any]:
        """Return those arguments of ``readers/video`` for a recording that are not the default."""
        options = {
            "crop_scale": self.scale,
            "regions": self.regions and self.regions.to_dict(),
            "finder": self.choose_finder(recording),
            "subject": self.subject,
        }
        return {key: value for key, value in options.items() if value is not None}

    def describe_origin(self, recording: Recording) -> dict[str, Any]:
        """Return the reader and the options that the prepared set of a recording records."""
        options = {"raw": str(recording.path.absolute()), **self.describe(recording)}
        return {"reader": "video", "options": options}

    @contextlib.contextmanager
    def open_reader(self, recording: Recording) -> Iterator[Video]:
        """Provide the reader that searches a recording on `device`, and then print its notes.

        All recordings share the finder's networks.
        """
        options = self.describe(recording)
        if (key := "finder" in options) not in self._readers:
            node = {"type": "readers/video", **options, "raw": (), "subject": None}
            self._readers[key] = build(node, "readers/video", "readers")
            self._readers[key].default_finder = LABEL_FREE_FINDER
        reader = self._readers[key]
        reader.take(recording, self.select(recording), self.subject is not None)
        with use_device(self.device):
            yield reader
        for note in reader.notes:
            write_line(note)
