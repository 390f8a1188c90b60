"""Training and the commands that compute, on the simulated GPUs of tests/support/simulated_gpu.

Functions that take ``patch`` run in the simulation's process.
"""

import io
import json
import math
import os
import runpy
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial
from unittest.mock import Mock

import numpy as np
import pytest
import torch
from PIL import Image

import zoo
from components.data.media.video_writer import write_video
from components.data.store.reader import FrameStore
from components.encoders.pretrained import Pretrained
from components.hooks import progress, summary
from components.layers.instance_norm import InstanceNorm
from components.losses.redraw import Redraw
from registry import load_config
from registry.build import build
from registry.data import out_of_distribution
from registry.data.feature_cache import FeatureCache, use_feature_cache
from registry.errors import ConfigError
from registry.io import checkpoint
from registry.runtime.workers import open_pool
from registry.training.engine.mmengine_runner import wrap_distributed
from registry.training.job import Job
from registry.training.runner import train, train_and_evaluate
from tests.project.test_configs import QUICK, data, nodes, small  # noqa: F401  data is a fixture
from tests.support.cases import sweep
from tests.support.paths import ROOT
from tests.support.runs import CONFIG, SHORTEST, free_port, read_losses, write_config
from tests.support.simulated_gpu import Refused, SimulatedGpus, tensors
from tests.support.simulated_gpu.machine import GPU_NAME
from tests.support.tiny import flow, students
from tests.support.tiny.discovery import BACKBONE, write_photographs
from tests.support.tiny.recordings import animal, floor, walk
from tests.support.tiny.walking_animal import NAMES, annotated, page_points, prepare_walk
from tests.zoo.tracking.distillation import test_student
from tests.zoo.tracking.fewshot import test_detection, test_fit, test_student_recipe
from tests.zoo.tracking.finders.subjects.test_tracked import install_stand_ins
from zoo.cli import machine_check, main
from zoo.tracking.annotate.session import AnnotationSession
from zoo.tracking.finders.students import rounds

pytestmark = pytest.mark.slow

# one of each pipeline, and those of the main methods and of `fit` with their own losses and warps
CONFIGS = [*QUICK.values(), "factorized_puppets", "fomm_vox_flow", "named_frames"]
CONFIGS += ["keypointgan_upper_body"]
WAITING = ["factorized_people", "factorized_people_clips"]  # they read the joints on the host
ONLY_FLOAT32 = ["forecast_people"]  # its step has only coordinates, which bfloat16 would round
# The second of two GPUs, with the limits of MPS besides: one run finds both kinds of mistakes.
STRICT = {"gpus": 2, "like_mps": True}
# The shortest config, with a transform that draws random numbers for each item.
WARPED = f"""{SHORTEST}
warp = dict(type="warps/tps_gaussian")
data["transforms"] = [dict(type="transforms/tps_pair", driving_warp=warp)]
"""


@pytest.fixture(scope="module")
def gpus(tmp_path_factory):
    with SimulatedGpus(tmp_path_factory.mktemp("driver")) as simulation:
        yield simulation


@pytest.fixture(scope="module")
def inputs(tmp_path_factory):
    """A folder with a labelled ``set`` of one animal, ``clips/short.mp4`` and ``photos``."""
    folder = tmp_path_factory.mktemp("inputs")
    annotated(prepare_walk(folder))
    (folder / "clips").mkdir()
    write_video(folder / "clips/short.mp4", [animal(floor(), *walk(t)) for t in range(6)], 25)
    write_photographs(folder / "photos", range(8))
    return folder


def shorten_summaries(patch):
    for module, name, size in (
        (out_of_distribution, "fit_ood_detector", {"images": 4}),
        (summary, "draw_frames", {"frames": 2}),
    ):
        patch.setattr(module, name, partial(getattr(module, name), **size))
    patch.setattr("components.diagnostics.pose_scores.NUM_PAIRS", 2)


def command(patch, folder, *words):
    patch.chdir(folder)
    shorten_summaries(patch)
    assert main([str(word) for word in words]) == 0


def on_second_gpu(gpus, folder, *words, function=command):
    record = gpus.run(function, folder, *words, "--device", "cuda:1", **STRICT)
    assert list(record.operations) == [1]
    return record


# Training


class TwoStepsDone(Exception):
    pass


