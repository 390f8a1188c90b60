"""References, the index, its filters, and the indices of plugins and users."""

import ast
import json
import os
import random
import re
import shutil
import socket
import string
import subprocess
import sys
import warnings
from pathlib import Path

import pytest

import zoo
from registry import load_config
from tests.support.cases import for_each
from tests.support.paths import ROOT
from tests.support.platforms import posix_only
from zoo.catalog import index
from zoo.catalog import index_file as index_file_module
from zoo.catalog.entry import Entry
from zoo.catalog.index import find_entry, find_entry_of_model, register_index
from zoo.catalog.model_refs import Reference, parse_reference
from zoo.catalog.overview import no_weights_message
from zoo.cli import app as app_module
from zoo.errors import AmbiguousReferenceError, NoWeightsError, PluginError, UnknownEntryError
from zoo.models.listing import names
from zoo.package.schema import get_license, is_repo_id

CONFIGS = sorted((ROOT / "configs").glob("*.py"))
OURS = json.loads((ROOT / "zoo/index.json").read_bytes())["entries"]
COMMIT, DIGEST = "8c" * 20, "0a" * 32
ROW = {
    "task": "keypoint-detection",
    "architecture": "pipelines/reconstruction",
    "dataset": "puppets",
    "summary": "A test.",
}
PINNED = {**ROW, "repo_id": "lab/net", "commit": COMMIT, "digest": DIGEST, "license": "mit"}


@pytest.fixture(autouse=True)
def fresh():
    """No test sees what another registered or installed."""
    index._registered.clear()
    index._plugin_indices.cache_clear()
    yield
    index._registered.clear()
    index._plugin_indices.cache_clear()


def write(folder, entries, **more):
    """An index file."""
    folder.mkdir(parents=True, exist_ok=True)
    file = folder / "index.json"
    file.write_text(json.dumps({"format_version": 1, "entries": entries, **more}))
    return file


def package(folder, *results):
    """As much of a package as a listing reads; results are (protocol, metric, value, higher)."""
    folder.mkdir(parents=True)
    (folder / "manifest.json").write_text("{}")
    rows = [
        {
            "dataset": {"id": "puppets", "name": "Puppets", "split": "test"},
            "task": "keypoint-detection",
            "protocol": protocol,
            "metric": metric,
            "unit": "%",
            "higher_is_better": higher,
            "definition": "",
            "value": value,
            "interval": None,
            "n": 64,
            "baselines": {},
            "crop": "none",
            "origin": origin,
            "date": "2026-11-20",
            "library": "0.1.0",
            "command": "",
        }
        for protocol, metric, value, higher, origin in results
    ]
    (folder / "evaluation.json").write_text(json.dumps({"format_version": 1, "results": rows}))


