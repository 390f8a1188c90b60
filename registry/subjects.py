"""What a subject finder is told, and what it returns. Importing this module does not load torch.

A box is (left, top, width, height) in pixels of a recording's frames, as they are displayed. The
pixel at the top left covers the box (0, 0, 1, 1).
"""

import math
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

import numpy as np

from registry.findings import Finding
from registry.type_aliases import Array

Box = tuple[float, float, float, float]

PROMPT_FORMS = "X,Y or LEFT,TOP,WIDTH,HEIGHT in pixels, with @FRAME for another frame than 0"
UNKNOWN = "object"  # the class of a subject that no detector has named
GIVEN_MASKS = "given masks"  # the supervision of the user's own files
OTHER_FACES = "has_other_faces"  # key of a (B,) bool tensor in ``Landmarks.extra``
NO_MASK = -1  # in all pixels of the training mask of a frame that has none

# The finders by the names that prepared sets and packages record.
TRACKED_FINDER = "detectors/tracked"  # for short recordings
STUDENT_FINDER = "detectors/student"  # the default, which passes short recordings to TRACKED_FINDER
LABEL_FREE_FINDER = "detectors/auto"  # also that of a model which records none
MOTION_FINDER = "detectors/motion"
FILE_FINDER = "detectors/mask_files"
POINTING_HINT = (
    "To choose the subject, add --subject X,Y: a pixel on it in the first frame, or X,Y@FRAME."
)
PREPARE_AGAIN_HINT = "To give --subject, prepare the recording again with another --out."


@dataclass(frozen=True, slots=True)
class Prompt:
    """A point or a box with which the user marks the subject in one frame.

    Attributes:
        box: around the subject; a point on it has no width and no height.
        frame: counted from 0.
    """

    box: Box
    frame: int = 0

    @classmethod
    def parse(cls, text: str) -> Prompt:
        """Read ``X,Y[@FRAME]`` or ``LEFT,TOP,WIDTH,HEIGHT[@FRAME]``.

        Raises:
            ValueError: the text has another form.

        Example:
            >>> Prompt.parse("320,180@12")
            Prompt(box=(320.0, 180.0, 0.0, 0.0), frame=12)
        """
        place, at, frame = (part.strip() for part in text.partition("@"))
        try:
            values = [float(value) for value in place.strip("()[]").split(",")]
        except ValueError:
            values = []
        is_valid = len(values) in (2, 4) and all(map(math.isfinite, values))
        if not is_valid or (at and not frame.isdecimal()):
            raise ValueError(f"the subject {text!r} is no point and no box. Give {PROMPT_FORMS}.")
        for side, length in zip(("width", "height"), values[2:]):
            if length <= 0:
                raise ValueError(
                    f"the box {text!r} has a {side} of {length:g}. Give {PROMPT_FORMS}."
                )
        left, top, width, height = [*values, 0.0, 0.0][:4]
        return cls((left, top, width, height), int(frame or 0))

    @property
    def is_point(self) -> bool:
        """Whether it has no extent."""
        return not self.box[2]

    @property
    def center(self) -> tuple[float, float]:
        """The point, or the middle of the box, as (x, y)."""
        left, top, width, height = self.box
        return left + width / 2, top + height / 2


class Candidate(NamedTuple):
    """A subject that the user can choose by its number.

    Attributes:
        number: the rank in its shot, from 1 for the most prominent; 0 for a subject that was chosen
            only by class or by position.
        label: the predicted class, such as "dog".
        frame, box: where it was seen.
    """

    number: int
    label: str
    frame: int
    box: Box


class Mask:
    """The pixels of one frame that show a subject. It is kept compressed.

    Args:
        pixels: (h, w), true on the subject.
        window: the box of the frame that ``pixels`` covers; by default (0, 0, w, h). Everything
            outside is background.
    """

    __slots__ = ("_bits", "_shape", "window")

    def __init__(self, pixels: Array, window: Box | None = None) -> None:
        pixels = np.asarray(pixels, bool)
        if pixels.ndim != 2:
            raise ValueError(f"the pixels of a mask must be (h, w), not {pixels.shape}.")
        self._shape = pixels.shape
        self._bits = zlib.compress(np.packbits(pixels).tobytes())
        self.window: Box = (0, 0, pixels.shape[1], pixels.shape[0]) if window is None else window

    @property
    def pixels(self) -> Array:
        """The pixels (h, w) bool."""
        bits = np.frombuffer(zlib.decompress(self._bits), np.uint8)
        return np.unpackbits(bits, count=math.prod(self._shape)).reshape(self._shape) > 0

    @property
    def box(self) -> Box:
        """The subject's tight bounding box; the window if the mask is empty."""
        rows, columns = (np.flatnonzero(self.pixels.any(axis=axis)) for axis in (1, 0))
        if not len(rows):
            return self.window
        scale = np.divide(self.window[2:], self._shape[::-1])
        start, stop = np.array([columns[0], rows[0]]), np.array([columns[-1], rows[-1]]) + 1
        return tuple(np.append(self.window[:2] + scale * start, scale * (stop - start)).tolist())

    @property
    def area(self) -> float:
        """The subject's area, in pixels of the frame."""
        return float(self.pixels.mean() * self.window[2] * self.window[3])


