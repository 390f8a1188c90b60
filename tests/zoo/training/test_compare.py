"""compare: values of the command line, a run that was interrupted, and what the tables say."""

import json
import re
import shutil
from pathlib import Path

import numpy as np
import pytest

import zoo
from registry import load_config
from registry.errors import ConfigError
from registry.training.runner import Interrupted
from tests.support.runs import CONFIG, SHORTEST, write_config
from zoo.cli import main
from zoo.reports.result_tables import comparison_tables, label_free_agreement, plot_settings
from zoo.training.compare import CompareResult
from zoo.training.comparison import budget, execution
from zoo.training.comparison.runs import parse_grid, plan_runs

pytestmark = pytest.mark.usefixtures("short_summaries")


def test_every_value_between_commas_is_a_choice_and_a_list_has_brackets():
    words = ["a=1e-3,2", "b=(8,4),[16]", "c='x,y',z", "d=true", "e={'type': 'f', 'g': 1},none"]
    assert parse_grid(words) == {
        "a": [0.001, 2],
        "b": [[8, 4], [16]],
        "c": ["x,y", "z"],
        "d": [True],
        "e": [{"type": "f", "g": 1}, None],
    }
    for wrong in ("a", "a=", "a=1,,2"):
        with pytest.raises(ConfigError, match="must have the form key=value,value"):
            parse_grid([wrong])


def test_runs_are_all_combinations(tmp_path):
    found = plan_runs(["one.py", "two.py"], tmp_path, 1, ["train.lr=1,2"], 3)
    assert len(found) == 12
    assert len({plan.group for plan in found}) == 4
    assert found[0].name == "one_lr=1_seed=0"
    assert found[-1].options == {"train.lr": 2, "train.seed": 2}
    with pytest.raises(ConfigError, match="the same name"):
        plan_runs(["one.py", "one.py"], tmp_path, 1)


def row(protocol, value, baselines=(), higher=False, **extra):
    fields = {"metric": protocol, "unit": "%", "interval": [value, value], "n": 1, "extra": extra}
    known = dict.fromkeys(baselines, 1.0)
    return {"protocol": protocol, "value": value, "baselines": known, **fields} | {
        "higher_is_better": higher
    }


def runs(free, errors, **options):
    return [
        {
            "name": f"r{i}",
            "group": "r",
            "iterations": 1,
            "minutes": 1.0,
            "scores": [row("error", e, ["predict_mean"], **options), row("l1", 3.0)],
            "label_free": [row("free", f)],
        }
        for i, (f, e) in enumerate(zip(free, errors))
    ]


def test_choice_by_hand():
    """Ranks 1 2 3 4 and 1 3 2 4: 1 - 6 * (1 + 1) / (4 * 15) = 0.8."""
    (found,) = label_free_agreement(runs([1, 2, 3, 4], [5, 7, 6, 9]))
    assert found["spearman"] == pytest.approx(0.8)
    assert (found["error"], found["runs"], found["chosen"], found["best"]) == ("error", 4, 5, 5)
    (found,) = label_free_agreement(runs([1, 2, 3, 4], [5, 7, 6, 9], higher=True))  # accuracy
    assert found["spearman"] == pytest.approx(-0.8)
    assert (found["chosen"], found["best"], found["mean"]) == (5, 9, 6.75)
    assert label_free_agreement(runs([1, 2, 3], [5, 7, 6])) == []  # too few
    (found,) = label_free_agreement(runs([1, 2, 3, 4], [5, 6, 7, 9]))
    assert found["p"] == pytest.approx(1 / 12)  # 2 of the 24 orders are perfect


def test_the_terminal_has_the_strongest_baseline_and_the_warnings(monkeypatch, capsys):
    results = runs([1, 2, 3], [7, 5, 6])
    for result, group, start, digest in zip(results, "abc", (0.9, 0.8, 2.0), "xxy"):
        result["group"] = group
        result["scores"][0] |= {"warnings": ["a leak"], "of": {"digest": digest}}
        result["scores"][0]["baselines"] |= {"start": start, "tracking": None}
    results[1]["scores"][0]["warnings"].append("few labels")
    results[2]["scores"][0]["extra"] = {"with ridge": 0.1, "start with ridge": 0.5}
    comparison = CompareResult(Path("out"), 10, results, [])
    monkeypatch.setattr("zoo.training.compare.compare", lambda *_, **__: comparison)
    assert main(["compare", "a", "b", "c"]) == 0
    assert (
        "strongest baseline for error of a, b: 0.8 (start)\n"
        "strongest baseline for error of c: 0.5 (start with ridge)\n"
        "note: a leak\nnote: b: few labels\n"
    ) in capsys.readouterr().out