def waits_in_second_step(patch, folder, cfg, work_dir, device):
    """Return the synchronizations of one turn of the training loop, by place."""
    counts, set_lr = [], Job.set_lr

    def start_step(*args):
        counts.append(tensors.record.synchronizations.copy())
        if len(counts) == 3:
            raise TwoStepsDone
        set_lr(*args)

    patch.chdir(folder)
    patch.setattr(Job, "set_lr", start_step)
    patch.setattr("registry.training.trial.preflight.dry_run", lambda *_: [])
    patch.setattr(progress, "REPORT_INTERVAL_S", math.inf)  # a slow machine would log
    with suppress(TwoStepsDone):
        train(cfg, work_dir, device=device)
    return dict(counts[2] - counts[1])


def small_config(name, **settings):
    cfg = small(ROOT / f"configs/{name}.py")
    cfg["train"] |= settings
    if "num_views" in cfg["model"]:
        cfg["model"]["num_views"] = 2
    for _, node in nodes(cfg["data"]):
        if node["type"] == "datasets/point_tracks":
            node["max_frames"] = 8
    return cfg


def config_for_steps(name, amp):
    """Return a small config that prepares few items before its first step."""
    cfg = small_config(name, iterations=9, amp=amp)
    if cfg["data"].get("train"):
        cfg["data"]["train_size"] = 4
    if "num_views" in cfg["model"]:  # it encodes every labelled frame
        cfg["data"]["train"]["fold"] = (0, 10)
    return cfg


@pytest.mark.parametrize(
    ("amp", "device", "index"),
    sweep(
        [(True, None, 0), (False, "cuda:1", 1)],
        slow=[(True, None, 0)],
        promise="What a GPU waits for",
    ),
)
@pytest.mark.parametrize("name", [name for name in CONFIGS if name not in WAITING])
def test_a_training_step_never_waits_for_the_gpu(gpus, data, tmp_path, name, amp, device, index):  # noqa: F811
    folder, cfg = data(ROOT / f"configs/{name}.py"), config_for_steps(name, amp)
    record = gpus.run(waits_in_second_step, folder, cfg, tmp_path, device, gpus=2)
    assert record.result == {}
    assert list(record.operations) == [index]
    assert (torch.bfloat16 in record.dtypes) == (amp and name not in ONLY_FLOAT32)


def waits_under_ddp(patch, folder, cfg, work_dir, device):
    """As ``waits_in_second_step``, in torch's DDP, but without its exchange of gradients."""
    from torch.testing._internal.distributed.fake_pg import FakeStore

    def wrap(runner, _, model):
        torch.distributed.init_process_group("fake", store=FakeStore(), rank=0, world_size=1)
        wrapped = wrap_distributed(model, sync_batch_norm=False)
        wrapped.reducer = Mock()  # it needs the events of a real driver
        return wrapped

    patch.setenv("PYTORCH_DDP_USE_SIDE_STREAM", "0")  # nor are there streams
    patch.setattr("registry.training.engine.mmengine_runner._QuietRunner.wrap_model", wrap)
    try:
        return waits_in_second_step(patch, folder, cfg, work_dir, device)
    finally:
        torch.distributed.destroy_process_group()


@pytest.mark.promise("What a GPU waits for")
def test_a_step_under_ddp_never_waits_for_the_gpu(gpus, tmp_path):
    cfg = load_config(write_config(tmp_path), {"train.log_every": 0, "train.checkpoint_every": 0})
    record = gpus.run(waits_under_ddp, tmp_path, cfg, tmp_path / "run", "cuda:1", gpus=2)
    assert record.result == {}
    assert list(record.operations) == [1]


def train_config(patch, folder, cfg, work_dir):
    patch.chdir(folder)
    shorten_summaries(patch)
    train_and_evaluate(cfg, work_dir, device="cuda:1")


@pytest.mark.parametrize("name", sweep(CONFIGS, slow=["keypointgan_puppets"]))
def test_a_whole_run_keeps_to_the_limits_of_mps(gpus, data, tmp_path, name):  # noqa: F811
    folder, cfg = data(ROOT / f"configs/{name}.py"), small_config(name)
    for section in ("fit", "test") if not cfg.get("evaluate") else ():
        cfg["data"].pop(section, None)
    record = gpus.run(train_config, folder, cfg, tmp_path, **STRICT)
    assert list(record.operations) == [1]
    assert checkpoint.load(tmp_path / "last.pth")["iteration"] == 1