@dataclass(frozen=True, slots=True, eq=False, kw_only=True)
class SubjectTrack:
    """One subject in T consecutive frames.

    Attributes:
        start: the number of the first frame.
        boxes: (T, 4) close around the subject; NaN in frames where it is briefly lost.
        masks: one for each frame, None where there is none; empty if the finder draws no masks.
        crops: (T, 4) the squares that are cut out. If a finder leaves them out, they follow the
            boxes smoothly.
        erase_others: a function that takes the T frames, and yields them without the other
            subjects. Another process may call it, so it must be picklable.
        subject: the subject's number, from 1, shared by all its tracks; 0 if unknown.
        candidate: the candidate that the track follows, if the finder predicts classes.
        unsure: the stretches in which the finder doubts its masks, as ranges of its T frames.
    """

    start: int
    boxes: Array
    masks: Sequence[Mask | None] = ()
    crops: Array | None = None
    erase_others: Callable[[Iterable[Any]], Iterator[Any]] | None = None
    subject: int = 0
    candidate: Candidate | None = None
    unsure: Sequence[range] = ()

    @property
    def frames(self) -> range:
        """The numbers of its frames."""
        return range(self.start, self.start + len(self.boxes))

    @property
    def label(self) -> str:
        """The class of its subject, such as "dog"; "object" if that is unknown."""
        return self.candidate.label if self.candidate else UNKNOWN


@dataclass(frozen=True, slots=True, eq=False, kw_only=True)
class Subjects:
    """The subjects of a recording.

    Attributes:
        tracks: the subjects' tracks; empty if the whole frames are to be used.
        notes: sentences for the user, which begin in lower case.
        doubt: why the finder is unsure that it has the right subject; empty if it is sure.
        has_rough_masks: the masks show only what moves, with its shadow. They are drawn and
            compared with landmarks, but no loss learns from them.
        fills_image: there are no tracks because the subject is as large as the frames.
        scene: the static background (h, w, 3) uint8 of the whole frame, at any resolution.
        locate: returns the box of the subject in another picture of the same scene, or None. If
            ``locate`` is None, the finder is run on that picture as a recording of one frame.
        finder: the registered name of the finder that did the work, if the called finder delegated
            it.
        candidates: the subjects among which the finder has chosen, whether taken or not.
        supervision: the labels, or the models trained on labels, that the masks come from.
        choice: the user's selection by number or position, as text.
    """

    tracks: Sequence[SubjectTrack] = ()
    notes: Sequence[str] = ()
    doubt: str = ""
    has_rough_masks: bool = False
    fills_image: bool = False
    scene: Array | None = None
    locate: Callable[[Array], Box | None] | None = None
    finder: str = ""
    candidates: Sequence[Candidate] = ()
    supervision: str = ""
    choice: str = ""


@dataclass(frozen=True, slots=True, eq=False, kw_only=True)
class Camera:
    """What the camera does in a recording.

    Attributes:
        moves: whether the camera pans, zooms or shakes.
        shift: the background's displacement, as a fraction of the frame's width.
        cuts: the frames with which a new shot begins.
        takes_photographs: whether the frames have nothing to do with each other.
    """

    moves: bool = False
    shift: float = 0.0
    cuts: Sequence[int] = ()
    takes_photographs: bool = False

    @property
    def is_static(self) -> bool:
        """Whether all frames have the same background."""
        return not (self.moves or self.cuts or self.takes_photographs)


def describe_supervision(sources: Sequence[str]) -> list[Finding]:
    """Return a finding if crops and masks depend on labels; see ``Subjects.supervision``."""
    message = "crops and masks depend on labels, through {sources}."
    if GIVEN_MASKS not in sources:
        message += (
            " To do without labels, use `keypoint-zoo prepare video --finder auto`, or "
            "`zoo.prepare` with finder='auto'."
        )
    names = ", ".join(sources)
    return [Finding("supervised_masks", message, "info", sources=names)] if sources else []


def has_training_masks(finding: Mapping[str, Any]) -> bool:
    """Return whether a stored clip has masks to learn from; motion masks lack the resting parts."""
    return not finding.get("rough_masks", True)