def read_settings(comparison, *keys):
    files = (folder / "config.json" for folder in comparison.work_dirs.values())
    return [tuple(json.loads(file.read_text())["train"][key] for key in keys) for file in files]


@pytest.mark.slow
@pytest.mark.usefixtures("bare_runs")
def test_given_settings_are_kept(tmp_path):
    config = write_config(tmp_path, text=SHORTEST)  # it has two steps
    grid = {"train.iterations": np.arange(2, 4)}
    found = zoo.compare(config, grid=grid, options={"train.log_every": 7}, out=tmp_path / "a")
    assert read_settings(found, "iterations", "log_every") == [(2, 7), (3, 7)]
    assert "tiny_iterations=3" in repr(found)
    assert "of 10 minutes" not in Path(found, "compare.md").read_text()

    edited = load_config(config)
    edited["train"]["iterations"] = 1
    found = zoo.compare([edited, load_config(config, {"train.iterations": 3})], out=tmp_path / "b")
    assert read_settings(found, "iterations") == [(1,), (3,)]


@pytest.mark.slow
@pytest.mark.usefixtures("bare_runs")
def test_all_seeds_get_the_same_length_under_a_changing_load(tmp_path, monkeypatch):
    step_times = iter([20, 30, 60])
    monkeypatch.setattr(budget, "_measure_step_time", lambda *_: next(step_times))
    config = write_config(tmp_path, text=SHORTEST)
    arguments = {"minutes": np.float32(1), "out": tmp_path / "out"}
    for seeds in np.arange(2, 4):
        found = zoo.compare(config, options={"train.seed": 5}, seeds=seeds, **arguments)
    assert read_settings(found, "iterations", "seed") == [(3, 5), (3, 6), (3, 7)]
    with pytest.raises(ConfigError, match=r"a different train\.iterations"):
        zoo.compare(config, options={"train.seed": 5, "train.iterations": 2}, seeds=2, **arguments)


def test_tables_put_the_best_first_and_name_what_failed():
    found = comparison_tables(
        [*runs([1, 2], [7, 5]), {"name": "r9", "group": "r", "failed": "why"}], []
    )
    assert [line[0] for line in found["error (%)"]] == ["model", "r1", "r0"]
    assert found["All"][1][:2] == ["r", "2"]
    assert found["Failed"][1] == ["r9", "why"]


def test_scores_are_drawn_against_whole_numbers(monkeypatch):
    drawn = {}
    monkeypatch.setattr(
        "zoo.reports.result_tables.plot_curves",
        lambda lines, title, across: drawn.update({(title, across): lines}),
    )
    sizes, errors = [50, 500, 50, 5000], [9.0, 4.0, 5.0, 3.0]
    results = runs([0] * 4, errors)
    for i, result in enumerate(results):
        seed = {"train.seed": i, "train.betas": [0.5, 0.9]}
        result |= {"config": "a/gan.py", "options": {"data.prior_size": sizes[i], **seed}}
    plot_settings([*results, {"failed": "why"}])
    name = "gan train.betas=[0.5, 0.9]"
    of_error = {name: [(50, 7.0), (500, 4.0), (5000, 3.0)]}
    assert drawn["error_data.prior_size (%)", "data.prior_size"] == of_error
    assert len(drawn) == 2
    assert plot_settings(results[:3]) == {}  # two sizes


