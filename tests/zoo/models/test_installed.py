"""Weights under the name of an entry: from a run, a package, a checkpoint or a Hub namespace."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import torch

import zoo
from registry import load_config
from registry.io import checkpoint
from tests.support.hub_server import serve
from tests.support.official.checkpoints import write_config, write_fomm
from tests.support.official.golden_file import Golden
from tests.support.zoo_packages import tiny_model
from zoo.catalog import index
from zoo.catalog.index_file import ZOO_DIR
from zoo.cli import app as app_module
from zoo.convert import choose_target
from zoo.errors import (
    AmbiguousReferenceError,
    InstallRefusedError,
    IntegrityError,
    NoWeightsError,
    WeightsMismatchError,
)
from zoo.models import installed
from zoo.package import writer as package_writer

NAME = "factorized-bbc"
SMALL = {"image_size": 32, "num_landmarks": 3, "width": 4}  # the published model is slow to test
IMAGE = torch.rand(1, 3, 32, 32, generator=torch.Generator().manual_seed(0))


@pytest.fixture(autouse=True)
def small_entry(monkeypatch, tmp_path):
    """Give each test an empty home, and make the entry a small variant of its own config."""
    monkeypatch.setenv("KEYPOINT_ZOO_HOME", str(tmp_path / "home"))
    monkeypatch.setitem(
        index._builtin_index().entries, NAME, index.find_entry(NAME)._replace(options=SMALL)
    )


@pytest.fixture
def command(capsys):
    """Run a command in this process; return its exit status, stdout and stderr."""

    def run(*words):
        capsys.readouterr()
        return app_module.main([str(word) for word in words]), *capsys.readouterr()

    return run


@pytest.fixture(scope="module")
def run(release, tmp_path_factory):
    """Train the small factorized_bbc for two steps on a generated BBC Pose."""
    work_dir = tmp_path_factory.mktemp("runs") / "factorized_bbc"
    options = [f"{key}={value}" for key, value in SMALL.items()]
    options += [f"data.{part}.root={release('bbc_pose')}" for part in ("train", "fit", "test")]
    options += ["losses.perceptual.weights=random", "losses.perceptual.width=4", "data.workers=0"]
    options += ["train.iterations=2", "train.batch_size=2"]
    options += ["evaluate.fit_items=16", "evaluate.max_items=4"]
    arguments = ["train", "factorized_bbc", "--work-dir", str(work_dir), "--cfg-options", *options]
    assert app_module.main(arguments) == 0
    return work_dir


@pytest.fixture(scope="module")
def packages(tmp_path_factory):
    """Save two packages that fit the entry, and one that differs in no tensor's shape."""
    root = tmp_path_factory.mktemp("packages")
    changes = {"first": {}, "second": {}, "wrong": {"model.bottleneck.grid": "corners"}}
    for seed, (key, options) in enumerate(changes.items()):
        cfg = load_config("factorized_bbc", SMALL | options)
        zoo.save(tiny_model(cfg, seed), root / key, name=NAME, license="mit", cfg=cfg)
    return root


def contents(root: Path) -> dict[Path, bytes]:
    return {p.relative_to(root): p.read_bytes() for p in root.rglob("*") if p.is_file()}


def in_new_process(script: str, *words: object, **environment: str):
    """Run a script that has ``zoo`` with the small entry; return what it prints as JSON."""
    prelude = (
        "import json, sys, zoo\n"
        f"small = zoo.catalog.index.find_entry({NAME!r})._replace(options={SMALL})\n"
        "zoo.catalog.index._builtin_index().entries[small.name] = small\n"
    )
    env = {k: v for k, v in os.environ.items() if not k.startswith(("HF_", "HUGGING"))}
    arguments = [sys.executable, "-c", prelude + script, *map(str, words)]
    process = subprocess.run(
        arguments, env=env | environment, capture_output=True, text=True, cwd=ZOO_DIR.parent
    )
    assert process.returncode == 0, process.stderr
    return json.loads(process.stdout.splitlines()[-1])


@pytest.mark.exhaustive
def test_an_installed_run_predicts_in_a_new_process_offline(run, command):
    code, out, _ = command("publish", run, "--install", NAME)
    assert code == 0
    assert f'zoo.load("{NAME}")' in out
    assert not (run / "package").exists()
    script = f"""
[entry] = zoo.list({NAME!r}, pretrained=True)
heavy = sorted({{"torch", "mmengine", "huggingface_hub"}} & set(sys.modules))
import torch
image = torch.rand(1, 3, 32, 32, generator=torch.Generator().manual_seed(0))
xy = zoo.load({NAME!r}).predict(image).landmarks.xy
print(json.dumps([heavy, entry.weights, entry.license, entry.origin, xy.tolist()]))
"""
    *listed, xy = in_new_process(script, HF_HUB_OFFLINE="1")
    assert listed == [[], "installed", "unknown", f"run {run}"]
    torch.testing.assert_close(torch.tensor(xy), zoo.load(run).predict(IMAGE).landmarks.xy)
    trained = checkpoint.model_weights(checkpoint.load(run / "last.pth"))
    assert all(torch.equal(v, trained[k]) for k, v in zoo.load(NAME).state_dict().items())


