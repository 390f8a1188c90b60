"""Generated options and chains of bases mean what they mean to mmengine, or are refused.

What differs on purpose is listed in "Coming from mmpose", and is not generated here.
"""

import argparse
import json
import random
from collections import Counter

import pytest
from mmengine.config import Config, DictAction

from registry import ConfigError, load_config
from registry.config.options import parse_options

WORDS = ["b*", "S1", "data/a.b", "x_[12]y", "1", "-2", "0.5", "1e-3", "True", "false", "None", "2x"]
SECTIONS = {
    "model": {
        "type": "pipelines/reconstruction",
        "encoder": {"type": "encoders/stem", "width": 2},
    },
    "losses": {"pixel": {"type": "losses/pixel", "weight": 1.0}},
    "data": {"train": {"type": "datasets/frames", "root": "clips", "image_size": 32}},
    "train": {"iterations": 4, "batch_size": 2, "lr": 0.1, "betas": [0.5, 0.9]},
    "optim_wrapper": {"clip_grad": {"max_norm": 1.0}},
    "custom_hooks": [{"type": "EmptyCacheHook"}],
    "note": "first",
}
# key -> its values, as they are typed; the last few are mistakes
CHANGES = {
    "note": ["second", "[a,b]"],
    "model.encoder.width": ["4", "8"],
    "model.encoder.type": ["encoders/stem", "encoders/image_to_skeleton"],
    "model.encoder._delete_": ["True", "False"],
    "losses.pixel.weight": ["0.5", "2"],
    "losses.extra.type": ["losses/pixel"],
    "data.train.exclude": ["(b*,c*)", "[c*]", "a,b", "[]", "(c*)"],
    "data.train.root": ["other/clips"],
    "train.iterations": ["9", "100"],
    "train.betas": ["0.1,0.2", "(0.3,0.4)"],
    "train.amp": ["true", "False"],
    "optim_wrapper.clip_grad.max_norm": ["5.0"],
    "optim_wrapper.clip_grad.norm_type": ["1"],
    "custom_hooks.0.after_iter": ["True"],
    "train.batchsize": ["3"],
    "train.seed": ["1", "7", "[1]"],
}


def plain(value):
    return json.loads(json.dumps(value))


def mmengine_options(words):
    parser = argparse.ArgumentParser()
    parser.add_argument("--cfg-options", nargs="*", action=DictAction)
    return parser.parse_args(["--cfg-options", *words]).cfg_options


def random_value(rng, depth=0):
    if rng.random() < 0.3 * (depth + 1):
        return rng.choice(WORDS)
    brackets = rng.choice(["[]", "()", "[]" if depth else ""])
    items = [random_value(rng, depth + 1) for _ in range(rng.randint(not brackets, 3))]
    inner = rng.choice([",", ", "]).join(items) + rng.choice(["", ","] if items else [""])
    if not brackets and inner[0] + inner[-1] in ("[]", "()"):
        brackets = "[]"  # mmengine takes the first and the last bracket for a pair
    if not brackets and any(item[0] in "[(" and "," not in item for item in items):
        brackets = "[]"  # such an item may be a pattern
    return brackets[:1] + inner + brackets[1:]


@pytest.mark.slow
def test_values_are_read_as_dict_action_reads_them():
    rng = random.Random(0)
    for _ in range(2000):
        word = f"key={random_value(rng)}"
        assert json.dumps(parse_options([word])) == json.dumps(mmengine_options([word])), word


def random_words(rng, keys):
    keys = rng.choices(keys, k=rng.randint(0, 3))
    if "model.encoder._delete_" in keys:
        keys.append("model.encoder.type")
    return [f"{key}={rng.choice(CHANGES[key])}" for key in keys]


def write_chain(rng, folder):
    """Write the sections into one to three bases, and up to three children; return the last."""
    names = [f"base{index}.py" for index in range(rng.randint(1, 3))]
    files = {name: {} for name in names}
    for key, value in SECTIONS.items():
        for name in rng.sample(names, min(len(names), 1 + (rng.random() < 0.01))):
            files[name][key] = value
    for index in range(rng.randint(1, 3)):
        changes = Config()
        words = random_words(rng, [key for key in CHANGES if ".0." not in key])
        changes.merge_from_dict(mmengine_options(words))
        files[f"child{index}.py"] = {"_base_": names, **changes.to_dict()}
        names = [f"child{index}.py"]
    for name, values in files.items():
        (folder / name).write_text("".join(f"{k} = {v!r}\n" for k, v in values.items()))
    return folder / names[0]


@pytest.mark.slow
def test_bases_and_options_give_mmengines_config_or_an_error_with_the_cause(tmp_path):
    outcomes = Counter()
    for seed in range(80):
        rng = random.Random(seed)
        file, words = write_chain(rng, tmp_path), random_words(rng, list(CHANGES))
        try:
            expected = Config.fromfile(file)
            expected.merge_from_dict(mmengine_options(words))
            expected = plain(expected.to_dict())
        except KeyError:
            expected = "Duplicate key"
        try:
            loaded = plain(load_config(file, parse_options(words)))
            loaded.pop("worked_out", None)  # notes on this model, which lacks parts
            loaded.pop("inferred_values", None)
            assert loaded == expected, (seed, words)
            outcomes["equal"] += 1
        except ConfigError as error:
            causes = {"both set": "Duplicate key", "batchsize": "batchsize", "seed": "'seed': [1]"}
            named = [cause for word, cause in causes.items() if word in str(error)]
            assert named and named[0] in str(expected), (seed, words, error)  # noqa: PT017, PT018
            outcomes["refused"] += 1
    assert outcomes["equal"] > 40
    assert outcomes["refused"] > 5
