"""The command of a run resumes it, although its poses now give other names, sides or limbs."""

import json

import numpy as np
import pytest

from registry import load_config
from registry._compat.stored_configs import config_to_resume
from registry.training.resume_checks import config_difference
from tests.support.prior_poses import write_poses

OPTIONS = {
    "data.prior.source": "poses.csv",
    "model.encoder.encoder.weights": "random",
    "model.encoder.encoder.layers": (0,),
}


@pytest.mark.parametrize(
    ("function", "former"), [("flip_pairs_from_names", ()), ("name_body_landmarks", None)]
)
def test_a_run_keeps_what_it_took_from_its_prior(function, former, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    values = np.random.default_rng(0).uniform(0.3, 0.7, (20, 33, 3))
    write_poses(values, names=range(33), axes="xyz", title="{axis}{name}")
    with monkeypatch.context() as patch:
        patch.setattr(f"components.datasets.poses.{function}", lambda *_, **__: former)
        text = json.dumps(load_config("keypointgan_frames", OPTIONS))
    stored = json.loads(text)
    del stored["inferred_values"]  # earlier releases wrote only the notes
    state = {"config": json.dumps(stored)}

    cfg = load_config("keypointgan_frames", OPTIONS)
    resumed, [note] = config_to_resume(cfg, state, False)
    assert {key: resumed[key] for key in stored} == stored
    assert "other names, sides or limbs" in note
    assert config_to_resume(stored, state, False) == (stored, [])
    assert config_difference(stored, cfg, whole_run=True) is None
    changed = load_config("keypointgan_frames", OPTIONS | {"model.rasterizer.edges": [[0, 1]]})
    assert config_difference(stored, changed, whole_run=False) == "model"
