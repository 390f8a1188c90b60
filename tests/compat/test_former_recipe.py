"""Runs of the released keypointgan_puppets resume with the current config file."""

import gzip
import json

import pytest

from registry import load_config
from registry._compat.former_recipe import with_stored_recipe
from registry.config.sections import parse_section
from registry.errors import ConfigError
from registry.io import checkpoint
from registry.io.run_record import RunRecord
from registry.training.resume_checks import config_difference
from registry.training.runner import train
from registry.training.stages import untrained_init_configs
from tests.support.paths import ROOT
from zoo.models.publishing.run_history import _find_overrides

pytestmark = pytest.mark.usefixtures("short_summaries")

NAME = "keypointgan_puppets"
REGRESSOR = f"{NAME}_regressor"
RELEASED, LAST_RELEASED = (
    json.loads(gzip.decompress((ROOT / f"tests/compat/releases/{v}/configs.json.gz").read_bytes()))
    for v in ("0.2.0", "0.5.0")
)


@pytest.mark.parametrize("options", [{}, {"losses.perceptual.weight": 2.0, "train.lr": 1e-4}])
def test_the_same_options_give_the_released_config(options):
    stored = load_config(RELEASED[NAME], options)
    resumed = with_stored_recipe(load_config(NAME, options), stored)
    assert config_difference(stored, resumed, whole_run=True) is None


@pytest.mark.slow
@pytest.mark.parametrize(
    ("run", "options", "key"),
    [
        (NAME, {"width": 4}, "model"),
        (NAME, {"critic_width": 4}, "model"),
        (NAME, {"train.seed": 1}, "train.seed"),
        ("crossbreed_puppets", {}, "model"),
    ],
)
def test_other_options_and_other_runs_still_differ(run, options, key):
    resumed = with_stored_recipe(load_config(NAME, options), RELEASED[run])
    assert config_difference(RELEASED[run], resumed, whole_run=False) == key


def test_a_current_run_keeps_its_config():
    cfg = load_config(NAME)
    assert with_stored_recipe(cfg, load_config(NAME, {"train.lr": 1e-4})) is cfg


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "options"),
    [
        (NAME, {}),
        (NAME, {"train.iterations": 1800}),
        (NAME, {"train.iterations": 1800, "train.muon": None}),
        (NAME, {"losses.frame_difference.moving_weight": 0.25}),
        (REGRESSOR, {}),
    ],
)
def test_a_run_of_0_5_keeps_its_settings(name, options):
    stored = json.loads(json.dumps(load_config(LAST_RELEASED[name], options)))
    resumed = with_stored_recipe(load_config(name, options), stored)
    for section in ("train", "losses"):
        assert json.loads(json.dumps(resumed[section])) == stored[section]


@pytest.mark.parametrize("options", [{}, {"train.iterations": 400, "train.lr": 2e-2}])
def test_a_sharded_regressor_trains_as_in_0_5(options, tmp_path):
    child = tmp_path / "sharded.py"
    child.write_text(f"_base_ = {str(ROOT / f'configs/{REGRESSOR}.py')!r}\ntrain = dict(fsdp=True)")
    sharded = options | {"train.fsdp": True}
    expected = parse_section(load_config(LAST_RELEASED[REGRESSOR], sharded), "train")
    through_origin = load_config(NAME, {f"origins.{REGRESSOR}.{k}": v for k, v in sharded.items()})
    for cfg in (
        load_config(REGRESSOR, sharded),
        load_config(child, options),
        through_origin["origins"][REGRESSOR],
    ):
        assert parse_section(cfg, "train") == expected


def test_sharding_is_refused_if_an_option_asks_for_muon():
    with pytest.raises(ConfigError, match="cannot be combined"):
        parse_section(load_config(REGRESSOR, {"train.fsdp": True, "train.muon": 1.5}), "train")


def test_a_finished_regressor_of_0_5_is_not_trained_again(tmp_path):
    stored = json.dumps(LAST_RELEASED[REGRESSOR])
    (tmp_path / REGRESSOR).mkdir()
    (tmp_path / REGRESSOR / "config.json").write_text(stored)
    untrained = lambda: list(untrained_init_configs(load_config(NAME), tmp_path / NAME))  # noqa: E731
    ((_, folder, cfg),) = untrained()
    assert (cfg["train"]["iterations"], cfg["train"]["batch_size"]) == (800, 32)
    train(load_config(cfg, {"train.iterations": 1, "data.prior.clips": 2}), tmp_path / "one")
    state = checkpoint.load(tmp_path / "one/last.pth") | {"iteration": 800, "config": stored}
    checkpoint.save(state, folder / "last.pth")
    assert untrained() == []


def test_a_new_regressor_with_the_settings_of_0_5_does_not_stand_for_the_default(tmp_path):
    RunRecord(config=REGRESSOR).save(tmp_path / REGRESSOR)
    (tmp_path / REGRESSOR / "config.json").write_text(json.dumps(LAST_RELEASED[REGRESSOR]))
    given = load_config(NAME)
    ((_, folder, cfg),) = untrained_init_configs(given, tmp_path / NAME)
    assert folder.name != REGRESSOR
    assert cfg == given["origins"][REGRESSOR]


