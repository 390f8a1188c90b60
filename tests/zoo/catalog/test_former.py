"""Former entries: what their names answer, and that users' own weights still load by them."""

import re
import shlex
import shutil
import subprocess

import pytest
from huggingface_hub import hf_api

import zoo
from tests.support.cases import for_each
from tests.support.hub_client import use_hub
from tests.support.hub_packages import folder_content
from tests.support.hub_server import serve
from tests.support.paths import ROOT
from tests.support.zoo_packages import loadable_package
from zoo.catalog.former import LAST_COMMIT, MODELS, WITHOUT_WEIGHTS, describe_former
from zoo.cli import main
from zoo.errors import NOT_FOUND, UnknownEntryError, ZooError


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KEYPOINT_ZOO_HOME", str(tmp_path / "home"))


@pytest.fixture(scope="module")
def package(tmp_path_factory):
    return loadable_package(tmp_path_factory.mktemp("former") / "tiny")


@for_each("name", MODELS)
def test_a_former_model_names_what_replaces_it(name):
    with pytest.raises(ZooError, match=rf"^'{name}' was bundled up to 0\.10\.0\. Instead, use"):
        zoo.load(name)
    for word in re.findall(r"(?<![\w`-])[a-z0-9]+(?:[-_][a-z0-9]+)+", MODELS[name]):
        entry = zoo.info(word.replace("_", "-")).entry
        assert entry.config.stem == word or entry.weights == "bundled"


@for_each("name", WITHOUT_WEIGHTS)
def test_a_former_config_says_where_it_is(name):
    with pytest.raises(UnknownEntryError, match=f"git show {LAST_COMMIT}:configs/"):
        zoo.load(name)


@for_each("line", ["info named-mouse", "pull named-mouse", "pull named-rodent"])
def test_commands_say_the_same(line, capsys):
    assert main(line.split()) == NOT_FOUND
    assert describe_former(line.split()[1]) in capsys.readouterr().err


def test_info_describes_a_former_model_that_is_now_a_stage(capsys):
    assert main(["info", "named-rodent"]) == 0
    text = capsys.readouterr().out
    assert re.search(r"^part of +named-rodent-v2$", text, re.M)
    assert describe_former("named-rodent") in text


@pytest.mark.slow
def test_the_advised_commands_give_a_model_that_loads(monkeypatch):
    lookup = ["git", "-C", ROOT, "cat-file", "-e", LAST_COMMIT]
    if not shutil.which("git") or subprocess.run(lookup, capture_output=True).returncode:
        pytest.skip("this is no clone with the history")
    monkeypatch.setenv("GIT_DIR", str(ROOT / ".git"))
    message = describe_former("named-mouse")
    for command in re.findall("`(.+?)`", message):
        subprocess.run(shlex.split(command), check=True)
    [ref] = re.findall(r"dir:[\w-]+", message)
    assert zoo.load(ref).keypoints["names"][0] == "snout"


@pytest.mark.slow
@for_each("name", ["mocap-lsp", "named-rodent"])
def test_installed_weights_still_load_by_a_former_name(name, package, tmp_path):
    shutil.copytree(package, tmp_path / "home/weights" / name)
    assert zoo.load(name).package.digest == zoo.info(package).digest
    assert main(["pull", name, "--uninstall"]) == 0
    with pytest.raises(ZooError, match=LAST_COMMIT):
        zoo.load(name)


@pytest.mark.slow
def test_installed_weights_keep_a_name_that_a_bundled_model_has_taken(package, tmp_path):
    shutil.copytree(package, tmp_path / "home/weights/keypointgan-faces")
    assert zoo.info("keypointgan-faces").digest == zoo.info(package).digest
    assert main(["pull", "keypointgan-faces", "--uninstall"]) == 0
    assert zoo.info("keypointgan-faces").digest != zoo.info(package).digest


@pytest.mark.slow
def test_weights_in_a_namespace_still_load_by_a_former_name(package, tmp_path, monkeypatch):
    with serve(tmp_path / "hub", xet=False) as hub:
        use_hub(monkeypatch, hub.url, tmp_path / "cache")
        monkeypatch.setattr(hf_api.api, "endpoint", hub.url)
        for name in "named-mouse", "named-rodent":
            hub.commit(f"alice/{name}", folder_content(package))
            assert zoo.load(name, namespace="alice").package.digest == zoo.info(package).digest
        with pytest.raises(UnknownEntryError, match=r"bundled up to .* namespace was searched"):
            zoo.load("named-bees", namespace="alice")
