"""The frame rate and the times of a result."""

from pathlib import Path

from components.data.media.recording import Recording
from registry.findings import Finding
from registry.runtime.progress import write_line
from registry.type_aliases import Array

TIMESTAMP_RESOLUTION_S = 1e-3  # of the coarsest common container, Matroska


def find_times(
    recording: Recording, num_frames: int, fps: float | None
) -> tuple[float | None, Array | None]:
    """Return the frame rate and the times (T,) in seconds, once a recording's clips are merged.

    Args:
        recording: whose frames have been read.
        num_frames: T.
        fps: the user's rate, for a recording without timestamps. A line on stderr says if it is
            ignored.
    """
    if (times := recording.timestamps()) is not None:
        times = times[:num_frames]
        if fps is not None:
            reason = "--fps is ignored, since it has its own timestamps."
            report_ignored(recording.path, "--fps", reason)
        return _frame_rate(times, recording.stated_fps), times
    if fps is None:
        return None, None
    if (indices := recording.frame_indices(num_frames)) is None:
        reason = "--fps is ignored, since the folder's frames are gone."
        report_ignored(recording.path, "--fps", reason)
        return None, None
    return fps, indices[:num_frames] / fps


def report_ignored(path: Path, option: str, reason: str) -> None:
    """Say that an option has no effect on a recording; ``reason`` is the rest of the line."""
    write_line(Finding("ignored_option", "{name}: " + reason, "info", name=path, option=option))


def _frame_rate(times: Array, declared_fps: float | None) -> float | None:
    """Return the declared rate if the timestamps agree with it, else their mean rate."""
    duration = float(times[-1] - times[0])
    if declared_fps is not None:
        tolerance = min(TIMESTAMP_RESOLUTION_S, 0.5 / declared_fps)
        if abs(duration - (len(times) - 1) / declared_fps) <= tolerance:
            return declared_fps
    return float(f"{(len(times) - 1) / duration:.9g}") if duration > 0 else None