def install(site, name, value, entries=None, index_text=None):
    """A distribution as pip leaves it; its package breaks if it is imported."""
    info = site / f"{name.replace('-', '_')}-1.2.dist-info"
    info.mkdir(parents=True)
    (info / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {name}\nVersion: 1.2\n")
    (info / "entry_points.txt").write_text(f"[keypoint_zoo.entries]\nany = {value}\n")
    module = site / re.split(r"\W", value)[0]
    module.mkdir(exist_ok=True)
    (module / "__init__.py").write_text("raise RuntimeError('imported')")
    if entries is not None:
        write(module, entries)
    if index_text is not None:
        (module / "index.json").write_text(index_text)


# ----------------------------------------------------------------------------------- references


@pytest.mark.parametrize(
    ("ref", "revision", "expected"),
    [
        ("factorized-bbc", None, ("name", "factorized-bbc", None)),
        ("factorized-bbc@v1", None, ("name", "factorized-bbc", "v1")),
        ("factorized-bbc", "v1", ("name", "factorized-bbc", "v1")),
        ("factorized-bbc@v1", "v1", ("name", "factorized-bbc", "v1")),
        ("factorized-bbc@refs/pr/1", None, ("name", "factorized-bbc", "refs/pr/1")),
        ("hf:lab/net", None, ("hub", "lab/net", None)),
        ("hf://lab/net", None, ("hub", "lab/net", None)),
        ("hf:lab/net@8c0444bb", None, ("hub", "lab/net", "8c0444bb")),
        ("hf:A1/n.e_t-2", "main", ("hub", "A1/n.e_t-2", "main")),
        ("dir:a/b", None, ("dir", "a/b", None)),
        ("dir:.", None, ("dir", ".", None)),
        ("dir:me@home", None, ("dir", "me@home", None)),
        (Path("a") / "b@c", None, ("dir", str(Path("a", "b@c")), None)),
    ],
)
def test_a_reference_names_one_thing(ref, revision, expected):
    assert parse_reference(ref, revision) == Reference(*expected)


def test_home_is_found_after_dir(monkeypatch, tmp_path):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("USERPROFILE", str(tmp_path))
    assert parse_reference("dir:~/net").value == f"{tmp_path}/net"


FORMS = (
    "the name of a zoo entry, hf:owner/name for a Hub repository, or the path of a package, of "
    "a run's "
    "folder or of its checkpoint (.pth)"
)
NEITHER = (
    "the folder '{}' holds neither a package (manifest.json) nor a run (config.json and last.pth "
    "or best.pth), and there is no zoo entry of that name. Give " + FORMS + "."
)
NO_REPO = (
    "'{}' is not a valid Hub reference. Write hf:owner/name or hf:owner/name@revision "
    "(letters, digits, "
    "'.', '_', '-'), or dir:path for a folder."
)


@pytest.mark.parametrize(
    ("ref", "revision", "text"),
    [
        *(
            (
                ref,
                None,
                f"there is no 'lab/model'. For a Hub repository write 'hf:{ref}'; otherwise "
                f"give {FORMS}.",
            )
            for ref in ("lab/model", "lab/model@v1")
        ),
        ("./a/b/c", None, f"there is no './a/b/c'. Give {FORMS}."),
        *((ref, None, NEITHER.format(ref)) for ref in ("here/there", "./here", "here")),
        *(
            (
                f"configs/x{end}",
                None,
                f"'configs/x{end}' is a config and has no weights. Give the "
                "folder of its run, or a checkpoint (.pth).",
            )
            for end in (".py", ".json")
        ),
        ("hf:net", None, NO_REPO.format("hf:net")),
        ("hf:lab/../net", None, NO_REPO.format("hf:lab/../net")),
        ("hf:lab/net/tree", None, NO_REPO.format("hf:lab/net/tree")),
        ("hf:lab/nét", None, NO_REPO.format("hf:lab/nét")),
        ("net@", None, "'net@' has no revision after the @. Add one, or drop it."),
        (
            "net@v1",
            "v2",
            "'net@v1' names the revision 'v1', but revision= is 'v2'. Give only one.",
        ),
        (
            "dir:a",
            "v1",
            "the folder 'a' cannot have the revision 'v1'. Leave out the revision, or write "
            "hf:owner/name "
            "for a Hub repository.",
        ),
        ("dir:", None, "'dir:' has no path. Write dir:path, or dir:. for the current folder."),
        ("", None, f"'' is not a reference. Write {FORMS}."),
        (" net", None, f"' net' is not a reference. Write {FORMS}."),
        ("https://hub/lab/net", None, f"'https://hub/lab/net' is not a reference. Write {FORMS}."),
        (7, None, f"7 is not a reference. Write {FORMS}."),
    ],
)
def test_what_could_be_two_things_or_is_none_is_refused(ref, revision, text, tmp_path, monkeypatch):
    (tmp_path / "here" / "there").mkdir(parents=True)
    monkeypatch.chdir(tmp_path)
    with pytest.raises(AmbiguousReferenceError) as error:
        parse_reference(ref, revision)
    assert str(error.value) == text


def test_a_name_of_the_zoo_stays_one_beside_a_run_of_that_name(tmp_path, monkeypatch):
    (tmp_path / "factorized-bbc").mkdir()
    (tmp_path / "factorized-bbc/config.json").touch()
    monkeypatch.chdir(tmp_path)
    assert parse_reference("factorized-bbc") == Reference("name", "factorized-bbc", None)
    assert parse_reference("./factorized-bbc") == Reference("run", "./factorized-bbc", None)
    assert parse_reference("dir:factorized-bbc") == Reference("run", "factorized-bbc", None)


def test_paths_are_told_by_what_lies_there(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, files in (
        ("runs/new", ["config.json"]),
        ("runs/old@2", ["config.json", "last.pth"]),
        ("package", ["config.json", "manifest.json", "model.safetensors"]),
        ("torn", ["config.json", "model.safetensors"]),
    ):
        (tmp_path / name).mkdir(parents=True)
        for file in files:
            (tmp_path / name / file).touch()
    for ref in ("runs/new", "runs/old@2", "runs/old@2/last.pth", "no/such.pth"):
        assert (
            parse_reference(ref)
            == parse_reference(Path(ref))
            == parse_reference(f"dir:{ref}")
            == ("run", ref, None)
        )
    assert (
        parse_reference("package") == parse_reference(Path("package")) == ("dir", "package", None)
    )
    assert parse_reference("dir:torn") == ("dir", "torn", None)  # a package, but not a whole one
    with pytest.raises(
        AmbiguousReferenceError, match="the folder 'runs/new' cannot have the revision"
    ):
        parse_reference("runs/new", "v1")


def test_repository_names_are_those_of_the_hub():
    good = ["a/b", "lab/net.v2", "_l/n_", "l/" + "n" * 96]
    bad = ["a", "a/", "/a", "a/b/c", "a/-b", "a/b.", "a/b--c", "a..b/c", "a b/c", "l/" + "n" * 97]
    assert [name for name in good + bad if is_repo_id(name)] == good


# ---------------------------------------------------------------------------------- our own rows


def test_every_config_has_a_row_and_every_row_a_config():
    variants = {name for name, row in OURS.items() if "config" in row and "options" in row}
    named = [row.get("config", name) for name, row in OURS.items() if name not in variants]
    assert sorted(path.stem.replace("_", "-") for path in CONFIGS) == sorted(named)
    for name in variants:
        row = OURS[name]
        assert find_entry(name).config == find_entry(row["config"]).config
        assert find_entry(name).options == row["options"]
        cfg, base = (
            load_config(find_entry(name).config, row["options"]),
            load_config(find_entry(name).config),
        )
        count = row["options"]["num_landmarks"]
        assert name.rsplit("-", 1)[1] == str(count)
        assert (cfg["num_landmarks"], cfg["model"]["encoder"]["num_landmarks"]) == (count, count)
        assert base["num_landmarks"] != count
        assert find_entry(name).summary == row["summary"]
        assert str(count) in row["summary"]
    assert find_entry("factorized-bbc").config == ROOT / "configs/factorized_bbc.py"


@pytest.mark.parametrize(
    ("name", "pipeline", "config", "expected"),
    [
        ("mine", "heads", "keypointgan_faces", "keypointgan-faces"),
        ("mine", "head_forecast", "fomm_faces_flow_grid.py", "fomm-faces-flow"),
        ("mine", "motion_transfer", "fomm_faces_flow.py", "fomm-faces-flow-clips"),
        ("mine", "reconstruction", "keypointgan_faces", "keypointgan-faces-small"),
        ("keypointgan-faces", "reconstruction", "", "keypointgan-faces-small"),
    ],
)
def test_only_a_bundled_models_own_design_gets_its_credits(name, pipeline, config, expected):
    assert find_entry_of_model(name, f"pipelines/{pipeline}", config).name == expected


def test_an_installed_package_has_its_configs_inside(tmp_path, monkeypatch):
    inside = tmp_path / "zoo/configs/factorized_bbc.py"
    inside.parent.mkdir(parents=True)
    inside.write_text('"""One line.\n\nMore."""\n')
    (tmp_path / "configs").mkdir()  # somebody else's
    (tmp_path / "configs/imm_bbc.py").write_text("")
    monkeypatch.setattr(index_file_module, "ZOO_DIR", tmp_path / "zoo")
    assert index_file_module._find_config("factorized-bbc", index_file_module.ZOO_DIR) == (
        inside,
        "One line.",
    )
    assert index_file_module._find_config("imm-bbc", index_file_module.ZOO_DIR) == (None, "")


@pytest.mark.slow
@for_each("path", CONFIGS)
def test_a_row_says_what_its_config_says(path):
    tasks = {
        "reconstruction": "keypoint-detection",
        "detector": "keypoint-detection",
        "distillation": "keypoint-detection",
        "feature_reconstruction": "keypoint-detection",
        "pose_discovery": "keypoint-detection",
        "frozen_features": "keypoint-detection",
        "student": "keypoint-detection",
        "ensemble": "keypoint-detection",
        "instance_detection": "object-detection",
        "motion_transfer": "motion-transfer",
        "portrait": "motion-transfer",
        "articulated": "keypoint-detection",
        "pose_forecast": "forecasting",
        "forecast": "forecasting",
        "next_frames": "forecasting",
        "pose_autoencoder": "pose-regression",
        "heads": "keypoint-detection",
        "head_forecast": "motion-transfer",  # its main use
    }
    doc = ast.get_docstring(ast.parse(path.read_text()))
    cfg = load_config(path)
    entry = find_entry_of_model("mine", cfg["model"]["type"], path.name)
    assert entry.architecture == cfg["model"]["type"]
    assert entry.task == tasks[entry.architecture.split("/")[1]]
    hyphens = re.compile(r"\b([a-z0-9]+(?:_\w+)+)(?:\.py)?\b")
    if entry.scope != "tested in other labs":  # its summary is for those who only apply it
        assert entry.summary == hyphens.sub(lambda m: m[1].replace("_", "-"), doc.splitlines()[0])
    on_puppets = "datasets/puppets" in json.dumps(cfg.get("data"))
    assert (entry.dataset == "puppets") == on_puppets
    assert (entry.data_licence == "generated by this project, Apache-2.0") == on_puppets
    assert all((entry.paper, entry.data_licence, entry.how, entry.summary))
    assert entry.how.endswith(".")
    assert not entry.data_licence.endswith(".")
    # numbers of papers are those of the docstring, and as uncertain
    numbers = {float(number) for number in re.findall(r"\d+(?:\.\d+)?", doc)}
    assert {result["value"] for result in entry.paper_results} <= numbers
    if any(result.get("recalled") for result in entry.paper_results):
        assert "recalled" in doc
    official = re.search(r"Official checkpoint: keypoint-zoo (?:convert|pull) (\w+)", doc)
    released = entry.download and entry.converter in ("fomm", "monkeynet", "tpsm")
    assert (entry.converter if released else None) == (official and official[1])


def test_numbers_of_papers_by_hand():
    def values(name):
        return [(r["metric"], r["value"], r["source"]) for r in find_entry(name).paper_results]

    assert values("keypointgan-h36m") == [("direct", 2.73, "table 1")]
    assert values("hourglass-h36m") == [("direct", 2.16, "table 1 of KeypointGAN's paper")]
    assert values("factorized-bbc") == [
        ("accuracy", 78.8, "table 1"),
        ("accuracy_corner", 79.16, "table 3"),
    ]
    assert [value for _, value, _ in values("fomm-vox")] == [0.043, 1.294, 0.14]
    assert [value for _, value, _ in values("monkeynet-taichi")] == [0.05, 2.53, 17.4, 0.21]
    assert not values("factorized-bbc-10")
    assert values("factorized-h36m-8") == [("containment", 2.5, "figure 2b")]
    assert values("factorized-h36m-12") == [("containment", 4.8, "figure 2b")]
    assert values("factorized-h36m-baseline-temp-8") == [("containment", 0.3, "figure 2b")]
    assert values("factorized-h36m-baseline-temp-12") == [("containment", 0.4, "figure 2b")]
    recalled = "from memory, not checked"
    assert values("imm-celeba-30") == [("mafl", 2.58, recalled)]
    assert values("imm-celeba-50") == [("mafl", 2.54, recalled)]
    assert not any(entry.paper_results for entry in zoo.list(dataset="puppets"))
    assert sum(bool(entry.paper_results) for entry in index.all_entries().values()) == 58


def test_bundled_rows_say_their_licence():
    bundled = {name: row for name, row in OURS.items() if "package" in row}
    assert {name: (row["package"], row["license"]) for name, row in bundled.items()} == {
        name: (f"bundled/{name}", "cc-by-sa-4.0" if "cats" in name else "apache-2.0")
        for name in bundled
    }
    for entry in index.all_entries().values():
        there = (ROOT / "zoo/bundled" / entry.name / "manifest.json").is_file()
        assert entry.weights == ("bundled" if there else "none")
        assert entry.license == (bundled[entry.name]["license"] if there else None)
        assert entry.folder == (ROOT / "zoo/bundled" / entry.name if there else None)


# ------------------------------------------------------------------------------------- listings


def test_lists_are_in_natural_order():
    assert names("factorized-bbc*", exclude="*baseline*") == [
        "factorized-bbc",
        "factorized-bbc-10",
        "factorized-bbc-20",
        "factorized-bbc-40",
        "factorized-bbc-no-mask",
        "factorized-bbc-text",
    ]
    assert names("factorized-h36m*", exclude=["*-temp*"]) == [
        "factorized-h36m",
        "factorized-h36m-8",
        "factorized-h36m-12",
    ]


def test_filters_take_globs_and_any_of_several():
    assert len(zoo.list()) == len(OURS)
    assert names(["LORENZ-*", "imm-bbc"], exclude=("*puppets", "*deep*")) == [
        "imm-bbc",
        "lorenz-bbc",
        "lorenz-cathead",
        "lorenz-celeba",
        "lorenz-h36m",
        "lorenz-photos",
        "lorenz-video",
    ]
    assert names(task="motion-transfer", dataset=("bair", "uva-*")) == [
        "fomm-bair",
        "fomm-nemo",
        "monkeynet-bair",
        "monkeynet-nemo",
    ]
    assert names(architecture="*forecast", dataset="Puppets") == [
        "drnet-puppets-forecast",
        "forecast-puppets",
        "i2v-puppets",
    ]
    assert names(word for word in ("imm-celeba", "imm-bbc")) == ["imm-bbc", "imm-celeba"]
    assert names("nothing-*") == []


@pytest.fixture
def measured(tmp_path):
    """Three packages with results, one of them another's, and one pinned on the Hub."""
    package(
        tmp_path / "packages/a",
        ("regression", "regression_error", 3.0, False, "ours"),
        ("pck", "pck@6", 60.0, True, "ours"),
    )
    package(
        tmp_path / "packages/b",
        ("regression", "regression_error", 5.0, False, "ours"),
        ("pck", "pck@6", 80, True, "ours"),
    )
    package(tmp_path / "packages/c", ("regression", "regression_error", 1.0, False, "third-party"))
    rows = {
        f"test-{key}": {**ROW, "dataset": "test", "package": f"packages/{key}", "license": licence}
        for key, licence in (("a", "mit"), ("b", "apache-2.0"), ("c", "mit"))
    }
    rows["test-gone"] = {**ROW, "dataset": "test", "package": "packages/gone", "license": "mit"}
    rows["test-hub"] = {**PINNED, "dataset": "test"}
    file = write(tmp_path, rows)
    register_index(file)
    return file


def test_registered_entries_have_their_packages(measured):
    a, gone, remote = (find_entry(f"test-{key}") for key in ("a", "gone", "hub"))
    assert (a.weights, a.license, a.folder) == ("bundled", "mit", measured.parent / "packages/a")
    assert [result["value"] for result in a.results] == [3.0, 60.0]
    assert a.provider == str(measured)
    # forgotten package-data must not look like weights that nobody published
    assert (gone.weights, gone.folder) == ("bundled", measured.parent / "packages/gone")
    assert gone.results == ()
    with pytest.raises(UnknownEntryError, match="no folder"):
        zoo.load("test-gone")
    assert (remote.weights, remote.license) == ("hub", "mit")
    assert (remote.repo_id, remote.commit, remote.digest) == ("lab/net", COMMIT, DIGEST)
    assert find_entry("test-c").results == ()  # measured by others
    assert not a.config


def test_entries_are_filtered_by_licence(measured):
    assert names("test-*", license="mit", exclude="*gone") == ["test-a", "test-c", "test-hub"]
    assert names(license=["apache*"], dataset="test") == ["test-b"]


def test_an_unknown_name_is_told_what_to_do():
    with pytest.raises(UnknownEntryError) as error:
        find_entry("factorised-bbc")
    text = str(error.value)
    start = "There is no zoo entry 'factorised-bbc'. Did you mean: factorized-bbc, "
    assert text.startswith(start)
    assert text.endswith(
        "? See `keypoint-zoo list`. For a Hub repository write hf:owner/name, for a folder "
        "dir:path."
    )
    assert isinstance(error.value, KeyError)
    with pytest.raises(UnknownEntryError, match=r"^There is no zoo entry 'xyz'\. See "):
        find_entry("xyz")
    with pytest.raises(UnknownEntryError, match="is a method: `keypoint-zoo list --method fomm`"):
        find_entry("fomm")
    with pytest.raises(UnknownEntryError, match=r"Did you mean: keypointgan-h36m\?"):
        find_entry("keypointgan_h36m")
    with pytest.raises(UnknownEntryError, match=r"Did you mean: keypointgan-h36m\?"):
        find_entry("KeypointGAN-H36M")


def edits(name, rng):
    """One edit of each kind and one of two edits, at random places."""
    letters = string.ascii_lowercase + string.digits + "-_"

    def delete(word):
        i = rng.randrange(len(word))
        return word[:i] + word[i + 1 :]

    def substitute(word):
        i = rng.randrange(len(word))
        return word[:i] + rng.choice(letters) + word[i + 1 :]

    def transpose(word):
        i = rng.randrange(len(word) - 1)
        return word[:i] + word[i + 1] + word[i] + word[i + 2 :]

    kinds = (delete, substitute, transpose)
    yield from (edit(name) for edit in kinds)
    yield rng.choice(kinds)(rng.choice(kinds)(name))


@pytest.mark.exhaustive
def test_a_name_with_one_or_two_wrong_letters_is_suggested():
    rng = random.Random(0)
    tried, missed, not_first = 0, [], 0
    for name in OURS:
        for wrong in edits(name, rng):
            if wrong in OURS:
                continue
            with pytest.raises(UnknownEntryError) as error:
                find_entry(wrong)
            meant = re.search(r"Did you mean: (.*?)\?", str(error.value))
            suggested = meant[1].split(", ") if meant else []
            tried += 1
            missed += [(wrong, name)] if name not in suggested else []
            not_first += suggested[:1] != [name]
    assert tried > 3.5 * len(OURS)
    assert missed == []
    assert not_first < 0.03 * tried  # 10 against 20, and the like


def test_who_asks_for_weights_that_are_not_there_is_told_the_ways():
    assert no_weights_message(find_entry("factorized-bbc")).splitlines() == [
        "No weights of 'factorized-bbc' are published or installed. Data: BBC Pose cannot be "
        "redistributed; get it from its provider.",
        "  (1) Use a model of such pictures, which has never seen that data: "
        "zoo.load('factorized-people')",
        "  (2) Train it: keypoint-zoo train factorized_bbc, then keypoint-zoo publish "
        "work_dirs/factorized_bbc --install factorized-bbc",
        "  (3) Use your lab's hf:LAB/factorized-bbc: set KEYPOINT_ZOO_NAMESPACE=LAB",
        "  (4) Take the untrained model: zoo.load('factorized-bbc', pretrained=False)",
    ]
    card = (find_entry("factorized-people").folder / "README.md").read_text("utf-8")
    assert "It has never seen BBC Pose" in card
    assert "'fomm-" in no_weights_message(find_entry("fomm-vox")).splitlines()[-1]
    direct = no_weights_message(find_entry("fomm-vox")).splitlines()[1]
    assert direct.endswith(": keypoint-zoo pull fomm-vox")
    on_a_drive = no_weights_message(find_entry("tpsm-vox")).splitlines()[1]
    assert "vox.pth.tar from https://drive.google.com/" in on_a_drive
    assert on_a_drive.endswith("keypoint-zoo convert tpsm vox.pth.tar --install tpsm-vox")
    own = Entry(name="acme-net", **ROW)._replace(how="Ask acme.", data_licence="free")
    assert no_weights_message(own).splitlines()[:2] == [
        "No weights of 'acme-net' are published or installed. Data: free.",
        "  (1) Ask acme.",
    ]


def test_only_released_checkpoints_are_offered():
    offered = {name for name in OURS if "the authors' " in no_weights_message(find_entry(name))}
    assert offered == {name for name, row in OURS.items() if row.get("download")}
    assert not [name for name in offered if name.startswith(("factorized", "bkind"))]
    assert [name for name in offered if "keypointgan" in name] == ["keypointgan-h36m-regressor"]


def test_the_licence_of_a_card():
    assert get_license("---\ntags:\n- a\nlicense: 'mit'\n---\ntext") == "mit"
    assert get_license("---\ntags:\n- a\n---\nlicense: mit\n") is None
    assert get_license("license: mit\n---\n") is None


# --------------------------------------------------------------------------- indices of others


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("{", "index.json is not valid JSON"),
        ('{"format_version": 1, "entries": {"a": 1, "a": 2}}', "the key 'a' is repeated"),
        ('{"format_version": 2, "entries": {}}', "has format 2; this version"),
        ('{"entries": {}}', "format_version must be 1, not None"),
        ('{"format_version": 1, "rows": {}}', "index.json: unknown key 'rows'"),
        ({"a": {**ROW, "code": "x"}}, "index.json: entries: a: unknown key 'code'"),
        ({"a": {"task": "x"}}, "index.json: entries: a: 'architecture' is missing"),
        (
            {"a": {**ROW, "task": "x"}},
            "index.json: entries: a: task must be one of keypoint-detection, ",
        ),
        (
            {"a": {**ROW, "summary": ""}},
            "index.json: a: the summary is missing, and there is no config with one",
        ),
        ({"a": {**ROW, "kind": "big"}}, "index.json: entries: a: kind must be one of paper, "),
        ({"a": {**ROW, "method": "x"}}, "index.json: a: there is no method 'x'. Describe it "),
        (
            {"a": {**ROW, "scores": [{"benchmark": "x", "value": 1}]}},
            "index.json: a: there is no benchmark 'x'. Describe it ",
        ),
        ({"A b": ROW}, "index.json: A b: 'A b' cannot be the name of an entry"),
        ({"a": {**ROW, "package": "../x"}}, "a: package must be a folder below the index's folder"),
        ({"a": {**ROW, "package": "/x"}}, "a: package must be a folder below the index's folder"),
        ({"a": {**PINNED, "commit": "main"}}, "commit must be a full commit"),
        ({"a": {**PINNED, "repo_id": "net"}}, "repo_id must be owner/name"),
        ({"a": {**PINNED, "package": "x"}}, "needs repo_id, commit and digest"),
        (
            {"a": {**ROW, "repo_id": "lab/net"}},
            "needs repo_id, commit and digest",
        ),
        (None, "there is no "),
    ],
)
def test_an_index_that_is_none_is_refused_and_nothing_added(tmp_path, text, reason):
    file = tmp_path / "index.json"
    if isinstance(text, dict):
        write(tmp_path, {"good": ROW, **text})
    elif text is not None:
        file.write_text(text)
    with pytest.raises(PluginError) as error:
        register_index(file)
    assert str(error.value).startswith(f"the index {file} cannot be read: ")
    assert reason in str(error.value)
    assert len(names()) == len(OURS)


