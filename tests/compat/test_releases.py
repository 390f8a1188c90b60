"""What each release stored still opens, and what it offered still exists; see freeze_release.py."""

import dataclasses
import gzip
import inspect
import json
import os
import pkgutil
import re
import shutil
import sys
from functools import cache
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch

import registry
import zoo
import zoo.cli
from registry._compat.configs import adapted_arguments, translate_component
from registry.build import resolve
from registry.typecheck import check_arguments, get_arguments
from tests.compat.freeze_release import (
    FITS,
    FRAMED_RUNS,
    FRAMED_VERSIONS,
    PACKAGES,
    framed_points,
    images,
    landmarks,
    mask_areas,
    tracked_points,
)
from tests.support import processes
from tests.support.cases import sweep

pytestmark = pytest.mark.usefixtures("short_summaries")

RELEASES = Path(__file__).parent / "releases"
VERSIONS = sorted(folder.name for folder in RELEASES.iterdir())
each_release = pytest.mark.parametrize("version", VERSIONS)
mainly_last_release = pytest.mark.parametrize("version", sweep(VERSIONS, slow=VERSIONS[-1:]))


@cache
def frozen(version):
    return json.loads((RELEASES / version / "frozen.json").read_text())


def command(*words):
    return zoo.cli.main([str(word) for word in words])


def components_in(node):
    if isinstance(node, dict) and "type" in node:
        yield node
    if isinstance(node, (dict, list)):
        for child in node.values() if isinstance(node, dict) else node:
            yield from components_in(child)


@pytest.mark.parametrize(
    ("version", "run"),
    sweep(
        [(version, run) for version in VERSIONS for run in frozen(version)["landmarks"]],
        quick=[(VERSIONS[-1], "fomm")],
        slow=[
            *((version, "fomm") for version in VERSIONS),
            *(("0.5.0", "mmengine"), ("0.7.0", "oblong"), ("0.7.0", "low_precision")),
        ],
    ),
)
def test_a_run_opens_and_resumes(version, run, tmp_path, monkeypatch):
    expected = frozen(version)["landmarks"][run]
    for folder in (run, "flow"):
        shutil.copytree(RELEASES / version / folder, tmp_path / folder)
    monkeypatch.chdir(tmp_path)
    for ref in (run, f"{run}/last.pth"):
        np.testing.assert_allclose(landmarks(zoo.load(ref)), expected["stored"], atol=1e-4)
    words = ["--work-dir", run, "--resume", "--cfg-options", "train.iterations=4"]
    assert command("train", f"{run}/config.json", *words) == 0
    resumed = np.array(landmarks(zoo.load(run)))
    # older versions of torch draw other masks for Lorenz's dropout
    atol = 1e-2 if run == "lorenz" and torch.__version__ < "2.14" else 2e-3
    if run == "low_precision":  # int8 differs between processors, and some have none
        atol = 1e-2
    np.testing.assert_allclose(resumed, expected["resumed"], atol=atol)
    # the steps were taken: the result is nearer to the release's than to where it started
    assert abs(resumed - expected["resumed"]).max() < abs(resumed - expected["stored"]).max()


PUBLISHED = [(v, run) for v in VERSIONS for run in PACKAGES if run in frozen(v)["landmarks"]]


@pytest.mark.parametrize(
    ("version", "run"), sweep(PUBLISHED, quick=[(VERSIONS[-1], "fomm")], slow=PUBLISHED)
)
def test_a_package_opens_verifies_and_can_be_saved_again(version, run, tmp_path):
    package, expected = RELEASES / version / PACKAGES[run], frozen(version)["landmarks"][run]
    model = zoo.load(package)
    np.testing.assert_allclose(landmarks(model), expected["stored"], atol=1e-4)
    report = zoo.verify(package, deep=True)
    assert report.ok, report.problems
    zoo.save(model, tmp_path / "again", name="again", license="apache-2.0")
    assert landmarks(zoo.load(tmp_path / "again")) == landmarks(model)


