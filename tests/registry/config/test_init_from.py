"""The configs that a run starts from: which options reach them, and that ``train`` trains them."""

import json
from functools import reduce

import pytest
import torch

from registry import ConfigError, load_config
from registry.io import checkpoint
from registry.training.runner import train, train_init_stages
from registry.training.stages import Stage, list_stages
from tests.support.runs import ROOT, write_config

REGRESSOR = '''"""Tiny regressor."""
image_size = 32
points = 15

model = dict(
    type="pipelines/pose_autoencoder",
    rasterizer=dict(type="rasterizers/skeleton", edges=((0, 1), (1, 2)), image_size=image_size),
    bottleneck=dict(
        type="bottlenecks/skeleton_regressor",
        encoder=dict(type="encoders/stem", takes="pose_image", width=2, out_channels=points)),
)
losses = dict(points=dict(type="losses/prior_points"))
data = dict(prior=dict(type="datasets/puppets", split="prior", image_size=image_size, clips=3))
train = dict(iterations=2, batch_size=2, lr=1e-3)
'''
RUN = REGRESSOR.replace("lr=1e-3", 'lr=1e-2, init=dict(bottleneck="regressor")')
PAIRS = [
    # of a run, its origin: the option, and its places there
    ("keypointgan_puppets", "model.rasterizer.squared", True, "model.rasterizer.squared"),
    ("keypointgan_puppets", "model.bottleneck.encoder.width", 4, "model.bottleneck.encoder.width"),
    ("keypointgan_puppets", "data.prior.seed", 5, "data.prior.seed"),
    ("keypointgan_puppets", "data.prior_size", 50, "data.prior_size"),
    ("keypointgan_puppets", "train.seed", 5, "train.seed"),
    ("keypointgan_puppets", "train.iterations", 5, None),
    ("keypointgan_puppets", "train.batch_size", 5, None),
    ("keypointgan_puppets", "losses.points.weight", 5.0, None),
    ("keypointgan_puppets", "data.train.seed", 5, None),
    ("keypointgan_puppets", "model.encoder.width", 4, None),
    ("keypointgan_puppets", "model.isolate_bottleneck", False, None),
    ("forecast_puppets", "model.image_pipeline.decoder.width", 8, "model.decoder.width"),
    ("forecast_puppets", "model.image_pipeline.encoder.steps", 8, "model.encoder.steps"),
    ("forecast_puppets", "model.predictor.width", 8, None),
    ("forecast_puppets", "model.train_context", 8, None),
    ("keypointgan_300w", "model.decoder.width", 8, "model.decoder.width"),
]


def leaves(node: object, place: str = "") -> dict:
    if not isinstance(node, dict):
        return {place[1:]: node}
    return {k: v for key, inner in node.items() for k, v in leaves(inner, f"{place}.{key}").items()}


@pytest.mark.slow
@pytest.mark.parametrize(("name", "key", "value", "place"), PAIRS)
def test_an_option_reaches_exactly_its_places(name, key, value, place):
    path = ROOT / f"configs/{name}.py"
    plain, changed = (leaves(load_config(path, options)) for options in ({}, {key: value}))
    (origin,) = load_config(path)["origins"]
    expected = {key: value} if place is None else {key: value, f"origins.{origin}.{place}": value}
    if key == "train.iterations":  # the schedule is stretched with it: a quarter is 1 of 5
        expected["train.lr_factors"] = [[1, 1.0], [5, 0.02]]
    assert changed == {**plain, **expected}
    assert changed != plain


def test_a_plain_number_reaches_the_origin_where_it_has_it():
    path = ROOT / "configs/keypointgan_puppets.py"
    cfg = load_config(path, {"regressor_width": 4, "critic_width": 8})
    (origin,) = cfg["origins"].values()
    assert origin["model"]["bottleneck"]["encoder"]["width"] == 4
    assert "critic_width" not in origin


def error_of(path, options):
    with pytest.raises(ConfigError) as caught:
        load_config(path, options)
    return str(caught.value)


def test_an_option_that_the_origin_refuses(tmp_path):
    write_config(tmp_path, "regressor.py", REGRESSOR.replace("encoders/stem", "encoders/imm"))
    path = write_config(tmp_path, "run.py", RUN)
    assert error_of(path, {"model.bottleneck.encoder.norm": "batch"}) == (
        "train.init: regressor, which is trained first: --cfg-options: there is no key "
        "'model.bottleneck.encoder.norm'. Known: num_landmarks, type, width."
    )


