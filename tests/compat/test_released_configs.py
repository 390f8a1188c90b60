"""A released config keeps its settings, and programs that change one keep working."""

import gzip
import json

import pytest
from packaging.version import Version
from PIL import Image

from registry import load_config
from registry._compat.configs import translate_config
from registry._compat.corrected_recipes import CORRECTIONS, without_corrections
from registry.config.init_from import flatten
from registry.config.sections import parse_section
from registry.data.loader import LazyDatasets
from registry.evaluation.evaluator import applicable_metrics, build_metrics
from tests.support.paths import ROOT

RELEASES = ROOT / "tests/compat/releases"
FIXED_SINCE = "0.6.0"  # registry/_compat/former_recipe.py makes up for earlier changes
CORRECTED = {name for correction in CORRECTIONS for name in correction.configs}
FROZEN = {FIXED_SINCE, *(file.parent.name for file in RELEASES.glob("*/configs.json.gz"))}


@pytest.mark.slow
@pytest.mark.parametrize("version", sorted(v for v in FROZEN if Version(v) >= Version(FIXED_SINCE)))
def test_a_released_config_keeps_its_settings(version):
    released = json.loads(gzip.decompress((RELEASES / version / "configs.json.gz").read_bytes()))
    changed = []
    for name, stored in released.items():
        old = dict(flatten(translate_config(stored)))  # a rename changes no setting
        cfg = load_config(name)
        new = dict(flatten(without_corrections(cfg, stored) if name in CORRECTED else cfg))
        changed += [f"{name}: {key}" for key in old | new if old.get(key, ...) != new.get(key, ...)]
    assert not changed, "Restore these settings, and give the new ones a new config name."


def test_dve_puppets_skips_its_consistency_only_on_data_without_labels(tmp_path):
    for index in range(2):
        Image.new("RGB", (64, 64)).save(tmp_path / f"{index}.png")
    options = {
        "data.test": {"type": "datasets/frames", "root": str(tmp_path), "image_size": 64},
        "evaluate.metrics.regression": None,
        "evaluate.metrics.own": {"type": "metrics/equivariance"},
    }
    cfg = load_config("dve_puppets", options)
    datasets = LazyDatasets(parse_section(cfg, "data"))
    metrics, notes = applicable_metrics(build_metrics(cfg), datasets)
    assert (list(metrics), notes) == (["own"], ["no consistency: data.test has no labels"])
    metrics, notes = applicable_metrics(build_metrics(cfg), datasets, "val")
    assert (list(metrics), notes) == (["consistency", "own"], [])
