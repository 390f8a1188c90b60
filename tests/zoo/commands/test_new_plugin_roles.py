"""keypoint-zoo new-plugin --role: each part passes its test, and works in its README's line."""

import os
import re
import runpy
import shlex
import sys
import tomllib
from pathlib import Path

import pytest

import registry
from components.data.store.reader import FrameStore
from registry import plugins
from registry.config.edits import walk
from registry.config.options import parse_options
from registry.signatures import read_signature
from registry.testing import fitting
from registry.testing.checks import find_style_problems
from registry.training.runner import train
from registry.training.trial.dry_run import dry_run
from tests.support.platforms import posix_only
from zoo.cli import main
from zoo.cli.output import UsageError
from zoo.commands import new_plugin
from zoo.tracking.fewshot.recipe import load_recipe

ONE_STEP = {"width": 4, "train.iterations": 1, "train.batch_size": 2, "train.panels_every": 0}
ONE_STEP |= {"train.measure_images": False, "data.val": None, "evaluate": {}, "data.workers": 0}


@pytest.fixture
def install(tmp_path, monkeypatch):
    """Return a function that gives a plugin's folder the metadata of an editable installation."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(fitting, "SLOTS", {})  # the README's line tries the part in a config

    def install(folder):
        project = tomllib.loads((folder / "pyproject.toml").read_text())["project"]
        [(name, target)] = project["entry-points"][plugins.ENTRY_POINT_GROUP].items()
        metadata = folder / "keypoint_zoo_acme_lab-0.1.0.dist-info"
        metadata.mkdir()
        (metadata / "METADATA").write_text(f"Name: {project['name']}\nVersion: 0.1.0\n")
        (metadata / "entry_points.txt").write_text(f"[keypoint_zoo.components]\n{name} = {target}")
        monkeypatch.syspath_prepend(folder)
        plugins.refresh()
        return name

    yield install
    for role in registry.ROLES.values():
        for name in [name for name in role.module_dict if "/acme_lab/" in name]:
            del role.module_dict[name]
    for module in [name for name in sys.modules if name.startswith("keypoint_zoo_acme_lab")]:
        del sys.modules[module]
    plugins.refresh()


def try_line(words, name, videos):
    """Do as much of a command as shows that it uses the part, and that the part works there."""
    if words[0] == "prepare":
        words = [str(videos) if word == "VIDEOS" else word for word in words]
        assert main([*words, "--workers", "0"]) == 0
        assert list(FrameStore(Path(words[words.index("--out") + 1])).lengths) == [4]
        return
    options = parse_options(words[words.index("--cfg-options") + 1 :])
    if words[0] == "fit":  # examples/plugin has a test that fits and predicts with these two parts
        recipe = load_recipe(words[words.index("--config") + 1], options)
        recipe.check()
        cfg = recipe.cfg
    elif name.startswith("hooks/"):
        cfg = registry.load_config(words[1], options | ONE_STEP)
        train(cfg, Path("run"))
        assert re.fullmatch(r"1,\d+\.\d+\n", Path("run/weight_norm.csv").read_text())
    else:
        cfg = registry.load_config(words[1], options)
        assert dry_run(cfg) == []
    assert name in dict(walk(cfg)).values()


@pytest.mark.slow
@posix_only  # the lines are quoted for the system's shell
@pytest.mark.parametrize("role", registry.ROLES)
def test_the_part_of_each_role_works(role, install, tmp_path):
    answer = new_plugin.run("acme-lab", role=registry.ROLES[role].singular)
    folder = tmp_path / "keypoint-zoo-acme-lab"
    texts = [(folder / file).read_text() for file in answer.document["files"]]
    assert not any("example" in text.lower() for text in texts)

    name = install(folder)
    assert name.startswith(f"{role}/acme_lab/")
    assert list(find_style_problems(name, registry.ROLES[role].get(name))) == []
    test = runpy.run_path(folder / "tests/test_component.py")
    test = test["test_the_component_keeps_its_contract"]
    test(**dict.fromkeys(read_signature(test).parameters, tmp_path))

    [line] = re.findall(r"^    (keypoint-zoo .+)$", (folder / "README.md").read_text(), re.M)
    assert answer.lines[-2:] == [f"  keypoint-zoo components {name}", f"  {line}"]
    try_line(shlex.split(line)[1:], name, tmp_path)


@pytest.mark.parametrize("word", ["loss", "losses"])
def test_a_role_is_singular_or_plural(word, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert main(["new-plugin", "acme", "--role", word]) == 0
    folder = tmp_path / "keypoint-zoo-acme"
    assert sorted(file.relative_to(folder).as_posix() for file in folder.rglob("*.*")) == [
        "README.md",
        "keypoint_zoo_acme/__init__.py",
        "keypoint_zoo_acme/apart.py",
        "pyproject.toml",
        "tests/test_component.py",
    ]


@pytest.mark.parametrize("word", ["", "compositer", "index"])
def test_a_wrong_role_is_refused_with_the_list_of_all(word, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(UsageError) as error:
        new_plugin.run("acme", role=word)
    roles = ", ".join(registry.ROLES)
    assert str(error.value) == f"there is no role '{word}'. Choose among {roles}."
    assert os.listdir() == []