@pytest.mark.parametrize(
    "text",
    sweep([SHORTEST, CONFIG], slow=[SHORTEST], promise="In a simulation"),
    ids=["plain", "gan"],
)
def test_a_run_moves_between_devices_and_its_card_names_them(gpus, tmp_path, text, short_summaries):
    config = write_config(tmp_path, text=text)
    options = [
        "--resume",
        "--cfg-options",
        "train.log_every=1",
        "train.lr_factors=()",
        "train.lr=1e-5",
    ]
    for name, iterations in ("cpu", 4), ("moved", 1):
        words = ["train", str(config), "--work-dir", str(tmp_path / name), *options]
        assert main([*words, f"train.iterations={iterations}"]) == 0
    on_second_gpu(gpus, tmp_path, *words, "train.iterations=4", "data.workers=1")
    assert read_losses(tmp_path / "moved") == pytest.approx(read_losses(tmp_path / "cpu"), rel=1e-3)
    on_second_gpu(gpus, tmp_path, "publish", "moved", "--license", "mit", "--half")
    package = tmp_path / "moved/package"
    hardware = json.loads((package / "config.json").read_text())["training"]["hardware"]
    assert hardware == f"CPU (1 thread), then {GPU_NAME}"
    assert hardware in (package / "README.md").read_text()


def diverge_in_third_step(patch, cfg, work_dir, in_gradient):
    """Return the error, and the weights at the start of each step."""
    weights, set_lr, forward = [], Job.set_lr, Redraw.forward

    def start_step(job, *args):
        weights.append(torch.cat([p.detach().flatten().cpu() for p in job.module.parameters()]))
        set_lr(job, *args)

    def loss(self, outputs, batch):
        value = forward(self, outputs, batch)
        if len(weights) != 3:
            return value
        return (0 * value).sqrt() if in_gradient else value * math.nan

    patch.setattr(Job, "set_lr", start_step)
    patch.setattr(Redraw, "forward", loss)
    with pytest.raises(FloatingPointError) as error:
        train(cfg, work_dir, trial_step=False)
    return str(error.value), [each.numpy() for each in weights]


@pytest.mark.promise("What a GPU waits for")
@pytest.mark.parametrize(
    ("options", "culprit"),
    [
        ({"train.checkpoint_every": 2, "train.log_every": 4}, "loss_redraw"),
        (
            {"train.checkpoint_every": 2, "train.log_every": 0, "train.muon": 1.0},
            "the gradient of 'bottleneck'",
        ),
    ],
)
def test_a_run_that_diverges_stops_before_it_logs_or_saves(gpus, tmp_path, options, culprit):
    cfg = load_config(write_config(tmp_path), {"train.batch_size": 2, **options})
    record = gpus.run(diverge_in_third_step, cfg, tmp_path / "run", "gradient" in culprit)
    error, weights = record.result
    assert error.startswith(f"iteration 3: {culprit} is not finite. The last checkpoint is from")
    assert len(weights) == 4  # the next line of the log, or the next checkpoint
    assert not np.array_equal(weights[1], weights[2])
    assert np.array_equal(weights[2], weights[3])
    state = checkpoint.load(tmp_path / "run/last.pth")
    assert state["iteration"] == cfg["train"]["checkpoint_every"]
    assert all(value.isfinite().all() for value in state["model"].values())


def normalized_maps(patch):
    maps = torch.rand(2, 3, 4, 5).cuda().contiguous(memory_format=torch.channels_last)
    return InstanceNorm(3)(maps).is_contiguous(memory_format=torch.channels_last)


def test_instance_norm_keeps_channels_last(gpus):
    assert gpus.run(normalized_maps).result


def frozen_features(patch, folder):
    patch.setenv("KEYPOINT_ZOO_FEATURE_CACHE", str(folder))
    torch.manual_seed(0)
    encoder, images = build(BACKBONE), torch.rand(2, 3, 8, 8)
    with use_feature_cache(FeatureCache()):
        on_gpu = encoder.cuda()(images.cuda()).maps.cpu()
        assert not list(folder.iterdir())
        torch.testing.assert_close(on_gpu, encoder.cpu()(images).maps, atol=2e-3, rtol=2e-3)
    assert len(list(folder.rglob("*.npy"))) == 2


@pytest.mark.promise("What a GPU waits for")
def test_a_gpu_computes_the_features_that_a_cpu_caches(gpus, tmp_path):
    gpus.run(frozen_features, tmp_path)


# Commands