@pytest.fixture(params=FITS)
def project(request, tmp_path, monkeypatch):
    """Unpack a release's frames, set, fit, package and results; return its record of them."""
    shutil.unpack_archive(RELEASES / request.param / "fit.zip", tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_OFFLINE", True)
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path / "no_cache"))
    return frozen(request.param)["fit"]


def assert_same_points(actual, expected):
    np.testing.assert_allclose(np.array(actual, float), np.array(expected, float), atol=0.05)


@pytest.mark.slow
def test_a_model_of_fit_and_its_results_give_the_same_points(project):
    for ref in ("fitted", "dir:package"):
        assert_same_points(tracked_points(ref), project["points"])
    assert_same_points(zoo.Tracks.load("results/frames_landmarks.csv").xy, project["points"])
    assert zoo.verify("dir:package", deep=True).ok


@pytest.mark.slow
def test_a_folder_of_fit_is_saved_with_other_thresholds(project):
    overrides = {"predict_thresholds.min_instance_score": 0.125}
    zoo.save(zoo.load("fitted", overrides=overrides), "mine", name="mine", license="mit")
    own, saved = (zoo.load(ref).predict_thresholds for ref in ("fitted", "dir:mine"))
    assert saved == dataclasses.replace(own, min_instance_score=0.125) != own


@pytest.mark.parametrize("project", sweep(FITS, slow=[min(FITS), max(FITS)]), indirect=True)
def test_a_moved_folder_of_fit_is_found_finished(project):
    files = list(Path("fitted/trials").glob("*/last.pth"))
    weights = [zoo.load(file).state_dict() for file in files]
    assert len(weights) == 8
    assert command("fit", *project["words"]) == 0
    torch.testing.assert_close([zoo.load(f).state_dict() for f in files], weights, rtol=0, atol=0)
    assert_same_points(tracked_points("fitted"), project["points"])


@pytest.mark.slow
@pytest.mark.parametrize("version", FRAMED_VERSIONS)
def test_a_set_keeps_its_masks_and_a_model_its_framing(version, tmp_path, monkeypatch):
    shutil.unpack_archive(RELEASES / version / "framed.zip", tmp_path)
    monkeypatch.chdir(tmp_path)
    expected = frozen(version)["framed"]
    assert mask_areas() == pytest.approx(expected["mask_areas"], rel=0.01)
    for run in FRAMED_RUNS:
        for ref in (run, f"{run}/package"):
            assert_same_points(framed_points(ref, run), expected[run])


@mainly_last_release
def test_configs_keep_their_names_variables_and_components(version):
    configs = json.loads(gzip.decompress((RELEASES / version / "configs.json.gz").read_bytes()))
    assert len(configs) >= 88
    shipped = {file.stem for file in registry.config.SHIPPED.glob("*.py")}
    checked = set()
    for name, stored in configs.items():
        cfg = registry.load_config(stored)
        assert [key for key in stored if key not in cfg] == []
        if name not in shipped:
            assert registry.load_config(name)["num_landmarks"] == stored["num_landmarks"]
        cfg.pop("optim_wrapper", None)  # it names a class of torch
        for node in components_in(cfg):
            if (text := json.dumps(node)) not in checked:
                checked.add(text)
                arguments = {key: value for key, value in node.items() if key != "type"}
                check_arguments(resolve(node["type"], name), arguments, name, node["type"])


@pytest.mark.slow
@each_release
def test_registered_names_take_their_arguments(version):
    for name, arguments in frozen(version)["registered"].items():
        accepted = get_arguments(registry.ROLES[name.partition("/")[0]].get(name))
        for argument in set(arguments) - {"*"} - adapted_arguments(name):
            current = translate_component({"type": name, argument: None})
            assert accepted is None or set(current) - {"type"} <= set(accepted), (name, argument)


@each_release
def test_public_names_take_their_arguments(version):
    for path, parameters in frozen(version)["names"].items():
        value = pkgutil.resolve_name(":".join(path.rsplit(".", 1)))
        if parameters is not None:
            signature = inspect.signature(value)
            signature.bind_partial(*parameters[: parameters.index("*")])
            signature.bind_partial(**dict.fromkeys(set(parameters) - {"*"}))