@pytest.mark.exhaustive
def test_a_run_is_not_installed_by_a_dry_run_or_under_a_wrong_name(run, command):
    assert command("publish", run, "--install", NAME, "--dry-run")[0] == 0
    code, _, err = command("publish", run, "--install", "factorized-bbc-10")
    assert (code, err.count("\n")) == (6, 1)
    assert "num_landmarks is 3 instead of 10" in err
    assert installed.names() == []


@pytest.mark.parametrize(
    "words",
    [
        ("publish", "run"),
        ("publish", "run", "lab/name", "--install", NAME),
        ("publish", "run", "--out", "package", "--install", NAME),
        ("convert", "fomm", "file", "--out", "package", "--install", "fomm-vox"),
    ],
)
def test_weights_that_are_passed_on_need_a_licence(command, words):
    code, _, err = command(*words)
    assert code == 2
    assert "--license" in err


@pytest.mark.slow
def test_install_replace_and_remove_a_package(packages, command):
    for key in ("first", "second"):
        assert command("pull", packages / key, "--install", NAME)[0] == 0
        assert contents(installed.package_folder(NAME)) == contents(packages / key)
        assert f"package {packages / key}" in command("list", NAME)[1]
        assert f"package {packages / key}" in command("info", NAME)[1]
    assert len(list((installed.home() / "weights").glob("*.json"))) == 1
    assert zoo.load(NAME).entry.license == "mit"
    assert command("pull", NAME, "--uninstall")[0] == 0
    assert not [path for path in contents(installed.home()) if path.suffix != ".claim"]
    with pytest.raises(NoWeightsError) as caught:
        zoo.load(NAME)
    assert len(str(caught.value).splitlines()) == 5
    assert command("pull", NAME, "--uninstall")[0] == 3
    assert command("pull", "..", "--uninstall")[0] == 3


@pytest.mark.slow
def test_wrong_or_damaged_weights_leave_the_earlier_ones(packages, command, tmp_path):
    zoo.pull(packages / "first", install=NAME)
    before = contents(installed.home())
    damaged = shutil.copytree(packages / "second", tmp_path / "damaged")
    (damaged / "model.safetensors").write_bytes(b"cut short")
    for source, name, status, text in (
        (packages / "wrong", NAME, 6, "model.bottleneck.grid is 'corners' instead of 'left_edge'"),
        (packages / "first", "fomm-vox", 6, "instead of 'pipelines/motion_transfer'"),
        (damaged, NAME, 1, "model.safetensors is damaged"),
        (packages / "first", "factorized-puppets", 2, "never replaced"),
        (packages / "first", "factorised-bbc", 3, "Did you mean: factorized-bbc"),
    ):
        code, out, err = command("pull", source, "--install", name)
        assert (code, out, err.count("\n")) == (status, "", 1)
        assert text in err
        assert contents(installed.home()) == before


@pytest.mark.slow
def test_a_failed_copy_keeps_the_earlier_weights_and_their_origin(packages, monkeypatch):
    zoo.pull(packages / "first", install=NAME)

    def fail(*_):
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(package_writer, "_write", fail)
    with pytest.raises(OSError, match="space"):
        zoo.pull(packages / "second", install=NAME)
    assert contents(installed.package_folder(NAME)) == contents(packages / "first")
    assert zoo.load(NAME).entry.origin == f"package {packages / 'first'}"


@pytest.mark.slow
def test_weights_damaged_after_installing_are_reported(packages, command, tmp_path):
    root = zoo.pull(packages / "first", install=NAME).path
    assert zoo.doctor() == []
    (root / "manifest.json").write_text("{")
    with pytest.raises(IntegrityError, match=f"pull {NAME} --uninstall"):
        zoo.load(NAME)
    [finding] = zoo.doctor()
    assert finding.startswith(f"{NAME}: ")
    assert zoo.list(NAME)[0].weights == "installed"
    assert zoo.build(NAME).package is None
    with pytest.raises(InstallRefusedError, match="--uninstall"):
        zoo.pull(packages / "second", install=NAME)
    assert command("pull", NAME, "--uninstall")[0] == 0
    assert zoo.doctor() == []


@pytest.mark.slow
def test_packages_copied_by_hand_are_checked_too(packages, tmp_path):
    for name in (NAME, "factorized-puppets"):
        shutil.copytree(packages / "wrong", installed.package_folder(name))
    with pytest.raises(WeightsMismatchError, match=r"model\.bottleneck\.grid"):
        zoo.load(NAME)
    assert zoo.info("factorized-puppets").entry.weights == "bundled"
    misfit, unused = zoo.doctor()
    assert "do not fit" in misfit
    assert "are not used" in unused