def test_a_registered_name_must_be_free_but_may_be_read_again(tmp_path):
    first = write(tmp_path / "1", {"acme-a": ROW})
    register_index(first)
    write(tmp_path / "1", {"acme-a": ROW, "acme-b": ROW})
    register_index(str(first))
    assert names("acme-*") == ["acme-a", "acme-b"]
    second = write(tmp_path / "2", {"acme-c": ROW, "acme-a": ROW})
    with pytest.raises(PluginError) as error:
        register_index(second)
    assert str(error.value) == f"{second}: 'acme-a' is already an entry of {first}."
    with pytest.raises(PluginError, match=r"'imm-bbc' is already an entry of keypoint-zoo\.$"):
        register_index(write(tmp_path / "3", {"imm-bbc": ROW}))
    assert names("acme-*") == ["acme-a", "acme-b"]


def test_two_hundred_entries_are_listed(tmp_path):
    register_index(write(tmp_path, {f"many-{i}": ROW for i in range(200)}))
    assert names("many-*") == [f"many-{i}" for i in range(200)]
    assert len(zoo.list(dataset="puppets", exclude="*-1?")) > 180


def test_a_plugin_adds_entries_and_is_not_imported(tmp_path, monkeypatch):
    rows = {"acme-net": {**ROW, "package": "packages/net", "license": "mit"}}
    install(tmp_path, "kp-acme", "acme_keypoints:index", rows)
    package(tmp_path / "acme_keypoints/packages/net")
    monkeypatch.syspath_prepend(tmp_path)
    entry = find_entry("acme-net")
    assert (entry.provider, entry.weights, entry.license) == ("kp-acme 1.2", "bundled", "mit")
    assert entry.folder == tmp_path / "acme_keypoints/packages/net"
    assert "acme_keypoints" not in sys.modules
    assert len(zoo.list()) == len(OURS) + 1
    assert index.plugin_problems() == []


