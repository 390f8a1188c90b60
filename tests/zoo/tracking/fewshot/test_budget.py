"""How long `fit` trains: by default, within a budget, and from a stored plan."""

import json
import shutil
from dataclasses import replace

import numpy as np
import pytest
import torch

import zoo
from registry.errors import ConfigError
from registry.training import networks
from tests.support.cases import for_each
from tests.support.tiny.discovery import BACKBONE
from tests.support.tiny.walking_animal import annotated, prepare_walk
from zoo.cli import main
from zoo.tracking.annotate.session import AnnotationSession
from zoo.tracking.fewshot.evaluation.conclusion import limiting_factor, share_with_twice_the_labels
from zoo.tracking.fewshot.evaluation.model_selection import select
from zoo.tracking.fewshot.planning import sizes
from zoo.tracking.fewshot.planning.budget import Budget, check_request
from zoo.tracking.fewshot.planning.schedule import Schedule, Stage, StageMaker, StageScores
from zoo.tracking.fewshot.planning.timing import StepTime, Timing
from zoo.tracking.fewshot.recipe import load_recipe
from zoo.tracking.fewshot.training.assembly import EnsembleConfig
from zoo.tracking.fewshot.training.stage_loop import best_stage

TINY = {
    "image_size": 32,
    "width": 4,
    "levels": 2,
    "model.feature_encoder.backbone": BACKBONE,
    "model.instance_detector": None,
    "feature_weights": [0.5],
    "min_labels_for_split": 14,
}


def maker(count, **options):
    return StageMaker(load_recipe(None, options), count, True, count >= 100, 1000)


def images_seen(stage):
    return stage.head_iterations * stage.batch_factor


def test_ten_labels_get_the_lengths_of_the_configs():
    assert maker(10).default_stages() == [Stage(800, 400, 240), Stage(320, 300, 240, 200)]


@pytest.mark.slow
def test_more_labels_get_more_steps_and_views_unless_a_length_is_given():
    stages = [maker(count).default_stages()[1] for count in (10, 50, 200, 805, 2012)]
    assert (np.diff([images_seen(stage) for stage in stages]) > 0).all()
    assert stages[3].num_views >= 3 * 805
    assert maker(805, **{"train.iterations": 80}).default_stages()[1].iterations == 32


@pytest.mark.slow
def test_a_gpu_gets_more_steps_and_tunes_the_backbone_if_no_fold_shares_it(monkeypatch):
    on_cpu = maker(805).default_stages()
    monkeypatch.setattr(
        "zoo.tracking.fewshot.planning.schedule.select_device", lambda: torch.device("cuda")
    )
    on_gpu = maker(805).default_stages()
    assert images_seen(on_gpu[1]) == 8 * images_seen(on_cpu[1])
    assert [stage.finetune for stage in on_gpu] == [False, False, True]
    for other in (maker(50), maker(805, finetuning_lr=0)):
        assert not any(stage.finetune for stage in other.default_stages())


class Machine:
    """A clock, on which stages take some multiple of the time that their steps were timed at."""

    def __init__(self, monkeypatch, slowdown):
        self.now, self.slowdown = 0.0, slowdown
        monkeypatch.setattr(Budget, "seconds", property(lambda _: self.now))
        monkeypatch.setattr(Timing, "_pixels", StepTime(0.04, 0.03))
        monkeypatch.setattr(Timing, "_head", (StepTime(0.05, 0.04), 0.08))
        monkeypatch.setattr(Timing, "_finetuning", StepTime(1.0, 1.0))

    def run(self, budget, first=0):
        stages = budget.schedule.stages
        while first < len(stages) or budget.add_stage():
            previous = stages[first - 1] if first else None
            seconds = self.slowdown * budget.timing.stage_seconds(stages[first], previous)
            self.now += seconds
            budget.note_duration(first, seconds)
            first += 1
        return self.now / 60


@pytest.mark.slow
@pytest.mark.parametrize("count", [10, 805])
@pytest.mark.parametrize(("minutes", "slowdown"), [(2, 1.1), (10, 0.7), (30, 1.5), (600, 1.2)])
def test_a_budget_is_kept_and_more_minutes_continue(
    count, minutes, slowdown, monkeypatch, tmp_path
):
    machine = Machine(monkeypatch, slowdown)
    schedule = Schedule([], count >= 100, 0.5, minutes=minutes, is_complete=False)
    budget = Budget(tmp_path, schedule, maker(count), 0.0)
    budget.plan_first_stage()
    assert machine.run(budget) == pytest.approx(minutes, rel=0.2)
    before = list(schedule.stages)
    assert Schedule.load(tmp_path / "plan.json").stages == before
    assert any(stage.finetune for stage in before) == (count == 805 and minutes == 600)
    schedule.minutes, schedule.is_complete = 3 * minutes, False
    assert machine.run(budget, len(before)) == pytest.approx(3 * minutes, rel=0.1)
    assert schedule.stages[: len(before)] == before


