"""The limits of the numbers that set the memory or the time of a job.

They lie above what real work needs, and turn a typo into a refusal instead of a hang.
docs/reference/limits.md lists them, with the limits that the readers of files keep.
"""

from registry.errors import ConfigError

MAX_IMAGE_SIDE = 4096  # pixels of a model's input, and of the images of a prepared set
MAX_LANDMARKS = 4096  # MediaPipe's face has 478
MAX_INDIVIDUALS = 1000
MAX_BATCH_SIZE = 4096
MAX_ITERATIONS = 10_000_000  # the longest schedule of the papers has under a million
MAX_MINUTES = 7 * 24 * 60
MAX_RUNS = 1000  # of a comparison
MAX_WORKERS = 999
MAX_LAYERS = 99  # blocks, levels or stacks of a network
MAX_COUNT = 2**16  # channels, and the frames, samples or steps that a component handles at once
MAX_ITEMS = 10**9  # of a dataset
MAX_FORECAST_FRAMES = 3600  # a minute at 60 frames per second
MAX_FORECAST_SECONDS = 3600  # a predictor may take its steps in time, however slow the clip is
MAX_FORECAST_FPS = 1000  # the frames of the last second are held in memory
MAX_SMOOTHED_FRAMES = 10_000  # in the window of a running median
MAX_PROPOSED_FRAMES = 10_000  # for labelling
MAX_SWAPPED_PICTURES = 24  # each is drawn in the pose of every other
MAX_EDITED_FRAMES = 600  # that an editor holds in memory


def refuse_above(limit: int, number: float | None, name: str, unit: str) -> None:
    """Raise ConfigError if the number that was given for an option exceeds its limit.

    Example:
        >>> refuse_above(MAX_WORKERS, 5000, "--workers", "processes")
        Traceback (most recent call last):
        registry.errors.ConfigError: --workers: 5,000 exceeds the limit of 999 processes. Give less.
    """
    if number is not None and number > limit:
        raise ConfigError(f"{name}: {number:,} exceeds the limit of {limit:,} {unit}. Give less.")


def check_forecast_length(frames: int, name: str = "steps") -> None:
    """Raise ConfigError unless so many frames may be forecast."""
    if frames < 1:
        raise ConfigError(f"{name} must be at least 1, not {frames}.")
    refuse_above(MAX_FORECAST_FRAMES, frames, name, "frames of a forecast")