COMMANDS = [
    "predict keypointgan-puppets clips/short.mp4 --out OUT --amp",
    "evaluate factorized-puppets --cfg-options evaluate.max_items=4 evaluate.fit_items=8",
    "distill factorized-puppets photos --out OUT --cfg-options train.iterations=1 width=4",
    "forecast forecast-puppets clip.mp4 --out OUT.mp4 --frames 2",
    "animate fomm-puppets photos/000.png clips/short.mp4 --out OUT.mp4 --best-frame",
    "animate factorized-puppets photos/000.png clips/short.mp4 --out OUT.mp4",
    "swap keypointgan-puppets photos/000.png photos/001.png --out OUT.png",
    "edit factorized-puppets photos/000.png --move 0:3,-2 --out OUT.png",
]
LONG_COMMANDS = [
    "predict named-rodent-v2 clips/short.mp4 photos/000.png --out OUT",
    "evaluate factorized-puppets --without-labels --cfg-options evaluate.max_items=4",
]


@pytest.mark.parametrize(
    "line",
    sweep([*COMMANDS, *LONG_COMMANDS], slow=COMMANDS, promise="In a simulation"),
    ids=lambda line: "-".join(line.split()[:2]),
)
def test_commands_on_the_second_gpu(gpus, inputs, tmp_path, line):
    on_second_gpu(gpus, inputs, *line.replace("OUT", str(tmp_path / "out")).split())
    assert "OUT" not in line or list(tmp_path.iterdir())


@pytest.mark.promise("In a simulation")
def test_report(gpus, tmp_path, tiny_run):
    shutil.copytree(tiny_run, tmp_path / "a")
    on_second_gpu(gpus, tmp_path, "report", "a")
    assert (tmp_path / "a/report.html").is_file()


@pytest.mark.promise("In a simulation")
def test_prepare_flow(gpus, tmp_path):
    write_photographs(tmp_path / "clips/one", range(2))
    config = write_config(tmp_path, text=flow.CONFIG.replace("gaps=(1, 3)", "gaps=(1,)"))
    words = ["prepare", "flow", config, "--estimator", "raft_small", "--weights", "random"]
    on_second_gpu(gpus, tmp_path, *words)


def test_prepare_video(gpus, inputs):
    finder = dict(type="detectors/features", name="test_vit", weights="random", layers=(0,))
    words = ["prepare", "video", "clips/short.mp4", "--out", "found", "--set", f"finder={finder}"]
    on_second_gpu(gpus, inputs, *words)


def serve_steps(patch, folder, *words):
    from tools import benchmark

    patch.setattr("sys.stdin", io.StringIO("info\ntime 2\npeak\nquit\n"))
    assert benchmark.main([str(word) for word in words]) == 0


@pytest.mark.promise("In a simulation")
def test_benchmark_serves_steps(gpus, tmp_path):
    words = ["serve", write_config(tmp_path, text=WARPED)]
    on_second_gpu(gpus, tmp_path, *words, function=serve_steps)


def without_the_hub(patch, folder, *words):
    cfg = load_config(machine_check.CONFIG, {"train.batch_size": 2})
    patch.setattr(machine_check, "CONFIG", write_config(folder, "pair.json", json.dumps(cfg)))
    patch.setattr("zoo.cli.machine_check._check_hub", lambda: ("note", "not asked"))
    patch.setattr("zoo.cli.machine_check.COMMITS", {})
    command(patch, folder, *words)


@pytest.mark.promise("In a simulation")
def test_doctor_finds_that_the_gpu_agrees_with_the_cpu(gpus, tmp_path):
    on_second_gpu(gpus, tmp_path, "doctor", function=without_the_hub)


@pytest.mark.promise("In a simulation")
def test_compare_on_the_second_gpu(gpus, tmp_path):
    words = ["compare", write_config(tmp_path, text=SHORTEST), "--minutes", 0.001, "--out", "out"]
    on_second_gpu(gpus, tmp_path, *words)
    [log] = tmp_path.glob("out/**/log.txt")
    assert f"parameters on {GPU_NAME}" in log.read_text()


@pytest.mark.promise("In a simulation")
def test_fit_of_one_network(gpus, inputs, tmp_path):
    options = [*test_fit.SMALL_ARGS, "model.feature_encoder=none", "model.instance_detector=none"]
    options += ["num_unlabelled=4", "min_labels_for_split=8"]
    on_second_gpu(gpus, inputs, "fit", "set", "--out", tmp_path / "run", *options)
    assert zoo.load(tmp_path / "run").keypoints["names"] == list(NAMES)


