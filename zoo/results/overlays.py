"""Draw predicted landmarks on the video or the images that they were found in."""

from __future__ import annotations

from pathlib import Path

import numpy as np

from components.visualization.images import write_png
from components.visualization.landmarks import draw_landmarks
from registry.runtime.progress import track_progress
from zoo.recordings.recording import Recording
from zoo.results.clips import save_overlay
from zoo.results.drawing import draw_tracks, marker_reference_size
from zoo.results.output_folder import OutputFolder
from zoo.results.png_folder import unique_stems
from zoo.results.tracks import Tracks


def write_overlays(
    recording: Recording, tracks: Tracks, folder: OutputFolder, name: str
) -> tuple[Path, ...]:
    """Write ``NAME_landmarks.mp4``, or a PNG per image; none of a gone or replaced recording."""
    if recording.is_replaced:
        return ()
    if recording.reader is not None:
        path = folder.reserve(f"{name}_landmarks.mp4")
        recording.reader.skip_color_if_gray()
        return (save_overlay(recording, tracks, path, strict=False),)
    size, paths, stems = marker_reference_size(tracks), [], unique_stems(recording.images)
    indices = np.arange(len(recording.images))[tracks.predicted].tolist() if stems else []
    for t in track_progress(indices, len(indices), "drawing"):
        if not (file := recording.images[t]).is_file():
            continue
        if recording.is_images and tracks.xy.shape[1] == 1 and tracks.regions is None:
            scores = None if tracks.scores is None else tracks.scores[t, 0]
            image = draw_landmarks(
                recording.read_image(t), tracks.xy[t, 0], tracks.edges, scores=scores
            )
        else:
            image = draw_tracks(recording.read_image(t), tracks, t, size, trail=0)
        stem = name if file == recording.path else f"{name}_landmarks/{stems[t]}"
        paths.append(folder.reserve(f"{stem}_landmarks.png"))
        write_png(paths[-1], image)
    return tuple(paths)
