"""An unfinished prediction is resumed only with the thresholds that its rows were computed with."""

from dataclasses import fields, replace

import numpy as np
import pytest

from components.data.media.recording import Recording
from components.data.media.video_writer import write_video
from registry.thresholds import PredictThresholds
from tests.support.tiny.colour_animals import draw, make_model
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.predictor import Predictor


@pytest.fixture(scope="module")
def recording(tmp_path_factory):
    file = tmp_path_factory.mktemp("keys") / "clip.mp4"
    write_video(file, [draw([], (32, 32))] * 2, 25)
    return Recording(file)


def count_resumed(model, recording, path):
    """Return how many frames are taken from a file, to which an empty one is then added."""
    predictor = Predictor(model)
    chain = predictor.make_chain()
    log = predictor._open_log(chain, recording, 0, path)
    count = len(log)
    log.extend([Estimates.of_frame(np.zeros(0), np.zeros(0), np.zeros((0, *chain.pose.shape)))])
    return count


def another(value):
    if value is None:
        return 0.5
    if isinstance(value, (bool, tuple)):
        return not value if isinstance(value, bool) else (*value, 3.0)
    return value + 1 if isinstance(value, int) else 0.9 * value or 0.5


@pytest.mark.slow
@pytest.mark.parametrize("own", [{}, {"max_shift": 0.2, "scenery_tolerance": 8.0}])
def test_each_threshold_is_part_of_the_key(recording, tmp_path, own):
    model, usual = make_model(), PredictThresholds(**own)
    for name in (item.name for item in fields(usual)):
        other, counts = replace(usual, **{name: another(getattr(usual, name))}), []
        for model.predict_thresholds in (usual, usual, other, other, usual):
            counts.append(count_resumed(model, recording, tmp_path / name))
        assert counts == [0, 1, 0, 1, 0], name
