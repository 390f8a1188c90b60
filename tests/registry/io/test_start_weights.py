"""A run is scored beside the weights that it had before its first step."""

import pytest

from registry import load_config
from registry.evaluation.evaluator import build_baselines
from registry.evaluation.results_table import describe_lack_of_gain
from registry.io import checkpoint
from registry.io.start_weights import read_start
from registry.training.runner import train
from tests.support.runs import PLAIN
from tests.support.tiny import discovery
from zoo.evaluation.evaluate import score


@pytest.fixture(scope="module")
def configure(tmp_path_factory):
    """Return a function from settings of ``train`` to a config whose head starts at clusters."""
    root = tmp_path_factory.mktemp("photographs")
    seen = discovery.write_photographs(root / "train", range(16))
    unseen = discovery.write_photographs(root / "test", range(16, 24))

    def with_settings(**settings):
        settings = {"iterations": 1, "panels_every": 0, "lr_factors": ((0, 1.0),), **settings}
        settings["measure_images"] = False
        options = {f"train.{key}": value for key, value in settings.items()}
        return load_config("discovery_frames", discovery.options(seen, unseen, **options))

    return with_settings


@pytest.fixture(scope="module")
def idle(configure, tmp_path_factory):
    """A run that learns nothing."""
    return train(configure(lr=1e-12), tmp_path_factory.mktemp("idle"))


@pytest.mark.slow
def test_a_run_that_learns_nothing_scores_what_its_start_scores(idle):
    row = idle.score()[0]
    # only the statistics of batch normalization have moved
    assert row["baselines"]["start"] == pytest.approx(row["value"], rel=0.005)
    assert row["baselines"]["untrained"] != pytest.approx(row["value"], rel=0.1)
    assert describe_lack_of_gain(row)
    row = score(idle.work_dir, without_labels=True)[0]
    assert row["baselines"]["start"] == pytest.approx(row["value"], rel=0.005)


@pytest.mark.slow
def test_the_start_survives_averaging_and_resuming_elsewhere(idle, configure, tmp_path):
    train(configure(iterations=2, ema=0.5), tmp_path / "first")
    last = tmp_path / "first/last.pth"
    job = train(configure(iterations=4, ema=0.5), tmp_path / "second", resume=last)
    job.save_weights(4, "best.pth")
    expected = pytest.approx(idle.score()[0]["value"], rel=0.005)
    for rows in (job.score(), score(job.work_dir), score(job.work_dir / "best.pth")):
        assert rows[0]["baselines"]["start"] == expected
        assert rows[0]["value"] != expected
    stored = checkpoint.load(job.work_dir / "last.pth")["start"]
    assert "encoder.linear.weight" in stored
    assert not any(name.startswith("encoder.encoder.") for name in stored)


@pytest.mark.slow
def test_a_later_stage_starts_at_the_score_of_the_earlier_one(configure, tmp_path):
    first = train(configure(iterations=3), tmp_path / "first")
    second = train(configure(init={"encoder": str(first.work_dir)}), tmp_path / "second")
    expected = pytest.approx(first.score()[0]["value"], rel=1e-4)
    assert second.score()[0]["baselines"]["start"] == expected


@pytest.mark.slow
def test_a_run_without_a_stored_start_gets_none_by_resuming(idle, configure, tmp_path):
    state = checkpoint.load(idle.work_dir / "last.pth")
    del state["start"]
    checkpoint.save(state, tmp_path / "old.pth")
    job = train(configure(iterations=2), tmp_path / "run", resume=tmp_path / "old.pth")
    for rows in (job.score(), score(tmp_path / "old.pth")):
        assert "start" not in rows[0]["baselines"]
        assert rows[0]["baselines"]["untrained"] > 0


@pytest.mark.slow
def test_a_random_start_is_scored_once(tmp_path):
    (tmp_path / "tiny.py").write_text(PLAIN)
    job = train(load_config(tmp_path / "tiny.py", {"train.iterations": 1}), tmp_path / "run")
    start = read_start(checkpoint.load(tmp_path / "run/last.pth"))
    assert list(build_baselines(job.evaluated(), job.cfg, start).networks) == ["untrained"]
    [row] = job.score()
    assert row["baselines"]["start"] == row["baselines"]["untrained"]


@pytest.mark.parametrize(
    ("value", "higher_is_better", "warns"),
    [(9.0, False, False), (9.95, False, True), (11.0, False, True), (11.0, True, False)],
)
def test_a_gain_below_one_percent_counts_as_none(value, higher_is_better, warns):
    row = {"value": value, "higher_is_better": higher_is_better, "baselines": {"start": 10.0}}
    assert bool(describe_lack_of_gain(row)) == warns


def test_a_percentage_is_judged_by_what_is_left_to_gain():
    row = {"unit": "%", "higher_is_better": True, "baselines": {"start": 99.0}}
    assert not describe_lack_of_gain(row | {"value": 99.9})
    assert "made it worse" in describe_lack_of_gain(row | {"value": 98.5})[0]
