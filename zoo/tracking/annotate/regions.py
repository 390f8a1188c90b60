"""The server side of the page on which regions and zones are drawn on a recording."""

from datetime import timedelta
from pathlib import Path
from typing import Any

from components.data.formats.regions import (
    MAX_OVERLAP,
    MIN_SIDE,
    Regions,
    parse_regions,
    read_regions,
    write_regions,
)
from components.data.media.files import check_exists
from components.data.media.recording import Recording
from components.data.store.reader import is_prepared
from registry.data.loader import evenly_spaced
from registry.io.folders import claim_file, sha256
from zoo.tracking.annotate.serving import SerialSession, encode_jpeg

PAGE = Path(__file__).with_suffix(".html")
NUM_FRAMES = 8  # from all over the recording, which show whether the camera has moved


class RegionSession(SerialSession):
    """Shows some frames of a recording, and saves each change of the regions to their file.

    Args:
        recording: a video, an image or a folder of images.
        file: of the regions; it need not exist.

    Attributes:
        regions: as they were last read or saved; None if there are none.

    Raises:
        OSError: the recording cannot be read.
        ValueError: it is a prepared set, or the file holds no regions of frames of its size.
    """

    def __init__(self, recording: str | Path, file: str | Path) -> None:
        self._path, self.file = Path(recording), Path(file)
        check_exists(self._path)
        if is_prepared(self._path):
            raise ValueError(f"regions are drawn on a recording. Give a video, not '{recording}'.")
        if self.file.is_dir():
            raise IsADirectoryError(f"--regions '{file}' is a folder. Give a file, as rig.yaml.")
        if self.file.suffix.lower() not in (".yaml", ".yml", ".txt", ""):
            raise ValueError(f"--regions '{file}' must end in .yaml, the format that it gets.")
        source = Recording(self._path)
        if not (images := [frame.image for frame in source.sample(NUM_FRAMES)]):
            raise OSError(f"no frame of '{recording}' can be read. Give another recording.")
        self._size = images[0].shape[1], images[0].shape[0]
        numbers = evenly_spaced(source.expected_length or len(images), len(images))
        shown = [pair for pair in zip(numbers, images) if pair[1].shape == images[0].shape]
        self._images = [encode_jpeg(image) for _, image in shown]
        self._captions = [_describe_frame(number, source.stated_fps) for number, _ in shown]
        self.regions: Regions | None = None
        super().__init__()
        self._load()

    def _answer(self, path: str, body: Any) -> Any:
        match path.split("/")[1:], body:
            case ["state"], None:
                revision = self._get_revision()
                self._load()
                content = self.regions.to_dict() if self.regions else {}
                return {
                    "file": str(self.file),
                    "size": self._size,
                    "frames": len(self._images),
                    "captions": self._captions,
                    "regions": content.get("regions", []),
                    "zones": content.get("zones", []),
                    "revision": revision,
                    "min_side": MIN_SIDE,
                    "max_overlap": MAX_OVERLAP,
                }
            case ["image", index], None if index.isdecimal():
                return self._images[int(index)]
            case ["regions"], {"revision": str(revision), "regions": list(regions)}:
                return {"revision": self._save(regions, body.get("zones", []), revision)}
        raise LookupError(path)

    def _get_revision(self) -> str:
        return sha256(self.file) if self.file.is_file() else ""

    def _load(self) -> None:
        is_new = not self.file.exists() or not self.file.stat().st_size
        self.regions = None if is_new else read_regions(self.file)
        if self.regions is not None:
            self.regions.check_size(self._size, self._path)

    def _save(self, entries: list[Any], zones: list[Any], revision: str) -> str:
        """Replace the file that the page has seen, or remove it with its last shape."""
        content = {"width": self._size[0], "height": self._size[1], "regions": entries}
        regions = parse_regions({**content, "zones": zones}) if entries or zones else None
        with claim_file(self.file, inputs=[self._path], wait=True):
            if revision != self._get_revision():
                raise ValueError(f"'{self.file}' was changed elsewhere. Reload this page.")
            if regions is None:
                self.file.unlink(missing_ok=True)
            else:
                write_regions(self.file, regions)
            self.regions = regions
            return self._get_revision()


def _describe_frame(number: int, fps: float | None) -> str:
    """Return where a sampled frame lies; seeking lands only near the frame that was asked for."""
    time = f", at {timedelta(seconds=round(number / fps))}" if fps else ""
    return f"near frame {number}{time}"