@pytest.mark.exhaustive
def test_compare_uses_both_gpus(gpus, tmp_path):
    words = ["compare", write_config(tmp_path), "--seeds", 2, "--minutes", 0.01, "--out", "out"]
    gpus.run(command, tmp_path, *words, gpus=2)
    logs = [file.read_text() for file in tmp_path.glob("out/**/log.txt")]
    assert len(logs) == 2
    assert all(f"parameters on {GPU_NAME}" in log for log in logs)


@pytest.mark.exhaustive
def test_fit_with_one_animal_and_a_backbone(gpus, inputs, tmp_path):
    on_second_gpu(gpus, inputs, "fit", "set", "--out", tmp_path / "run", *test_fit.TINY_ARGS)
    assert zoo.load(tmp_path / "run").keypoints["names"] == list(NAMES)


@pytest.mark.exhaustive
def test_fit_with_two_animals_and_their_prediction(gpus, tmp_path):
    test_detection.prepare(tmp_path, 2, "autocrop=false")
    options = [*test_fit.SMALL_ARGS, "model.feature_encoder=none"]
    on_second_gpu(gpus, tmp_path, "fit", "set", "--out", "run", *options)
    on_second_gpu(gpus, tmp_path, "predict", "run", "clip.mp4", "--out", "results")


FEW_ITEMS = {"evaluate.max_items": 4, "evaluate.fit_items": 20, "evaluate.batch_size": 2}


def train_and_score_as_rank(rank, port, config):
    """Return the refusal of a training, the scores, and the GPUs that have computed them."""
    os.environ.update(RANK=str(rank), LOCAL_RANK=str(rank), WORLD_SIZE="2")
    os.environ.update(MASTER_ADDR="127.0.0.1", MASTER_PORT=port)
    scores = zoo.evaluate("factorized-puppets", options=FEW_ITEMS, launcher="pytorch")
    with pytest.raises(ConfigError) as refusal:
        zoo.train(config, work_dir=config.with_name("run"), launcher="pytorch")
    return str(refusal.value), [row["value"] for row in scores], list(tensors.record.operations)


def as_two_ranks(patch, config):
    with open_pool(2) as pool:
        return list(pool.map(train_and_score_as_rank, range(2), [free_port()] * 2, [config] * 2))


@pytest.mark.exhaustive  # test_nccl_start.py has this with pretended GPUs
def test_two_processes_share_a_gpu_to_evaluate_but_not_to_train(gpus, tmp_path):
    first, second = gpus.run(as_two_ranks, write_config(tmp_path, text=SHORTEST)).result
    for refusal, _, used in first, second:
        assert "share 1 GPU, but training needs one for each" in refusal
        assert used == [0]
    alone = zoo.evaluate("factorized-puppets", options=FEW_ITEMS, device="cpu")
    assert first[1] == pytest.approx([row["value"] for row in alone], rel=1e-3)
    assert not (tmp_path / "run").exists()


def name_gpu_of_student(cfg, folder, device):
    """Stands in for a student's training, in the process that would do it."""
    raise LookupError(str(torch.ones(1, device=device).device))


def teach_under_a_launcher(patch, folder):
    patch.setattr(torch.distributed, "is_initialized", lambda: True)
    patch.setattr(rounds, "_train_apart", name_gpu_of_student)
    # Like a new process, a new thread starts on the first GPU.
    patch.setattr(rounds, "open_pool", ThreadPoolExecutor)
    with torch.cuda.device(1):  # as the second process of a launcher has chosen
        rounds._train({}, folder)


def test_a_student_trains_on_the_gpu_of_its_process(gpus, tmp_path):
    with pytest.raises(LookupError, match="cuda:1"):
        gpus.run(teach_under_a_launcher, tmp_path, gpus=2)


def predict_with_four_threads(patch, *args):
    torch.set_num_threads(4)
    try:
        command(patch, *args)
    finally:
        torch.set_num_threads(1)


@pytest.mark.parametrize("like_mps", [False, True])
def test_predict_uses_threads_except_on_mps(gpus, inputs, tmp_path, like_mps):
    words = ["predict", "factorized-puppets", "clips/short.mp4", "--batch-size", 2]
    words += ["--out", tmp_path, "--device", "cuda:1"]
    record = gpus.run(predict_with_four_threads, inputs, *words, gpus=2, like_mps=like_mps)
    assert list(record.operations) == [1]  # in a new thread, the current GPU is the first
    assert (record.threads == {"MainThread"}) == like_mps


