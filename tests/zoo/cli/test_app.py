"""keypoint-zoo: what each subcommand answers, as text and as JSON, and its exit statuses."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch
from torch.utils.flop_counter import FlopCounterMode

import zoo
from components.data.formats.coco import read_coco
from components.data.formats.csv_tables import read_table
from registry import load_config
from registry.build import build_model
from tests.support.cases import for_each
from tests.support.hub_server import serve, unreachable
from tests.support.hub_state import ALICE
from tests.support.packages import make_package, package_files
from tests.support.platforms import linux_only, posix_only
from tests.support.runs import ROOT, write_config
from zoo.cli import app as app_module
from zoo.cli.output import CommandResult, notice
from zoo.models import listing
from zoo.models.publishing import save as save_module
from zoo.package.schema import LIBRARY_VERSION
from zoo.package.strict_json import pretty_json
from zoo.package.writer import write_package

SUBCOMMANDS = app_module.COMMAND_NAMES


@pytest.fixture
def ask(capsys):
    """Run the command here; return its status and what it wrote to stdout and stderr."""

    def run(*words):
        code = app_module.main([str(word) for word in words])
        captured = capsys.readouterr()
        return code, captured.out, captured.err

    return run


@pytest.fixture
def answer(ask):
    """Run it with --json, which has to succeed; return the document."""

    def run(*words):
        code, out, err = ask(*words, "--json")
        assert code == 0, err
        return json.loads(out)

    return run


@pytest.fixture
def demo(tmp_path):
    """A valid package, which no one can build: two keypoint results and one of a paper."""
    files = package_files("demo", value=1.0, pictures=("a.png",))
    table = json.loads(files["evaluation.json"])
    (row,) = table["results"]
    row |= {"value": 3.25, "baselines": {"predict_mean": 10.5, "untrained": None}}
    table["results"].append({**row, "value": 2.5, "origin": "reported-by-paper", "baselines": {}})
    files["evaluation.json"] = pretty_json(table)
    write_package(tmp_path / "demo", files)
    return tmp_path / "demo"


@pytest.fixture(scope="module")
def model(tmp_path_factory):
    """A package that can be built."""
    folder = tmp_path_factory.mktemp("model")
    cfg = load_config(write_config(folder))
    torch.manual_seed(0)
    pipeline = build_model(cfg, to_fill=True).eval()
    return save_module.save(pipeline, folder / "tiny", name="tiny", license="mit", cfg=cfg)


# list


def test_list_is_the_index(ask, answer):
    rows = answer("list")
    assert [row["name"] for row in rows] == zoo.names()
    fomm = next(row for row in rows if row["name"] == "fomm-vox")
    assert fomm["config"] == str(ROOT / "configs/fomm_vox.py")
    assert fomm["paper_results"][0]["value"] == 0.043
    code, out, err = ask("list", "fomm-v*", "imm-*", "--exclude", "*flow*", "--dataset", "vox*")
    assert (code, err) == (0, "")
    assert out.splitlines() == [
        "name          method  kind   task             dataset    weights",
        "fomm-vox      fomm    paper  motion-transfer  voxceleb1  authors'",
        "fomm-vox-adv  fomm    paper  motion-transfer  voxceleb1  authors'",
    ]


def test_what_has_weights_is_listed_first(ask):
    _, out, _ = ask("list", "*")
    rows = [re.split(r"  +", line) for line in out.splitlines()[1:]]
    own = zoo.names(pretrained=True)
    assert sorted(row[0] for row in rows[: len(own)]) == sorted(own)
    assert [row[0] for row in rows[len(own) :]] == [n for n in zoo.names() if n not in own]


def test_every_filter_is_that_of_the_function(answer):
    for words, filters in (
        (("--task", "forecasting"), {"task": "forecasting"}),
        (("--task", "f*", "--task", "pose*"), {"task": ["f*", "pose*"]}),
        (("--architecture", "*/motion_transfer"), {"architecture": "*/motion_transfer"}),
        (("--method", "fomm", "--method", "t*"), {"method": ["fomm", "t*"]}),
        (("--dataset", "puppets"), {"dataset": "puppets"}),
        (("--license", "*"), {"license": "*"}),
    ):
        assert [row["name"] for row in answer("list", *words)] == zoo.names(**filters)


def test_a_name_cannot_control_the_terminal(ask, demo, monkeypatch):
    row = {"task": "keypoint-detection", "architecture": "pipelines/x", "dataset": "d"}
    entry = zoo.Entry(name="x-\x1b[31mred", **row, summary="", license="mit", weights="bundled")
    monkeypatch.setattr(listing, "list_entries", lambda *args, **options: [entry])
    _, out, _ = ask("list", "x-*")
    cells = re.split(r"  +", out.splitlines()[1])
    assert cells == ["x- [31mred", "keypoint-detection", "d", "bundled", "mit"]


def test_nothing_found_is_said(ask):
    assert ask("list", "nothing*") == (0, "", "no entry matches\n")
    assert ask("list", "nothing*", "--json")[1] == "[]\n"
    assert ask("list", "fomm")[2].endswith(": keypoint-zoo list --method fomm\n")
    assert "keypointgan, factorized, fomm" in ask("list", "--method", "none")[2]
    folder = ask("list", "configs")[2].rpartition(" are in ")[2].strip()
    assert Path(folder, "imm_puppets.py").is_file()


def test_a_table_is_cut_on_a_terminal_only(ask, monkeypatch):
    monkeypatch.setenv("COLUMNS", "30")
    assert max(map(len, ask("list", "fomm-vox")[1].splitlines())) > 40
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True, raising=False)
    _, out, _ = ask("list", "fomm-vox")
    assert out.splitlines() == ["name      method  kind   task", "fomm-vox  fomm    paper  motio"]


def test_listing_imports_nothing_heavy():
    code = (
        "import sys; from zoo.cli import main; main(['list', 'fomm*', '--json']); "
        "main(['info', 'fomm-vox']); heavy = {'torch', 'mmengine', 'numpy', 'cv2', "
        "'huggingface_hub', 'torchvision'} & set(sys.modules); sys.exit(', '.join(heavy) or 0)"
    )
    done = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")


# info


def test_info_of_a_package(ask, answer, demo):
    code, out, err = ask("info", f"dir:{demo}")
    assert (code, err) == (0, "")
    facts = dict(re.findall(r"^ ?([\w ]+?)  +(\S.*)$", out.split("\n\n")[1], re.MULTILINE))
    assert facts["parameters"] == "8 (float32)"
    assert facts["FLOPs"] == "5,678 per prediction at 32 x 32 pixels"
    assert facts["landmarks"] == "3 discovered"
    assert facts["licence"] == "apache-2.0, of the weights"
    assert facts["where"] == str(demo)
    assert facts["digest"] == zoo.verify(demo).digest
    ours, paper = out.split("\n\n")[2:]
    assert ours.splitlines()[0] == "Measured with this package:"
    head, row = (re.split(r"  +", line.strip()) for line in ours.splitlines()[1:])
    assert head == [
        *("protocol", "metric", "value", "interval", "predict mean", "untrained", "n", "data")
    ]
    assert row == [
        *("regression", "regression_error", "3.25 % of image", "3.25 to 3.69", "10.5"),
        *("640", "Puppets test"),  # the untrained one has none
    ]
    assert paper.startswith("Reported by the paper for its own model, not measured here:")
    assert "2.5 % of image" in paper
    assert "3.25 % of image" not in paper

    found = answer("info", f"dir:{demo}")
    assert [row["value"] for row in found["results"]] == [3.25, 2.5]
    assert found["files"]["README.md"] == (demo / "README.md").stat().st_size
    assert sum(found["files"].values()) == sum(f.stat().st_size for f in demo.rglob("*.*"))
    assert found["path"] == str(demo)


@pytest.mark.slow
def test_info_counts_what_is_there(answer, model):
    """Parameters and operations, as they are measured on the loaded model."""
    found = answer("info", f"dir:{model}")
    assert found["parameters"] == sum(value.numel() for value in zoo.load(model).parameters())
    loaded = zoo.load(model)
    with FlopCounterMode(display=False) as counter:
        loaded.predict(torch.zeros(1, 3, 32, 32))
    assert found["flops"] == counter.get_total_flops()
    assert found["flops"] > 0


def test_info_of_an_entry_without_weights(ask, answer):
    _, out, _ = ask("info", "fomm-vox")
    assert "weights       none published\n" in out
    line = "keypoint-zoo convert fomm vox-cpk.pth.tar --install fomm-vox"
    assert f"convert       {line}\n" in out
    assert f"config        {ROOT / 'configs/fomm_vox.py'}\n" in out
    assert "Measured" not in out
    paper = out.split("\n\n")[-1].splitlines()
    assert paper[0] == "Reported by the paper for its own model, not measured here:"
    assert paper[1].split()[:2] == ["L1", "0.043"]
    found = answer("info", "fomm-vox")
    assert (found["results"], found["parameters"], found["entry"]["weights"]) == ([], None, "none")


def test_info_names_missing_plugins(ask, tmp_path):
    files = package_files()
    described = json.loads(files["config.json"])
    described["plugins"] = [
        {"component": "encoders/acme/net", "distribution": "kp-acme", "requires": "kp-acme>=1"}
    ]
    files["config.json"] = pretty_json(described)
    write_package(tmp_path / "p", files)
    _, out, err = ask("info", f"dir:{tmp_path / 'p'}")
    assert "missing" in out, err
    assert "encoders/acme/net, which is in 'kp-acme' according to the entry\n" in out


# packages


def test_pull_copies_a_package(answer, demo, tmp_path):
    ref, dest = f"dir:{demo}", tmp_path / "copy"
    total = sum(file.stat().st_size for file in demo.rglob("*.*"))
    found = answer("pull", ref, "--dest", dest)
    assert found["path"] == str(dest)
    assert (dest / "manifest.json").read_bytes() == (demo / "manifest.json").read_bytes()
    assert sum(found["files"].values()) == total


def test_verify(ask, answer, model, demo):
    found = answer("verify", f"dir:{model}", "--deep")
    assert found["ok"]
    assert max(found["differences"].values()) == 0
    code, out, _ = ask("verify", f"dir:{demo}")
    assert code == 0
    assert out.startswith(f"dir:{demo}: 7 files are intact, digest ")
    (demo / "LICENSE").write_text("not mine")
    code, out, err = ask("verify", f"dir:{demo}")
    assert (code, err) == (1, "")
    assert re.fullmatch(r"problem: .*'LICENSE' is in .*\n", out)
    code, out, _ = ask("verify", f"dir:{demo}", "--json")
    assert (code, json.loads(out)["ok"]) == (1, False)


def test_an_answer_that_cannot_be_written_is_one_line_and_still_printed(ask, monkeypatch, tmp_path):
    def run(**_):
        (tmp_path / "there.json").mkdir()  # after the path was checked
        return CommandResult({}, ["the scores"])

    monkeypatch.setattr("zoo.commands.evaluate.run", run)
    code, out, err = ask("evaluate", "x", "--json", tmp_path / "there.json")
    assert (code, out) == (2, "the scores\n")
    assert err.count("\n") == 1
    assert "Is a directory" in err
    assert [path.name for path in tmp_path.iterdir()] == ["there.json"]


def test_doctor(ask, monkeypatch):
    state = {"kept": "x: damaged", "rest": "left over: y"}

    def doctor(below, *, fix=False):
        assert below is None
        found = list(state.values())
        if fix:
            state.pop("rest", None)
        return found

    monkeypatch.setattr("zoo.models.doctor.doctor", doctor)
    monkeypatch.setattr("zoo.cli.machine_check.check_machine", lambda device: ())
    assert ask("doctor") == (1, "failed  files  x: damaged\nfailed  files  left over: y\n", "")
    code, out, _ = ask("doctor", "--fix", "--json")
    assert (code, json.loads(out)) == (
        1, {"findings": ["x: damaged", "left over: y"], "left": ["x: damaged"]}
    )  # fmt: skip
    state["rest"] = "left over: y"
    assert ask("doctor", "--fix")[1] == "x: damaged\nleft over: y (removed)\n"
    state.clear()
    assert ask("doctor", "--fix") == (0, "nothing is broken or left over\n", "")


def test_card_is_that_of_the_package(ask, answer, model):
    text = (model / "README.md").read_text()
    assert ask("card", model)[1] == text
    assert answer("card", model) == {"card": text}


def test_edited_notes_go_into_the_package(ask, model, tmp_path):
    zoo.pull(f"dir:{model}", dest=tmp_path / "mine")
    card = tmp_path / "mine" / "README.md"
    card.write_text(
        card.read_text().replace("<!-- notes -->\n", "<!-- notes -->\nMind the legs.\n")
    )
    code, out, err = ask("verify", f"dir:{tmp_path}/mine")
    assert (code, "if you edited its notes, run keypoint-zoo card DIR --write" in out + err) == (
        1,
        True,
    )
    assert ask("card", tmp_path / "mine", "--write")[0] == 0
    assert ask("verify", f"dir:{tmp_path}/mine")[0] == 0
    assert "Mind the legs." in card.read_text()


def test_convert_hands_everything_over(ask, monkeypatch, tmp_path):
    calls = []
    monkeypatch.setattr(
        "zoo.convert.convert", lambda *args, **options: calls.append((args, options)) or args[2]
    )
    (tmp_path / "text").write_text("All rights reversed.")
    words = ("convert", "fomm", "vox.tar", "--out", "new", "--license", "other", "--license-text")
    code, out, _ = ask(*words, tmp_path / "text", "--config", "fomm-vox")
    assert (code, out) == (0, "new\n")
    options = {"license": "other", "license_text": "All rights reversed.", "config": "fomm-vox"}
    assert calls == [(("fomm", "vox.tar", "new"), options)]


def picture(path, width=60, height=40):
    rng = np.random.default_rng(0)
    assert cv2.imwrite(str(path), rng.integers(0, 256, (height, width, 3), np.uint8))
    return path


@pytest.mark.exhaustive
def test_export(ask, model, tmp_path):
    out = tmp_path / "tiny.pt2"
    words = ("export", f"dir:{model}", "--format", "torch_export", "--out", out)
    code, said, err = ask(*words)
    assert code == 0, err
    first, second = said.splitlines()
    assert first == f"{out}: images -> xy, score"
    assert re.fullmatch(r"maximum difference from the model: xy \d\S*, score \d\S*", second)
    pixels = torch.rand(2, 3, 32, 32, generator=torch.Generator().manual_seed(0))
    expected = zoo.load(model).predict(pixels).landmarks.xy
    found = torch.export.load(out).module()(pixels)
    torch.testing.assert_close(found[0] if isinstance(found, tuple) else found, expected)


@pytest.mark.slow
def test_predict_takes_every_kind_of_model(ask, answer, model, tmp_path):
    """A package, by reference and by its bare folder."""
    image = picture(tmp_path / "a.png")
    (row,) = answer("predict", f"dir:{model}", image, "--out", tmp_path / "one")
    keypoints = zoo.load(model).keypoints
    assert row == {
        "input": str(image),
        "table": str(tmp_path / "one/a_landmarks.csv"),
        "files": [],
        "drawn": [str(tmp_path / "one/a_landmarks.png")],
        "frames": 1,
        "checked": 0,
        "unusual": 0,
        "stated": 1,
        "absent": 0,
        "smoothed": None,
        "needs_labels": False,
        "problems": [],
        "individuals": 1,
        "doubtful": 0,
        "found": 1.0,
        "filled": 0,
        "summary": None,
        "worst_region": "",
        "zones": None,
        "precision": "float32",
        "networks": [],
        "masks": None,
        "cutout": None,
        "findings": [],
        "landmarks": keypoints["count"],
    }
    head, line = (tmp_path / "one/a_landmarks.csv").read_text().splitlines()
    axes = ("x", "y", "score")
    names = [f"{name}_{axis}" for name in keypoints["names"] for axis in axes]
    assert head.split(",") == ["file", "width", "height", *names]
    code, out, err = ask("predict", model, image, "--out", tmp_path / "two")
    assert (code, out) == (0, "")
    assert err.splitlines() == [
        f"{tmp_path}/two/a_landmarks.csv: 1 frame, {keypoints['count']} landmarks",
        f"look at the points: {tmp_path}/two/a_landmarks.png",
        f"to correct them: keypoint-zoo annotate {tmp_path}/two/a_landmarks.csv",
    ]
    assert (tmp_path / "two/a_landmarks.csv").read_text().splitlines()[1] == line
    # a file where the folder of the results should be: said before the model is loaded
    code, _, err = ask("predict", "no-such-model", image, "--out", image)
    assert code == 2
    assert err == f"error: --out '{image}' is a file. Give a folder for the results.\n"


@pytest.mark.slow
def test_limbs_are_written_as_the_skeleton_of_coco_keypoints(answer, tmp_path):
    cv2.imwrite(str(tmp_path / "a.png"), np.full((40, 60, 3), 90, np.uint8))
    words = ("keypointgan-puppets", tmp_path / "a.png", "--out", tmp_path / "out")
    (done,) = answer("predict", *words, "--format", "coco")
    assert done["files"] == [str(tmp_path / "out/a_landmarks.json")]
    coco, table = read_coco(done["files"][0]), read_table(done["table"])
    assert (coco.names, coco.files) == (table.names, table.files)
    assert np.array_equal(coco.xy, table.xy)
    model = zoo.load("keypointgan-puppets")
    assert [list(edge) for edge in coco.edges] == model.keypoints["edges"]
    assert len(coco.edges) == 14


# the Hub

ASKED = """
import contextlib, io, json, sys
from zoo import cli
for words in json.loads(sys.argv[1]):
    with contextlib.redirect_stdout(io.StringIO()) as out:
        with contextlib.redirect_stderr(io.StringIO()) as err:
            code = cli.main(words)
    sys.stdout.write(json.dumps([code, out.getvalue(), err.getvalue()]) + "\\n")
