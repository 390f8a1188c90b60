"""What ``predict --masks`` and ``--cutout`` write beside the landmarks."""

from dataclasses import dataclass
from pathlib import Path

from components.data.media.own_results import CUTOUT_SUFFIXES, MASKS_SUFFIX
from components.data.media.recording import Recording
from registry.findings import Finding
from registry.runtime.progress import write_line
from zoo.tracking.results.clips import save_cutout
from zoo.tracking.results.output_folder import OutputFolder
from zoo.tracking.results.png_folder import check_replaceable
from zoo.tracking.results.tracks import Tracks


@dataclass(frozen=True)
class MaskFiles:
    """The paths of one recording's masks and cut-out; None for what is not wanted."""

    masks: Path | None
    cutout: Path | None

    @classmethod
    def reserve(
        cls, folder: OutputFolder, name: str, recording: Recording, masks: bool, cutout: str | None
    ) -> MaskFiles:
        """Choose the paths before the work begins; see ``predict_to_files``.

        Raises:
            ValueError: one is an input, or the recording of a cut-out has been replaced.
            OSError: a folder has been edited, or the recording of a cut-out is gone.
        """
        if cutout and not recording.path.exists():
            raise FileNotFoundError(
                f"a cut-out needs '{recording.path}', which is gone. Leave out --cutout."
            )
        if cutout and recording.is_replaced:
            raise ValueError(
                f"a cut-out needs '{recording.path}' as it was prepared, but it has changed. Give "
                "the recording itself, or leave out --cutout."
            )
        if cutout and recording.reader is None:  # images may differ in size
            cutout = "png"
        masks_path = folder.reserve(name + MASKS_SUFFIX) if masks else None
        cutout_path = folder.reserve(name + CUTOUT_SUFFIXES[cutout]) if cutout else None
        if masks_path:
            check_replaceable(masks_path)
        if cutout_path and cutout == "png":
            check_replaceable(cutout_path)
        for suffix in (MASKS_SUFFIX, *CUTOUT_SUFFIXES.values()):
            path = folder.root / (name + suffix)
            if path.exists() and path not in (masks_path, cutout_path):
                message = "{path} is of an earlier call, and is left as it is."
                write_line(Finding("earlier_masks", message, "note", path=path))
        return cls(masks_path, cutout_path)

    def write(self, recording: Recording, tracks: Tracks) -> None:
        """Write them, and say who has drawn the masks."""
        if tracks.masks is None:
            return
        if self.masks:
            tracks.masks.save(self.masks)
        if self.cutout:
            save_cutout(recording, tracks, self.cutout)
        for path in filter(None, (self.masks, self.cutout)):
            message = "{path}: with the masks of {drawn_by}"
            write_line(Finding("masks", message, "info", path=path, drawn_by=tracks.masks.origin))