def live_points(patch, device):
    return zoo.LivePredictor("factorized-puppets", device=device)(animal(floor(), *walk(0))).xy


@pytest.mark.promise("In a simulation")
def test_live_prediction_equals_that_of_a_cpu(gpus):
    record = gpus.run(live_points, "cuda:1", **STRICT)
    assert list(record.operations) == [1]
    np.testing.assert_allclose(record.result, live_points(None, "cpu"), atol=0.01)


def student_points(patch, device):
    """Return the points and the mask of a student that loses its subject, and finds it again."""
    model = students.make_colour_student().to(device)
    frames = students.draw([(40, 60), (44, 60), None, (200, 40)].__getitem__, 4)
    tracks, live = zoo.predict(model, frames, fps=students.FPS), zoo.LivePredictor(model)
    return tracks.xy, np.stack([live(frame).xy for frame in frames]), live.read_mask()


@pytest.mark.promise("In a simulation")
def test_a_student_predicts_as_on_a_cpu(gpus):
    record = gpus.run(student_points, "cuda:1", **STRICT)
    assert list(record.operations) == [1]
    for actual, expected in zip(record.result, student_points(None, "cpu"), strict=True):
        np.testing.assert_allclose(actual, expected, atol=0.01)


def with_stand_in_teachers(patch, *args):
    install_stand_ins(patch)
    command(patch, *args)


@pytest.mark.exhaustive  # the slow tier has this on the CPU, and a student's prediction on a GPU
def test_a_finder_teaches_a_student_which_distill_adapts(gpus, tmp_path):
    students.save_clip(tmp_path / "clip.mp4", students.draw(lambda t: (30 + t, 60), 30, pan=2))
    config = tmp_path / "round.json"
    config.write_text(json.dumps(load_config("subject_student", students.small_student(1, 70))))
    finder = dict(type="detectors/student", min_seconds=1, config=str(config), max_rounds=1)
    words = ["prepare", "video", "clip.mp4", "--subject", "12,42,37,37"]
    on_second_gpu(gpus, tmp_path, *words, "--set", f"{finder=}", function=with_stand_in_teachers)
    assert FrameStore(tmp_path / "data/video").finders == ["detectors/student"]

    points = (f"clip/{t:06d},{30 + t},60\n" for t in range(30))
    (tmp_path / "data/teacher.csv").write_text("file,center_x,center_y\n" + "".join(points))
    options = students.small_student(1, 70) | {"num_landmarks": 1}
    zoo.train(
        "distilled_student",
        work_dir=tmp_path / "teacher",
        options=options
        | {
            "data.train.root": str(tmp_path / "data/video"),
            "data.train.annotations": str(tmp_path / "data/teacher.csv"),
        },
    )
    words = ["distill", "teacher", "data/video"]
    on_second_gpu(gpus, tmp_path, *words, "--cfg-options", "train.iterations=1")


@pytest.fixture(scope="module")
def masked_walk(tmp_path_factory):
    """A folder with ``clip.mp4``, its ``set`` with masks, and ``labels.csv``."""
    folder = tmp_path_factory.mktemp("masked_walk")
    test_student.prepare(folder, students.draw(test_student.walk, 12))
    test_student_recipe.write_labels(folder / "labels.csv", (0, 5, 10))
    return folder


STUDENTS = {
    "train discovery_student --data set --work-dir": {
        **test_student.DISCOVERY,
        "data.train.frame_dataset.max_frames": 8,
    },
    "fit set --labels labels.csv --config named_student --out": {
        **test_student_recipe.TINY,
        "train.iterations": 2,
    },
}


@pytest.mark.parametrize(
    "line", sweep(STUDENTS, slow=list(STUDENTS)[:1]), ids=["discovery_student", "named_student"]
)
def test_a_student_trains_and_predicts(gpus, masked_walk, tmp_path, line):
    options = [f"{key}={value}" for key, value in STUDENTS[line].items()]
    on_second_gpu(gpus, masked_walk, *line.split(), tmp_path / "run", "--cfg-options", *options)
    words = ["predict", tmp_path / "run", "clip.mp4", "--masks", "--out", tmp_path / "out"]
    on_second_gpu(gpus, masked_walk, *words)
    assert list(tmp_path.glob("out/*.csv"))


