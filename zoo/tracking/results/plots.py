"""Show tracks with matplotlib, and in a notebook."""

import base64
import html
import io
import re
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

import numpy as np
from matplotlib.figure import Figure

from components.visualization.landmarks import MAX_NAMES, UNSURE_SCORE, make_palette
from registry.errors import did_you_mean
from zoo.tracking.results.masks import is_outdated
from zoo.tracking.results.source_frames import TracksLike, has_source, iter_images, open_source

MASK_COLOUR = (30, 150, 255, 90)  # RGBA
LIMB_COLOUR = "0.85"
MARKER_AREA = 18  # square points
NAMES_PER_COLUMN = 12
NUMBERED = re.compile(r"(kp|fg)?\d+")  # the name of a discovered landmark
PREVIEW_FRAMES = 3
PREVIEW_INCHES = 3.6  # of each
NO_IMAGE = " (give `source` to see its image)"


def plot_frame(
    tracks: TracksLike, frame: int | None, source: Any, ax: Any, names: bool | None
) -> Any:
    """See `Tracks.plot`."""
    t = _choose_frame(tracks, frame)
    ax = _plot_image(tracks, t, source, ax)
    if tracks.masks is not None and not is_outdated(tracks.masks, tracks.xy):
        ax.imshow(tracks.masks[t].any(axis=0)[..., None] * np.array(MASK_COLOUR, np.uint8))
    colours = make_palette(len(tracks.names)) / 255
    for individual, (xy, confidence) in enumerate(zip(tracks.xy[t], tracks.confidence[t])):
        is_sure = ~(confidence < UNSURE_SCORE)
        for edge in map(list, tracks.edges):
            if is_sure[edge].all():
                ax.plot(*xy[edge].T, color=LIMB_COLOUR, linewidth=1)
        fills = np.column_stack((colours, is_sure))
        ax.scatter(*xy.T, s=MARKER_AREA, facecolors=fills, edgecolors=colours, zorder=3)
        if names is None or names:
            _write_names(tracks, individual, xy, ax, writes_all=bool(names))
    return ax


def plot_trajectories(tracks: TracksLike, keypoints: Any, source: Any, ax: Any) -> Any:
    """See `Tracks.plot_trajectories`."""
    indices = _find_keypoints(list(tracks.names), keypoints)
    t = _choose_frame(tracks, None)
    ax = _plot_image(tracks, t, source, ax)
    colours = make_palette(len(indices)) / 255  # those of neighbours in `plot_frame` are alike
    style = "-" if tracks.tracked else "."  # unrelated images have no paths
    handles = []
    for k, colour in zip(indices, colours):
        xy = tracks.xy[tracks.predicted, :, k]
        lines = ax.plot(xy[..., 0], xy[..., 1], style, color=colour, linewidth=1)
        handles += lines[:1]
    if 0 < len(handles) <= MAX_NAMES:
        legend = ax.legend(
            handles,
            [tracks.names[k] for k in indices],
            loc="upper left",
            bbox_to_anchor=(1, 1),
            ncol=1 + (len(handles) > NAMES_PER_COLUMN),
            fontsize="small",
        )
        for text in legend.get_texts():
            text.set_parse_math(False)
    return ax


def preview_html(tracks: TracksLike) -> str:
    """Return a summary, with a picture of a few frames unless they cannot be read."""
    summary = f"<pre>{html.escape(repr(tracks))}</pre>"
    seen = _list_seen(tracks)
    frames = [part[0] for part in np.array_split(seen, PREVIEW_FRAMES) if len(part)]
    with suppress(OSError, ValueError):  # `plot` says why
        # not through pyplot, whose figures a notebook would show a second time
        figure = Figure((PREVIEW_INCHES * len(frames), PREVIEW_INCHES), layout="constrained")
        for t, ax in zip(frames, figure.subplots(1, len(frames), squeeze=False)[0]):
            plot_frame(tracks, t, None, ax, names=False)
            ax.set(xticks=[], yticks=[], xlabel="", ylabel="")
        buffer = io.BytesIO()
        figure.savefig(buffer, format="png", bbox_inches="tight")
        data = base64.b64encode(buffer.getvalue()).decode()
        return f'{summary}<img alt="frames with landmarks" src="data:image/png;base64,{data}">'
    return summary


def _list_seen(tracks: TracksLike) -> Sequence[int]:
    """Return the frames that have a point; or the first, if none has."""
    return np.flatnonzero(np.isfinite(tracks.xy).any(axis=(1, 2, 3))).tolist() or [0]


def _choose_frame(tracks: TracksLike, frame: int | None) -> int:
    length = len(tracks.xy)
    frame = _list_seen(tracks)[0] if frame is None else frame
    if frame not in range(-length, length):
        raise ValueError(f"there is no frame {frame!r}. Give a number from 0 to {length - 1}.")
    return int(frame) % length


def _find_keypoints(names: list[str], keypoints: Any) -> list[int]:
    if keypoints is None:
        return list(range(len(names)))
    indices = []
    for keypoint in [keypoints] if np.ndim(keypoints) == 0 else keypoints:
        if keypoint in names:
            indices.append(names.index(keypoint))
        elif keypoint in range(len(names)):
            indices.append(int(keypoint))
        else:
            raise ValueError(
                f"there is no keypoint {keypoint!r}. Give one of `names`, or its index."
                f"{did_you_mean(str(keypoint), names)}"
            )
    return indices


def _plot_image(tracks: TracksLike, t: int, source: Any, ax: Any) -> Any:
    """Return axes in pixels of the recording, with frame ``t`` on them if that is available."""
    image = None
    if source is not None or has_source(tracks):
        [(_, image)] = iter_images(open_source(tracks, source), tracks, [t])
    if ax is None:
        from matplotlib import pyplot

        ax = pyplot.subplots(layout="compressed")[1]
    ax.set(xlabel="x (pixels)", ylabel="y (pixels)", aspect="equal")
    ax.set_title(f"frame {t}{NO_IMAGE if image is None else ''}", fontsize="medium")
    ax.yaxis.set_inverted(True)
    size = None if tracks.sizes is None else tracks.sizes[t]
    if image is not None:
        ax.imshow(image)
        size = image.shape[1::-1]
    if size is not None:
        ax.set(xlim=(-0.5, size[0] - 0.5), ylim=(size[1] - 0.5, -0.5))
    return ax


def _write_names(tracks: TracksLike, individual: int, xy: Any, ax: Any, writes_all: bool) -> None:
    """Name one of several individuals, or else all keypoints or those with more than a number."""
    present = np.flatnonzero(np.isfinite(xy[:, 0]))
    named = [k for k in present if writes_all or not NUMBERED.fullmatch(tracks.names[k])]
    labels = {k: tracks.names[k] for k in named}
    if tracks.xy.shape[1] > 1:
        name = tracks.individuals[individual] if tracks.individuals else f"#{individual + 1}"
        labels = dict.fromkeys(present[:1], name)
    if len(labels) > MAX_NAMES and not writes_all:
        return
    for k, label in labels.items():
        ax.annotate(
            label,
            xy[k],
            xytext=(4, 4),
            textcoords="offset points",
            fontsize="x-small",
            bbox={"facecolor": "white", "alpha": 0.6, "linewidth": 0, "pad": 1},
            parse_math=False,
        )