@pytest.mark.exhaustive
def test_a_comparison_is_resumed_and_finished_runs_are_kept(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("zoo.evaluation.label_free_scores.MAX_FRAMES", 6)
    monkeypatch.setattr("components.hooks.summary.write_gif", lambda *_, **__: None)
    write_config(tmp_path, text=CONFIG.replace("clips=2)", "clips=1, frames_per_clip=9)"))
    words = [
        "compare",
        "tiny.py",
        "--minutes",
        "0.01",
        "--grid",
        "train.lr=1e-3,1e-4",
        "--out",
        "o",
    ]
    scored = execution.score_without_labels

    def stopped(pipeline, cfg, *rest):
        if cfg["train"]["lr"] == 1e-4:
            raise Interrupted(tmp_path / "last.pth")
        return scored(pipeline, cfg, *rest)

    monkeypatch.setattr(execution, "score_without_labels", stopped)
    assert main(words) == 130
    first, second = (tmp_path / f"o/tiny_lr={lr}" for lr in ("0.001", "0.0001"))
    kept = [(first / "result.json").stat().st_mtime_ns, (second / "plan.json").stat().st_mtime_ns]
    weights = (second / "run/last.pth").read_bytes()
    assert not (second / "result.json").exists()
    assert not (tmp_path / "o/compare.html").exists()

    monkeypatch.setattr(execution, "score_without_labels", scored)
    assert main(words) == 0
    assert "\nlower is better: direct (% of image), " in capsys.readouterr().out
    assert kept == [
        (first / "result.json").stat().st_mtime_ns,
        (second / "plan.json").stat().st_mtime_ns,
    ]
    assert (second / "run/last.pth").read_bytes() == weights
    found = json.loads((tmp_path / "o/compare.json").read_text())
    for result in found["runs"]:
        paces = json.loads((tmp_path / "o" / result["name"] / "plan.json").read_text())["paces"]
        assert result["iterations"] == max(round(0.6 / paces["run"]), 1)
        config = json.loads((tmp_path / "o" / result["folder"] / "config.json").read_text())
        # the schedule of the config ends with its last iteration, and so does this one
        assert config["train"]["lr_factors"][-1] == [result["iterations"], 0.1]
        names = [each["protocol"] for each in result["label_free"]]
        assert names == ["equivariance", "health", "moving_region", "jitter"]
    page = (tmp_path / "o/compare.html").read_text()
    assert page.count('src="data:image/png;base64,') == 2
    assert not re.search(r'(src|href)="(?!data:)', page)
    shutil.rmtree(first / "run/panels")
    assert main(words) == 0
    assert (tmp_path / "o/compare.html").read_text().count('src="data:image/png;base64,') == 1

    assert main([*words, "--minutes", "0.02"]) == 2
    assert "was trained with a different --minutes" in capsys.readouterr().err


@pytest.mark.exhaustive
def test_what_a_run_starts_from_is_trained_within_its_time(tmp_path, monkeypatch):
    """The configs say 16 iterations and then 8, so the first has two of every three."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("zoo.evaluation.label_free_scores.MAX_FRAMES", 6)
    monkeypatch.setattr("components.hooks.summary.write_gif", lambda *_, **__: None)
    monkeypatch.setattr(budget, "_measure_step_time", lambda cfg, plan: 0.1)
    write_config(tmp_path)
    text = CONFIG.replace("iterations=16", 'init=dict(pipeline="tiny"), iterations=8')
    write_config(tmp_path, "later.py", text)
    (result,) = zoo.compare(["later.py"], out="o", minutes=0.02).runs
    saved = [
        *tmp_path.glob("o/first_stages/*/tiny/config.json"),
        tmp_path / "o/later/run/config.json",
    ]
    first, later = (json.loads(file.read_text())["train"] for file in saved)
    assert (first["iterations"], later["iterations"]) == (8, 4)
    assert first["lr_factors"] == [[2, 1.0], [8, 0.1]]
    assert result["iterations"] == 4


@pytest.mark.slow
@pytest.mark.usefixtures("bare_runs")
def test_the_seeds_of_a_grid_get_one_length_and_each_config_its_own(tmp_path, monkeypatch):
    step_times = iter([20, 60])
    monkeypatch.setattr(budget, "_measure_step_time", lambda *_: next(step_times))
    file = write_config(tmp_path, text=SHORTEST)
    configs = [load_config(file), load_config(file, {"train.iterations": 1})]
    found = zoo.compare(configs, grid={"train.seed": {4, 8}}, minutes=1, out=tmp_path / "out")
    assert read_settings(found, "iterations", "seed") == [(3, 4), (3, 8), (1, 4), (1, 8)]


def test_a_grid_takes_any_iterable(tmp_path):
    grid = {"a": np.float32([0.1, 0.2]), "b": iter([Path("x")]), "c": "text"}
    names = [run.name for run in plan_runs(["one.py"], tmp_path, 1, grid)]
    assert names == ["one_a=0.1_b=x_c=text", "one_a=0.2_b=x_c=text"]
