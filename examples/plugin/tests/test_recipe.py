"""What a plugin's author checks about parts for `fit`: their contracts, and a whole short run."""

from pathlib import Path

import cv2
import keypoint_zoo_example
import numpy as np

import registry
import zoo
from zoo.cli import main

RECIPE = Path(keypoint_zoo_example.__file__).parent / "configs/example_recipe.py"
PARTS = ("encoders/example/filter_bank", "detectors/example/blobs", "trackers/example/lanes")


def test_the_parts_keep_their_contracts():
    for name in PARTS:
        assert registry.check(name).name == name


def centers(t):
    """Two animals that pass each other at frame 10."""
    return [(30 + 10 * t, 30), (230 - 10 * t + 5, 100)]


def test_fit_and_predict_use_the_parts(tmp_path):
    (tmp_path / "clip").mkdir()
    rows = ["file,individual,nose_x,nose_y,tail_x,tail_y"]
    for t in range(20):
        image = np.full((130, 260, 3), 200, np.uint8)
        for individual, (x, y) in enumerate(centers(t)):
            cv2.ellipse(image, (x, y), (12, 6), 0, 0, 360, (30, 30, 30), -1)
            rows += [f"{t:02d}.png,{individual},{x + 12},{y},{x - 12},{y}"] * (t % 5 == 0)
        cv2.imwrite(str(tmp_path / f"clip/{t:02d}.png"), image)
    (tmp_path / "labels.csv").write_text("\n".join(rows))
    clip, data, out = (str(tmp_path / name) for name in ("clip", "set", "model"))
    settings = ["autocrop=false", f"annotations={tmp_path / 'labels.csv'}"]
    assert (
        main(["prepare", "video", clip, "--out", data, "--workers", "0", "--set", *settings]) == 0
    )
    tiny = ["image_size=32", "width=4", "train.iterations=2"]
    assert main(["fit", data, "--out", out, "--config", str(RECIPE), "--cfg-options", *tiny]) == 0

    model = zoo.load(out)
    parts = model.feature_encoder.backbone, model.instance_detector, model.tracker
    assert [type(part).__name__ for part in parts] == ["FilterBank", "Blobs", "Lanes"]
    # Two steps teach it no keypoints, but they lie in the detector's crops, of 34 pixels. The first
    # individual is always the left one, although the animals change sides.
    tracks = zoo.predict(out, clip, fps=25, num_individuals=2)
    for t in (0, 4, 16, 19):
        np.testing.assert_allclose(tracks.xy[t].mean(axis=1), sorted(centers(t)), atol=17)
