"""Swapping parts: the sizes that follow, what must stay, and the errors where parts cannot fit."""

import json
import runpy

import pytest
import torch
from torch import nn

import registry
import zoo
from components.wiring.conform import conform_appearance, conform_drawing
from registry import ConfigError, load_config
from registry.contract import Appearance, Encoding, Landmarks, Pose
from registry.ports import Port, get_ports
from registry.training.runner import train
from registry.training.trial.dry_run import dry_run
from tests.support.cases import for_each, sweep
from tests.support.paths import ROOT
from zoo.cli.app import main

SMALL = {"width": 4, "data.train.clips": 2, "data.val": None, "evaluate": {}}
SMALL |= {"train.measure_images": False, "train.panels_every": 0, "train.evaluate_every": 0}
BACKBONE = dict(
    type="encoders/pretrained", name="resnet10t", weights="random", layers=(2,), input_size=64
)
TIMM = dict(name="resnet10t", weights="random")
INNER = dict(type="encoders/light_unet", width=4)
ENCODERS = {
    **{name: dict(width=4) for name in ("autolink", "embedding", "image_to_skeleton", "imm")},
    **{name: dict(width=4) for name in ("keypoint_hourglass", "light_unet", "monkeynet")},
    **{name: dict(width=8) for name in ("residual_hourglass", "resnet", "stem", "zhang")},
    **dict.fromkeys(("timm_features", "timm_pyramid", "pretrained_unet"), TIMM),
    "adapted": dict(core=INNER),
    "anchored": dict(encoder=INNER),
    "conv_head": dict(backbone=BACKBONE),
    "feature_head": dict(encoder=BACKBONE),
    "fusion": dict(backbone=BACKBONE),
    "pretrained": BACKBONE,
    "stacked_hourglass": dict(width=16, stacks=2),
    "thewlis": dict(widths=(4,) * 5),
    "unet": dict(widths=(8, 8, 8)),
}
DECODERS = {
    **{name: dict(width=4) for name in ("conditional", "imm", "inpainting_unet", "light_unet")},
    "multiscale_parts": dict(widths=((8, 8),) * 4),
    "pose_pyramid": dict(widths=(8,) * 4),
    "spade": dict(width=4, hidden=4),
    "spade_modules": dict(widths=(8, 8), hidden=4),
    "zhang": dict(width=4),
}
METHODS = ("factorized", "keypointgan", "fomm")


def swapped(method, slot, name, **arguments):
    node = {"type": name, **arguments}
    return load_config(f"{method}_puppets", SMALL | {f"model.{slot}": node, "train.init": {}})


def child(folder, base, text):
    (folder / "child.py").write_text(f'_base_ = "{base}_puppets"\n{text}')
    return folder / "child.py"


@pytest.mark.parametrize(
    "name", sweep(ENCODERS, slow=("resnet", "keypoint_hourglass", "zhang", "pretrained"))
)
@pytest.mark.parametrize("method", METHODS)
def test_every_encoder_of_landmarks_works_in_every_method(method, name):
    node = {"type": f"encoders/{name}", **ENCODERS[name]}
    cfg = load_config(f"{method}_puppets", SMALL | {"model.encoder": node, "train.init": {}})
    assert dry_run(cfg) == []
    found = registry.build(cfg["model"]).eval().predict(torch.rand(1, 3, 64, 64))
    assert found.landmarks.xy.shape == (1, cfg["num_landmarks"], 2)


@pytest.mark.slow
@for_each("name", DECODERS)
@pytest.mark.parametrize("method", METHODS[:2])
def test_every_decoder_of_a_drawn_pose_works_in_both_reconstructions(method, name):
    assert dry_run(swapped(method, "decoder", f"decoders/{name}", **DECODERS[name])) == []


@pytest.mark.slow
@for_each(
    ("method", "slot", "name"),
    [
        ("factorized", "compositor", "compositors/add"),
        ("factorized", "rasterizer", "rasterizers/shares"),
        ("factorized", "bottleneck", "bottlenecks/separable"),
        ("factorized", "bottleneck", "bottlenecks/channel_softmax"),
        ("keypointgan", "prior.critic", "critics/pix2pix"),
        ("fomm", "motion", "motions/layered"),
        ("fomm", "motion", "motions/thin_plate"),
    ],
)
def test_other_slots_take_a_part_by_its_name(method, slot, name):
    cfg = load_config(f"{method}_puppets", SMALL | {f"model.{slot}.type": name, "train.init": {}})
    assert dry_run(cfg) == []


