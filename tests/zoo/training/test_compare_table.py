"""`compare --table`: what it says beforehand, what stands beside what, and a killed rehearsal."""

import json
import re
import signal
import sys
import time

import pytest

import zoo
from registry.config.options import parse_options
from registry.errors import ConfigError
from registry.io import checkpoint
from tests.support import processes
from tests.support.readers.celeba import celeba
from tests.support.runs import await_success, environment, start_two_ranks
from zoo.cli import main
from zoo.reports import paper_tables
from zoo.reports.trained_table import lay_out_table
from zoo.training.comparison import cost, runs, table_runs
from zoo.training.comparison.table_runs import RowConfig, TablePlan, plan_table
from zoo.training.comparison.table_scores import collect_table

NARROW = ["width=4", "image_size=32", "train.batch_size=2", "data.workers=0"]
NARROW += ["losses.perceptual.weights=random", "losses.perceptual.width=4"]
NARROW += ["model.encoder.stem_width=2", "model.appearance_encoder.features=8"]
NARROW += ["losses.perceptual.taps=('conv1_2','input')", "losses.perceptual.tap_weights=(1.0,1.0)"]

# The command, with the last two rows of the table. It leaves out the trial steps, the timing and
# the pictures, which take longer than these runs, and which another test has.
TWO_ROWS = """
import sys
from components.hooks import panels, summary
from registry.training.trial import preflight
from zoo.cli import main
from zoo.reports import paper_tables
from zoo.training import rehearsal
from zoo.training.comparison import cost, execution, runs

tables = paper_tables.read_tables()
del tables["factorized 2"]["rows"][:-2]
paper_tables.read_tables = lambda: tables
preflight.dry_run = rehearsal.dry_run = runs.dry_run = lambda *_: []
summary.Summary.check_data = summary.Summary.conclude = lambda *_: ""
summary.draw_training_images = panels.Panels.after_train_iter = lambda *_, **__: None
execution.score_without_labels = lambda *_: []
cost.time_steps = lambda *_: 1.0
rehearsal.PANELS_EVERY = 2
rehearsal.SCORED_CLIPS = {"fit": 2, "test": 1}
rehearsal.SCORED_FRAMES_PER_CLIP = 4
sys.exit(main(sys.argv[1:]))
"""


@pytest.fixture(autouse=True)
def without_data_or_downloads(tmp_path, monkeypatch, offline):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("socket.getaddrinfo", lambda *_, **__: pytest.fail("it downloads"))


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"table": "factorized:9"}, "Known: factorized:1a, .* keypointgan:4:faces, .* lee:1"),
        ({"table": "nobody:1"}, "there is no table 'nobody:1'. Known: factorized:1a"),
        ({"table": "imm:1"}, "no row of 'imm:1' has a config"),
        ({"table": "lee:1", "minutes": 10}, "takes no `minutes`"),
        ({"table": "lee:1", "configs": "imm_bbc"}, "takes no CONFIG"),
        ({"configs": "imm_bbc", "rehearse": True}, "tries a `table`"),
        ({"table": "keypointgan:5", "options": {"data.prior_size": 9}}, "rows set data.prior_size"),
    ],
)
def test_a_mistake_is_refused_and_leaves_no_folder(arguments, message, tmp_path):
    with pytest.raises(ConfigError, match=message):
        zoo.compare(**arguments)
    assert not (tmp_path / "work_dirs").exists()


@pytest.mark.slow
def test_all_missing_data_are_named_at_once_before_any_download(tmp_path, capsys):
    assert main(["compare", "--table", "keypointgan:3"]) == 2
    lines = [line for line in capsys.readouterr().err.splitlines() if line.startswith("- ")]
    prepared = [re.search(r"keypoint-zoo prepare (\w+) --raw", line)[1] for line in lines]
    # Multi-PIE is only a prior, and VoxCeleb2 only serves a first stage.
    assert sorted(prepared) == ["ibug_300w", "multipie", "vox", "voxceleb2"]
    assert not (tmp_path / "work_dirs").exists()
    with pytest.raises(ConfigError, match=r"(?s)data/vox'.*prepare flow fomm_vox_flow"):
        zoo.compare(table="lee:1")
    with pytest.raises(ConfigError, match=r"(?s)data/celeba.*vgg16_colorization.*by imm_celeba\."):
        zoo.compare(table="factorized:2")