def test_an_installed_plugins_config_is_built_and_a_registered_one_is_not(tmp_path, monkeypatch):
    install(tmp_path, "kp-acme", "acme:index", {"acme-imm": ROW})
    monkeypatch.syspath_prepend(tmp_path)
    loose = tmp_path / "loose"
    for folder in (tmp_path / "acme", loose):
        (folder / "configs").mkdir(parents=True)
        shutil.copy(ROOT / "configs/imm_puppets.py", folder / "configs/acme_imm.py")
    register_index(write(loose, {"loose-imm": ROW}))
    shutil.copy(ROOT / "configs/imm_puppets.py", loose / "configs/loose_imm.py")
    assert find_entry("acme-imm").config == tmp_path / "acme/configs/acme_imm.py"
    model, ours = zoo.build("acme-imm"), zoo.build("imm-puppets")
    assert str(model) == str(ours)
    assert model.entry.name == "acme-imm"
    with pytest.raises(NoWeightsError, match=r"configs/acme_imm\.py"):
        zoo.load("acme-imm")
    with pytest.raises(NoWeightsError, match=r"'loose-imm'"):  # Python beside a file of data
        zoo.build("loose-imm")


def test_a_plugin_does_not_hide_our_entries_nor_another_plugins(tmp_path, monkeypatch):
    install(tmp_path, "kp-acme", "acme:index", {"fomm-vox": ROW, "acme-net": ROW, "imm-bbc": ROW})
    install(tmp_path, "kp-bolt", "bolt:index", {"acme-net": ROW, "bolt-net": ROW})
    monkeypatch.syspath_prepend(tmp_path)
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        actual = index.all_entries()
        assert zoo.list()
    texts = [
        "keypoint-zoo and kp-acme 1.2 both have fomm-vox, imm-bbc; that of keypoint-zoo is used.",
        "kp-acme 1.2 and kp-bolt 1.2 both have acme-net; that of kp-acme 1.2 is used.",
    ]
    assert [str(w.message) for w in caught] == [f"keypoint-zoo: {text}" for text in texts]
    assert index.plugin_problems() == texts
    assert actual["fomm-vox"].dataset == "voxceleb1"
    assert [actual[name].provider for name in ("acme-net", "bolt-net")] == [
        "kp-acme 1.2",
        "kp-bolt 1.2",
    ]