def test_inherited_sizes_follow_the_new_part_and_other_arguments_are_dropped():
    options = {"width": 4, "model.rasterizer.type": "rasterizers/gaussian_pyramid"}
    cfg = load_config("factorized_puppets", options)
    model = cfg["model"]
    assert model["rasterizer"] == dict(type="rasterizers/gaussian_pyramid", image_size=64)
    assert model["decoder"]["num_landmarks"] == model["compositor"]["num_landmarks"] == 5 * 16
    assert "model.rasterizer: dropped stride, kernel, scale" in cfg["worked_out"][0]


def test_a_size_follows_a_changed_argument_and_a_written_number_of_landmarks():
    model = load_config("factorized_puppets", {"model.encoder.encoder.width": 6})["model"]
    assert model["appearance_encoder"]["features"] == 6
    model = swapped("fomm", "encoder", "encoders/imm", num_landmarks=5, width=2)["model"]
    assert model["motion"]["num_landmarks"] == 5


def test_a_config_that_runs_stays_as_it_is_and_loading_draws_no_random_numbers():
    state = torch.get_rng_state()
    cfg = load_config(
        "thewlis_puppets", {"model.encoder": dict(type="encoders/stem", out_channels=7, width=2)}
    )
    assert cfg["model"]["encoder"] == dict(type="encoders/stem", out_channels=7, width=2)
    assert "worked_out" not in cfg
    assert torch.equal(torch.get_rng_state(), state)


def test_a_config_of_ones_own_and_a_program_may_leave_sizes_out(tmp_path):
    expected = load_config("imm_puppets", {"width": 4})
    cfg = load_config("imm_puppets", {"width": 4})
    del cfg["model"]["rasterizer"]["image_size"]
    del cfg["model"]["decoder"]["num_landmarks"]
    del cfg["model"]["decoder"]["appearance_channels"]
    assert load_config(cfg)["model"] == expected["model"]
    text = "\n".join(f"{key} = {cfg[key]!r}" for key in ("model", "losses", "data", "train"))
    (tmp_path / "mine.py").write_text(text)
    assert load_config(tmp_path / "mine.py")["model"] == expected["model"]


@pytest.mark.slow
def test_a_plain_module_gets_a_head_and_its_run_loads_without_inference(tmp_path, monkeypatch):
    class Plain(nn.Conv2d):
        def __init__(self):
            super().__init__(3, 5, 16, stride=16)

    monkeypatch.setitem(registry.ENCODERS.module_dict, "encoders/swaps/plain", Plain)
    registry.ENCODERS.register_module("encoders/swaps/plain", force=True)(Plain)
    cfg = swapped("factorized", "encoder", "encoders/swaps/plain")
    cfg["train"] |= dict(iterations=1, batch_size=2)
    job = train(cfg, tmp_path)
    head = json.loads((tmp_path / "config.json").read_text())["model"]["encoder"]
    assert head.items() >= dict(type="encoders/head", map_channels=5, out_channels=16).items()
    assert "encoders/head is put on encoders/swaps/plain" in (tmp_path / "log.txt").read_text()
    monkeypatch.delattr("registry.composition.completion.complete")
    images = torch.rand(1, 3, 64, 64)
    found = zoo.load(tmp_path).predict(images).landmarks.xy
    torch.testing.assert_close(found, job.evaluated().predict(images).landmarks.xy)


def test_affine_maps_that_a_head_adds_start_near_the_identity():
    torch.manual_seed(0)
    cfg = load_config("fomm_puppets_flow", {"width": 4, "model.encoder": INNER})
    affine = registry.build(cfg["model"]).predict(torch.rand(2, 3, 64, 64)).landmarks.affine
    assert (affine - torch.eye(2)).abs().max() < 0.15


