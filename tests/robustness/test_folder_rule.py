"""Every command that writes, against every part of the rule in ``registry.io.folders``.

A file gets its name by a rename. So a copy of the output folder that is taken just before a rename
is what a kill at that moment would leave, and that is also when a second writer is started.
"""

import io
import os
import re
import shlex
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import dataclass
from pathlib import Path

import numpy as np
import pytest
import torch

import zoo
from components.data.media.video_writer import write_video
from components.visualization.images import write_png
from registry.errors import ConfigError, MissingWeightsError
from registry.io import checkpoint, locks
from registry.io.folders import LeftOut
from tests.support.cases import sweep
from tests.support.official import checkpoints
from tests.support.official.golden_file import Golden
from tests.support.runs import FEW_LAYERS
from tests.support.tiny import flow
from tests.support.tiny.colour_animals import draw, make_model, truth
from zoo.cli import main
from zoo.cli.app import COMMAND_NAMES, _module
from zoo.cli.parser import Parser
from zoo.tracking.results.output_folder import OutputFolder
from zoo.tracking.results.result_files import ResultFiles

OK, REFUSED, PARTIAL = 0, 2, 7
CONFIG = f"""{FEW_LAYERS}
data = dict(
    train=dict(type="datasets/frames", root="in/set", image_size=image_size),
    test=dict(type="datasets/frames", root="in/set", image_size=image_size),
    workers=0,
)
train = dict(
    iterations=2, batch_size=2, lr=1e-3, checkpoint_every=1, panels_every=1, measure_images=False
)
evaluate = dict(metrics=dict(l1=dict(type="metrics/l1")), max_items=2)
"""
PREPARE = "--size 32 --workers 0 --set autocrop=false"
TINY = "--cfg-options image_size=32 width=4 train.iterations=2 train.measure_images=false"
FIT = f"{TINY} model.encoder.levels=2 model.feature_encoder=none model.prior=none"
FIT += " model.instance_detector=none num_unlabelled=2 min_labels_for_split=8 train.amp=false"
TABLES = "--format tidy coco npz dlc dlc-h5 slp sleap-h5 nwb"


@dataclass(frozen=True)
class Writer:
    """A command that reads from ``in`` and writes to ``out``.

    Attributes:
        words: the command.
        more: one that writes more files to the same place; None if it always writes the same ones.
        changed: what it does after its inputs have changed: "redoes", "refuses", or "ignores" if it
            reads nothing of ours.
        bad: the command with ``in/bad.mp4`` as a further input; None if it has only one result.
        varies: a pattern of the files whose bytes depend on the time.
    """

    words: str
    more: str | None = None
    changed: str = "redoes"
    bad: str | None = None
    varies: str = "$^"


