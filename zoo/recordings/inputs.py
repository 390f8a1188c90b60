"""Open any input of ``predict`` as recordings."""

from __future__ import annotations

from pathlib import Path

from components.data.media.files import is_image, is_video, natural_sort_key
from components.data.media.own_results import without_own_results
from components.data.media.skipped_files import report_skipped
from components.data.media.transparency import warn_of_video_alpha
from components.data.store.reader import AUTOCROP_READERS, FrameStore, is_prepared
from registry.findings import Finding
from registry.framing import has_same_geometry, summarize
from registry.runtime.progress import write_line
from zoo.models.preprocess import Preprocess
from zoo.recordings.prepared import list_recordings
from zoo.recordings.recording import ImageRecording, Recording, VideoRecording, is_single_image


def expand_folder_of_videos(path: Path) -> list[Path]:
    """Return the videos in a folder that has no images and is no prepared set; else ``[path]``.

    Whatever else a folder of videos holds is named on stderr.
    """
    if not path.is_dir() or is_prepared(path):
        return [path]
    media = [file for file in path.iterdir() if is_image(file) or is_video(file)]
    files = without_own_results(sorted(media, key=natural_sort_key))
    videos = [] if any(map(is_image, files)) else files
    if videos:
        report_skipped(path, videos)
    return videos or [path]


def open_recordings(path: Path, preprocess: Preprocess, full_size: bool) -> list[Recording]:
    """Open a video, an image, a folder of images or a prepared set; only a set can hold several.

    Args:
        path: the input.
        preprocess: that of the model.
        full_size: whether the frames are for a detector. Then none is shrunk, and a set of small
            copies of whole frames stands for the recordings that it was made of.

    Raises:
        OSError: the input is none of these, or such a recording is gone.
    """
    if not is_prepared(path):
        if path.is_dir() or is_single_image(path):
            images = ImageRecording(path)
            images.background = preprocess.background_colour
            return [images]
        video = VideoRecording(path, None if full_size else preprocess)
        warn_of_video_alpha(path, preprocess.background_colour)
        return [video]
    # each frame is read once, so a cache would only take memory
    store = FrameStore(path, preprocess.image_size, cache=False)
    recordings = list_recordings(store)
    if not full_size or store.about["reader"] not in AUTOCROP_READERS or store.crop_scale:
        _check_framing(store, preprocess)
        return list(recordings)
    originals = [recording.path for recording in recordings]
    for original in originals:
        if not original.exists():
            raise FileNotFoundError(
                f"'{path}' holds only small copies of '{original}', which is gone. Give the "
                "recording itself."
            )
    return [each for file in originals for each in open_recordings(file, preprocess, full_size)]


def _check_framing(store: FrameStore, preprocess: Preprocess) -> None:
    """Warn if a set holds whole frames that were not made as the model's training frames."""
    stored, learned = store.describe_fit(), preprocess.to_record()
    if store.has_whole_frames and not has_same_geometry(stored, learned):
        message = (
            "the frames of '{root}' are {stored}, but the model's training frames were {learned}. "
            "Give the recording itself."
        )
        finding = Finding(
            "other_framing",
            message,
            root=store.root,
            stored=summarize(stored),
            learned=summarize(learned),
        )
        write_line(finding)