@each_release
def test_commands_take_their_flags(version, capsys):
    for words, flags in frozen(version)["flags"].items():
        # unknown flags are reported from left to right, before anything else
        assert command(*words.split(), *flags, "--unknown-flag") == 2
        assert "there is no option --unknown-flag" in capsys.readouterr().err, words


@each_release
def test_entries_exist(version):
    for name in set(frozen(version)["entries"]) - set(zoo.names()):
        assert isinstance(zoo.build(name), torch.nn.Module)


@mainly_last_release
def test_the_example_plugins_pass_their_own_tests(version, tmp_path):
    plugin = tmp_path / version
    shutil.unpack_archive(RELEASES / version / "plugin.zip", plugin)
    (metadata := plugin / "keypoint_zoo_example-0.1.0.dist-info").mkdir()
    (metadata / "METADATA").write_text("Name: keypoint-zoo-example\nVersion: 0.1.0\n")
    project = (plugin / "pyproject.toml").read_text().replace('"', "")
    groups = re.findall(r"\[project\.entry-points\.(.+?\n)\n", project, re.S)
    (metadata / "entry_points.txt").write_text("".join(f"[{group}" for group in groups))
    paths = (plugin, Path(zoo.__file__).parents[1])
    done = processes.run(
        [sys.executable, "-m", "pytest", "-q", "tests", "-k", "not few_iterations"],
        cwd=plugin,
        env={**os.environ, "PYTHONPATH": os.pathsep.join(map(str, paths))},
    )
    assert done.returncode == 0, done.stdout[-3000:]


def test_a_config_with_a_checkpoint_stands_for_its_run(tmp_path):
    run, frames = RELEASES / "0.1.0" / "fomm", tmp_path / "frames"
    frames.mkdir()
    for index, image in enumerate(images(32)):
        cv2.imwrite(str(frames / f"{index}.png"), (255 * image).byte().permute(1, 2, 0).numpy())
    config, weights = run / "config.json", ("--checkpoint", run / "last.pth")
    assert command("predict", config, frames, "--out", tmp_path / "old", *weights) == 0
    assert command("predict", run, frames, "--out", tmp_path / "new") == 0
    old, new = ((tmp_path / out / "frames_landmarks.csv").read_text() for out in ("old", "new"))
    assert old == new
    words = [frames / "0.png", frames, "--out", tmp_path / "moved.gif", *weights]
    assert command("animate", config, *words, "--relative", "--best-frame") == 0
    assert (tmp_path / "moved.gif").is_file()
    assert command("predict", config, frames, "--out", tmp_path, "--checkpoint", "none.pth") == 2


@pytest.mark.skipif(not hasattr(getattr(torch, "jit", None), "trace"), reason="no TorchScript")
def test_export_to_torchscript(tmp_path):
    from zoo._compat.torchscript import read_torchscript

    package, file = RELEASES / "0.1.0" / "package", tmp_path / "detector.pt"
    assert command("export", package, "--format", "torchscript", "--out", file) == 0
    xy = read_torchscript(file)(images(32))[0]
    np.testing.assert_allclose(xy, frozen("0.1.0")["landmarks"]["fomm"]["stored"], atol=1e-4)


def test_a_tensor_of_another_size_is_resized():
    model = zoo.load(RELEASES / "0.1.0" / "package")
    large = images(32).repeat_interleave(2, dim=2).repeat_interleave(3, dim=3)
    expected = frozen("0.1.0")["landmarks"]["fomm"]["stored"]
    np.testing.assert_allclose(model.predict(large).landmarks.xy, expected, atol=0.01)


def test_features_of_a_wrapped_encoder_need_no_prefix():
    model = zoo.build("factorized-puppets")
    maps = zoo.features(model, images(64))
    assert maps["net[0]"] is maps["encoder.net[0]"]
    assert torch.equal(zoo.features(model, images(64), ["net"])["net[0]"], maps["net[0]"])
