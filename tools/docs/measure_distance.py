"""Print how far the distance of `Tracks.measure_zones` is from that of generated tracks.

python tools/docs/measure_distance.py
"""

from itertools import product

import numpy as np

from components.data.formats.frame_names import FrameNames
from zoo.tracking.results.tracks import Tracks

SEEDS = range(1000, 1005)
LENGTH = 60.0  # of the body, in pixels
NOISE = 0.5  # the standard deviation of each coordinate, in pixels
MISSING = 0.1  # the share of the points
# In lengths of the body, from its centre; the animal looks along the real axis.
BODY = {"snout": 0.4, "left_ear": 0.2 + 0.1j, "right_ear": 0.2 - 0.1j, "tail_base": -0.6}


def wander(seed: int, fps: int, speed: float, seconds: float, trunk: bool) -> tuple[Tracks, float]:
    """Return noisy tracks, and the pixels that their centre has truly walked.

    The speed, in pixels per second, varies between 0 and twice its mean. The tightest curves have
    a radius of about half the body's length.
    """
    rng = np.random.default_rng(seed)
    fine = 8  # steps of the true path in each frame
    times = np.arange((round(seconds * fps) - 1) * fine + 1) / (fps * fine)
    steps = speed * (1 + np.sin(times * rng.uniform(0.5, 1.5))) / (fps * fine)
    way = np.cumsum(steps) / LENGTH
    rates, phases = rng.uniform(0.3, 1, 3), rng.uniform(0, 2 * np.pi, 3)
    heading = np.exp(1j * np.sin(way[:, None] * rates + phases).sum(axis=1))
    body = {**BODY, "trunk": 0} if trunk else {k: z - 0.05 for k, z in BODY.items()}
    points = np.cumsum(steps * heading)[:, None] + LENGTH * heading[:, None] * np.array(
        [*body.values()]
    )
    xy = np.stack((points.real, points.imag), axis=-1)[::fine, None]
    xy += rng.normal(0, NOISE, xy.shape)
    xy[rng.random(xy.shape[:3]) < MISSING] = np.nan
    frames = FrameNames("clip", len(xy))
    tracks = Tracks(list(body), [], frames, xy.astype(np.float32), None, "", fps=fps)
    return tracks, float(steps[1:].sum())


def measure(fps: int, speed: float, seconds: float) -> list[tuple[float, float]]:
    """Return the measured and the true pixels of each track, with and without a trunk."""
    cases = product(SEEDS, (False, True))
    walks = (wander(seed, fps, speed, seconds, trunk=trunk) for seed, trunk in cases)
    return [(tracks.measure_zones()[0]["distance_px"], walked) for tracks, walked in walks]


def main() -> None:
    """Print a row of a Markdown table for each frame rate."""
    for fps in (10, 30, 120):
        cells = [str(fps)]
        for speed in (10, 250):
            errors = [100 * (found / walked - 1) for found, walked in measure(fps, speed, 60)]
            cells.append(f"{min(errors):+.1f} to {max(errors):+.1f} %")
        cells.append(f"{max(found for found, _ in measure(fps, 0, 600)):.1f} pixels")
        print(f"| {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