@pytest.mark.parametrize(
    ("value", "text", "reason"),
    [
        ("broken:index", None, "there is no {}/broken/index.json."),
        ("broken:index", "{", "{}/broken: index.json is not valid JSON: Expecting property name "),
        (
            "broken:index",
            '{"format_version": 1, "entries": {"a": {}}}',
            "entries: a: 'task' is missing.",
        ),
        (
            "broken.part:index",
            None,
            "its entry point 'broken.part:index' must have the form 'package:index'.",
        ),
        (
            "json.decoder",
            None,
            "its entry point 'json.decoder' must have the form 'package:index'.",
        ),
    ],
)
def test_a_broken_plugin_is_named_and_breaks_nothing(tmp_path, monkeypatch, value, text, reason):
    install(tmp_path, "kp-broken", value, index_text=text)
    install(tmp_path, "kp-acme", "acme:index", {"acme-net": ROW})
    monkeypatch.syspath_prepend(tmp_path)
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        assert len(zoo.list()) == len(OURS) + 1
        assert find_entry("acme-net").provider == "kp-acme 1.2"
    start = "The index of kp-broken 1.2 cannot be read, so its entries are missing: "
    assert [str(w.message)[:80] for w in caught] == [f"keypoint-zoo: {start}"[:80]]
    assert caught[0].filename == __file__
    (problem,) = index.plugin_problems()
    assert problem.startswith(start)
    assert reason.format(tmp_path) in problem
    with pytest.raises(UnknownEntryError) as error:
        find_entry("broken-net")
    assert str(error.value).endswith(f"for a folder dir:path. {problem}")