def test_a_number_of_a_shared_part_that_the_origin_does_not_have(tmp_path):
    other = REGRESSOR.replace("points = ", "landmarks = ").replace("=points", "=landmarks")
    write_config(tmp_path, "regressor.py", other)
    path = write_config(tmp_path, "run.py", RUN)
    assert error_of(path, {"points": 4}) == (
        "--cfg-options: model.bottleneck.encoder.out_channels is 4, but in regressor, which "
        "train.init names, model.bottleneck.encoder.out_channels is 15. Give both the same value."
    )


def test_two_parts_of_one_origin_change_together():
    path, width = ROOT / "configs/keypointgan_h36m.py", "encoder.width"
    narrow = {"image_size": 96, "width": 2, "critic_width": 2}
    both = narrow | {f"model.bottleneck.{width}": 8, f"model.reference_bottleneck.{width}": 8}
    (origin,) = load_config(path, both)["origins"].values()
    assert origin["model"]["bottleneck"]["encoder"]["width"] == 8
    assert error_of(path, narrow | {f"model.bottleneck.{width}": 8}) == (
        "--cfg-options: model.reference_bottleneck.encoder.width is 2, but in "
        "keypointgan_h36m_regressor, which train.init names, model.bottleneck.encoder.width is 8. "
        "Give both the same value."
    )


@pytest.fixture
def chain(tmp_path):
    """Three configs, each starting from the one before it."""
    write_config(tmp_path, "regressor.py", REGRESSOR)
    write_config(tmp_path, "second.py", RUN)
    return write_config(tmp_path, "third.py", RUN.replace('"regressor"', '"second"'))


def test_options_reach_the_origin_of_an_origin(chain):
    cfg = load_config(chain, {"model.rasterizer.squared": True, "image_size": 16})
    for _ in range(3):
        assert cfg["model"]["rasterizer"]["squared"] is True
        assert cfg["model"]["rasterizer"]["image_size"] == 16
        (cfg,) = cfg.get("origins", {"": None}).values()
    assert cfg is None


def test_a_saved_config_knows_its_origins(chain, tmp_path):
    saved = tmp_path / "elsewhere/config.json"
    saved.parent.mkdir()
    saved.write_text(json.dumps(load_config(chain)))
    options = {"model.rasterizer.squared": True, "train.iterations": 3}
    assert load_config(saved) == load_config(chain)
    assert load_config(saved, options) == load_config(chain, options)


@pytest.mark.slow
def test_training_from_python_trains_the_origins_with_the_same_skeleton(chain, tmp_path, capsys):
    options = {"model.rasterizer.squared": True, "train.lr": 0.0}
    train(load_config(chain, options), tmp_path / "runs/third")
    fragment = [
        line for line in capsys.readouterr().err.splitlines() if "train.init: training" in line
    ]
    names = ("second", "regressor")
    assert fragment == [
        f"train.init: training {name} first, for the initial weights" for name in names[::-1]
    ]
    folders = [tmp_path / "runs" / name for name in (*names, "third")]
    saved = [json.loads((folder / "config.json").read_text()) for folder in folders]
    assert [cfg["model"]["rasterizer"]["squared"] for cfg in saved] == [True] * 3
    assert [cfg["train"]["lr"] for cfg in saved] == [1e-2, 1e-3, 0.0]
    second, _, third = (checkpoint.load(folder / "last.pth")["model"] for folder in folders)
    weights = [key for key in second if key.endswith("weight")]
    assert weights
    assert all(torch.equal(third[key], second[key]) for key in weights)  # a rate of 0 leaves them

    # trained once is enough, also for the next run, if it asks for the same
    again = tmp_path / "runs/again"
    train(load_config(chain, options), again)
    assert "train.init: training" not in capsys.readouterr().out


