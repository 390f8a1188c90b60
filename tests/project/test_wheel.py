"""The wheel: what is in it, and that it works where there is no checkout."""

import json
import os
import re
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

import zoo
from tests.support.venvs import OFFLINE, ROOT, make_venv, pip, run
from zoo.commands import new_plugin

pytestmark = pytest.mark.slow

SHIPPED = (
    "registry",
    "components",
    "zoo",
    "configs",
    "examples",
    "pyproject.toml",
    "README.md",
    "LICENSE",
    ".gitignore",  # the build leaves out what it names
)

LOOK = """
import contextlib, io, json, sys
import cv2, numpy as np, torch
import zoo, registry, components
from registry import load_config
from zoo import cli
from zoo.catalog import index

found = {"origin": [module.__file__ for module in (zoo, registry, components)]}
picture = np.random.default_rng(0).integers(0, 256, (40, 60, 3), np.uint8)
cv2.imwrite("picture.png", picture)
found["shapes"] = {}
for name in sys.argv[1:]:
    model = zoo.load(name)
    ready = model.preprocess(picture) if model.preprocess else None
    if ready and hasattr(model, "predict"):
        xy = ready.to_original(model.predict(ready.images).landmarks.xy)
        found["shapes"][name] = [*xy.shape, model.keypoints["count"]]
with torch.device("meta"):
    found["parameters"] = sum(p.numel() for p in zoo.build("factorized-bbc").parameters())
cfg = load_config(index.find_entry("imm-puppets").config)
model = zoo.build("imm-puppets")
zoo.save(model, "mine", name="mine", license="apache-2.0", cfg=cfg)
with contextlib.redirect_stdout(io.StringIO()) as printed:
    assert cli.main(["predict", "dir:mine", "picture.png", "--out", "found", "--json"]) == 0
found["predicted"] = json.loads(printed.getvalue())
sys.stdout.write(json.dumps(found))
"""


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    """Build it from a copy: nothing is left in the checkout."""
    home = tmp_path_factory.mktemp("wheel")
    for name in SHIPPED:
        if (ROOT / name).is_dir():
            hidden = shutil.ignore_patterns("__pycache__", ".*")
            shutil.copytree(ROOT / name, home / "source" / name, ignore=hidden)
        else:
            shutil.copy(ROOT / name, home / "source" / name)
    words = ("wheel", home / "source", "--no-deps", "--no-build-isolation", "-w", home)
    pip(Path(sys.executable), *words)
    (built,) = home.glob("*.whl")
    return built


def isolated_venv(home):
    """Return the interpreter of an environment with all dependencies, but not the checkout."""
    python = make_venv(home)
    (borrowed,) = home.rglob("borrowed.pth")
    kept = [path for path in borrowed.read_text().splitlines() if not (Path(path) / "zoo").is_dir()]
    borrowed.write_text("\n".join(kept))
    return python


@pytest.fixture(scope="module")
def python(wheel, tmp_path_factory):
    """The interpreter of an environment with the wheel."""
    python = isolated_venv(tmp_path_factory.mktemp("installed"))
    # the checkout may be installed among the borrowed packages
    pip(python, "install", *OFFLINE, "--ignore-installed", "--no-compile", wheel)
    return python


@pytest.fixture(scope="module")
def editable(wheel, tmp_path_factory):
    """The interpreter of an environment with an editable install of the copied source."""
    python = isolated_venv(tmp_path_factory.mktemp("editable"))
    pip(python, "install", *OFFLINE, "--ignore-installed", "--editable", wheel.parent / "source")
    return python


def test_folders_named_like_the_packages_do_not_hide_an_editable_install(editable, wheel, tmp_path):
    for name in ("zoo", "components", "registry"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "clip.mp4").touch()
    code = (
        "import zoo, registry, components\n"
        "assert 'encoders/stem' in registry.ENCODERS.names()\n"
        "assert 'factorized-bbc' in zoo.names()\n"
        "print(zoo.__file__, registry.__file__, components.__file__, sep='\\n')\n"
        "print(registry.config.locations.locate_config('factorized_bbc'))"
    )
    files = run(editable, "-E", "-c", code, cwd=tmp_path).splitlines()
    source = wheel.parent / "source"
    assert [Path(file).parent for file in files] == [
        source / name for name in ("zoo", "registry", "components", "configs")
    ]


