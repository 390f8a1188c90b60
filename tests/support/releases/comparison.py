"""Let two releases go on from the same stored run, and say where they differ."""

import shutil
from pathlib import Path

import numpy as np

from tests.support.releases.process import ReleaseError
from tests.support.releases.stages import load_package, publish, run_stage, start, store

STORED = Path("stored")  # what the earlier release wrote
POINT_TOLERANCE = 0.01  # pixels
RELATIVE_TOLERANCE = 0.002  # of the largest value of a picture or a score
MIN_TOLERANCE = 1e-5


def record_stages(earlier, project, stages):
    """Start a project in the current folder, keep a copy of its files, and run the stages.

    Returns:
        The results by stage, and by its name the error of each that the release cannot do itself.

    Raises:
        ReleaseError: the release refuses the project.
    """
    earlier.call(run_stage, start, project)
    earlier.call(run_stage, store, project)
    shutil.copytree("runs", STORED / "runs")
    expected, refusals = {}, {}
    for stage in stages:
        try:
            expected[stage] = earlier.call(run_stage, stage, project)
        except ReleaseError as error:
            refusals[stage.__name__] = str(error)
    if publish in expected:
        shutil.copytree("packages", STORED / "packages")
    return expected, refusals


def compare_stages(later, project, expected):
    """Repeat the recorded stages on the stored files, and return the differences by stage."""
    # Runs name each other by their paths, so both releases work in the same place.
    remove_outputs()
    shutil.copytree(STORED, ".", dirs_exist_ok=True)
    differences = {}
    if publish in expected:
        differences |= _compare_stage(later, load_package, project, expected[publish])
        shutil.rmtree("packages")
    for stage, results in expected.items():
        differences |= _compare_stage(later, stage, project, results)
    return differences


def remove_outputs():
    for folder in ("runs", "packages"):
        shutil.rmtree(folder, ignore_errors=True)


def _compare_stage(release, stage, project, expected):
    try:
        actual = release.call(run_stage, stage, project)
    except ReleaseError as error:
        return {stage.__name__: str(error)}
    text = "; ".join(iter_differences(actual, expected))
    return {stage.__name__: text} if text else {}


def iter_differences(actual, expected):
    """Yield a sentence for each expected array that is missing or different."""
    for name, old in expected.items():
        new = actual.get(name)
        if new is None:
            yield f"{name} missing"
        elif new.shape != old.shape:
            yield f"{name} of shape {new.shape} instead of {old.shape}"
        elif not np.allclose(new, old, rtol=0, atol=_get_tolerance(name, old), equal_nan=True):
            yield f"{name} off by {np.abs(new - old).max():.3g}"


def _get_tolerance(name, values):
    if name == "points":
        return POINT_TOLERANCE
    largest = np.abs(values[np.isfinite(values)]).max(initial=0)
    return max(RELATIVE_TOLERANCE * largest, MIN_TOLERANCE)