@pytest.mark.slow
def test_each_variant_of_an_init_config_has_a_folder_of_its_own(chain, tmp_path):
    runs = tmp_path / "runs"
    longer = {"origins.second.origins.regressor.train.iterations": 3, "train.lr": 0.0}
    train(load_config(chain), runs / "plain")
    kept = {file: file.read_bytes() for file in runs.glob("*/last.pth")}
    for name in ("longer", "again"):
        job = train(load_config(chain, longer), runs / name)
    assert {file: file.read_bytes() for file in kept} == kept
    [regressor], [second] = runs.glob("regressor-*"), runs.glob("second-*")
    assert checkpoint.load(regressor / "last.pth")["iteration"] == 3
    stored = checkpoint.load(second / "last.pth")["model"]
    for name, value in job.module.named_parameters():
        assert torch.equal(value, stored[name])


@pytest.mark.slow
def test_each_stage_is_tried_once_before_any_is_trained(chain, tmp_path, monkeypatch):
    events = []

    def try_stage(cfg, *_):
        events.append((cfg["train"].get("init"), list(tmp_path.rglob("last.pth"))))
        return []

    monkeypatch.setattr("registry.training.trial.preflight.dry_run", try_stage)
    train(load_config(chain), tmp_path / "runs/third")
    inits = [{"bottleneck": "second"}, {"bottleneck": "regressor"}, None]
    assert events == [(init, []) for init in inits]


@pytest.mark.slow
def test_a_folder_that_another_variant_takes_meanwhile_is_left_to_it(run_config, tmp_path):
    runs = tmp_path / "runs"
    cfg = load_config(run_config, {"origins.regressor.train.iterations": 3})
    stages = list_stages(Stage(cfg, runs / "late", runs))
    train(load_config(run_config), runs / "early")
    train_init_stages(stages, "none", None)
    folders = sorted(runs.glob("regressor*"))
    assert [checkpoint.load(folder / "last.pth")["iteration"] for folder in folders] == [2, 3]


CHANGES = [
    ("keypointgan_puppets", "model.rasterizer.squared", True, "model.rasterizer.squared"),
    ("keypointgan_puppets", "data.prior.seed", 5, "data.prior.seed"),
    ("keypointgan_puppets", "train.seed", 5, "train.seed"),
    ("forecast_video", "width", 8, "width"),
    ("forecast_video", "data.train.frame_dataset.root", "my/clips", "data.train.root"),
    ("forecast_video", "data.train.frame_dataset.crop", [1, 2, 30, 40], "data.train.crop"),
    ("forecast_video", "data.train.frame_dataset.fit", "pad", "data.train.fit"),
    (
        "forecast_puppets",
        "model.image_pipeline.bottleneck.type",
        "bottlenecks/separable",
        "model.bottleneck.type",
    ),
]


@pytest.mark.slow
@pytest.mark.parametrize(("base", "key", "value", "place"), CHANGES)
def test_an_option_a_child_and_its_child_reach_the_init_config(base, key, value, place, tmp_path):
    first, *others = key.split(".")
    nested = reduce(lambda inner, name: {name: inner}, reversed(others), value)
    child = write_config(tmp_path, "child.py", f"_base_ = {base!r}\n{first} = {nested!r}\n")
    grandchild = write_config(tmp_path, "grandchild.py", "_base_ = 'child.py'\n")
    for cfg in (load_config(base, {key: value}), load_config(child), load_config(grandchild)):
        (origin,) = cfg["origins"].values()
        assert leaves(origin)[place] == value


def test_a_childs_change_that_the_init_config_refuses_is_noted(tmp_path):
    write_config(tmp_path, "regressor.py", REGRESSOR.replace("encoders/stem", "encoders/imm"))
    write_config(tmp_path, "run.py", RUN)
    text = "_base_ = 'run.py'\nmodel = dict(bottleneck=dict(encoder=dict(norm='batch')))\n"
    cfg = load_config(write_config(tmp_path, "child.py", text + "train = dict(seed=4)\n"))
    assert cfg["origins"]["regressor"]["train"]["seed"] == 4
    assert "norm" not in cfg["origins"]["regressor"]["model"]["bottleneck"]["encoder"]
    assert "model.bottleneck.encoder.norm" in cfg["worked_out"][-1]


def test_only_an_option_that_names_its_files_makes_a_dataset_required():
    assert load_config("fomm_video", {"data.test.fit": "pad"})["data"]["optional"] == ["test"]
    assert load_config("fomm_video", {"data.test.root": "clips"})["data"]["optional"] == []


