"""How `fit` divides many labels among its fold runs."""

import cv2
import numpy as np
import pytest

from zoo.cli import main
from zoo.tracking.fewshot.evaluation.cross_validation import choose_split
from zoo.tracking.fewshot.planning.config_options import label_options
from zoo.tracking.fewshot.planning.plan import make_plan
from zoo.tracking.fewshot.planning.schedule import Schedule
from zoo.tracking.fewshot.recipe import load_recipe
from zoo.tracking.training.labels.label_table import open_labelled


@pytest.mark.slow
def test_held_out_frames_are_limited_and_never_learned(tmp_path):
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
    recipe = load_recipe(None, label_options(data, labels, {}))
    plan = make_plan(store, recipe, Schedule([]), tmp_path, False)
    assert len(plan.final.labels) == 180
    assert [(len(run.labels), len(run.held_out)) for run in plan.tested_runs] == [(120, 50)] * 3
    for run in plan.tested_runs:
        assert not {*run.labels.frames} & {*run.held_out.frames}

    assert plan.final.cfg["losses"]["hidden"]["probabilities"] == [1, 1]
    plan = make_plan(store, recipe, Schedule([]), tmp_path, False, undecided=["tail"])
    assert plan.final.cfg["losses"]["hidden"]["probabilities"] == [1, 0]

    known = {f"clip/{t:03d}.png" for t in range(120)}
    [run] = make_plan(store, recipe, Schedule([], split=True), tmp_path, False, None, known).runs
    assert (len(run.labels), len(run.held_out)) == (155, 25)
    assert min(run.held_out.row_places) >= (0, 120)
    assert not {*run.labels.frames} & {*run.held_out.frames}


def test_a_split_takes_stretches_of_few_recordings_and_whole_ones_of_many():
    folds, by_recording = choose_split(["a"] * 700 + ["b"] * 700, np.ones(1400, bool))
    assert not by_recording
    assert ((folds[:700] == 0).sum() + (folds[700:] == 0).sum(), (np.diff(folds) < 0).sum()) == (
        50,
        7,
    )
    assert 20 <= (folds[:700] == 0).sum() <= 30
    names = np.repeat(list("abcdefghijklmn"), 10)
    folds, by_recording = choose_split(names.tolist(), np.ones(140, bool))
    assert by_recording
    assert (folds == 0).sum() == 20
    assert not {*names[folds == 0]} & {*names[folds == 1]}