def test_a_last_stage_that_was_much_faster_than_predicted_gets_another(monkeypatch, tmp_path):
    machine = Machine(monkeypatch, 1)
    schedule = Schedule([], True, 0.5, minutes=10, is_complete=False)
    budget = Budget(tmp_path, schedule, maker(805), 0.0)
    budget.plan_first_stage()
    machine.now = budget.timing.stage_seconds(schedule.stages[0], None)
    assert budget.add_stage()
    assert schedule.is_complete
    machine.slowdown = 0.3
    assert machine.run(budget, 1) == pytest.approx(10, rel=0.1)


@pytest.mark.slow
def test_the_resolution_needs_close_keypoints_detail_and_spare_time(monkeypatch):
    def size(side, spacing, scale, **options):
        monkeypatch.setattr(sizes, "_measure_subject", lambda _: (side, spacing))
        return sizes.choose_sizes(maker(10, **options), None, scale).get("image_size")

    assert (size(600, 0.01, 8), size(300, 0.01, 8), size(600, 0.025, 8)) == (256, 192, 192)
    assert size(600, 0.01, 1) is size(200, 0.01, 8) is size(600, 0.1, 8) is None
    assert size(600, 0.01, 8, image_size=96) is None


def test_a_later_stage_is_kept_unless_it_is_clearly_worse():
    def best(*errors):
        return best_stage(
            Schedule([], history=[StageScores(k, 1, e, e, 0) for k, e in enumerate(errors)])
        )

    assert [best(3), best(3, 4), best(5, 3, 3.05), best(5, 3, 3.3), best(5, 3, 3.3, 2)] == [
        0,
        1,
        2,
        1,
        3,
    ]


def test_a_near_tie_goes_to_the_even_mix_of_both_networks():
    def weight(tolerance, *errors):
        choices = [EnsembleConfig(share, prior=False) for share in (0, 0.5, 0.75, 1)]
        small, large = select(dict(zip(choices, errors)), tolerance)
        assert small.feature_weight == 0
        return large and large.feature_weight

    assert (weight(1.05, 3, 2.08, 2.01, 2), weight(1.0, 3, 2.08, 2.01, 2)) == (0.5, 1)
    assert (weight(1.05, 3, 2.5, 2.2, 2), weight(1.05, 3)) == (1, None)


def test_the_bottleneck_of_the_pixels_is_kept_only_for_a_clear_gain():
    usual = EnsembleConfig(0.5, prior=False)
    other = replace(usual, pixel_bottleneck=True)
    errors = {EnsembleConfig(0.0, prior=False): 3.0, usual: 2.0}
    assert select({**errors, other: 1.95}, 1.05)[1] == usual
    assert select({**errors, other: 1.6}, 1.05)[1] == other


def test_labels_help_as_far_as_training_frames_are_found_better():
    overfit, underfit = StageScores(1, 5, 4.0, 9, 0.0), StageScores(1, 5, 4.0, 9, 4.2)
    assert share_with_twice_the_labels(overfit) == pytest.approx(0.707, abs=1e-3)
    assert share_with_twice_the_labels(underfit) == 1
    assert (limiting_factor(overfit), limiting_factor(underfit)) == ("labels", "minutes")


@for_each(
    ("change", "message"),
    [
        ({"stages": []}, "needs stages"),
        ({"stages": [{"iterations": "many", "head_iterations": 1, "num_views": 1}]}, "'many'"),
        ({"stages": [{"iterations": 1}]}, "head_iterations"),
        ({"sizes": {"train.clip": 1}}, "sizes can only have"),
        ({"fold_ratio": -1}, "fold_ratio is -1"),
        ({"step": 1}, "step"),
    ],
)
def test_a_wrong_plan_is_named(change, message, tmp_path):
    Schedule([Stage(1, 1, 1)]).save(tmp_path)
    file = tmp_path / "plan.json"
    file.write_text(json.dumps(json.loads(file.read_text()) | change))
    with pytest.raises(ConfigError, match=f"cannot read the plan.*{message}"):
        Schedule.load(file)


@pytest.mark.slow
def test_the_length_is_given_in_one_way():
    with pytest.raises(ConfigError, match=r"--minutes and train\.iterations both"):
        check_request({"train.iterations": 5}, 10, None)
    for minutes in (0, -1, float("nan"), float("inf")):
        with pytest.raises(ConfigError, match="positive number"):
            check_request({}, minutes, None)


@pytest.fixture(scope="module")
def data(tmp_path_factory):
    folder = prepare_walk(tmp_path_factory.mktemp("walk"))
    annotated(folder, 14)
    return folder