LOGS = r"log\.txt|\.log|scalars\.jsonl|made_from\.json|plan\.json|curve\.png|tfevents|spent"
WRITERS = {
    "prepare": Writer(
        f"prepare video in/clip.mp4 --out out {PREPARE}",
        changed="refuses",
        bad=f"prepare video in/bad.mp4 in/clip.mp4 --out out {PREPARE}",
        varies="sqlite",
    ),
    "prepare flow": Writer("prepare flow in/flow.py --out out", changed="refuses"),
    "train": Writer("train in/tiny.py --work-dir out --resume", changed="refuses", varies=LOGS),
    "fit": Writer(f"fit in/set --out out {FIT}", changed="refuses", varies=LOGS),
    "distill": Writer(
        f"distill in/run in/photos --out out {TINY} train.batch_size=2 data.workers=0",
        changed="refuses",
        varies=LOGS,
    ),
    "compare": Writer(
        "compare in/tiny.py --minutes 0.0001 --out out", changed="refuses", varies="."
    ),
    "predict": Writer(
        "predict colours in/clip.mp4 --individuals 1 --no-video --out out",
        more=f"predict colours in/clip.mp4 --individuals 2 --out out {TABLES}",
        bad="predict colours in/bad.mp4 in/clip.mp4 --individuals 1 --no-video --out out",
    ),
    "predict, several animals": Writer(
        "predict colours in/clip.mp4 --individuals 2 --format dlc --out out",
        more=f"predict colours in/clip.mp4 --individuals 3 --out out {TABLES}",
        varies="npz",
    ),
    "predict, regions and a part": Writer(
        "predict colours in/clip.mp4 --regions in/rig.yaml --frames 2::3 --fill-gaps 1 --out out",
        more=f"predict colours in/clip.mp4 --regions in/rig.yaml --out out {TABLES}",
        varies="npz",
    ),
    "predict, photos": Writer(
        "predict in/run in/photos --out out",
        more="predict in/run in/photos --out out --format coco dlc",
        bad="predict in/run in/bad.mp4 in/photos --out out",
    ),
    "predict, a set": Writer("predict in/run in/set --out out"),
    "predict, with crops": Writer("predict in/run in/clip.mp4 --crop --out out", varies="sqlite"),
    "animate": Writer("animate fomm-puppets in/photos/0.png in/photos --out out/a.gif"),
    "forecast": Writer("forecast forecast-puppets in/clip.mp4 --frames 1 --out out/a.mp4"),
    "edit": Writer("edit factorized-puppets in/photos/0.png --move 0:1,1 --out out/a.png"),
    "swap": Writer("swap factorized-puppets in/photos/0.png in/photos/1.png --out out/a.png"),
    "evaluate": Writer("evaluate in/run --json out/a.json"),
    "evaluate, inputs for others": Writer(
        "evaluate in/tiny.py --predictions out/theirs", changed="refuses"
    ),
    "report": Writer("report in/run --out out/a.html"),
    "leaderboard": Writer(
        "leaderboard in/tiny.py in/run --out out",
        more="leaderboard in/tiny.py in/run in/run/last.pth --out out",
        bad="leaderboard in/tiny.py in/bad.mp4 in/run --out out",
    ),
    "publish": Writer(
        "publish in/run --license mit --out out/a",
        more="publish in/run --license other --license-text in/tiny.py --out out/a",
        varies="json|README",
    ),
    "pull": Writer("pull in/package --dest out/a"),
    "card": Writer("card out/package --write", changed="ignores"),
    "convert": Writer(
        "convert imm {checkpoint} --config {config} --license mit --out out/a",
        changed="ignores",
        varies="json|README",
    ),
    "export": Writer("export in/run --format torch_export --out out/a.pt2", varies="pt2"),
    "new-plugin": Writer("new-plugin acme --out out/a", changed="ignores"),
}
QUICK = ("leaderboard",)
ROWS = sweep(WRITERS, quick=QUICK, slow=WRITERS, promise="The rule for folders")
# `annotate` saves from a browser and is tested below. `push` writes to the Hub, and
# `doctor --fix` only removes leftovers.
OTHERS = ("annotate", "push", "doctor")
READERS = ("list", "info", "components", "where", "check-data", "verify")


def test_the_table_has_every_command():
    tested = {writer.words.split()[0] for writer in WRITERS.values()}
    assert sorted([*tested, *OTHERS, *READERS]) == sorted(COMMAND_NAMES)
    for name in (*OTHERS, *READERS):
        _module(name).arguments(parser := Parser(conflict_handler="resolve"))
        assert not re.search(r"--(out|dest|work-dir|write)\b", parser.format_usage()), name


def write_inputs(variant):
    """Write ``in``; the second variant has other pictures, and fewer photos."""
    poses = np.nan_to_num(truth()[:12], nan=100) + 9 * variant
    frames = [draw(pose) + np.uint8(20 * variant) * (draw(pose) == 0) for pose in poses]
    write_video("in/clip.mp4", frames, 25)
    Path("in/bad.mp4").write_text("no video")
    for t in range(4 - variant):
        write_png(Path(f"in/photos/{t}.png"), frames[t])
    rows = [f"clip/{t:06d}," + ",".join(map(str, poses[t, 0].ravel())) for t in range(10)]
    Path("in/labels.csv").write_text("\n".join(["file,head_x,head_y,tail_x,tail_y", *rows]))
    halves = (
        f"- {{name: r{y}, circle: {{x: 90, y: {y}, radius: {33 + variant}}}}}" for y in (35, 105)
    )
    Path("in/rig.yaml").write_text("\n".join(["width: 250", "height: 140", "regions:", *halves]))
    Path("in/tiny.py").write_text(CONFIG)
    Path("in/flow.py").write_text(flow.CONFIG.replace('"clips"', '"in/set"'))
    for command in (
        f"prepare video in/clip.mp4 --out in/set {PREPARE} annotations=in/labels.csv",
        "train in/tiny.py --work-dir in/run",
        "publish in/run --license mit --out in/package",
    ):
        assert main(command.split()) == OK