@pytest.mark.slow
def test_initial_weights_follow_a_swap(tmp_path):
    text = 'model = dict(encoder=dict(type="encoders/imm", width=4))'
    cfg = load_config(child(tmp_path, "fomm", text))
    assert cfg["origins"]["factorized_puppets"]["model"]["encoder"] == cfg["model"]["encoder"]
    assert load_config(child(tmp_path, "sanchez", text))["train"]["init"] == {}
    text = f"model = dict(backbone={BACKBONE})"
    assert load_config(child(tmp_path, "sanchez", text))["train"]["init"] == {}
    text = 'model = dict(bottleneck=dict(type="bottlenecks/direction"))'
    cfg = load_config(child(tmp_path, "fomm", text))
    assert cfg["train"]["init"] == {"encoder.encoder": "factorized_puppets:encoder"}


@pytest.mark.slow
@for_each(
    ("method", "slot", "node", "message"),
    [
        ("factorized", "decoder", dict(name="decoders/light_unet", appearance_channels=7),
         "'decoders/light_unet' .* 'encoders/landmark_features' .* 7 channels, and gets 16"),
        ("factorized", "bottleneck", dict(name="bottlenecks/channel_softmax", num_landmarks=16),
         "channel_softmax' .* 'encoders/anchored' .* 17 channels, and gets 16"),
        ("keypointgan", "rasterizer", dict(name="rasterizers/edge_graph"),
         "regressor' .*edge_graph' .* are -1, but are drawn as 0"),
        ("keypointgan", "decoder", dict(name="decoders/features"),
         r"'decoders/features' .* \(3, 64, 64\)"),
        ("factorized", "bottleneck", dict(name="bottlenecks/coordinates"),
         "'losses/on_moving' .* 'bottlenecks/coordinates' .* landmarks.prob"),
        ("factorized", "decoder", dict(name="decoders/moved"),
         "does not fit Decoder: .*components --config"),
    ],
)  # fmt: skip
def test_a_misfit_names_both_parts_and_the_reason(method, slot, node, message):
    cfg = swapped(method, slot, **node)
    with pytest.raises(ConfigError, match=message):
        dry_run(cfg)


class Reader:
    reads = (Port("drawn", stride=2, blank=0), Port("appearance.codes"), Port("appearance.image"))


def test_a_drawing_and_an_appearance_take_the_form_that_is_read():
    image = torch.zeros(1, 3, 2, 4)
    left = torch.tensor([1.0, 1, -1, -1]).expand(1, 1, 2, 4)
    assert conform_drawing(Reader, left, image, -1).flatten().tolist() == [1, 0]
    pose = Pose(encoding=Encoding(), landmarks=Landmarks(xy=torch.zeros(1, 1, 2)), drawn=left)
    colours = Appearance(image=torch.tensor([2.0, 4, 9, 9]).expand(1, 1, 2, 4))
    codes = conform_appearance(Reader, colours, -left, pose, image, -1).codes
    assert codes.tolist() == [[[3]]]
    spread = conform_appearance(Reader, Appearance(codes=codes), -left, pose, image, -1).image
    assert spread[0, 0, 0].tolist() == [0, 0, 1.5, 1.5]


def test_a_subclass_with_its_own_forward_inherits_no_ports():
    assert len(get_ports(type("Same", (Reader,), {}))) == 3
    assert get_ports(type("Own", (Reader,), {"forward": None})) == {}


def test_the_command_lists_what_fits_a_slot(capsys):
    assert main(["components", "--config", "factorized_puppets", "rasterizer", "--json"]) == 0
    rows = json.loads(capsys.readouterr().out)["slots"]["model.rasterizer"]
    rows = {row["name"].partition("/")[2]: row for row in rows}
    assert rows["shares"]["problem"] == ""
    assert rows["skeleton"]["needs"] == ["edges"]
    assert "not as a vector" in rows["coordinates"]["problem"]
    assert main(["components", "--config", "factorized_puppets", "decodr"]) == 2
    assert "Did you mean 'model.decoder'" in capsys.readouterr().err


@pytest.mark.exhaustive
def test_the_table_of_the_manual_is_up_to_date():
    script = runpy.run_path(str(ROOT / "tools/docs/generate_swaps.py"))
    assert script["PAGE"].read_text(encoding="utf-8") == "\n".join(script["lines"]())