def test_a_plugin_without_its_package_is_broken(tmp_path, monkeypatch):
    install(tmp_path, "kp-gone", "gone:index")
    (tmp_path / "gone/__init__.py").unlink()
    (tmp_path / "gone").rmdir()
    monkeypatch.syspath_prepend(tmp_path)
    with pytest.warns(UserWarning, match="^keypoint-zoo: The index of kp-gone 1.2 cannot be read"):
        zoo.list()
    assert index.plugin_problems()[0].endswith("there is no package 'gone'.")


def test_listing_imports_nothing_heavy_and_asks_for_plugins_only_if_there_are_any(tmp_path):
    install(tmp_path / "site", "kp-acme", "acme:index", {"acme-net": ROW})
    code = (
        "import sys; sys.path[:0] = {}; import json, zoo; found = len(zoo.list('*', task='*'));"
        "sys.stdout.write(json.dumps([found, *sys.modules]))"
    )
    for folders, plugins in (([str(ROOT)], 0), ([str(ROOT), str(tmp_path / "site")], 1)):
        process = subprocess.run(
            # -S: without the environment, whose plugins are not known here
            [sys.executable, "-S", "-c", code.format(folders)],
            capture_output=True,
            text=True,
            cwd=tmp_path,
            check=True,
        )
        actual, *modules = json.loads(process.stdout)
        assert actual == len(OURS) + plugins
        heavy = {"torch", "numpy", "mmengine", "huggingface_hub", "safetensors", "registry"}
        assert not heavy & set(modules)
        assert not {
            "acme",
            "components",
            "difflib",
            "zoo.package.reader",
            "zoo.hub.download",
        } & set(modules)
        assert ("importlib.metadata" in modules) == bool(plugins)


