"""The framework needs neither of the two applications."""

import json
import shutil
import sys

import pytest

from tests.support import processes
from tests.support.paths import ROOT

PAPERS = ("factorized_puppets", "keypointgan_puppets", "fomm_puppets_flow")

PROGRAM = """
import json, sys
from functools import partial
import numpy as np
import registry, zoo
from components.hooks import summary

summary.draw_frames = partial(summary.draw_frames, frames=2)
report = {"origin": zoo.__file__}
for name in sys.argv[1:]:
    options = {"train.iterations": 2, "train.batch_size": 2, "train.measure_images": False}
    options |= {"evaluate.fit_items": 16, "evaluate.batch_size": 8}
    options |= {"width": 4, "train.panels_every": 0, "data.train_size": 8}
    cfg = registry.load_config(name)
    test = "data.test.frame_dataset" if "frame_dataset" in cfg["data"]["test"] else "data.test"
    for key in (test, "data.val"):
        options |= {f"{key}.clips": 2, f"{key}.frames_per_clip": 4}
    for first_stage in cfg.get("origins", ()):
        options[f"origins.{first_stage}.train.iterations"] = 2
    run = zoo.train(name, options=options, verbose=False)
    zoo.save(zoo.load(run), f"packages/{name}", name="mine", license="apache-2.0")
    model = zoo.load(f"dir:packages/{name}")
    image = np.random.default_rng(0).integers(0, 256, (64, 64, 3), np.uint8)
    points = [each.predict(image).landmarks.xy.tolist() for each in (zoo.load(run), model)]
    report[name] = {"scores": [row["value"] for row in run.scores], "points": points}
report["again"] = [row["value"] for row in zoo.evaluate(run)]
sys.stdout.write(json.dumps(report))
"""


@pytest.mark.slow
def test_the_papers_train_score_save_and_load_without_tracking_and_drawing(tmp_path):
    for folder in ("registry", "components", "zoo", "configs"):
        left_out = ("tracking", "drawing", "bundled") if folder == "zoo" else ()
        shutil.copytree(ROOT / folder, tmp_path / folder, ignore=shutil.ignore_patterns(*left_out))
    (tmp_path / "zoo/bundled").symlink_to(ROOT / "zoo/bundled")
    result = processes.run([sys.executable, "-c", PROGRAM, *PAPERS], cwd=tmp_path)
    assert result.returncode == 0, result.stderr
    report = json.loads(result.stdout)
    assert report["origin"] == str(tmp_path / "zoo/__init__.py")
    for name in PAPERS:
        of_run, of_package = report[name]["points"]
        assert of_package == of_run
        assert report[name]["scores"]
    assert report["again"] == pytest.approx(report[PAPERS[-1]]["scores"], nan_ok=True)
