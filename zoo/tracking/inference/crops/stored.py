"""Crops that the command keeps as a prepared set, so that it searches a recording only once."""

import contextlib
import hashlib
from pathlib import Path

from components.data.media.recording import Recording
from components.data.store.reader import STORE_FILE, FrameStore
from components.data.store.repeat import EDITED_LABELS_FILE
from components.data.store.writer import prepare
from registry.io.atomic import write_text
from registry.io.folders import claim_file
from registry.io.provenance import digest_files
from registry.runtime.progress import write_line
from zoo.tracking.inference.crops.cropping import Cropping

FINGERPRINT_FILE = "recordings.sha256"  # beside the crops: identifies the files they were made of


def store_crops(cropping: Cropping, recording: Recording, folder: Path) -> FrameStore:
    """Return the prepared set of a recording in a folder, which is made or renewed if necessary.

    Raises:
        OSError, ValueError: the recording cannot be cropped, or the set cannot be written.
        ConfigError: the folder holds the set of another recording.
    """
    origin = cropping.describe_origin(recording)
    with claim_file(folder):
        _discard_outdated(folder, recording, cropping)
        stored = {}
        with contextlib.suppress(OSError, ValueError):  # missing, or interrupted
            stored = FrameStore(folder).about["options"]
        if any(stored.get(key) != origin["options"][key] for key in ("raw", "crop_scale")):
            with cropping.open_reader(recording) as reader:
                prepare(reader, folder, origin=origin, image_size=cropping.size)
    # Each frame is read once, so a cache would only take memory.
    return FrameStore(folder, cropping.image_size, cache=False)


def _discard_outdated(folder: Path, recording: Recording, cropping: Cropping) -> None:
    """Delete the crops if their files or options have changed, and record the present state."""
    files = [str(file.absolute()) for file in recording.files]
    digest = None
    with contextlib.suppress(OSError):  # reading its frames reports that
        digest = digest_files(files)
    # The paths count too, because they name the clips and the frames.
    content = ascii([(files, digest)])
    content += " as displayed" * bool(recording.reader and recording.reader.is_mirrored_or_oblique)
    if recording.is_images and recording.background:  # the crops show it behind transparent pixels
        content += f" on {recording.background}"
    search = cropping.describe(recording)
    content += "".join(ascii(search[key]) for key in search if key != "crop_scale")
    prefix = f"{str(recording.path.absolute())!a} "
    fingerprint = prefix + hashlib.sha256(content.encode()).hexdigest()
    fingerprint_file = folder / FINGERPRINT_FILE
    if fingerprint_file.is_file() and (folder / STORE_FILE).is_file():
        stored = fingerprint_file.read_text(encoding="ascii", errors="replace")
        is_kept = stored == fingerprint or not stored.startswith(prefix)  # `prepare` refuses that
        if is_kept and not _is_superseded(folder, cropping):
            return
        write_line(
            f"{recording.path} has changed since it was cropped, or its model, regions, finder "
            "or subject have, so it is cropped again."
        )
        for file in folder.glob(f"{STORE_FILE}*"):  # with the journal of an interrupted write
            file.unlink()
    write_text(fingerprint_file, fingerprint)


def _is_superseded(folder: Path, cropping: Cropping) -> bool:
    """Return whether unlabelled crops were made for another model, or their recording has moved."""
    if (folder / EDITED_LABELS_FILE).exists():
        return False
    try:
        about = FrameStore(folder).about
    except OSError, ValueError:  # `prepare` goes on with an interrupted set
        return False
    options = about["options"]
    is_other = (options.get("crop_scale"), about["image_size"]) != (cropping.scale, cropping.size)
    return is_other or not Path(options["raw"]).exists()
