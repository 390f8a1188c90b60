"""A stored package is scored with the config that it names, also if that is no longer shipped."""

import gzip
import json

import pytest

from registry import load_config
from registry.composition.misfit import get_node
from registry.config.locations import SHIPPED_CONFIG_DIR
from registry.migrations.former_configs import config_of_model, find_former_config
from tests.migrations.freeze_release import RELEASES
from tests.support.cases import sweep


def read_configs(version):
    return json.loads(gzip.decompress((RELEASES / version / "configs.json.gz").read_bytes()))


STORED = read_configs("0.10.0")
DELETED = [name for name in STORED if not (SHIPPED_CONFIG_DIR / f"{name}.py").is_file()]


@pytest.mark.parametrize("name", sweep(DELETED, slow=["factorized_mouse", "forecast_puppets_gru"]))
def test_a_deleted_config_resolves_as_in_its_release(name):
    cfg = load_config(find_former_config(f"{name}.py"))
    for section in ("model", "data.fit", "data.test", "evaluate"):
        assert get_node(cfg, section) == get_node(STORED[name], section)


@pytest.mark.slow
def test_a_model_from_before_a_correction_gets_the_data_that_it_has_learned():
    file, former = SHIPPED_CONFIG_DIR / "dve_celeba.py", read_configs("0.7.0")["dve_celeba"]
    assert config_of_model(file, STORED["dve_celeba"]["model"]) == file
    assert load_config(config_of_model(file, former["model"]))["data"] == former["data"]
    assert former["data"] != STORED["dve_celeba"]["data"]


@pytest.mark.slow
def test_a_model_of_the_former_keypointgan_faces_is_scored_on_its_own_data():
    file, stored = SHIPPED_CONFIG_DIR / "keypointgan_faces.py", STORED["keypointgan_faces"]
    assert load_config(config_of_model(file, stored["model"]))["data"] == stored["data"]
    assert config_of_model(file, {"type": "pipelines/heads"}) == file