@pytest.fixture
def untried(monkeypatch):
    """Plan a table without reading its data; each step takes 0.36 s."""
    monkeypatch.setattr(table_runs, "check_inputs", lambda _: None)
    monkeypatch.setattr(runs, "dry_run", lambda *_: None)
    timed = []
    monkeypatch.setattr(cost, "time_steps", lambda cfg, *_: timed.append(cfg) or 0.36)
    return timed


@pytest.mark.slow
def test_the_cost_counts_a_shared_first_stage_once_for_each_seed(untried, tmp_path):
    """The configs have 400,000 steps, and their regressor 580,000; 10,000 steps take an hour."""
    table = plan_table("keypointgan:4:humans", tmp_path, 2, None, False)
    said = "\n".join(cost.estimate_cost(table, tmp_path, 4))
    assert re.search(r"h36m_regressor +2 +1,160,000 +0.36 +116.0 +first stage of 10 runs", said)
    assert "5,160,000 steps, about 21.5 days on one " in said
    assert "at best 5.4 days on 4 processes" in said
    cost.estimate_cost(table, tmp_path, 4)
    assert len(untried) == 6  # neither for each seed, nor again


@pytest.mark.slow
def test_rows_keep_their_options_and_schedules_and_get_the_keys_that_they_have(untried, tmp_path):
    table = plan_table("keypointgan:5:humans", tmp_path, 1, None, False)
    assert [run.cfg["data"].get("prior_size") for run in table.runs] == [None, 5000, 500, 50]
    assert "3,920,000 steps" in cost.estimate_cost(table, tmp_path, 1)[-2]  # four regressors
    assert {cfg["train"]["checkpoint_every"] for cfg in untried} == {5000}

    table = plan_table("keypointgan:1", tmp_path, 1, {"losses.perceptual.weight": 3.0}, False)
    assert not table.configs["hourglass_h36m"].changes
    assert table.runs[-1].cfg["losses"]["perceptual"]["weight"] == 3.0
    assert list(table.runs[0].cfg["evaluate"]["metrics"]) == ["direct"]


def fill(name, scores, changes=None):
    """Return the rows of a table whose runs have these scores: group -> protocol -> value."""
    parts, configs = paper_tables.find_tables(name), {}
    for part in parts.values():
        for text in filter(None, (row[1] for row in part["rows"])):
            config, *options = text.split()
            configs[text] = RowConfig(config, parse_options(options), changes or {})
    results = []
    for group, values in scores:
        activities = {"waiting_": 7.0}
        rows = [{"protocol": k, "value": v, "unit": "%"} for k, v in values.items()]
        results.append({"group": group, "scores": [r | {"activities": activities} for r in rows]})
    return collect_table(TablePlan(name, parts, configs, []), results)


def pairs(table, method):
    rows = (row for row in table["rows"] if row["method"].startswith(method))
    return [(row["published"], row["values"], row["protocol"]) for row in rows]


@pytest.mark.slow
def test_a_published_figure_stands_only_beside_a_score_of_its_protocol():
    table = fill("factorized:1a", [("hourglass_h36m", {"direct": v}) for v in (2.0, 2.5, 4.5)])
    (cells,) = lay_out_table(table).values()
    assert cells[:3] == [
        ["method", "published", "here", "seeds", "unit", "protocol", "remark"],
        ["Newell et al. (supervised)", "2.16", "3 (2 .. 4.5)", "3", "%", "direct", ""],
        ["Thewlis et al.", "7.51", "", "", "", "", "not trained: no config"],
    ]
    # This paper prints 4.14 for Zhang et al., whose config has the protocol of their 4.91.
    scores = [(config, {"regression": 5.0}) for config in ("zhang_h36m", "lorenz_h36m")]
    table = fill("keypointgan:1", scores)
    assert pairs(table, "Zhang")[::7] == [("4.14", [], ""), (None, [5.0], "regression")]
    assert pairs(table, "Lorenz")[0] == ("2.79", [5.0], "regression")
    table = fill("keypointgan:6", [("imm_h36m", {"regression": 20.0})])
    assert pairs(table, "Jakab")[1] == ("16.63", [7.0], "regression/waiting")
    # another detector gives another AKD
    table = fill("lee:1", [("fomm_vox", {"l1": 0.05, "akd": 2.0})])
    expected = [("0.043", [0.05], "l1"), ("1.294", [], ""), (None, [2.0], "akd"), ("0.140", [], "")]
    assert pairs(table, "FOMM") == expected
    table = fill("factorized:2", [("imm_celeba", {"mafl": 4.0})], {"evaluate.max_items": 9})
    assert pairs(table, "Jakab") == [("3.19", [], ""), (None, [4.0], "mafl")]
    assert table["notes"] == ["Changed from the paper's config in all rows: evaluate.max_items=9"]


