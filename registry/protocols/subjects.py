"""The protocol of the part that finds the subject of a recording."""

from __future__ import annotations

from abc import abstractmethod
from typing import TYPE_CHECKING, Any, ClassVar, Protocol

if TYPE_CHECKING:  # registering a dataset must not import NumPy
    from registry.subjects import Subjects


class SubjectFinder(Protocol):
    """Finds the subject for ``prepare video``, ``predict --crop`` and ``animate --crop``.

    It is among the detectors, and need not be an ``nn.Module``. Building it should be quick, so
    load any weights when they are first needed. With ``follows_selection = True``, it reads all of
    ``footage.selection`` itself; otherwise it is asked once for each subject that has a prompt.

    Attributes:
        fetches_weights: as for a network.
        follows_prompt: whether it reads ``footage.prompt``; otherwise a prompt is refused.
    """

    fetches_weights: ClassVar[bool] = False
    follows_prompt: ClassVar[bool] = False

    @abstractmethod
    def find(self, footage: Any) -> Subjects:
        """Return the subjects of a recording.

        Args:
            footage: a :class:`components.data.subjects.footage.Footage` of at least one frame.
                Each iteration over it yields the frames (H, W, 3) uint8 RGB.

        Raises:
            ValueError: the recording does not suit the finder; the message says why.
        """
