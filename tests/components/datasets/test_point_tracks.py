"""`discovery_pose` learns from tracks that its dataset finds, and keeps their skeleton."""

import shutil
from dataclasses import replace

import cv2
import numpy as np
import pytest
import torch
from scipy.sparse.csgraph import connected_components

import zoo
from components.data import keyframe_tracks
from components.data.motion.keyframe_choice import select_spans
from components.data.store.reader import FrameStore
from registry import build, load_config, train
from registry.data.loader import RunCache
from registry.training import runner
from tests.support.tiny import biped, discovery
from tests.support.tiny.handheld import prepare, write_frames

pytestmark = pytest.mark.usefixtures("short_summaries", "short_verdicts")

NUM_LANDMARKS = 6


def config(root, **more):
    torch.manual_seed(0)  # a run does not seed the random backbone of its dataset
    options = {
        "image_size": 64,
        "num_landmarks": NUM_LANDMARKS,
        "model.decoder.appearance_channels": 8,
        "model.rasterizer.map_size": 8,
        "data.train.root": str(root),
        "train.iterations": 2,
        "train.batch_size": 4,
        "train.lr_factors": (),
        "train.log_every": 0,
        "train.panels_every": 0,
    }
    for head in ("model.encoder", "data.train.encoder"):
        options |= {f"{head}.encoder": discovery.BACKBONE, f"{head}.features": 8}
    return load_config("discovery_pose", options | more)


@pytest.fixture
def clip(tmp_path):
    return write_frames(tmp_path / "clip", [biped.image(t) for t in range(10)])


@pytest.fixture
def transitions(monkeypatch):
    """Collect which keyframes are linked, for each search for tracks."""
    links, discover = [], keyframe_tracks.discover_tracks

    def record(features, masks, transitions, *args):
        links.append([each is not None for each in transitions])
        return discover(features, masks, transitions, *args)

    monkeypatch.setattr(keyframe_tracks, "discover_tracks", record)
    return links


def test_short_clips_are_followed_whole_and_long_ones_in_spans():
    assert select_spans([2, 1], 8) == [(0, 0), (0, 1), (1, 0)]
    assert select_spans([12], 6) == [(0, t) for t in range(0, 12, 2)]
    times = [t for _, t in select_spans([6400], 16)]
    assert times == [*range(0, 32, 4), *range(6368, 6400, 4)]
    assert len(select_spans([1] * 100, 3)) == 3


@pytest.mark.slow
def test_the_model_keeps_a_tree_of_limbs_and_says_if_it_gets_other_points(clip, tmp_path, capsys):
    job = train(config(clip), tmp_path / "run")
    assert "verdict without labels" in job.summary
    zoo.save(zoo.load(tmp_path / "run"), tmp_path / "package", name="biped", license="mit")
    edges = zoo.predict(tmp_path / "package", clip).edges
    assert list(map(tuple, edges)) == job.datasets("train").skeleton
    adjacency = np.zeros((NUM_LANDMARKS, NUM_LANDMARKS))
    adjacency[tuple(np.transpose(edges))] = 1
    assert len(edges) == NUM_LANDMARKS - 1
    assert connected_components(adjacency)[0] == 1

    assert "chosen anew" not in capsys.readouterr().err
    dataset = build(config(clip)["data"]["train"], "data.train", "datasets")
    dataset.skeleton = [(0, 5)]
    job.module.pipeline.prepare(dataset, RunCache(tmp_path, "", 0, print))
    assert "chosen anew" in capsys.readouterr().err
    assert job.module.pipeline.limbs() == [(0, 5)]


@pytest.mark.slow
def test_a_resumed_run_reads_its_tracks_and_ends_as_an_unbroken_one(transitions, tmp_path):
    clip = write_frames(tmp_path / "clip", [biped.image(t) for t in range(4)])
    whole = runner.train(config(clip, **{"train.iterations": 4}), tmp_path / "whole")
    runner.train(config(clip), tmp_path / "run")
    resumed = runner.train(config(clip, **{"train.iterations": 4}), tmp_path / "run", resume="auto")
    assert transitions == [[True] * 3] * 2
    torch.testing.assert_close(
        resumed.module.state_dict(), whole.module.state_dict(), rtol=0, atol=0
    )


