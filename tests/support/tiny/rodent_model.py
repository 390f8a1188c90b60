"""The networks of the bundled model of rodents, as the small models that ``fit`` makes."""

import zoo
from components.data.synthetic.rodents.body import KEYPOINT_NAMES
from components.data.synthetic.rodents.scenes import Scene
from registry.thresholds import PredictThresholds


def draw_rodent(frames, side):
    """Return square frames of a black mouse, which the camera keeps in their middle."""
    length, trunk = side / 2.6, [KEYPOINT_NAMES.index("trunk")]
    scene = Scene((7, 0), (side, side), frames, (length, length), (1, 1), trunk, "black", "plain")
    return [scene.render(t).image for t in range(frames)]


def load_plain():
    """Return a model that detects one animal, takes no shortcut in videos, and turns no crop."""
    model = zoo.load("named-rodent-v2", device="cpu")
    model.predict_thresholds, model.tta_rotations = PredictThresholds(), 1
    model.instance_detector.single = True
    return model


def load_without_detector():
    """Return a model that takes each frame as a crop, and scores its ten points."""
    model = load_plain()
    model.instance_detector, model.min_mean_score = None, 0.0
    return model
