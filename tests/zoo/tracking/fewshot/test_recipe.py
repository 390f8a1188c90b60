"""Options and files reach every part of the recipe of `fit`, or are refused."""

from functools import reduce
from operator import getitem

import pytest

from registry.config.locations import locate_config
from registry.errors import ConfigError
from tests.support.cases import for_each
from zoo.cli import main
from zoo.tracking.fewshot.recipe import load_recipe


def values(recipe, key):
    """The value of a dotted key in the configs of pixel network, head and detector."""
    return [reduce(getitem, key.split("."), cfg) for cfg in recipe.configs.values()]


def copy_of(name, folder, old="", new="", as_name=None):
    text = locate_config(name).read_text()
    assert old in text
    file = folder / f"{as_name or name}.py"
    file.write_text(text.replace(old, new, 1))
    return file


@pytest.mark.slow
def test_the_shipped_recipe_leaves_all_choices_to_the_data():
    recipe = load_recipe(None, {}).derive({"rotation": 15, "crop_sides": [9, 10, 11]})
    assert recipe.chosen == recipe.required == frozenset()
    assert values(recipe, "rotation") == [15, 15, 15]
    assert recipe.model["prior"]["num_rotations"] == 1
    assert recipe.configs["instance_detector"]["model"]["detector"]["crop_sides"] == [9, 10, 11]


def test_bare_options_mean_the_network_on_the_pixels():
    options = {"train.lr": 0.5, "train.iterations": 80, "train.seed": 3, "image_size": 64}
    options |= {"origins.instance_detector.train.iterations": 7, "losses.hidden.weight": 2.0}
    recipe = load_recipe(None, {**options, "data.transforms.3.hue": 0.0, "rotation": 90})
    assert values(recipe, "train.lr") == [0.5, 0.004, 0.01]
    assert values(recipe, "train.iterations") == [80, 40, 7]
    assert values(recipe, "train.seed") == [3, 3, 3]
    assert values(recipe, "data.train.image_size") == [64, 128, 128]
    pixels, head, _ = recipe.configs.values()
    assert pixels["losses"]["hidden"]["weight"] == 2.0
    assert pixels["data"]["transforms"][3]["hue"] == head["model"]["augmentation"][3]["hue"] == 0
    assert recipe.derive({"rotation": 15}).cfg["rotation"] == 90
    assert (recipe.chosen, recipe.required) == (frozenset(), {"instance_detector"})


def test_a_bottleneck_from_an_option_is_not_replaced():
    recipe = load_recipe(None, {"model.bottleneck.radius": 0.3})
    assert recipe.chosen == {"bottleneck"}
    assert recipe.model["bottleneck"]["type"] == "bottlenecks/pictorial"
    assert recipe.model["bottleneck"]["radius"] == 0.3


def test_shipped_configs_train_the_parts_of_an_edited_recipe(tmp_path):
    file = copy_of("named_ensemble_v2", tmp_path, "layers=(5, 8, 11)", "layers=(3,)", "mine")
    file.write_text(file.read_text().replace("image_size = 128", "image_size = 96"))
    recipe = load_recipe(file, {"model.feature_encoder.width": 16})
    encoder = recipe.configs["feature_encoder"]["model"]["encoder"]
    assert (encoder["backbone"]["layers"], encoder["width"]) == ([3], 16)
    assert values(recipe, "data.train.image_size") == [96, 192, 128]
    assert recipe.chosen == recipe.required == {"feature_encoder"}


@pytest.mark.slow
def test_a_config_beside_the_recipe_is_used_and_must_agree_with_it(tmp_path):
    file = copy_of("named_ensemble_v2", tmp_path, as_name="mine")
    copy_of("named_features", tmp_path, "lr=0.004", "lr=0.001")
    assert values(load_recipe(file, {}), "train.lr") == [0.02, 0.001, 0.01]
    copy_of("named_features", tmp_path, "layers=(5, 8, 11)", "layers=(3,)")
    with pytest.raises(ConfigError, match=r"model\.feature_encoder differs from the one in"):
        load_recipe(file, {})


@pytest.mark.slow
@for_each(
    ("options", "message"),
    [
        ({"model.priors": None}, "Did you mean 'prior'"),
        ({"num_unlabeled": 5}, "Did you mean 'num_unlabelled'"),
        ({"train.iteration": 5}, "Did you mean 'iterations'"),
        ({"model.prior": {"type": "bottlenecks/peak"}}, "must be one of priors"),
        ({"model.instance_detector": {"type": "bottlenecks/peak"}}, "must be one of detectors"),
        ({"model.encoder": None}, "cannot be left out"),
        ({"model.feature_encoder": None, "model.feature_weight": 0.5}, "has no effect without"),
        ({"model.instance_detector": None, "input_side": 20}, "has no effect without"),
        ({"model.feature_encoder.num_heads": 2}, "one per fold"),
        ({"origins.named_features.image_size": 64}, "must have twice the 128"),
        ({"origins.named_features.data.train.root": "a/b"}, "is set by fit"),
        ({"origins.named_features.losses.hidden.weights": 1}, "Did you mean 'weight'"),
        ({"feature_weights": [2.0]}, "must be from"),
    ],
)
def test_an_option_that_cannot_take_effect_is_refused(options, message):
    with pytest.raises(ConfigError, match=message):
        load_recipe(None, options).check()


def test_a_file_with_something_that_fit_would_not_read_is_refused(tmp_path):
    with pytest.raises(ConfigError, match="is no recipe"):
        load_recipe("named_frames", {})
    file = copy_of("named_ensemble_v2", tmp_path, "video_tolerance =", "video_tolerances =", "mine")
    with pytest.raises(ConfigError, match="nothing reads the variable 'video_tolerances'"):
        load_recipe(file, {})
    file = copy_of(
        "named_ensemble_v2", tmp_path, 'instance_detector="instance_detector:detector",', ""
    )
    with pytest.raises(ConfigError, match="names no config that trains them"):
        load_recipe(file, {}).check()


def test_train_sends_a_recipe_to_fit(tmp_path, capsys):
    assert main(["train", "named_ensemble_v2", "--work-dir", str(tmp_path / "run")]) == 2
    assert "keypoint-zoo fit DATA --config" in capsys.readouterr().err