PEOPLE_COMMANDS = [
    "predict factorized-people person.mp4 --masks --out OUT",
    "swap factorized-people person.png other.png --out OUT.png",
    "edit factorized-people person.png --move left_wrist:15,-35 --layer all --out OUT.png",
    "animate factorized-people person.png person.mp4 --out OUT.mp4",
    "forecast forecast-people walker.mp4 --frames 2 --out OUT.mp4",
    "predict keypointgan-upper-body person.mp4 --out OUT",
]


@pytest.fixture(scope="module")
def people(tmp_path_factory):
    """A folder with generated people: ``person.png``, ``other.png`` and two clips."""
    folder = tmp_path_factory.mktemp("people")
    script = runpy.run_path(str(ROOT / "tools/zoo/preview_clips.py"))
    draw_person = script["draw_person"]
    write_video(folder / "walker.mp4", script["draw_walker"](0, (192, 128), 4, 12), 12)
    clip = draw_person(3, 160, 13)[[0, 12]]
    write_video(folder / "person.mp4", list(clip), 10)
    Image.fromarray(clip[1]).save(folder / "other.png")
    Image.fromarray(draw_person(0, 160, 1)[0]).save(folder / "person.png")
    return folder


@pytest.mark.parametrize(
    "line",
    # animate finds, poses and draws its person as the other commands do
    sweep(PEOPLE_COMMANDS, slow=PEOPLE_COMMANDS[3:5]),
    ids=lambda line: "-".join(line.split()[:2]),
)
def test_commands_of_the_models_of_people(gpus, people, tmp_path, line):
    on_second_gpu(gpus, people, *line.replace("OUT", str(tmp_path / "out")).split())
    assert list(tmp_path.iterdir())


@pytest.mark.parametrize("amp", sweep([True, False], slow=[True]))
@pytest.mark.parametrize("name", WAITING)
def test_a_training_step_of_the_models_of_people(gpus, data, tmp_path, name, amp):  # noqa: F811
    folder, cfg = data(ROOT / f"configs/{name}.py"), config_for_steps(name, amp)
    record = gpus.run(waits_in_second_step, folder, cfg, tmp_path, "cuda:1", gpus=2)
    assert list(record.operations) == [1]


def export_from_gpu(patch, run, file):
    model = zoo.load(run, device="cuda:1")
    zoo.export(model, file, format="torch_export")
    assert next(model.parameters()).is_cuda


@pytest.mark.promise("In a simulation")
def test_a_model_on_a_gpu_is_exported_for_the_cpu(gpus, tmp_path):
    train(load_config(write_config(tmp_path, text=SHORTEST)), tmp_path / "run", trial_step=False)
    gpus.run(export_from_gpu, tmp_path / "run", tmp_path / "model.pt2", **STRICT)
    assert all(x.is_cpu for x in torch.export.load(tmp_path / "model.pt2").state_dict.values())


def serve_page(patch, folder, requests, *words):
    """Run a command whose page sends requests at the same time, until none is pending."""
    answers = []

    def send(handler, request):
        while isinstance(answer := handler(*request), dict) and answer.get("pending"):
            time.sleep(0.1)
        return answer

    def browse(handler, browser):
        with ThreadPoolExecutor(len(requests)) as pool:
            answers.extend(pool.map(partial(send, handler), requests))

    patch.setattr("zoo.cli.web_server.create_server", lambda page, handler, port: handler)
    patch.setattr("zoo.cli.web_server.run_server", browse)
    tiny = partial(Pretrained, name="test_vit", weights="random", layers=(0,))
    patch.setattr("zoo.tracking.annotate.suggestions.Pretrained", tiny)
    command(patch, folder, *words)
    return answers


def test_the_page_of_edit(gpus, inputs):
    requests = [(f"/frame/{number}", None) for number in range(4)]
    requests += [("/preview/0", {"points": [[0.5, 0.5]] * 16, "appearance": 1, "layer": "render"})]
    words = ["edit", "factorized-puppets", "photos"]
    *points, image = on_second_gpu(gpus, inputs, requests, *words, function=serve_page).result
    assert np.shape([frame["points"] for frame in points]) == (4, 16, 2)
    assert image["image"].startswith("data:image/png")


