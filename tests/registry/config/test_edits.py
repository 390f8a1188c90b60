"""What the user wrote last holds: in variables, in changed types and in the values of options."""

from pathlib import Path

import pytest

from registry import ConfigError, build, load_config
from registry.composition.misfit import find_parts
from registry.config.options import parse_options

MODEL = "model = dict(encoder=dict(width=width))"
PIXEL = "losses = dict(frame_difference=dict(type='losses/pixel'))"


@pytest.fixture(autouse=True)
def in_tmp_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def child(name, base, text=""):
    Path(name).parent.mkdir(exist_ok=True)
    Path(name).write_text(f"_base_ = {base!r}\n{text}\n")
    return name


@pytest.mark.parametrize(
    "text",
    [
        f"width = 8\nif True:\n    width = 32\n    {MODEL}",
        f"width = 8\nif True:\n    width *= 4\n{MODEL}",
        "if False:\n    width = 8\nelse:\n    width = 32",
        f"width = 8\nfor width in (16, 32):\n    pass\n{MODEL}",
        f"width = 8\nwhile width < 32:\n    width *= 2\n{MODEL}",
        f"try:\n    width = int('x')\nexcept ValueError:\n    width = 32\n    {MODEL}",
        f"import contextlib\nwith contextlib.nullcontext(32) as width:\n    {MODEL}",
        f"width, image_size = 32, 64\n{MODEL}",
        f"if (width := 32):\n    {MODEL}",
        f"match 1:\n    case 1:\n        width = 32\n        {MODEL}",
        f"def grow():\n    global width\n    width = 32\ngrow()\n{MODEL}",
    ],
)
def test_a_variable_holds_however_the_file_assigns_it(text):
    base = child("base.py", "imm_puppets", text)
    assert load_config(base) == load_config("imm_puppets", {"width": 32})
    expected = load_config("imm_puppets", {"width": 24})
    assert expected["model"]["encoder"]["width"] == 24
    assert load_config(base, {"width": 24}) == expected
    assert load_config(child("mine.py", base, "width = 24")) == expected


def test_a_list_that_the_file_extends_is_extended_once_or_replaced():
    file = child("mine.py", "keypointgan_video_regressor", "edges = [(0, 1)]\nedges.append((1, 2))")
    for options, edges in (({}, [[0, 1], [1, 2]]), ({"edges": [[2, 3]]}, [[2, 3]])):
        cfg = load_config(file, options)
        assert cfg["edges"] == cfg["model"]["rasterizer"]["edges"] == edges


def test_another_type_inherits_only_the_arguments_that_it_takes():
    base = "keypointgan_puppets"
    for cfg in (
        load_config(base, {"losses.frame_difference.type": "losses/pixel"}),
        load_config(child("a.py", base, PIXEL)),
        load_config(child("b.py", "a.py")),
        load_config(child("c.py", base, "_base_.losses.frame_difference.type = 'losses/pixel'")),
    ):
        assert cfg["losses"]["frame_difference"] == {"type": "losses/pixel", "weight": 200.0}


def test_an_argument_written_with_another_type_or_later_is_reported():
    base = "keypointgan_puppets"
    words = [
        "losses.frame_difference.moving_weight=0.25",
        "losses.frame_difference.type=losses/pixel",
    ]
    later = "losses = dict(frame_difference=dict(moving_weight=0.25))"
    for cfg in (
        load_config(base, parse_options(words)),
        load_config(child("a.py", base, PIXEL.replace("type=", "moving_weight=0.25, type="))),
        load_config(child("c.py", child("b.py", base, PIXEL), later)),
    ):
        with pytest.raises(ConfigError, match="losses/pixel has no argument 'moving_weight'"):
            build(cfg["losses"]["frame_difference"])


def test_a_childs_backbone_replaces_the_initial_weights_of_the_encoder():
    backbone = "type='encoders/pretrained', name='test_vit', layers=(0, 1), input_size=64"
    text = f"model = dict(backbone=dict({backbone}))"
    assert load_config(child("mine.py", "sanchez_puppets", text))["train"]["init"] == {}


@pytest.mark.parametrize(
    ("word", "expected"),
    [
        ("data.train.exclude=['[2-4]']", ["[2-4]"]),
        ("data.train.exclude='[ab]',c*,'(old)'", ["[ab]", "c*", "(old)"]),
        ("data.train.exclude=[c*]", ["c*"]),
        ("data.train.exclude=(b*,c*)", ["b*", "c*"]),
        ("data.train.root='[old]'", "[old]"),
        ("data.train.root='a,b'", "a,b"),
        ("train.lr_factors=((5,0.5))", [[5, 0.5]]),
    ],
)
def test_brackets_make_a_list_unless_they_are_in_quotes(word, expected):
    value = load_config("imm_video", parse_options([word]))
    for key in word.partition("=")[0].split("."):
        value = value[key]
    assert value == expected
    assert type(value) is type(expected)


def test_a_saved_config_runs_no_init_file():
    cfg = load_config("imm_puppets")
    cfg["train"]["init"] = {"encoder": child("mine.py", "imm_puppets", "raise RuntimeError")}
    assert "origins" not in load_config(cfg)


@pytest.mark.slow
def test_a_pretrained_network_inherits_neither_the_name_nor_the_weights_of_another():
    options = {"model.encoder.type": "encoders/pretrained", "model.encoder.input_size": 56}
    cfg = load_config("bkind_puppets", options)
    parts = find_parts(cfg["model"]).values()
    [backbone] = [node for node in parts if node["type"] == "encoders/pretrained"]
    assert not {"name", "weights"} & backbone.keys()


def test_what_a_new_part_inherits_is_noted():
    cfg = load_config("keypointgan_puppets", {"losses.frame_difference.type": "losses/pixel"})
    assert cfg["worked_out"][-1] == "losses.frame_difference: losses/pixel inherits weight=200.0"


@pytest.mark.slow
def test_imms_decoder_draws_from_0_to_1_in_place_of_another():
    swap = {"width": 4, "model.decoder.type": "decoders/imm"}
    assert load_config("factorized_puppets", swap)["model"]["decoder"]["white_level"] == 1
    given = load_config("factorized_puppets", swap | {"model.decoder.white_level": 255.0})
    assert given["model"]["decoder"]["white_level"] == 255


def test_an_option_drops_the_inherited_argument_that_it_switches_off():
    options = {"model.bottleneck.covariance": "fitted"}
    assert "variance" not in load_config("factorized_puppets", options)["model"]["bottleneck"]
    options["model.bottleneck.variance"] = 0.1  # building refuses one that was given
    assert load_config("factorized_puppets", options)["model"]["bottleneck"]["variance"] == 0.1