@pytest.fixture(scope="module")
def place(tmp_path_factory, short_summaries, short_verdicts):
    """A folder with both variants of the inputs, which were made as ``in``."""
    folder = tmp_path_factory.mktemp("rule")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        for variant in range(2):
            write_inputs(variant)
            Path("in").rename(f"in{variant}")
    return folder


def replace_folder(folder, source=None):
    shutil.rmtree(folder, ignore_errors=True)
    if source is not None and Path(source).exists():
        shutil.copytree(source, folder)


@pytest.fixture
def run(place, monkeypatch):
    """A function that runs a command in this process, and returns its status and its words."""
    monkeypatch.chdir(place)
    replace_folder("in", "in0")
    replace_folder("out")
    load = zoo.load
    monkeypatch.setattr(
        "zoo.models.load.load",
        lambda ref, **to: make_model() if ref == "colours" else load(ref, **to),
    )
    monkeypatch.setattr("zoo.training.process_pool.worker_environments", lambda: [{}])

    def run(words):
        if "{checkpoint}" in words:
            name, model, size, write, _ = checkpoints.CASES["imm"]
            file, config = write(Golden(name), place), checkpoints.write_config(place, model, size)
            words = words.format(checkpoint=file.name, config=config.name)
        if words.startswith("card") and not Path("out").exists():
            shutil.copytree("in/package", "out/package")
        with redirect_stdout(io.StringIO()) as said, redirect_stderr(said):
            return main(shlex.split(words)), said.getvalue()

    return run


def read_out():
    """Return the content of each file in ``out``; that of a checkpoint is its weights."""
    content = {}
    for file in filter(Path.is_file, Path("out").rglob("*")):
        if file.suffix == ".pth" and not file.name.startswith("."):
            weights = checkpoint.load(file)["model"].values()
            content[file] = b"".join(each.contiguous().numpy().tobytes() for each in weights)
        else:
            content[file] = file.read_bytes()
    return content


def assert_same(found, expected, writer):
    def steady(content):
        return {f: data for f, data in content.items() if not re.search(writer.varies, f.name)}

    if writer.varies != ".":  # else the time also decides the number of steps, and so of panels
        names = [{f for f in each if "tfevents" not in f.name} for each in (found, expected)]
        assert names[0] == names[1]
    found, expected = steady(found), steady(expected)
    assert [file for file in expected if found[file] != expected[file]] == []
    assert {path.name for path in Path("out").rglob(".*")} <= {".gitattributes"}  # of a plugin


def run_and_disturb(run, writer, patch):
    """Run a command; return what kills would have left, and what a second writer was told."""
    snapshots, answers, is_second, lock = [], [], [], locks.lock

    def never_wait(descriptor, wait=False):
        if (acquired := lock(descriptor)) is False and wait:
            raise OSError("Wait for it")
        return acquired

    def disturbed(rename):
        def wrapper(source, target):
            if not is_second and Path(target).absolute().is_relative_to(Path("out").absolute()):
                snapshots.append(f"killed{len(snapshots)}")
                replace_folder(snapshots[-1], "out")
                if len(snapshots) == 1:
                    is_second.append(True)
                    with torch.random.fork_rng(), ThreadPoolExecutor(1) as thread:
                        answers.append(thread.submit(run, writer.words).result())
                    is_second.clear()
            rename(source, target)

        return wrapper

    patch.setattr(locks, "lock", never_wait)
    for name in ("replace", "rename"):
        patch.setattr(os, name, disturbed(getattr(os, name)))
    status, said = run(writer.words)
    assert status == OK, said
    return snapshots, answers[0]