# --------------------------------------------------------------------------- hostile indices

OVERRIDE, ESCAPE = "\u202e", "\x1b[2J"  # shows the rest backwards; clears a terminal


@pytest.mark.parametrize("kind", ["pipe", "socket", "endless", "folder", "loop", "link", "huge"])
@pytest.mark.parametrize("which", ["index.json", "evaluation.json"])
@posix_only
def test_a_file_of_an_index_that_is_not_plain(which, kind, tmp_path, recwarn, monkeypatch):
    home = tmp_path / "home"
    index_file = write(home, {"acme-a": {**ROW, "package": "a"}, "acme-b": ROW})
    package(home / "a", ("pck", "pck@6", 3.0, False, "ours"))
    file = index_file if which == "index.json" else home / "a" / which
    shutil.copy(file, tmp_path / "outside.json")
    file.unlink()
    if kind == "pipe":
        os.mkfifo(file)
    elif kind == "socket":
        monkeypatch.chdir(file.parent)  # the name must be short
        with socket.socket(socket.AF_UNIX) as server:
            server.bind(file.name)
    elif kind == "endless":
        file.symlink_to("/dev/zero")
    elif kind == "folder":
        file.mkdir()
    elif kind == "loop":
        file.symlink_to(file)
    elif kind == "link":
        file.symlink_to(tmp_path / "outside.json")
    else:
        with open(file, "wb") as opened:
            opened.truncate(1 << 40)
    if which == "evaluation.json":
        register_index(index_file)  # its entries are listed, without results
        assert [entry.results for entry in zoo.list("acme-*")] == [(), ()]
        (warning,) = {str(one.message) for one in recwarn}
        assert warning.startswith(f"keypoint-zoo: the index of {index_file}: ")
    elif kind == "link":
        register_index(index_file)  # the user gave it
        assert len(zoo.list("acme-*")) == 2
    else:
        with pytest.raises(PluginError) as error:
            register_index(index_file)
        assert str(error.value).startswith(f"the index {index_file} cannot be read: ")
        assert zoo.list("acme-*") == []