def weights(run):
    return zoo.load(run).state_dict()


@pytest.mark.exhaustive
def test_a_plan_is_repeated_exactly_and_every_interruption_leaves_a_model(
    data, tmp_path, monkeypatch, capsys
):
    monkeypatch.setattr("zoo.tracking.fewshot.training.stage_loop.MAX_ERROR_RATIO", 1e9)
    stages = [Stage(3, 2, 14), Stage(2, 2, 28, 6, 2), Stage(2, 2, 0, 6, finetune=True)]
    Schedule(stages, split=True, config_iterations=800).save(tmp_path)
    whole, stopped = tmp_path / "whole", tmp_path / "stopped"
    result = zoo.fit(data, whole, options=TINY, plan=tmp_path / "plan.json")
    assert len(capsys.readouterr().err.splitlines()) < 10
    assert "[3/3]" in (whole / "fit.log").read_text()
    assert (result.num_held_out, result.expected_error) == (2, result.cross_validation_error)
    assert [entry.stage for entry in result.learning_curve] == [0, 1, 2]
    assert result.crops_per_second.keys() == {"heatmaps", "small"}
    assert not list((whole / "trials").glob("*without*"))

    train = networks.train
    for name, has_backbone in (("head", False), ("all", True), ("stage_3_all", True)):

        def stop(cfg, work_dir, name=name, **options):
            if work_dir.name == name:
                raise KeyboardInterrupt
            return train(cfg, work_dir, **options)

        with monkeypatch.context() as patch:
            patch.setattr(networks, "train", stop)
            with pytest.raises(KeyboardInterrupt):
                zoo.fit(data, stopped, options=TINY, plan=whole / "plan.json")
        assert (zoo.load(stopped).feature_encoder is not None) == has_backbone
        assert zoo.predict(stopped, data).xy.shape == (60, 1, 2, 2)
        session = AnnotationSession(data, (), 15, str(stopped))
        assert session.get_points(*next(f for f in session.proposed if f not in session.points))[
            "suggested"
        ]
    frozen = weights(stopped)
    zoo.fit(data, stopped, options=TINY)
    torch.testing.assert_close(weights(stopped), weights(whole), atol=0, rtol=0)

    changed = [key for key, value in weights(whole).items() if not torch.equal(value, frozen[key])]
    assert any("backbone.model.blocks" in key for key in changed)
    assert not any("patch_embed.proj.weight" in key for key in changed)
    assert main(["publish", str(whole), "--license", "mit"]) == 0
    torch.testing.assert_close(weights(whole / "package"), weights(whole), atol=0, rtol=0)
    replace(Schedule.load(whole / "plan.json"), stages=stages[:2]).save(tmp_path)
    with pytest.raises(ConfigError, match="began with another plan"):
        zoo.fit(data, whole, options=TINY, plan=tmp_path / "plan.json")


@pytest.mark.exhaustive
def test_more_minutes_and_more_labels_continue_from_the_model(data, tmp_path, monkeypatch, capsys):
    data, out = shutil.copytree(data, tmp_path / "set"), tmp_path / "named"
    # A step is said to take an hour, beside which the real seconds do not count.
    monkeypatch.setattr(Timing, "stage_seconds", lambda _, stage, __: 3600.0 * stage.iterations)
    monkeypatch.setattr(Budget, "note_duration", lambda *_: None)
    monkeypatch.setattr("zoo.tracking.fewshot.planning.budget.MIN_SCALE", 1e-3)
    monkeypatch.setattr("zoo.tracking.fewshot.planning.budget.MIN_LATER_SCALE", 6e-3)
    options = {**TINY, "finetuning_lr": 0}
    words = ["fit", str(data), "--out", str(out), "--cfg-options"]
    words += [f"{key}={value}" for key, value in options.items()]

    def iterations(minutes):
        assert main([*words, "--minutes", str(minutes)]) == 0
        return [stage.iterations for stage in Schedule.load(out / "plan.json").stages]

    assert iterations(150) == iterations(150) == iterations(100) == [2]
    assert "crops per second" in capsys.readouterr().out
    assert iterations(290) == [2, 4]
    assert json.loads((out / "trials/all/config.json").read_text())["train"]["init"] == {
        "encoder": "first_all"
    }

    learned = (out / "trials/all_train.csv").read_text()
    annotated(data, 40)
    del options["image_size"], options["width"], options["levels"]  # they are the model's
    zoo.fit(data, tmp_path / "more", options={**options, "train.iterations": 1}, init=out)
    tested = (tmp_path / "more/trials/all_test.csv").read_text().splitlines()[3:]
    assert tested
    assert not any(row.partition(",")[0] in learned for row in tested)
    assert zoo.load(tmp_path / "more").preprocess.image_size == 64
