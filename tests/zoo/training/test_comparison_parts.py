"""compare: the shared test set, the switches, the lengths of stages and the paired differences."""

import csv
import json
import shutil
from itertools import product
from pathlib import Path

import numpy as np
import pytest

import zoo
from components.data.media.video_writer import write_video
from components.datasets.puppets import Puppets
from registry import build, load_config
from registry.config.init_from import flatten
from registry.errors import ConfigError
from registry.migrations.folders import migrate_sweep_plan
from tests.support.runs import SHORTEST, write_config
from zoo.reports.paired_differences import FRAME_SCORES_FILE, difference_table, find_differences
from zoo.training.compare import PAPER_CONFIGS
from zoo.training.comparison import budget
from zoo.training.comparison.runs import add_switches, plan_runs
from zoo.training.comparison.shared_data import SharedData, share_a_metric, share_data

pytestmark = pytest.mark.usefixtures("short_summaries")

NAMES = ["ann[1]", "bea", "cyd", "dan[2]"]  # brackets mean something in a pattern
LENGTH = 8
PUPPETS = Puppets(clips=len(NAMES), frames_per_clip=LENGTH)


def write_table(file, clips, scale=1.0, name="{clip}/{t}"):
    with open(file, "w", newline="") as output:
        table = csv.writer(output)
        table.writerow(["file", *(f"{n}_{axis}" for n in PUPPETS.keypoint_names for axis in "xy")])
        for clip in clips:
            for t in range(LENGTH):
                xy = (PUPPETS.keypoints(LENGTH * NAMES.index(clip) + t) + 1) * 32 - 0.5
                table.writerow([name.format(clip=clip, t=t), *(scale * xy).ravel()])
    return file


@pytest.fixture(scope="module")
def clips(tmp_path_factory):
    folder = tmp_path_factory.mktemp("clips")
    for name, (_, frames) in zip(NAMES, PUPPETS.clip_ranges()):
        write_video(folder / f"{name}.mp4", [PUPPETS.image(i) for i in frames], 25)
    return folder


def build_split(cfg, split):
    return build(cfg["data"][split], split, "datasets")


def frame_names(dataset):
    rng = np.random.default_rng(0)
    return {dataset.sample(index, rng)["name"] for index in range(len(dataset))}


@pytest.mark.parametrize("config", PAPER_CONFIGS)
def test_no_run_learns_from_a_test_clip(config, clips, tmp_path):
    labels = write_table(tmp_path / "labels.csv", NAMES)
    cfg = share_data(clips, labels, None, True).load_config(config, {"image_size": 32})
    fewer = share_data(clips, labels, None, True).load_config(config, {"data.train.exclude": "bea"})
    assert {name[:3] for name in frame_names(build_split(fewer, "train"))} == {"ann", "cyd"}
    learned, fitted, scored = (
        {name.partition("/")[0] for name in frame_names(build_split(cfg, split))}
        for split in ("train", "fit", "test")
    )
    assert (learned, fitted, scored) == ({*NAMES[:3]}, {*NAMES[:3]}, {"dan[2]"})
    assert cfg["data"]["test"]["image_size"] == 32
    assert ("direct" in cfg["evaluate"]["metrics"]) == (config == "keypointgan_video")
    assert cfg["evaluate"]["metrics"]["regression"] == {"type": "metrics/regression"}


@pytest.mark.parametrize("name", ["{clip}/{t}", "C:\\all\\{clip}.mp4\\img{t:04}.png"])
def test_the_poses_lack_the_test_clips_and_size_both_stages(name, clips, tmp_path):
    labels = write_table(tmp_path / "labels.csv", NAMES)
    poses = write_table(tmp_path / "poses.csv", NAMES[2:], name=name)
    cfg = share_data(clips, labels, poses, True).load_config("keypointgan_video", {})
    count = len(PUPPETS.keypoint_names)
    for stage in (cfg, cfg["origins"]["keypointgan_video_regressor"]):
        prior = build_split(stage, "prior")
        assert len(prior) == LENGTH
        np.testing.assert_allclose(prior.keypoints(0), PUPPETS.keypoints(2 * LENGTH), atol=1e-5)
        assert stage["model"]["bottleneck"]["encoder"]["out_channels"] == count
        assert {*np.ravel(stage["model"]["rasterizer"]["edges"])} == {*range(count)}