@pytest.mark.slow
def test_no_flow_joins_two_clips_or_two_photographs(transitions, tmp_path):
    rng = np.random.default_rng(0)
    noise = rng.integers(256, size=(12, 6, 6, 3), dtype=np.uint8)
    photographs = [cv2.resize(each, (96, 96), interpolation=cv2.INTER_NEAREST) for each in noise]
    photographs.append(photographs[-1])
    (tmp_path / "data").mkdir()
    write_frames(tmp_path / "data/a", [biped.image(t) for t in range(3)])
    write_frames(tmp_path / "data/b", [biped.image(t) for t in range(3, 5)])
    write_frames(tmp_path / "data/c", photographs)
    job = train(config(tmp_path / "data"), tmp_path / "run")
    assert "photographs" not in [finding.code for finding in job.findings]
    assert transitions == [[True, True, False, True] + [False] * 13]


@pytest.mark.slow
def test_another_method_learns_the_tracks_from_its_pixels(clip, tmp_path):
    tracks = config(clip)["data"]["train"]
    model = {
        "type": "pipelines/detector",
        "encoder": {"type": "encoders/light_unet", "num_landmarks": NUM_LANDMARKS, "width": 8},
        "bottleneck": {"type": "bottlenecks/peak"},
    }
    cfg = {
        "model": model,
        "losses": {"tracks": {"type": "losses/annotated"}},
        "data": {"train": tracks},
        "train": {"iterations": 60, "batch_size": 4, "lr": 0.01, "log_every": 0},
    }
    job = runner.train(load_config(cfg), tmp_path / "run")
    item = job.datasets("train").sample(3, None)
    image = torch.tensor(item["target"]).movedim(-1, 0)[None] / 255
    xy = job.evaluated().eval().predict(image).landmarks.xy[0].numpy()
    assert np.median(np.linalg.norm(xy - item["keypoints"], axis=-1)) < 0.1


def find_tracks(root, folder):
    dataset = build(config(root)["data"]["train"], "data.train", "datasets")
    folder.mkdir(exist_ok=True)
    dataset.prepare(RunCache(folder, "", 0, print))
    return np.stack([dataset.sample(t, None)["keypoints"] for t in range(len(dataset))])


@pytest.mark.slow
def test_points_keep_to_the_masks_of_a_set_that_is_prepared_anew(clip, tmp_path):
    found = []
    for side, columns in ((-1, slice(48, None)), (1, slice(48))):
        masks = [255 * (biped.body(t, 96)[0][..., None] > 0).astype(np.uint8) for t in range(10)]
        for mask in masks:
            mask[:, columns] = 0
        folder = write_frames(tmp_path / f"masks{side}", masks)
        shutil.rmtree(tmp_path / "set", ignore_errors=True)
        root = prepare(clip, "--masks", str(folder), "--set", "crop_scale=1.5")
        windows = FrameStore(root).windows(0)[:, None]
        found.append(find_tracks(root, tmp_path / "run"))
        x = (found[-1][..., 0] + 1) / 2 * windows[..., 2]
        assert np.mean(side * (x + windows[..., 0] - 48) > -2) > 0.75
    assert not np.array_equal(*found)


@pytest.mark.slow
@pytest.mark.parametrize("is_cropped", [True, False])
def test_a_package_crops_raw_clips_if_its_model_has_learned_from_crops(
    clip, tmp_path, is_cropped, capsys
):
    search = {"finder": "motion"} if is_cropped else {"options": {"autocrop": False}}
    data = zoo.prepare(clip, tmp_path / "set", size=48, **search)
    run = zoo.train(config(data), work_dir=tmp_path / "run")
    package = zoo.save(zoo.load(run), tmp_path / "package", name="pose", license="mit")
    model = zoo.load(package)
    assert bool(model.preprocess.crop_size) == is_cropped
    expected = zoo.predict(run, clip, crop=is_cropped)
    np.testing.assert_array_equal(zoo.predict(model, clip).xy, expected.xy)
    assert not any("predict" in line and "--crop" in line for line in run.next_commands)
    if is_cropped:  # at the size of the set, which is not that of the model
        assert model.preprocess.image_size != model.preprocess.crop_size == 48
        np.testing.assert_array_equal(zoo.predict(model, data).xy, expected.xy)
    else:
        check_that_far_lower_scores_than_in_training_get_a_warning(zoo.load(run), data, capsys)


def check_that_far_lower_scores_than_in_training_get_a_warning(model, data, capsys):
    usual = float(zoo.predict(model, data).scores.mean())
    for factor, is_warned in ((1.5, False), (2.5, True)):
        quantiles = {"score": [factor * usual] * 5}
        model.ood_detector = replace(model.ood_detector, quantiles=quantiles)
        zoo.predict(model, data)
        assert ("the points are doubtful" in capsys.readouterr().err) == is_warned
