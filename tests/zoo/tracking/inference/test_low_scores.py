"""A stretch with low scores is named, also if the rest of the recording hides it in the mean."""

from types import SimpleNamespace

import numpy as np
import pytest

from zoo.tracking.inference.diagnostics import Diagnostics


@pytest.mark.parametrize("is_from_fit", [False, True])
@pytest.mark.parametrize(("low", "places"), [(slice(70, 100), "frames 70-99"), (slice(5, 7), None)])
def test_the_way_back_is_named_but_a_blink_is_not(is_from_fit, low, places, capsys):
    model = SimpleNamespace(
        min_mean_score=0.7 if is_from_fit else None,
        ood_detector=SimpleNamespace(quantiles={"score": [0.9] * 5}),
    )
    chain = SimpleNamespace(pose=SimpleNamespace(model=model), region=None)
    recording = SimpleNamespace(path="clip.mp4", is_prepared=True, expected_length=100)
    scores = np.full((100, 1, 4), 0.9)
    scores[low] = 0.2
    tracks = SimpleNamespace(xy=scores, scores=scores, predicted=slice(None), fps=25)
    diagnostics = Diagnostics(chain, recording)
    diagnostics.compare_with_training(tracks, is_video=True)
    assert bool(diagnostics.problems) == bool(places)
    assert (
        not places or f"doubtful in {places}, with a mean score of 0.20" in capsys.readouterr().err
    )
