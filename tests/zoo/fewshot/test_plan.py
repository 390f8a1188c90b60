"""How `fit` divides many labels among its fold runs."""

import cv2
import numpy as np

from zoo.cli import main
from zoo.fewshot.config_options import default_options
from zoo.fewshot.labels import open_labelled
from zoo.fewshot.plan import make_plan
from zoo.fewshot.recipe import load_recipe


def test_a_large_fold_is_scored_on_a_sample_and_left_out_whole(tmp_path):
    (tmp_path / "clip").mkdir()
    rng, rows = np.random.default_rng(0), ["file,nose_x,nose_y,tail_x,tail_y"]
    for t in range(180):
        cv2.imwrite(
            str(tmp_path / f"clip/{t:03d}.png"), rng.integers(256, size=(16, 16), dtype=np.uint8)
        )
        rows.append(f"{t:03d}.png," + ",".join(map(str, rng.integers(2, 14, 4))))
    (tmp_path / "labels.csv").write_text("\n".join(rows))
    data, settings = tmp_path / "set", ["autocrop=false", f"annotations={tmp_path / 'labels.csv'}"]
    arguments = [str(tmp_path / "clip"), "--out", str(data), "--size", "16", "--workers", "0"]
    assert main(["prepare", "video", *arguments, "--set", *settings]) == 0
    labels, store = open_labelled(data, None)
    plan = make_plan(store, load_recipe(None, default_options(data, labels)), tmp_path, False)
    assert len(plan.final.labels) == 180
    assert [(len(run.labels), len(run.held_out)) for run in plan.fold_runs] == [(120, 50)] * 3
    for run in plan.fold_runs:
        assert not run.labels.keys() & run.held_out.keys()
