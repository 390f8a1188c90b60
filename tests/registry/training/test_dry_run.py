"""Values that no shipped config has: each is refused with one clear line before a folder exists."""

import json
import re
from functools import cache

import pytest
import torch

from registry import ConfigError, load_config
from registry.config.sections import parse_section
from registry.data.loader import LazyDatasets
from registry.training.trial.dry_run import dry_run
from tests.support.cases import for_each
from tests.support.paths import ROOT
from tests.support.runs import start_job

CONFIGS = ROOT / "configs"
FAMILIES = ("factorized", "fomm", "imm", "lorenz", "monkeynet", "forecast", "i2v", "keypointgan")
FAMILIES += ("zhang", "thewlis")
NARROW_GAN = {"width": 2, "regressor_width": 2, "critic_width": 2}
WHOLE = r"must be an integer of at least 1( or none)?, not (0|-1|1\.5|'x')\.$"


def config(name, **options):
    return load_config(CONFIGS / f"{name}_puppets.py", options)


@cache
def share_datasets(section):
    """Return the same datasets for the same section, so that their puppets are made once."""
    return LazyDatasets(parse_section({"data": json.loads(section)}, "data"))


def tried(cfg):
    return dry_run(cfg, share_datasets(json.dumps(cfg["data"])))


def line_of(cfg):
    """What a run of this config is refused with, which must be one line."""
    with pytest.raises(ConfigError) as caught:
        tried(cfg)
    assert "\n" not in str(caught.value)
    return str(caught.value)


@pytest.mark.slow
@for_each("name", FAMILIES)
@for_each("value", [0, -1, 1.5, "x"])
def test_a_number_of_landmarks_that_is_none(name, value):
    line = line_of(config(name, num_landmarks=value))
    assert re.match(r"model\.[\w.]+\.(num_landmarks|out_channels) of [a-z]+/\w+ ", line), line
    assert re.search(WHOLE, line), line


@pytest.mark.slow
@pytest.mark.parametrize("name", sorted({*FAMILIES} - {"keypointgan", "thewlis"}))
def test_a_width_of_nothing(name):
    line = line_of(config(name, width=0))
    assert re.match(r"model\.[\w.]+\.width of [a-z]+/\w+ must be an integer", line), line


@pytest.mark.slow
@for_each("name", FAMILIES)
@for_each("size", [0, 2**20])
def test_a_size_that_no_image_has(name, size, tmp_path):
    message = "exceeds the limit of 4,096" if size else r"must be .* of at least 1, not 0\.$"
    with pytest.raises(ConfigError, match=f"image_size.* {message}"):
        start_job(config(name, image_size=size), tmp_path / "run")
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("name", FAMILIES)
def test_puppets_too_small_to_draw(name):
    line = line_of(config(name, image_size=7))
    assert line.endswith("datasets/puppets: image_size must be at least 16, not 7.")
    assert line.count("datasets/puppets") == 1


# the multiples that each family's maps need are those of its strides and poolings: 16 for four
# halvings at full size, 32 behind a reduction by two, 8 for three strides
@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("name", "size", "part", "fitting"),
    [
        ("factorized", 33, "model.encoder.encoder (encoders/light_unet)", (32, 48)),
        ("factorized", 100, "model.encoder.encoder (encoders/light_unet)", (96, 112)),
        ("fomm", 33, "model.encoder.encoder (encoders/light_unet)", (32, 64)),
        ("fomm", 48, "model.motion (motions/dense_motion)", (32, 64)),
        ("fomm", 100, "model.encoder.encoder (encoders/light_unet)", (96, 128)),
        ("imm", 100, "losses.perceptual (losses/perceptual)", (96, 104)),
        ("keypointgan", 100, "model.encoder (encoders/image_to_skeleton)", (96, 104)),
        ("monkeynet", 100, "model.encoder (encoders/monkeynet)", (96, 112)),
        ("forecast", 100, "model.image_pipeline.encoder.encoder (encoders/light_unet)", (96, 112)),
    ],
)
def test_a_size_that_does_not_fit_is_refused_with_those_that_do(name, size, part, fitting):
    line = line_of(config(name, image_size=size))
    below, above = fitting
    start = f"image_size={size} does not fit this model. Use {below} or {above}. ({part} fails: "
    assert line.startswith(start), line
    for side in fitting:
        tried(config(name, image_size=side))


@pytest.mark.exhaustive
def test_a_size_that_only_scoring_cannot_take_is_refused_before_training():
    line = line_of(config("i2v", image_size=48))
    assert line.startswith("scoring on data.test would fail")
    assert "model.image_pipeline.motion (motions/dense_motion)" in line
    assert "multiples of 16, got (24, 24). Change image_size" in line


@pytest.mark.slow
@pytest.mark.parametrize("size", [33, 48, 100])
def test_a_family_that_takes_any_size(size):
    warnings = tried(config("lorenz", image_size=size, width=8))
    assert warnings == []


def test_parts_that_do_not_fit_together_are_named():
    line = line_of(config("keypointgan", **NARROW_GAN, **{"model.rasterizer.edges": [[0, 20]]}))
    part = "model.rasterizer (rasterizers/skeleton) fails: ValueError: edges name landmark 20"
    assert line.startswith(
        "The parts of the config do not fit each other, or do not fit the data. ("
    )
    assert part in line


def test_a_run_is_refused_before_its_folder_exists(tmp_path):
    with pytest.raises(ConfigError, match="Use 96 or 112"):
        start_job(config("factorized", image_size=100, width=4), tmp_path / "run")
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
def test_a_mistake_does_not_wait_until_an_origin_is_trained(tmp_path):
    from registry.training.runner import train

    with pytest.raises(ConfigError, match="Use 96 or 104"):
        train(config("keypointgan", image_size=100, **NARROW_GAN), tmp_path / "run")
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
def test_random_numbers_of_training_are_those_without_a_trial():
    cfg = config("monkeynet", width=2, critic_width=2)
    torch.manual_seed(5)
    expected = torch.rand(3)
    torch.manual_seed(5)
    tried(cfg)
    assert torch.equal(torch.rand(3), expected)