def test_the_wheel_holds_the_packages_and_nothing_else(wheel):
    with zipfile.ZipFile(wheel) as archive:
        names = set(archive.namelist())
        assert b"Import-Name: zoo" in archive.read("keypoint_zoo-0.11.0.dist-info/METADATA")
        entry_points = archive.read("keypoint_zoo-0.11.0.dist-info/entry_points.txt").decode()
    expected = {
        path.relative_to(ROOT).as_posix()
        for folder in ("registry", "components", "zoo")
        for path in (ROOT / folder).rglob("*")
        if path.is_file() and "__pycache__" not in path.parts and "/." not in path.as_posix()
    } - {f"{folder}/README.md" for folder in ("registry", "components", "zoo")}
    files = (ROOT / "configs").rglob("*.py")
    configs = {f"zoo/{path.relative_to(ROOT).as_posix()}" for path in files}
    assert len(configs) > 75
    assert {"registry/py.typed", "components/py.typed", "zoo/py.typed"} < expected
    about = {name for name in names if name.startswith("keypoint_zoo-0.11.0.dist-info/")}
    template = {f"zoo/template/{path}" for path in new_plugin.TEMPLATE_FILES}
    parts = (ROOT / "examples/roles").glob("*.*")
    template |= {f"zoo/role_templates/{path.name}" for path in parts}
    assert names - about == expected | configs | template
    assert "keypoint_zoo-0.11.0.dist-info/licenses/LICENSE" in about
    assert entry_points == "[console_scripts]\nkeypoint-zoo = zoo.cli.app:main\n"


def test_bundled_entries_are_small_enough_for_the_wheel(wheel):
    assert wheel.stat().st_size < 45e6