@pytest.mark.parametrize("name", ROWS)
def test_rule(name, run):
    writer = WRITERS[name]
    with pytest.MonkeyPatch.context() as patch:
        snapshots, (status, said) = run_and_disturb(run, writer, patch)
    first = read_out()
    replace_folder("first", "out")
    assert {path.name for path in Path("out").rglob(".*")} <= {".gitattributes"}  # of a plugin

    # A second writer is refused, or waits.
    assert status == REFUSED, said
    assert "Wait for it" in said

    # A repeat after a kill gives the same result, without leftovers.
    for snapshot in {snapshots[len(snapshots) // 2], snapshots[-1]}:
        replace_folder("out", snapshot)
        status, said = run(writer.words)
        assert status == OK or "already exists" in said, said  # if it was complete
        assert_same(read_out(), first, writer)

    # A bad input is named, and the others get their results.
    if writer.bad:
        replace_folder("out")
        status, said = run(writer.bad)
        assert "bad.mp4" in said
        assert status != OK or name == "prepare"
        if writer.bad.startswith("predict"):  # several inputs get a summary
            summary = Path("out/predict_summary.tsv")
            assert "bad.mp4" in summary.read_text()
            summary.unlink()
        assert_same(read_out(), first, writer)

    # After a change of the inputs, nothing of the earlier result passes for the new one.
    if writer.changed == "ignores":
        return
    if writer.more:
        replace_folder("out")
        status, said = run(writer.more)
        assert status == OK, said
    earlier = read_out()
    replace_folder("in", "in1")
    status, said = run(writer.words)
    found = read_out()
    if writer.changed == "refuses":
        assert status == REFUSED, said
        assert re.search("changed|different|another teacher", said), said
        assert found == earlier
        return
    assert status == OK, said
    replace_folder("out")
    assert run(writer.words)[0] == OK
    fresh = read_out()
    assert fresh != first
    assert not [f for f in found.keys() - fresh.keys() if found[f] == earlier.get(f)]
    # Formats that were renewed are in the list of digests.
    shared = {f: fresh[f] for f in fresh if not f.name.endswith("_tracks.npz")}
    assert_same({file: found[file] for file in shared}, shared, writer)


@pytest.mark.promise("A result has one writer")
@pytest.mark.parametrize(
    "words",
    [
        "edit factorized-puppets in/photos/0.png --out in/photos/0.png",
        "swap factorized-puppets in/photos/0.png --out in/photos/../photos/0.png",
        "animate fomm-puppets in/photos/0.png in/clip.mp4 --out in/clip.mp4",
        "forecast forecast-puppets in/clip.mp4 --out in/clip.mp4",
        "export in/run/last.pth --format torch_export --out in/run/last.pth",
        "report in/run/last.pth --out in/run/last.pth",
        "evaluate in/run/last.pth --json in/run/last.pth",
    ],
    ids=lambda words: words.split()[0],
)
@pytest.mark.slow
def test_an_input_is_never_replaced(words, run):
    before = (file := Path(words.split()[-1])).read_bytes()
    status, said = run(words)
    assert (status, file.read_bytes()) == (REFUSED, before)
    assert "is an input" in said


@pytest.mark.slow
def test_annotate_and_predict_take_turns(run):
    assert run(WRITERS["predict, several animals"].words)[0] == OK
    results, before = ResultFiles("out/clip_landmarks.csv"), read_out()
    with OutputFolder(Path("out"), ()).claim("clip"):
        with pytest.raises(ConfigError, match="another command is writing"):
            results.swap(0, 1, 2)
        assert read_out().items() >= before.items()
        # another recording in the same folder
        assert run("predict colours in/photos --out out")[0] == OK


@pytest.mark.promise("Nothing is left over")
@pytest.mark.slow
def test_formats_add_up_and_an_edited_one_is_named(run):
    words = "predict colours in/clip.mp4 --individuals 1 --out out"
    assert run(f"{words} --format tidy coco")[0] == OK
    before = read_out()
    assert run(f"{words} --no-video --format npz")[0] == OK
    kept = {file for file, data in read_out().items() if data == before.get(file)}
    assert kept == {file for file in before if file.name != "clip_tracks.npz"}  # also the overlay

    Path("out/clip_landmarks_tidy.csv").write_text("by hand")
    _, said = run(f"{words} --no-video --smooth 5")
    assert Path("out/clip_landmarks_tidy.csv").read_text() == "by hand"
    assert re.search(r"kept, but possibly outdated.*clip_landmarks_tidy\.csv", said)
    assert re.search(r"removed, as outdated.*clip_landmarks\.mp4", said)


@pytest.mark.slow
def test_another_recording_of_the_same_name_does_not_cost_the_earlier_result(run):
    words = "predict colours {}/clip.mp4 --individuals 1 --no-video --out out"
    run(words.format("in"))
    table = Path("out/clip_landmarks.csv").read_bytes()
    assert "clip_replaced" not in run(words.format("in0"))[1]  # a copy
    assert "clip_replaced_1" in run(words.format("in1"))[1]
    assert Path("out/clip_replaced_1/clip_landmarks.csv").read_bytes() == table
    assert Path("out/clip_landmarks.csv").read_bytes() != table


@pytest.mark.promise("One bad input does not cost the others")
@pytest.mark.slow
def test_inputs_with_clashing_names_all_get_results(run):
    for name in ("1.jpg", "1_png.png", "1.bmp", "x" * 250 + ".png"):
        shutil.copy("in/photos/1.png", f"in/photos/{name}")
    status, said = run("predict colours in/photos in/photos --individuals 1 --out out --format dlc")
    assert status == OK, said
    assert len(Path("out/photos_landmarks.csv").read_text().splitlines()) == 1 + 8
    assert len(list(Path("out/photos_landmarks").iterdir())) == 8
    # The overlay of the first would replace the second.
    shutil.copy("in/clip.mp4", "in/clip_landmarks.mp4")
    status, said = run("predict colours in/clip.mp4 in/clip_landmarks.mp4 in/photos --out in")
    assert status == PARTIAL
    assert "clip.mp4 is left out" in said
    assert Path("in/clip_landmarks.mp4").read_bytes() == Path("in/clip.mp4").read_bytes()
    assert Path("in/photos_landmarks.csv").is_file()


@pytest.mark.slow
def test_a_repeated_pattern_skips_the_overlays_that_it_now_matches(run):
    for _ in range(2):
        videos = " ".join(map(str, Path("in").glob("clip*.mp4")))
        status, said = run(f"predict in/run {videos} --out in")
        assert status == OK, said
    assert "clip_landmarks.mp4 is skipped" in said
    assert len(list(Path("in").glob("clip*.mp4"))) == 2


@pytest.mark.promise("One bad input does not cost the others")
@pytest.mark.slow
def test_an_empty_file_or_a_folder_of_thumbnails_does_not_cost_the_others(run):
    Path("videos/nothing").mkdir(parents=True)
    Path("videos/a.mp4").touch()
    for side in (8, 9):
        write_png(Path(f"videos/b/{side}.png"), np.zeros((side, side, 3), np.uint8))
    shutil.copy("in/clip.mp4", "videos/c.mp4")
    status, said = run("prepare video videos/nothing videos --out out/set --size 32 --workers 0")
    assert status == OK, said
    assert re.findall(r"videos.(\S+) is left out", said) == ["nothing", "a.mp4", "b"]
    assert "a.mp4 is left out" in run("prepare images videos --out out/images --workers 0")[1]
    shutil.copy("in/bad.mp4", "videos/d.mp4")
    for _ in range(2):  # the second call finds the crops
        status, said = run("predict in/run videos --crop --no-video --out out")
        assert status == PARTIAL
        assert re.findall(r"videos.(\S+) is left out", said) == ["a.mp4", "d.mp4", "b"]
    assert Path("out/c_landmarks.csv").is_file()

    Path("in/photos/0.png").write_text("no image")
    status, said = run("animate fomm-puppets in/photos/1.png in/photos --out out/a.gif")
    assert (status, said.count("0.png")) == (PARTIAL, 1)
    assert "3 frames" in said


def test_prepare_takes_a_recording_once_it_is_mended(run):
    assert "1 clip" in run(WRITERS["prepare"].bad)[1]
    shutil.copy("in1/clip.mp4", "in/bad.mp4")
    status, said = run(WRITERS["prepare"].bad)
    assert status == OK
    assert "2 clips, 1 new" in said
    assert "left out" not in said


@pytest.mark.exhaustive
def test_a_comparison_drops_its_plots_and_a_run_its_later_panels(run):
    words = "compare in/tiny.py --minutes 0.0001 --out out --grid train.batch_size=2"
    assert run(f"{words},3,4")[0] == OK
    assert list(Path("out").glob("*.png"))
    assert run(words)[0] == OK
    assert not list(Path("out").glob("*.png"))

    words = "train in/tiny.py --work-dir in/run --resume in/run/early.pth --cfg-options"
    shutil.copy("in/run/last.pth", "in/run/early.pth")
    for iterations in (5, 3):
        assert run(f"{words} train.iterations={iterations}")[0] == OK
    assert max(int(panel.stem) for panel in Path("in/run/panels").iterdir()) == 3


def test_a_failed_download_leaves_out_no_input_but_ends_the_command():
    with pytest.raises(MissingWeightsError), LeftOut(ValueError).trying("clip.mp4"):
        raise MissingWeightsError("the Hub is out of reach.")