"""


def online(endpoint, home, *calls, **more):
    """Run commands in a process whose Hub is another, and which never sees this one's token."""
    env = {k: v for k, v in os.environ.items() if not k.startswith(("HF_", "HUGGING"))}
    env |= {"HF_ENDPOINT": endpoint, "HF_HOME": str(home)}
    env |= {"HF_HUB_DISABLE_TELEMETRY": "1", "NO_PROXY": "*", "PYTHONPATH": str(ROOT), **more}
    words = json.dumps([[str(word) for word in call] for call in calls])
    done = subprocess.run(
        [sys.executable, "-c", ASKED, words], env=env, cwd=home, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr
    return [tuple(json.loads(line)) for line in done.stdout.splitlines()]


@pytest.mark.exhaustive
def test_the_hub(demo, tmp_path):
    repo, home = "alice/demo", tmp_path / "home"
    home.mkdir()
    push = ("push", demo, repo)
    with serve(tmp_path / "hub") as hub:
        planned, made, same, refused, told, pulled, verified = online(
            hub.url,
            home,
            (*push, "--tag", "v1", "--dry-run"),
            (*push, "--tag", "v1", "--message", "First", "--json"),
            push,
            (*push, "--public"),
            ("info", f"hf:{repo}", "--json"),
            ("pull", f"hf:{repo}", "--revision", "v1", "--dest", tmp_path / "got"),
            ("verify", f"hf:{repo}"),
            HF_TOKEN=ALICE,
        )
        (hidden,) = online(hub.url, home, ("info", "hf:alice/none", "--json"))
        fault = {"status": 403, "code": "GatedRepo"}
        hub.fault(r"GET /api/models/alice/demo", times=9, **fault)
        (gated,) = online(hub.url, home, ("info", f"hf:{repo}", "--json"), HF_TOKEN=ALICE)
    with unreachable() as url:
        (gone,) = online(url, home, ("info", f"hf:{repo}", "--json"))
        (offline,) = online(url, home, ("pull", "hf:alice/other", "--offline", "--json"))
    plan = f"New private repository {hub.url}/{repo}, branch main: 7 files, 0.0 MB; tag v1\n"
    assert (planned[0], planned[2]) == (0, plan)
    assert planned[1].endswith(f"{hub.url}/{repo} (private): would be published\n")
    assert (made[0], made[2]) == (0, plan)
    done = json.loads(made[1])
    assert (done["changed"], done["visibility"], len(done["commit"])) == (True, "private", 40)
    assert same[0] == 0
    assert same[1].endswith("(private): already up to date; nothing to send\n")
    assert (refused[0], refused[1]) == (2, "")
    assert refused[2].endswith(
        "exists and is private, which publishing does not change. Nothing was sent. Change it at "
        f"{hub.url}/{repo}/settings, or leave out --public (private=False in Python).\n"
    )
    assert told[0] == 0, told
    assert json.loads(told[1])["commit"] == done["commit"]
    assert json.loads(told[1])["parameters"] == 8
    assert pulled[:2] == (0, pulled[1])
    assert pulled[1].endswith(f" checked: {tmp_path / 'got'}\n")
    assert (tmp_path / "got/manifest.json").read_bytes() == (demo / "manifest.json").read_bytes()
    assert verified[0] == 0, verified
    kinds = ("UnknownEntryError", "AccessError", "HubUnreachableError", "NotCachedError")
    for found, kind, code in zip((hidden, gated, gone, offline), kinds, (3, 5, 4, 4)):
        error = json.loads(found[1])["error"]
        assert (found[0], error["class"], error["exit_code"]) == (code, kind, code)
        assert found[2] == f"error: {error['message']}\n"
    assert ALICE not in "".join(str(part) for part in (planned, made, same, refused, gated))


# errors


def test_errors_are_one_line_and_one_document(ask, demo, tmp_path):
    too_new = make_package(tmp_path / "new")
    manifest = json.loads((too_new / "manifest.json").read_text())
    (too_new / "manifest.json").write_text(json.dumps({**manifest, "format_version": 9}))
    (demo / "model.safetensors").unlink()
    for words, code, kind, text in (
        (("info", "fom-vox"), 3, "UnknownEntryError", "Did you mean: fomm-vox"),
        (("info", "a/b"), 2, "AmbiguousReferenceError", "For a Hub repository write 'hf:a/b'"),
        (("pull", f"dir:{demo}"), 1, "IncompleteEntryError", "1 of 7 files are missing"),
        (("pull", f"dir:{too_new}"), 6, "FormatTooNewError", "has format 9; this version"),
        (("card", tmp_path / "none"), 3, "UnknownEntryError", "no folder"),
        (("predict", "x.py", demo, "--out", "z"), 2, "AmbiguousReferenceError", "is a config"),
        (("info",), 2, "UsageError", "required: REF. See `keypoint-zoo info --help`."),
        (("lst",), 2, "UsageError", "there is no command 'lst'. Did you mean 'list'?"),
        ((), 2, "UsageError", "required: COMMAND"),
    ):
        found, out, err = ask(*words)
        assert (found, out) == (code, ""), words
        assert err.startswith("error: ")
        assert text in err
        assert err.count("\n") == 1
        found, out, again = ask(*words, "--json")
        assert (found, again.count("\n")) == (code, 1)
        error = json.loads(out)["error"]
        assert {"class": kind, "exit_code": code} == {k: error[k] for k in ("class", "exit_code")}
        assert text in error["message"]


def test_a_name_without_weights_is_not_found(ask):
    code, out, err = ask("pull", "tpsm-vox", "--json")
    assert (code, json.loads(out)["error"]["class"]) == (3, "NoWeightsError")
    assert "Train it: keypoint-zoo train tpsm_vox" in err


def test_help_tells_the_exit_statuses(ask):
    for words in ((), *((name,) for name in SUBCOMMANDS)):
        code, out, _ = ask(*words, "--help")
        assert code == 0
        for text in (
            "exit status:",
            "0  success",
            "1  a check failed",
            "6    needs another version",
            "7    done, but part of an input could not be read",
        ):
            assert text in out
    assert all(f"\n  {name} " in ask("--help")[1] for name in SUBCOMMANDS)
    assert ask("--version")[:2] == (0, f"{LIBRARY_VERSION}\n")


def test_help_lists_every_command_once_and_the_main_ones_first(ask):
    listing = ask("--help")[1].partition("For more see")[0]
    names = [line.split()[0] for line in listing.splitlines() if line.startswith("  ")]
    assert names[:5] == ["prepare", "annotate", "fit", "predict", "train"]
    files = (ROOT / "zoo/commands").glob("[a-z]*.py")
    assert sorted(names) == sorted(file.stem.replace("_", "-") for file in files)


@for_each("words", [(), *((name,) for name in SUBCOMMANDS), ("prepare", "flow")])
def test_help_fits_80_columns(ask, monkeypatch, words):
    monkeypatch.setenv("COLUMNS", "80")
    code, out, _ = ask(*words, "--help")
    assert code == 0
    assert max(map(len, out.splitlines())) <= 80


@for_each(
    "line",
    [
        "evaluate --table keypointgan:1 --data set",
        "prepare --list --size 64",
        "pull factorized-puppets --uninstall --dest folder",
        "edit factorized-puppets photo.png --out drawn.png --port 8000",
        "annotate clip.mp4 --regions arenas.yaml --points nose",
    ],
)
def test_a_flag_that_a_mode_does_not_use_is_refused(ask, line):
    words = line.split()
    code, _, err = ask(*words)
    assert code == 2
    assert f"Leave out {words[-2]}." in err


def test_every_tool_is_its_command():
    for tool in set((ROOT / "tools").glob("*.py")) - {ROOT / "tools/benchmark.py"}:
        text = tool.read_text()
        command = "check-data" if tool.stem == "check" else tool.stem
        assert f'sys.argv.insert(1, "{command}")\n    sys.exit(main())' in text
        assert command in SUBCOMMANDS


def test_an_answer_goes_into_a_file(ask, tmp_path, monkeypatch):
    rows = [{"protocol": "x", "value": 1.5}]
    monkeypatch.setattr("zoo.commands.evaluate.run", lambda **_: CommandResult(rows, ["a table"]))
    assert ask("evaluate", "x", "--json", tmp_path / "new/rows.json") == (0, "a table\n", "")
    assert json.loads((tmp_path / "new/rows.json").read_text()) == rows
    assert json.loads(ask("evaluate", "x", "--json")[1]) == rows


def test_what_is_said_on_the_way_is_not_part_of_the_document(ask, monkeypatch):
    monkeypatch.setattr(
        "zoo.commands.list.run", lambda **_: print("so far") or CommandResult([1], ())
    )
    assert ask("list", "--json")[1:] == ("[\n  1\n]\n", "so far\n")
    assert ask("list")[1] == "so far\n"


def test_a_repository_may_follow_the_options(ask, monkeypatch):
    monkeypatch.setattr(
        "zoo.commands.publish.run", lambda **options: CommandResult(options["repo"], ())
    )
    assert json.loads(ask("publish", "run", "--license", "mit", "me/x", "--json")[1]) == "me/x"


def test_the_error_of_a_loader_process_is_its_last_line(ask, monkeypatch):
    def run(**_):
        raise OSError(
            "Caught OSError in DataLoader worker process 0.\nTraceback:\nOSError: no disk\n"
        )

    monkeypatch.setattr("zoo.commands.list.run", run)
    assert ask("list") == (2, "", "error: no disk\n")


@for_each("name", SUBCOMMANDS)
def test_every_subcommand_has_json(ask, name):
    assert "--json" in ask(name, "--help")[1]


def test_numbers_that_json_lacks_become_null(ask, monkeypatch):
    report = CommandResult({"a": float("inf"), "b": [float("nan"), 1.5]}, ())
    monkeypatch.setattr("zoo.commands.list.run", lambda **_: report)
    assert json.loads(ask("list", "--json")[1]) == {"a": None, "b": [None, 1.5]}


# the shell


def shell(line):
    """Run a line of shell in which $zoo is the command."""
    env = {**os.environ, "zoo": f"{sys.executable} -m zoo"}
    return subprocess.run(
        ["sh", "-c", line], env=env, cwd=ROOT, capture_output=True, text=True,
        stdin=subprocess.DEVNULL,
    )  # fmt: skip


@pytest.mark.parametrize("words", [("list",), ("list", "--json")])
def test_a_reader_that_has_gone(words):
    """As in ``keypoint-zoo list | head -1``."""
    ours, theirs = os.pipe()
    os.close(ours)
    done = subprocess.run(
        [sys.executable, "-m", "zoo", *words],
        cwd=ROOT,
        stdout=theirs,
        stderr=subprocess.PIPE,
        text=True,
    )
    os.close(theirs)
    assert (done.returncode, done.stderr) == (141, "")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "code", "out", "err"),
    [
        ("$zoo list >&-", 0, "", ""),
        ("$zoo --help >&-", 0, "", None),
        ("$zoo list nothing 2>&-", 0, "", ""),
        ("$zoo info nothing-like-it 2>&-", 3, "", ""),
        ("$zoo info nothing-like-it >&- 2>&-", 3, "", ""),
        ("$zoo list > /dev/full", 2, "", "error: the answer cannot be written: [Errno 28] No "),
    ],
)
@linux_only
def test_closed_and_full_streams(line, code, out, err):
    done = shell(line)
    assert (done.returncode, done.stdout) == (code, out)
    assert "Traceback" not in done.stderr
    assert err is None or done.stderr.startswith(err)
    assert done.stderr.count("\n") <= 1 or err is None