@pytest.mark.promise("In a simulation")
def test_annotate_with_a_model(gpus, inputs):
    requests = [(f"/points/0/{t}", None) for t in range(4)]
    words = ["annotate", "set", "--model", "factorized-puppets"]
    answers = on_second_gpu(gpus, inputs, requests, *words, function=serve_page).result
    assert [len(answer["landmarks"]) for answer in answers] == [16] * 4


def test_annotate_suggests_points(gpus, tmp_path):
    with closing(AnnotationSession(prepare_walk(tmp_path), NAMES, 2)) as session:
        session.set_instances(0, 0, [page_points(session, 0, 0)])
    requests, words = [("/suggestions/0/59", None)], ["annotate", "set"]
    [answer] = on_second_gpu(gpus, tmp_path, requests, *words, function=serve_page).result
    assert (len(answer["points"]), answer["note"]) == (len(NAMES), "")


def run_gpu_check(patch, folder):
    patch.chdir(folder)
    return int(pytest.main([str(ROOT / "tests/gpu"), "-m", "gpu", "-n0", "--assert=plain"]))


@pytest.mark.exhaustive
def test_the_check_for_real_gpus_passes(gpus, tmp_path):
    assert gpus.run(run_gpu_check, tmp_path).result == 0
    lines = (tmp_path / "work_dirs/gpu_check.jsonl").read_text().splitlines()
    results = [json.loads(line) for line in lines]
    skipped = [each["reason"] for each in results if each["outcome"] != "passed"]
    assert len(skipped) < len(results) / 2
    assert all("neither Triton nor NCCL" in reason for reason in skipped)


# The simulation notices mistakes


def left_on_the_cpu(values, like):
    return torch.as_tensor(values)


def read_without_a_copy(tensor):
    return tensor.detach().numpy()


def with_mistake(patch, folder, target, mistake, *words):
    patch.setattr(target, mistake)
    command(patch, folder, *words)


@pytest.mark.parametrize(
    ("line", "target", "mistake", "message"),
    [
        (
            "train tiny.py --work-dir",
            "components.ops.per_item_random.upload",
            left_on_the_cpu,
            "mixes the CPU and a GPU",
        ),
        (
            "fit set --out",
            "components.ops.tps.to_float64",
            torch.Tensor.double,
            r"components.ops.tps:\d+: .* makes float64",
        ),
        (
            "predict factorized-puppets photos --out",
            "zoo.tracking.inference.chain.pose._to_numpy",
            read_without_a_copy,
            "needs a tensor on the CPU",
        ),
    ],
    ids=["train", "fit", "predict"],
)
def test_a_planted_mistake_is_refused(gpus, inputs, tmp_path, line, target, mistake, message):
    write_config(inputs, text=WARPED)
    words = [*line.split(), tmp_path / "out", *(test_fit.TINY_ARGS if "fit" in line else ())]
    with pytest.raises(Refused, match=message):
        on_second_gpu(gpus, inputs, target, mistake, *words, function=with_mistake)


def with_blocking_copy(patch, *args):
    patch.setattr("components.ops.per_item_random.upload", torch.Tensor.to)
    return waits_in_second_step(patch, *args)


def test_a_planted_synchronization_is_counted(gpus, tmp_path):
    cfg = load_config(
        write_config(tmp_path, text=WARPED), {"train.iterations": 9, "train.log_every": 0}
    )
    [place] = gpus.run(with_blocking_copy, tmp_path, cfg, tmp_path / "run", "cuda").result
    assert place.startswith("components.ops.per_item_random:")


def break_rules(patch):
    first, second = (torch.ones(2, device=f"cuda:{index}") for index in range(2))
    for mistake in (
        lambda: first + second,
        lambda: torch.ones(2)[first.long()],
        lambda: torch.stack([first.sum(), torch.tensor(1.0)]),
        lambda: torch.rand(2, device="cuda", generator=torch.Generator()),
        lambda: first.long() @ first.long(),
        lambda: first.to("cuda:2"),
    ):
        with suppress(RuntimeError):
            mistake()


def test_errors_count_even_if_they_are_caught(gpus):
    with pytest.raises(Refused) as error:
        gpus.run(break_rules, gpus=2)
    assert [line.partition(": ")[2] for line in str(error.value).splitlines()] == [
        "add mixes two GPUs",
        "index mixes the CPU and a GPU",
        "stack mixes the CPU and a GPU",
        "rand has a generator of the CPU",
        "dot multiplies integers",
        "there is no cuda:2",
    ]
