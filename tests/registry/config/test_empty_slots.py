"""``SLOT.type=NAME`` begins a new part where a config has none."""

import pytest

from registry import ConfigError, load_config
from registry.build import build_model


@pytest.mark.parametrize("written", ["", "model = dict(compositor=None)"])
def test_a_new_part_gets_its_sizes_and_its_neighbours_follow(written, tmp_path):
    (tmp_path / "child.py").write_text(f'_base_ = "imm_puppets"\n{written}')
    options = {"model.compositor.type": "compositors/mask_blend"}
    options["model.compositor.mask_widths"] = [8, 8]
    options["model.compositor.mask_down_widths"] = [8, 8, 8]
    cfg = load_config(tmp_path / "child.py", options)
    assert cfg["model"]["compositor"] == {
        "type": "compositors/mask_blend",
        "mask_widths": [8, 8],
        "mask_down_widths": [8, 8, 8],
        "num_landmarks": 16,
    }
    assert "layers.mask" in build_model(cfg).fills


def test_any_component_may_have_the_empty_slot():
    cfg = load_config("factorized_video", {"data.transforms.0.source_warp.type": "Zoom"})
    assert cfg["data"]["transforms"][0]["source_warp"] == {"type": "warps/zoom"}


def test_a_backbone_drops_the_initial_weights_of_the_encoder_that_it_replaces():
    backbone = {"type": "encoders/pretrained", "name": "resnet10t", "weights": "random"}
    backbone |= {"layers": [2], "input_size": 64}
    cfg = load_config("fomm_puppets", {f"model.backbone.{k}": v for k, v in backbone.items()})
    assert cfg["model"]["backbone"].items() >= backbone.items()
    assert not cfg["train"]["init"]


@pytest.mark.parametrize(
    ("key", "value", "text"),
    [
        ("model.compositor.type", "compositors/ad", "Did you mean 'compositors/add'"),
        ("model.compositor.type", "encoders/imm", "must be one of compositors"),
        ("model.motion.type", "motions/dense_motion", "there is no key 'model.motion'"),
        ("model.prior_cycle.type", "compositors/add", "there is no key 'model.prior_cycle'"),
        ("model.compositor.stem_width", 8, "there is no key 'model.compositor'"),
    ],
)
def test_what_begins_no_part_is_refused(key, value, text):
    with pytest.raises(ConfigError, match=text):
        load_config("imm_puppets", {key: value})