@posix_only
def test_an_error_goes_to_a_closed_stderr_and_the_document_to_stdout():
    done = shell("$zoo info nothing-like-it --json 2>&-")
    assert done.returncode == 3
    assert json.loads(done.stdout)["error"]["class"] == "UnknownEntryError"


@posix_only
def test_names_that_the_terminal_cannot_show():
    done = shell("PYTHONIOENCODING=ascii PYTHONUTF8=0 $zoo info fomm-vox")
    assert done.returncode == 0
    assert done.stdout.isascii()


def test_interrupted():
    code = (
        "import os, signal, sys; from zoo import cli; "
        "signal.signal(signal.SIGINT, signal.default_int_handler); "  # a background job ignores it
        "import zoo.commands.list as one; "
        "one.run = lambda **_: signal.raise_signal(signal.SIGINT); "
        "sys.exit(cli.main(['list', '--json']))"
    )
    done = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (130, "interrupted\n")
    assert json.loads(done.stdout)["error"]["exit_code"] == 130


def test_progress_is_for_terminals(capsys, monkeypatch):
    notice("1 frame", passing=True)
    notice("done")
    assert capsys.readouterr().err == "done\n"
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True, raising=False)
    notice("1 frame", passing=True)
    notice("done")
    assert capsys.readouterr().err == "\r\x1b[K1 frame\r\x1b[Kdone\n"


@pytest.mark.exhaustive
def test_the_tool_is_the_command(tmp_path):
    words = [sys.executable, ROOT / "tools/predict.py", "nothing-like-it", ROOT, "--out", tmp_path]
    done = subprocess.run(words, capture_output=True, text=True)
    assert done.returncode == 3
    assert done.stderr.startswith("error: There is no zoo entry 'nothing-like-it'.")