@pytest.mark.slow
def test_convert_installs_the_authors_checkpoint(command, monkeypatch, tmp_path):
    golden = Golden("fomm_forward")
    file = write_fomm(golden, tmp_path)
    small = index.find_entry("fomm-vox")._replace(config=write_config(tmp_path))
    monkeypatch.setitem(index._builtin_index().entries, "fomm-vox", small)
    assert command("convert", "fomm", file, "--install", "fomm-vox")[0] == 0
    before = contents(installed.home())
    model = zoo.load("fomm-vox")
    assert model.entry.origin == f"checkpoint {file}"
    assert torch.equal(model.decoder.last.weight, golden.weights("generator")["final.weight"])
    file.write_bytes(file.read_bytes()[:1000])
    code, _, err = command("convert", "fomm", file, "--install", "fomm-vox")
    assert (code, err.count("\n")) == (2, 1)
    assert contents(installed.home()) == before


def test_a_keypointgan_folder_is_the_model_and_a_file_its_regressor(tmp_path):
    (tmp_path / "580000_net_regressor.pth").touch()
    for path, name in (("", "h36m"), ("580000_net_regressor.pth", "h36m-regressor")):
        assert (
            choose_target("keypointgan", None, (tmp_path / path).is_file()).name
            == f"keypointgan-{name}"
        )


NAMESPACE_SCRIPT = f"""
import os, torch
from zoo.errors import ZooError

def outcome(ref, **access):
    try:
        model = zoo.load(ref, **access)
    except ZooError as error:
        return [type(error).__name__, str(error)]
    xy = model.predict(torch.ones(1, 3, 32, 32)).landmarks.xy
    return [model.entry.origin, model.package.digest, *xy.shape]

name, found = {NAME!r}, {{}}
found["no namespace"] = outcome(name)
found["not cached"] = outcome(name, namespace="alice", offline=True)
found["argument"] = outcome(name, namespace="alice")
found["wrong"] = outcome(name, namespace="bob")
os.environ["KEYPOINT_ZOO_NAMESPACE"] = "alice"
found["offline"] = outcome(name, offline=True)
found["revision"] = outcome(f"{{name}}@{{sys.argv[1]}}")
found["missing"] = outcome("fomm-vox")
found["info"] = [zoo.info(ref).entry.weights for ref in (name, "fomm-vox")]
found["list"] = [[e.weights, e.origin] for e in zoo.list([name, "fomm-vox"])]
found["build"] = zoo.build("autolink-puppets").entry.weights
zoo.pull(sys.argv[2], install=name)
found["installed"] = outcome(name)
print(json.dumps(found))
"""


@pytest.mark.exhaustive
def test_a_namespace_on_the_hub(packages, tmp_path):
    def publish(hub, owner, key):
        files = {path.as_posix(): data for path, data in contents(packages / key).items()}
        return hub.commit(f"{owner}/{NAME}", files), zoo.info(packages / key).digest

    with serve(tmp_path / "hub") as hub:
        old, old_digest = publish(hub, "alice", "first")
        new, new_digest = publish(hub, "alice", "second")
        publish(hub, "bob", "wrong")
        environment = {"HF_ENDPOINT": hub.url, "HF_HOME": str(tmp_path / "hf"), "NO_PROXY": "*"}
        actual = in_new_process(NAMESPACE_SCRIPT, old, packages / "first", **environment)
    origin = f"hf:alice/{NAME}@{new[:8]}"
    assert actual["argument"] == actual["offline"] == [origin, new_digest, 1, 3, 2]
    assert actual["revision"][:2] == [f"hf:alice/{NAME}@{old[:8]}", old_digest]
    assert actual["installed"][:2] == [f"package {packages / 'first'}", old_digest]
    assert actual["no namespace"][0] == actual["missing"][0] == "NoWeightsError"
    assert "alice/fomm-vox" in actual["missing"][1]
    assert actual["not cached"][0] == "NotCachedError"
    assert actual["wrong"][0] == "WeightsMismatchError"
    assert actual["info"] == ["hub", "none"]
    assert actual["list"] == [["hub", origin], ["none", ""]]
    assert actual["build"] == "none"


def test_a_namespace_is_one_name(monkeypatch):
    monkeypatch.setenv("KEYPOINT_ZOO_NAMESPACE", "hf:lab/")
    with pytest.raises(AmbiguousReferenceError, match="KEYPOINT_ZOO_NAMESPACE is 'hf:lab/'"):
        zoo.load(NAME)
    with pytest.raises(NoWeightsError):
        zoo.load(NAME, namespace="")


@pytest.mark.parametrize(
    ("platform", "data"),
    [
        ("linux", ".local/share"),
        ("darwin", "Library/Application Support"),
        ("win32", "AppData/Local"),
    ],
)
def test_the_default_home_is_a_data_folder(monkeypatch, platform, data):
    for variable in ("KEYPOINT_ZOO_HOME", "XDG_DATA_HOME", "LOCALAPPDATA"):
        monkeypatch.delenv(variable, raising=False)
    with monkeypatch.context() as patch:
        patch.setattr(sys, "platform", platform)
        actual = installed.home()
    assert actual == Path.home() / data / "keypoint-zoo"