@pytest.mark.parametrize("released", [RELEASED, LAST_RELEASED])
def test_the_package_of_a_released_run_names_options_that_give_its_config(released):
    stored = load_config(released[NAME])
    options = _find_overrides(stored, ROOT / f"configs/{NAME}.py")
    rebuilt = load_config(NAME, options)
    assert config_difference(stored, rebuilt, whole_run=True) is None
    assert rebuilt["train"]["iterations"] == stored["train"]["iterations"]


def test_the_package_of_a_run_without_a_shipped_argument_names_the_whole_model():
    stored = load_config(REGRESSOR)
    del stored["model"]["bottleneck"]["encoder"]["norm"]
    options = _find_overrides(stored, ROOT / f"configs/{REGRESSOR}.py")
    assert load_config(REGRESSOR, options)["model"] == stored["model"]


@pytest.mark.slow
def test_a_released_run_resumes(tmp_path, capsys):
    options = {"train.init": {}, "train.batch_size": 2, "train.evaluate_every": 0}
    options |= {"data.train.clips": 2, "data.prior.clips": 2}
    first = load_config(RELEASED[NAME], options | {"train.iterations": 1})
    train(first, tmp_path)
    job = train(load_config(NAME, options | {"train.iterations": 2}), tmp_path, resume="auto")
    assert (job.cfg["losses"], job.settings.lr, job.settings.muon) == (first["losses"], 3e-4, None)
    assert checkpoint.load(tmp_path / "last.pth")["iteration"] == 2
    assert "began with an earlier version of its config" in capsys.readouterr().err


def test_a_run_of_discovery_frames_from_0_3_matches_todays_config():
    stored = json.loads(json.dumps(load_config("discovery_frames")))
    del stored["losses"]["equivariance"], stored["data"]["transforms"]
    stored["data"]["train_size"] = 2000
    assert config_difference(stored, load_config("discovery_frames"), whole_run=False) is None
    other = load_config("discovery_frames", {"num_landmarks": 5})
    assert config_difference(stored, other, whole_run=False)


ADAMW = {"optimizer": {"type": "AdamW"}}


@pytest.mark.parametrize(
    ("name", "options"),
    [
        (REGRESSOR, {"train.iterations": 2}),
        (REGRESSOR, {"train.iterations": 400}),
        (REGRESSOR, {"train.iterations": 800}),
        (REGRESSOR, {"train.iterations": 1001, "train.muon": 2.0}),
        (REGRESSOR, {"optim_wrapper": ADAMW}),
        (NAME, {"losses.frame_difference": None}),
        (NAME, {"losses.frame_difference": None, "train.muon": None}),
        (NAME, {"losses.frame_difference": None, "train.iterations": 480}),
        (NAME, {"losses.frame_difference.type": "losses/pixel"}),
    ],
)
def test_a_changed_run_of_0_5_matches_its_command_and_can_be_lengthened(name, options):
    stored = load_config(LAST_RELEASED[name], options)
    assert config_difference(stored, load_config(name, options), whole_run=True) is None
    longer = options | {"train.iterations": 3000}
    resumed = with_stored_recipe(load_config(name, longer), stored)
    assert resumed["train"] == load_config(LAST_RELEASED[name], longer)["train"]
    assert config_difference(stored, resumed, whole_run=True) == "train.iterations"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("train = dict(fsdp=True, iterations=400)", (400, 32, 2e-3)),
        ("train = dict(fsdp=True)\ntrain['lr'] = 2e-2", (800, 32, 2e-2)),
        ("train = dict(_base_.train, fsdp=True, batch_size=16)", (800, 16, 2e-3)),
        ("train = dict(muon=None)", (800, 32, 2e-3)),
        (f"optim_wrapper = {ADAMW}", (800, 32, 2e-3)),
        (f"optim_wrapper = {ADAMW}\ntrain = dict(lr=2e-2)", (800, 32, 2e-2)),
        ("optim_wrapper = dict(optimizer=dict(type='SGD', lr=0.1))", (800, 32, 0.1)),
    ],
)
def test_a_regressor_without_muon_keeps_what_the_user_wrote(text, expected, tmp_path):
    (tmp_path / "child.py").write_text(f"_base_ = {REGRESSOR!r}\n{text}")
    (tmp_path / "grandchild.py").write_text("_base_ = 'child.py'")
    for name in ("child.py", "grandchild.py"):
        cfg = load_config(tmp_path / name)
        settings = parse_section(cfg, "train")
        assert (settings.iterations, settings.batch_size, settings.lr) == expected
        assert load_config(cfg) == cfg


def test_a_program_gives_the_loaded_regressor_an_optimizer():
    cfg = load_config(REGRESSOR) | {"optim_wrapper": ADAMW}
    cfg["train"]["iterations"] = 7
    with pytest.warns(UserWarning, match="train.lr=0.002"):
        assert load_config(cfg)["train"] == LAST_RELEASED[REGRESSOR]["train"] | {"iterations": 7}


def test_a_regressor_of_0_6_with_another_optimizer_keeps_its_rate():
    stored = load_config(REGRESSOR) | {"optim_wrapper": ADAMW}
    del stored["train"]["muon"], stored["train"]["betas"]
    assert load_config(stored) == stored
    assert with_stored_recipe(load_config(REGRESSOR, {"optim_wrapper": ADAMW}), stored) == stored
