"""The command of a run resumes it, although its poses now give other names, sides or limbs."""

import json
from pathlib import Path

import numpy as np
import pytest

from registry import build, load_config
from registry._compat.configs import translate_config
from registry._compat.stored_configs import config_to_resume
from registry.training.resume_checks import config_difference
from tests.support.prior_poses import make_body_25b, write_poses

OPTIONS = {
    "data.prior.source": "poses",
    "model.encoder.encoder.weights": "random",
    "model.encoder.encoder.layers": (0,),
}


def keep_numbers(labels, *_):
    return labels, {}


@pytest.mark.parametrize(
    ("count", "function", "former"),
    [
        (33, "datasets.poses.flip_pairs_from_names", lambda *_, **__: ()),
        (33, "datasets.poses.name_keypoints", keep_numbers),
        (75, "datasets.poses.name_keypoints", keep_numbers),
        (25, "data.formats.openpose.rank_models", lambda _: ["body_25"]),
    ],
)
def test_a_run_keeps_what_it_took_from_its_prior(count, function, former, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("poses").mkdir()
    if count == 25:
        people = [{"pose_keypoints_2d": body.ravel().tolist()} for body in make_body_25b()]
        Path("poses/0.json").write_text(json.dumps({"people": people}))
    else:
        values = np.random.default_rng(0).uniform(0.3, 0.7, (20, count, 4))
        values[:, 33:, 3] = 0
        write_poses(values, "poses/0.csv", range(count), axes="xyzv", title="{axis}{name}")
    with monkeypatch.context() as patch:
        patch.setattr(f"components.{function}", former)
        text = json.dumps(load_config("keypointgan_frames", OPTIONS))
    stored = json.loads(text)
    del stored["inferred_values"]  # earlier releases wrote only the notes
    state = {"config": json.dumps(stored)}

    cfg = load_config("keypointgan_frames", OPTIONS)
    resumed, [note] = config_to_resume(cfg, state, False)
    assert {key: resumed[key] for key in stored} == translate_config(stored)
    Path("config.json").write_text(text)
    for each in (resumed, load_config("config.json")):
        assert len(build(each["data"]["prior"]).keypoint_names) == count
    assert "other names, sides or limbs" in note
    assert config_to_resume(resumed, state, False) == (resumed, [])
    assert config_difference(stored, cfg, whole_run=True) is None
    changed = load_config("keypointgan_frames", OPTIONS | {"model.rasterizer.edges": [[0, 1]]})
    assert config_difference(stored, changed, whole_run=False) == "model"