def test_an_individual_is_held_out_with_all_its_clips_and_poses(clips, tmp_path):
    """The folders of all individuals hold the same names, and the labels have another case."""
    rows = []
    for folder, take in product(("ann", "bea", "cyd", "dan"), ("walk", "run")):
        (tmp_path / "all" / folder).mkdir(parents=True, exist_ok=True)
        shutil.copy(clips / "bea.mp4", tmp_path / "all" / folder / f"{take}.mp4")
        if (folder, take) != ("dan", "run"):
            name = f"{folder.title()}/{take}/{{t}}"
            header, *own = write_table(tmp_path / "a.csv", ["bea"], name=name).read_text().split()
            rows += own
    (labels := tmp_path / "labels.csv").write_text("\n".join([header, *rows]))
    cfg = share_data(tmp_path / "all", labels, None, True).load_config("keypointgan_video", {})
    assert {name[:3] for name in frame_names(build_split(cfg, "train"))} == {"ann", "bea"}
    assert len(build_split(cfg, "prior")) == 4 * LENGTH


def test_labels_of_clips_that_are_not_given_serve_as_no_poses(clips, tmp_path):
    labels = write_table(tmp_path / "labels.csv", NAMES)
    (tmp_path / "some").mkdir()
    for name in NAMES[:2]:
        shutil.copy(clips / f"{name}.mp4", tmp_path / "some")
    cfg = share_data(tmp_path / "some", labels, None, True).load_config("keypointgan_video", {})
    assert len(build_split(cfg, "prior")) == LENGTH


def test_a_single_labelled_clip_is_split_in_time(clips, tmp_path):
    labels = write_table(tmp_path / "labels.csv", ["bea"])
    cfg = share_data(clips, labels, None, True).load_config("keypointgan_video", {})
    scored = frame_names(build_split(cfg, "test"))
    assert scored == {f"bea/{t:06}" for t in range(4, 8)}
    assert scored.isdisjoint(frame_names(build_split(cfg, "train")))
    assert len(build_split(cfg, "prior")) == 4


@pytest.mark.parametrize(("scale", "key"), [(1, "size"), (0.3, "fit"), (3, "fit")])
def test_poses_get_the_size_of_the_clips_only_if_it_suits_them(scale, key, clips, tmp_path):
    shared = share_data(clips, None, write_table(tmp_path / "poses.csv", NAMES, scale), True)
    assert shared.prior[key] == {"size": [64, 64], "fit": "box"}[key]
    prior = shared.load_config("keypointgan_video", {"data.prior.size": [9, 9]})["data"]["prior"]
    assert (prior["size"], prior.get("fit")) == ([9, 9], None)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({}, "nothing to compare"),
        ({"configs": "CLIPS"}, "give it as `data`"),
        ({"data": "CLIPS"}, "Give `labels` or `poses`"),
        ({"configs": "imm_video", "labels": "a.csv"}, "need the clips"),
        ({"configs": "imm_video", "data": "CLIPS", "poses": "a.csv"}, "learns from poses"),
        ({"configs": "imm_puppets", "ablate": True}, "to take out"),
        ({"configs": "imm_puppets", "ablate": ["masks"]}, "no part 'masks'"),
        ({"configs": "imm_puppets", "options": {"imm_puppet:train.lr": 1}}, "Did you mean"),
        ({"configs": ["imm_puppets", "fomm_puppets"], "switches": "train.seed=1"}, "`grid`"),
        (
            {"configs": ["fomm_puppets", "imm_puppets"], "options": {"model.motion.width": 8}},
            "write CONFIG:KEY=VALUE",
        ),
    ],
)
def test_refusals_leave_nothing_behind(arguments, message, clips, tmp_path):
    arguments = {key: str(clips) if v == "CLIPS" else v for key, v in arguments.items()}
    with pytest.raises(ConfigError, match=message):
        zoo.compare(**arguments, out=tmp_path / "out")
    assert not (tmp_path / "out").exists()