def test_an_option_adds_a_part_to_start_from(tmp_path):
    options = {"train.init.bottleneck.encoder": "a.pth", "train.init.rasterizer": "b.pth"}
    cfg = load_config(write_config(tmp_path, "regressor.py", REGRESSOR), options)
    assert cfg["train"]["init"] == {"bottleneck.encoder": "a.pth", "rasterizer": "b.pth"}


@pytest.mark.slow
def test_a_run_starts_from_a_checkpoint_at_any_path(tmp_path):
    file = write_config(tmp_path, "regressor.py", REGRESSOR)
    first = train(load_config(file), tmp_path / "else: where/first").evaluated()
    torch.save({"model": first.state_dict(prefix="pipeline.")}, saved := tmp_path / "start.pth")
    last = tmp_path / "else: where/first/last.pth"
    inits = {"pipeline": str(last)}, {"bottleneck.encoder": f"{saved}:bottleneck.encoder"}
    for number, init in enumerate(inits):
        cfg = load_config(file, {"train.init": init, "train.lr": 0.0, "train.seed": 1})
        second = train(cfg, tmp_path / f"runs/{number}").evaluated()
        assert all(map(torch.equal, first.parameters(), second.parameters()))
    for missing, advice in (("nowhere.pth", "its path"), ("factorized-puppets", "of the zoo")):
        with pytest.raises(ConfigError, match=f"no checkpoint .*{advice}"):
            train(load_config(file, {"train.init": {"pipeline": missing}}), tmp_path / "runs/new")


@pytest.mark.parametrize("key", ["data.train.root", "data.train.frame_dataset.root"])
def test_the_folder_of_the_recordings_is_that_of_the_origin_too(key):
    cfg = load_config("forecast_kth", {key: "my/kth"})
    (origin,) = cfg["origins"].values()
    assert cfg["data"]["train"]["frame_dataset"]["root"] == "my/kth"
    assert origin["data"]["train"]["root"] == "my/kth"
    assert origin["data"]["test"]["root"] == cfg["data"]["test"]["frame_dataset"]["root"]


def test_an_option_of_the_dataset_inside_another():
    cfg = load_config("fomm_video", {"data.test.root": "x", "data.test.fit": "pad"})
    assert (
        cfg["data"]["test"]["frame_dataset"] | {"root": "x", "fit": "pad"}
        == (cfg["data"]["test"]["frame_dataset"])
    )
    assert error_of("fomm_video", {"data.test.rooot": "x"}) == (
        "--cfg-options: there is no key 'data.test.rooot'. Known: frame_dataset, type."
    )


@pytest.fixture
def run_config(tmp_path):
    schedule = RUN.replace("lr=1e-2", "lr=1e-2, lr_factors=((0, 1.0), (2, 0.1))")
    (tmp_path / "regressor.py").write_text(REGRESSOR, encoding="utf-8")
    (tmp_path / "run.py").write_text(schedule, encoding="utf-8")
    return tmp_path / "run.py"


@pytest.mark.parametrize("resolved", [False, True])
def test_an_option_for_an_init_config_applies_only_there_and_takes_precedence(resolved, run_config):
    options = {
        "origins.regressor.train.seed": 7,
        "origins.regressor.train.lr_factors": [[0, 0.5]],
        "train.seed": 3,
        "train.iterations": 10,
    }
    cfg = load_config(load_config(run_config) if resolved else run_config, options)
    init_train = cfg["origins"]["regressor"]["train"]
    assert (init_train["seed"], init_train["lr_factors"]) == (7, [[0, 0.5]])
    assert (cfg["train"]["seed"], cfg["train"]["lr_factors"]) == (3, [[0, 1.0], [10, 0.1]])


def test_an_option_for_an_init_config_is_never_ignored(run_config):
    with pytest.raises(ConfigError, match=r"origins\.NAME\.KEY.*Did you mean 'regressor'"):
        load_config(run_config, {"origins.regresor.train.seed": 7})
    with pytest.raises(ConfigError, match=r"origins\.regressor is a resolved config"):
        load_config(load_config(run_config), {"origins.regressor.points": 7})
    with pytest.raises(ConfigError, match=r"Give both the same value"):
        load_config(run_config, {"origins.regressor.model.bottleneck.encoder.width": 4})
    run_config.with_name("regressor.py").unlink()
    with pytest.raises(ConfigError, match="has no effect: there is no config 'regressor'"):
        load_config(run_config, {"origins.regressor.train.seed": 7})