@pytest.mark.parametrize("bad", [ESCAPE, OVERRIDE, "\0", "\n", "\x9b2J"])
@pytest.mark.parametrize(
    "place", ["summary", "paper", "package", "how", "data_licence", "dataset", "options", "results"]
)
def test_what_a_terminal_would_obey_is_refused(place, bad, tmp_path):
    told = {**ROW, place: f"a{bad}b"}
    if place == "options":
        told["options"] = {"a": {f"b{bad}": 1}}
    if place == "results":
        del told["results"]
        reported = dict.fromkeys(("dataset", "metric", "unit", "setting"), "x")
        told["paper_results"] = [{**reported, "source": bad, "value": 1}]
    with pytest.raises(PluginError, match="characters that cannot be printed") as error:
        register_index(write(tmp_path, {"acme-a": told}))
    assert str(error.value).isprintable()


@pytest.mark.filterwarnings("default")
@posix_only
def test_a_hostile_index_of_a_plugin_is_named_and_others_work(tmp_path, monkeypatch, capsys):
    install(tmp_path, "kp-acme", "acme:index", {"acme-net": {**ROW, "summary": f"a{ESCAPE}"}})
    install(tmp_path, "kp-bolt", "bolt:index", {"bolt-net": ROW})
    install(tmp_path, "kp-cave", "cave:index", {"cave-net": ROW})
    (tmp_path / "cave/index.json").unlink()
    os.mkfifo(tmp_path / "cave/index.json")
    monkeypatch.syspath_prepend(tmp_path)
    assert app_module.main(["list", "*-net"]) == 0
    output = capsys.readouterr()
    assert [line.split()[0] for line in output.out.splitlines()] == ["name", "bolt-net"]
    reported = [line for line in output.err.splitlines() if "cannot be read" in line]
    assert [line.split("index of ")[1].split()[0] for line in reported] == ["kp-acme", "kp-cave"]
    assert "\x1b" not in output.err + output.out


def test_what_a_package_says_cannot_steer_a_terminal(tmp_path, capsys):
    file = write(tmp_path, {"acme-a": {**ROW, "package": "a"}})
    package(tmp_path / "a", (f"p{ESCAPE}", f"m{OVERRIDE}", 3.0, False, "ours"))
    register_index(file)
    for arguments in (["list", "acme-*"], ["info", "acme-a"], ["verify", str(tmp_path / "a")]):
        app_module.main(arguments)
        output = capsys.readouterr()
        assert all(line.isprintable() for line in f"{output.out}{output.err}".splitlines())


def test_a_number_that_no_float_can_be(tmp_path):
    row = {"dataset": "x", "metric": "m", "unit": "u", "setting": "", "source": "", "value": 1}
    file = write(tmp_path, {"acme-a": {**ROW, "paper_results": [row]}})
    file.write_text(file.read_text().replace('"value": 1', f'"value": {10**400}'))
    with pytest.raises(PluginError, match="is too large"):
        register_index(file)