def test_the_installed_package_works_without_the_checkout(python, tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.startswith(("PYTHON", "HF_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HF_HUB_OFFLINE", "1")
    by_architecture = {entry.architecture: entry for entry in zoo.list(pretrained=True)}
    seeing = [entry.name for entry in by_architecture.values() if entry.task != "pose-regression"]
    found = json.loads(run(python, "-c", LOOK, *seeing, cwd=tmp_path))
    for file in found["origin"]:
        assert Path(file).is_relative_to(python.parent.parent)
    assert list(found["shapes"]) == seeing
    for name, (one, count, two, stated) in found["shapes"].items():
        assert (one, two) == (1, 2), name
        assert count == stated
    assert found["parameters"] > 10e6  # the published size

    script = python.with_name("keypoint-zoo")
    listed = subprocess.run([script, "list", "--json"], cwd=tmp_path, capture_output=True)
    rows = json.loads(listed.stdout)
    assert [row["name"] for row in rows] == zoo.names()
    assert [row["weights"] for row in rows] == [entry.weights for entry in zoo.list()]
    configs = [Path(row["config"]) for row in rows]
    assert all(config.is_file() for config in configs)
    assert {config.parent.name for config in configs} == {"configs"}
    assert all(config.is_relative_to(python.parent.parent) for config in configs)
    again = run(python, "-m", "zoo", "list", "--json", cwd=tmp_path)
    assert json.loads(again) == rows

    code = "from zoo.commands.new_plugin import run; print(*run('acme').document['files'])"
    made = run(python, "-c", code, cwd=tmp_path).split()
    assert len(made) == len({*new_plugin.TEMPLATE_FILES, ".gitattributes"})
    assert all((tmp_path / "keypoint-zoo-acme" / file).is_file() for file in made)
    for role, file in ("loss", "apart.py"), ("tracker", "lanes.py"):
        run(python, "-m", "zoo", "new-plugin", "acme", "--role", role, "--out", role, cwd=tmp_path)
        assert (tmp_path / role / "keypoint_zoo_acme" / file).is_file()

    (row,) = found["predicted"]
    assert (row["frames"], row["table"]) == (1, "found/picture_landmarks.csv")
    assert (tmp_path / "found/picture_landmarks.png").is_file()
    table = (tmp_path / row["table"]).read_text().splitlines()
    assert table[1].startswith("picture.png,60,40,")
    assert len(table[1].split(",")) == 3 + 3 * row["landmarks"]  # x, y, score


# small: the figures of the shipped configs are not the subject here
SMALL = (
    *("train.iterations=2", "train.batch_size=2", "data.train.clips=2", "data.fit.clips=2"),
    *("evaluate.max_items=8", "evaluate.fit_items=8"),
)
SCRIPT = """
import registry, zoo
from components.data.media.video_writer import write_video
from components.visualization.images import write_png

cfg = registry.load_config("factorized_puppets", SMALL)
job = registry.train(cfg, "runs/script")
model = zoo.load("runs/script")
frames = [registry.build(cfg["data"]["test"], "data.test", "datasets").image(i) for i in range(4)]
write_video("clip.mp4", iter(frames), 5)
write_png("face.png", frames[0])
ready = model.preprocess(frames)
xy = ready.to_original(model.predict(ready).landmarks.xy)
print(job.rows[0]["protocol"], xy.shape, model.preprocess.image_size)
"""
COMMANDS = """
import sys
from zoo.cli.app import main

sys.stdout.write(chr(0))
for command in sys.argv[1:]:
    assert main(command.split()) == 0, command
    sys.stdout.write(chr(0))
"""


@pytest.mark.exhaustive
def test_a_run_from_start_to_end_in_an_empty_folder(python, tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.startswith(("PYTHON", "HF_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HF_HUB_OFFLINE", "1")
    monkeypatch.setenv("OMP_NUM_THREADS", "1")
    options = repr(dict(option.split("=") for option in SMALL))
    options = re.sub(r"'(\d+)'", r"\1", options)
    commands = [
        " ".join(("train factorized_puppets --cfg-options", *SMALL)),
        "evaluate runs/script --json",
        "predict runs/script/last.pth clip.mp4 --out results",
        "animate runs/script face.png clip.mp4 --out moved.gif",
        "publish runs/script me/mine --license apache-2.0 --dry-run",
    ]
    code = SCRIPT.replace("SMALL", options) + COMMANDS
    answers = run(python, "-c", code, *commands, cwd=tmp_path).split("\0")
    printed, said, scores, _, _, plan, _ = answers
    assert printed.splitlines()[-1] == "regression (4, 16, 2) 64"
    assert "keypoint-zoo predict work_dirs/factorized_puppets YOUR_VIDEO" in said
    for file in ("last.pth", "metrics.json", "curve.png", "held_out.gif", "config.json"):
        assert (tmp_path / "work_dirs/factorized_puppets" / file).is_file()
    by_script, by_command = (
        json.loads((tmp_path / folder / "metrics.json").read_text())
        for folder in ("runs/script", "work_dirs/factorized_puppets")
    )
    assert by_script == by_command
    assert json.loads(scores) == by_command
    assert len((tmp_path / "results/clip_landmarks.csv").read_text().splitlines()) == 5
    assert (tmp_path / "results/clip_landmarks.mp4").is_file()
    assert (tmp_path / "moved.gif").is_file()
    assert plan.endswith("\nme/mine: nothing was sent\n")


PAPERS = """
import sys
from pathlib import Path

import torch
from PIL import Image

import registry
import zoo
from components.datasets.puppets import Puppets
from zoo.cli import main

for number, clip in enumerate(("train/boxing", "train/running", "test/boxing", "test/running")):
    Path("data/kth", clip).mkdir(parents=True)
    for time in range(11):
        Image.fromarray(Puppets().image(32 * number + time)).save(f"data/kth/{clip}/{time}.png")
short = {"train.iterations": 1, "train.batch_size": 2, "train.measure_images": False}
images = torch.rand(2, 3, 32, 32)
for name in ("transporter_puppets", "templates_puppets", "actions_kth"):
    options = short | {"image_size": 32, "evaluate.max_items": 4, "evaluate.fit_items": 4}
    if name == "actions_kth":
        options |= {f"origins.transporter_kth.{key}": value for key, value in short.items()}
    job = registry.train(registry.load_config(f"{sys.argv[1]}/{name}.py", options), name)
    assert job.rows[0]["value"] > 0
    assert main(["publish", name, "--license", "apache-2.0", "--out", f"{name}_package"]) == 0
    found = zoo.load(f"./{name}_package").predict(images).landmarks.xy
    torch.testing.assert_close(found, job.evaluated().predict(images).landmarks.xy)
    assert zoo.predict(f"./{name}_package", "data/kth/test/boxing").xy.shape[0] == 11
assert "wrong_condition" in job.rows[0]["baselines"]
assert list(job.module.pipeline.parameter_groups()) == ["predictor", "critic"]
words = ["forecast", "./actions_kth_package", "data/kth/test/boxing", "--out", "future.gif"]
assert main(words) != 0
assert main([*words, "--condition", "running"]) == 0
print(registry.__file__)
"""


@pytest.mark.exhaustive
def test_three_papers_work_as_a_plugin_beside_the_wheel(wheel, tmp_path):
    python = isolated_venv(tmp_path / "venv")
    plugin = shutil.copytree(ROOT / "examples/papers", tmp_path / "papers")
    pip(python, "install", *OFFLINE, "--no-build-isolation", "--ignore-installed", wheel, plugin)
    printed = run(python, "-I", "-c", PAPERS, plugin / "configs", cwd=tmp_path)
    assert Path(printed.splitlines()[-1]).is_relative_to(tmp_path / "venv")