def test_an_option_addresses_one_config(tmp_path):
    grid, options = ["a:train.lr=1,2"], {"b.py:width": 4, "width": 8}
    runs = plan_runs(["a.py", "b.py"], tmp_path, 1, grid, options=options)
    assert [(run.name, run.options, run.reference) for run in runs] == [
        ("a_lr=1", {"width": 8, "train.lr": 1}, ""),
        ("a_lr=2", {"width": 8, "train.lr": 2}, "a_lr=1"),
        ("b", {"width": 4}, "a_lr=1"),
    ]


def test_an_ablation_changes_only_its_part(clips, tmp_path):
    shared = share_data(clips, write_table(tmp_path / "labels.csv", NAMES), None, True)
    runs = add_switches(plan_runs(PAPER_CONFIGS, tmp_path, 1, data=shared), True, {})
    values = {run.group: dict(flatten(run.load_config())) for run in runs}
    changed = {}
    for run in filter(lambda run: run.switch, runs):
        ours, theirs = values[run.group], values[run.reference]
        keys = [k for k in ours | theirs if "." in k and ours.get(k) != theirs.get(k)]
        changed[run.group] = {".".join(key.split(".")[:2]) for key in keys}
    assert changed == {
        "factorized_video_paper_no_background": {"model.compositor"},
        "factorized_video_paper_no_mask": {"model.compositor"},
        "keypointgan_video_no_skeleton": {"model.through_bottleneck"},
        "keypointgan_video_no_appearance": {"model.appearance_encoder", "model.decoder"},
        "fomm_video_flow_no_flow": {"losses.flow"},
    }


def test_an_ablated_part_is_not_inherited_from_a_first_stage(clips, tmp_path):
    """This teacher has a flow loss, unlike the config's own."""
    options = {"train.teacher": "keypointgan_teacher"}
    planned = plan_runs(["fomm_video_flow"], tmp_path, 1, data=SharedData(clips), options=options)
    whole, ablated = (run.load_config() for run in add_switches(planned, "flow", {}))
    for cfg, expected in (whole, {"run", "keypointgan_teacher"}), (ablated, set()):
        stages = budget.collect_stages(cfg)
        assert {name for name, stage in stages.items() if "flow" in stage["losses"]} == expected


def test_configs_without_a_common_score_share_a_regression():
    regression = {"type": "metrics/regression", "intercept": True}
    data = {"fit": {"type": "a"}, "test": {"type": "a"}}
    configs = [
        {"data": data, "evaluate": {"metrics": {"direct": {"type": "metrics/keypoint_error"}}}},
        {"data": data, "evaluate": {"metrics": {"fitted": regression}}},
        {"data": {}, "evaluate": {"metrics": {"l1": {"type": "metrics/l1"}}}},
    ]
    share_a_metric(configs)
    found = [list(cfg["evaluate"]["metrics"]) for cfg in configs]
    assert found == [["fitted", "direct"], ["fitted"], ["l1"]]


def write_frame_scores(out, group, by_seed, digest="same", **baselines):
    results = []
    for seed, scores in enumerate(by_seed):
        (folder := out / f"{group}_seed={seed}").mkdir()
        frames = [f"clip{index // 2}/{index}" for index in range(len(scores))]
        row = {"digest": digest, "higher_is_better": False, "frames": frames, "scores": scores}
        (folder / FRAME_SCORES_FILE).write_text(
            json.dumps({"error": row | {"baselines": baselines}})
        )
        results.append({"name": folder.name, "group": group})
    return results


def test_differences_are_paired_by_frame_and_seed(tmp_path):
    """The clips differ by far more than the runs, so that unpaired intervals would overlap."""
    base = np.array([1.0, 2, 50, 60, 100, 110])
    results = write_frame_scores(tmp_path, "base", [[*base, None], [*base + 5, None]])
    results += write_frame_scores(tmp_path, "worse", [[*base + 1, None], [*base + 8, None]])
    results += write_frame_scores(tmp_path, "lucky", [[*base - 3, None], [*base + 6, None]])
    results += write_frame_scores(tmp_path, "elsewhere", [[1.0], [1.0]], digest="other")
    found = find_differences(
        results, dict.fromkeys(["worse", "lucky", "elsewhere"], "base"), tmp_path
    )
    assert [(row["difference"], row["interval"], row["by_seed"]) for row in found] == [
        (2, [2, 2], [1, 3]),
        (-1, [-1, -1], [-3, 1]),
    ]
    assert [line[-1] for line in difference_table(found)] == ["verdict", "worse", "tie"]
    assert "verdict" not in difference_table([{**found[0], "by_seed": [1]}])[0]


