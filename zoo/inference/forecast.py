"""Video prediction: write the frames that a model expects after a clip."""

from __future__ import annotations

from collections import deque
from itertools import chain
from pathlib import Path

from torch import Tensor
from torch.nn.functional import interpolate

from components.data.media.video import VideoReader, iter_frames
from components.data.media.video_writer import write_gif, write_video
from components.visualization.images import add_border
from registry.errors import ConfigError
from zoo.inference.animate import PLAYBACK_FPS, Frame, check_paths, iter_batches
from zoo.inference.display_aspect import display_size
from zoo.inference.recordings import is_single_image
from zoo.models.load import best_device, load

DISPLAY_SIZE = 256  # pixels; smaller frames are enlarged by a whole factor, up to this size


def forecast(ref: str | Path, clip: str | Path, out: str | Path, *, frames: int = 10) -> int:
    """Write the last frames of a clip and, in a red border, those that a model predicts next.

    Args:
        ref: as for ``zoo.load``.
        clip: video, GIF or folder of images.
        out: .mp4 or .gif. The input is never overwritten.
        frames: number of frames to predict.

    Returns:
        The number of context frames that the model was given.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not forecast.
        OSError, ValueError: the clip is too short or cannot be read, or the result cannot be
            written.
    """
    clip, out = Path(clip), Path(out)
    check_paths(out, clip)
    if frames < 1:
        raise ValueError(f"--frames must be at least 1, not {frames}.")
    model = load(ref, device=best_device())
    preprocess = model.preprocess
    if not hasattr(model, "forecast") or preprocess is None:
        raise ConfigError(f"{ref} does not forecast. Give a model such as forecast-puppets.")
    context = deque(map(preprocess.fitted, iter_frames(clip)), maxlen=model.frames)
    if len(context) < model.frames:
        raise ValueError(f"'{clip}' has {len(context)} frames, but {ref} must see {model.frames}.")
    device = next(model.parameters()).device
    ((_, observed),) = iter_batches((image for image, _ in context), len(context), device)
    predicted = model.forecast(observed[None], frames)[0]
    side = observed.shape[-1]
    width, height = display_size(context[-1][1], side * max(1, DISPLAY_SIZE // side))

    def render(image: Tensor, is_predicted: bool) -> Frame:
        enlarged = interpolate(image[None].float(), (height, width), mode="nearest-exact")[0]
        return add_border(enlarged, 1, new=is_predicted)

    output = chain(
        (render(image, False) for image in observed), (render(image, True) for image in predicted)
    )
    fps = PLAYBACK_FPS if clip.is_dir() or is_single_image(clip) else VideoReader(clip).fps
    write = write_gif if out.suffix.lower() == ".gif" else write_video
    write(out, output, fps)
    return len(observed)