@pytest.mark.slow
@pytest.mark.usefixtures("short_summaries")
def test_a_row_is_trained_on_its_dataset_and_printed_beside_its_figure(tmp_path, monkeypatch):
    celeba(tmp_path / "data/celeba", 20)
    tables = paper_tables.read_tables()
    del tables["factorized 2"]["rows"][:-1]
    monkeypatch.setattr(paper_tables, "read_tables", lambda: tables)
    monkeypatch.setattr(cost, "TIMING_S", 0)
    monkeypatch.setattr("zoo.evaluation.label_free_scores.MAX_FRAMES", 3)
    options = parse_options([*NARROW, "train.iterations=2"])
    found = zoo.compare(table="factorized:2", options=options)
    run = tmp_path / "work_dirs/factorized_2/factorized_celeba_seed=0/run"
    (score,) = json.loads((run / "metrics.json").read_text())
    assert re.search(rf"Ours +2\.76 +{score['value']:.4g} +1 +% of .* mafl\n", found.format())
    assert "train.iterations=2" in found.table["notes"][0]
    assert "| Ours | 2.76 |" in (found.out / "compare.md").read_text()


@pytest.mark.exhaustive
@pytest.mark.skipif(sys.platform == "win32", reason="it has no SIGKILL")
def test_a_killed_rehearsal_resumes_and_equals_that_of_two_processes(tmp_path):
    words = [sys.executable, "-c", TWO_ROWS, "compare", "--table", "factorized:2", "--rehearse"]
    words += ["--cfg-options", *NARROW, "train.iterations=4"]
    out = tmp_path / "work_dirs/factorized_2/rehearsal"
    first, second = (out / f"factorized_celeba{name}_seed=0" for name in ("_no_mask", ""))
    process = processes.start(words, env=environment(), cwd=tmp_path)
    try:
        while not (second / "run/last.pth").is_file() and process.poll() is None:
            time.sleep(0.005)
    finally:
        process.kill()
    said = process.communicate()[1]
    assert process.returncode == -signal.SIGKILL, said
    assert said.index("8 steps, about") < said.index("run 1 of 2")
    assert "width, and not the paper's: 400,000 steps" in said
    assert not (second / "result.json").exists()
    done = checkpoint.load(second / "run/last.pth")["iteration"]
    kept = (first / "result.json").stat().st_mtime_ns

    resumed = processes.run(words, env=environment(), cwd=tmp_path)
    assert resumed.returncode == 0, resumed.stderr
    assert "of which 1 still to do" in resumed.stderr
    assert done == 4 or f"\n{4 - done} steps, about" in resumed.stderr
    assert (first / "result.json").stat().st_mtime_ns == kept
    assert [each.name for each in out.parent.iterdir()] == ["rehearsal"]
    for text in (resumed.stdout, (out / "compare.md").read_text()):
        assert "This is a rehearsal" in text
        assert "published" not in text
    rows = json.loads((out / "compare.json").read_text())["table"]["rows"]
    assert [(row["published"], len(row["values"])) for row in rows] == [(None, 1)] * 2

    ranks = start_two_ranks([*words, "--out", tmp_path / "two"], TORCHELASTIC_RUN_ID="test")
    await_success(ranks)
    assert (
        json.loads((tmp_path / "two/rehearsal/compare.json").read_text())["table"]["rows"] == rows
    )