def test_a_method_is_paired_with_the_strongest_baseline_and_its_borrowed_start(tmp_path):
    base = np.array([1.0, 2, 50, 60, 100, 110])
    start = (base + 1).tolist()
    results = write_frame_scores(
        tmp_path, "method", [base.tolist()], start=start, ridge_blob=(base + 5).tolist()
    )
    results += write_frame_scores(
        tmp_path, "ablated", [(base + 3).tolist()], start=start, ridge_blob=(base + 4).tolist()
    )
    results = [result | {"teacher": "any"} for result in results]
    found = find_differences(results, {"ablated": "method"}, tmp_path, {"ablated"})
    assert [(row["group"], row["reference"], row["interval"]) for row in found] == [
        ("ablated", "method", [3, 3]),
        ("method", "ridge blob", [-4, -4]),
        ("method", "its start", [-1, -1]),
        ("ablated", "its start", [2, 2]),
    ]


@pytest.mark.slow
@pytest.mark.usefixtures("bare_runs")
def test_equal_first_stages_are_trained_once_within_the_budget(tmp_path, monkeypatch):
    """The configs say 16 steps and then 8, and the budget has 12 steps of 0.1 seconds."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(budget, "_measure_step_time", lambda cfg, _: 100 * cfg["train"]["lr"])
    write_config(tmp_path, text=SHORTEST.replace("iterations=2", "iterations=16"))
    text = SHORTEST.replace("iterations=2", 'init=dict(pipeline="tiny"), iterations=8')
    error = {"type": "metrics/keypoint_error", "landmarks": [0, 1, 2], "keypoints": [0, 1, 2]}
    text += f"evaluate['metrics'] = dict(direct={error})\n"  # it has a score for each frame
    write_config(tmp_path, "later.py", text)

    def read_lengths(found):
        files = Path(found).glob("first_stages/*/tiny/config.json")
        first = [load_config(file)["train"]["iterations"] for file in files]
        return first, [run["iterations"] for run in found.runs]

    grid = {"train.lr": [1e-3, 2e-3]}  # the second is half as fast
    assert read_lengths(zoo.compare("later.py", grid=grid, minutes=0.02, out="a")) == ([8], [4, 2])
    switches = {"train.clip": 0.5}
    found = zoo.compare("later.py", options={"train.iterations": 1}, switches=switches, out="b")
    assert read_lengths(found) == ([2], [1, 1])
    switched, whole = found.differences
    assert (switched["group"], switched["reference"]) == ("later_clip=0.5", "later")
    [row] = found.runs[0]["scores"]
    best = min(value for value in row["baselines"].values() if value is not None)
    assert whole["difference"] == pytest.approx(row["value"] - best)


@pytest.mark.slow
def test_a_comparison_without_test_data_says_how_to_get_scores(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("zoo.training.comparison.execution.score_without_labels", lambda *_: [])
    write_config(tmp_path, text=SHORTEST + 'del data["test"]\n')
    found = zoo.compare("tiny.py", options={"train.iterations": 1})
    assert "has no data.test. To get them, give --data and --labels" in found.format()


def test_a_former_plan_keeps_its_lengths():
    first = {"model": {}, "train": {"iterations": 16}}
    config = {"model": {}, "train": {"iterations": 8}, "origins": {"tiny": first}}
    plan = {
        "config": config,
        "paces": {"run": 0.1, "tiny": 0.1},
        "seconds": 1.2,
        "release": "0.10.0",
    }
    lengths = [
        migrate_sweep_plan({**plan, "given": given})["iterations"]
        for given in ([], ["train.iterations"], ["origins.tiny.train.iterations"])
    ]
    assert lengths == [{"run": 4, "tiny": 8}, {"run": 8, "tiny": 16}, {"run": 12, "tiny": 16}]
