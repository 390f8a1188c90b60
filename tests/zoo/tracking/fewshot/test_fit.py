"""Named keypoints, learned from few frames, with a cross-validated error."""

import json
import shutil

import cv2
import numpy as np
import pytest
import torch

import zoo
from components.data.formats.detect_format import read_labels
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from components.data.motion.point_tracking import track_forward_backward
from components.data.store.reader import FrameStore
from components.losses.annotated import Annotated
from components.ops.stats.calibration import TOLERANCE
from registry.build import build, build_model
from registry.config.loader import load_config
from registry.config.locations import locate_config
from registry.contract import Batch, Landmarks, Outputs
from registry.errors import ConfigError, MissingWeightsError
from registry.io import checkpoint
from registry.training import networks
from registry.training.work_dir import lock_work_dir
from tests.support.cases import for_each
from tests.support.tiny.discovery import BACKBONE
from tests.support.tiny.recordings import floor
from tests.support.tiny.walking_animal import NAMES, annotated, page_points, truth
from zoo.cli import main
from zoo.evaluation.label_free_scores import score_without_labels
from zoo.tracking.annotate.session import AnnotationSession
from zoo.tracking.fewshot.evaluation.batch_predict import predict_keypoints
from zoo.tracking.fewshot.evaluation.cross_validation import (
    assign_folds,
    mask_unlearnable,
    mean_baseline_errors,
)
from zoo.tracking.fewshot.planning.config_options import label_options, rotation_spread
from zoo.tracking.fewshot.training.pseudo_labels import track_labels
from zoo.tracking.training.labels.label_table import from_normalized, normalize, open_labelled

pytestmark = pytest.mark.usefixtures("short_summaries")

SMALL = {"image_size": 32, "width": 4, "model.encoder.levels": 2, "train.iterations": 2}
# Each further weight costs a model per fold and stage; the manual's example tries them all.
TINY = {**SMALL, "model.feature_encoder.backbone": BACKBONE, "feature_weights": [0.5]}
SMALL_ARGS, TINY_ARGS = (
    ["--cfg-options", *(f"{key}={value}" for key, value in options.items())]
    for options in (SMALL, TINY)
)


@pytest.mark.exhaustive
def test_a_named_model_comes_with_its_error(data, tmp_path, capsys, monkeypatch):
    # two processes, as without a GPU on two cores
    environments = [{"OMP_NUM_THREADS": "1"}] * 2
    monkeypatch.setattr("zoo.training.process_pool.worker_environments", lambda: environments)
    annotated(data)
    out = tmp_path / "named"
    monkeypatch.chdir(data.parent)
    args = ["fit", data.name, "--out", str(out), *SMALL_ARGS, "rotation=180"]
    args += ["model.feature_encoder=none", "model.prior=none"]  # as the fold runs' own networks are
    args += ["model.instance_detector=none"]  # and so are their crops
    assert main([*args, "--json"]) == 0
    monkeypatch.chdir("/")  # a model keeps its names wherever it is used
    result = json.loads(capsys.readouterr().out)
    assert (result["keypoint_names"], result["num_labelled_frames"]) == (list(NAMES), 8)
    model = zoo.load(out)
    assert model.keypoints["names"] == list(NAMES)
    assert model.keypoints["semantics"] == "annotated"
    [row] = json.loads((out / "metrics.json").read_text())
    assert result["cross_validation_error"] == row["value"]
    gain = 1.5**-0.3  # from half as many labels again
    assert result["confidence_interval"] == pytest.approx([gain * end for end in row["interval"]])
    assert 0 < result["error_with_twice_the_labels"] <= result["expected_error"]
    assert result["held_out"] == "frames"
    # how far the models are off in the frames that they do not know, by hand
    store, off = FrameStore(data, 32), {}
    labelled = {t: xy for (_, t), xy in AnnotationSession(data).points.items()}
    for number, unknown in enumerate(np.array_split(sorted(labelled), 3), 1):
        guesser = zoo.load(out / "trials" / f"without_{number}")
        learned = read_labels(out / "trials" / f"first_without_{number}" / "learned.csv")
        assert not {int(name[-6:]) for name in learned.files} & {*unknown.tolist()}
        for t in unknown.tolist():
            xy = guesser.predict(guesser.preprocess(store.image(0, t)).images).landmarks.xy[0]
            inside = np.abs(labelled[t]).max(axis=-1) <= 1
            distances = 50 * np.linalg.norm(xy.numpy() - labelled[t], axis=-1)
            off[t] = np.where(inside, distances, np.nan)
    assert off.keys() == labelled.keys()
    errors = np.stack(list(off.values()))
    mean_error, each = np.nanmean(errors, axis=1).mean(), np.nanmean(errors, axis=0)
    assert result["expected_error"] == pytest.approx(gain * mean_error, rel=1e-4)
    side = store.window(0, 0)[2]  # of all crops, in pixels of the recording
    shrunk = gain * np.sqrt(mean_error * each)
    np.testing.assert_allclose(result["keypoint_errors_px"], shrunk / 100 * side, rtol=1e-4)
    assert row["baselines"]["ridge_pixels"] >= result["best_baseline"][1] > 0
    learned = (out / "trials" / "first_all" / "learned.csv").read_text()
    assert {*(data / "points.csv").read_text().splitlines()} < {*learned.splitlines()}  # and tracks
    more = AnnotationSession(data, NAMES, 4, str(out))  # its guesses, to be corrected
    new = next(at for at in more.proposed if at not in more.points)
    guess = more.get_points(*new)
    images = model.preprocess(more.data.image(*new)).images  # tensors are taken without a warning
    xy = (model.predict(images).landmarks.xy[0] + 1) / 2
    np.testing.assert_allclose(guess["suggested"][0], xy, atol=1e-5)
    more.set_instances(*new, [guess["suggested"][0]])
    monkeypatch.chdir(data.parent)
    assert main(args) == 2
    assert "has learned from other labels" in capsys.readouterr().err
    data.rename(tmp_path / "away")  # as on another computer
    assert zoo.load(out).keypoints["names"] == list(NAMES)
    assert main(["publish", str(out), "--license", "mit"]) == 0
    assert "heatmaps, from 8 labelled frames" in (out / "package" / "README.md").read_text()
    assert zoo.load(out / "package").keypoints["names"] == list(NAMES)


@pytest.mark.slow
@pytest.mark.parametrize("parts", [2, 4])
def test_parts_of_the_labelled_frames_are_stretches_of_time(data, parts):
    annotated(data)
    shared = dict(
        type="datasets/frames", root=str(data), image_size=16, pair="same", labelled_only=True,
        annotations=str(data / "points.csv"),
    )  # fmt: skip

    def names(**chosen):
        dataset = build({**shared, **chosen}, "data", "datasets")
        return [dataset.sample(i, np.random.default_rng(0))["name"] for i in range(len(dataset))]

    every = names()
    cut = [names(fold=(k, parts)) for k in range(parts)]
    assert [name for part in cut for name in part] == every == sorted(every)
    for k, part in enumerate(cut):
        assert names(exclude_fold=(k, parts)) == [name for name in every if name not in part]


def test_jitter_is_measured_on_neighbouring_frames_with_or_without_labels(data):
    session = AnnotationSession(data, NAMES)
    for t in range(0, 60, 10):
        session.set_instances(0, t, [page_points(session, 0, t)])
    cfg = load_config(
        "named_frames", label_options(data, session.file, {"width": 4, "image_size": 32})
    )
    cfg["data"]["test"] = None
    [jitter] = [
        row for row in score_without_labels(build_model(cfg), cfg) if row["protocol"] == "jitter"
    ]
    assert jitter["n"] == 58  # all but the first and the last


@pytest.mark.slow
def test_what_is_missing_is_reported(data, tmp_path, capsys):
    def error_text(*args):
        assert main(list(args)) == 2
        return capsys.readouterr().err

    assert "keypoint-zoo annotate" in error_text("fit", str(data), "--out", str(tmp_path / "a"))
    assert "--points nose" in error_text("annotate", str(data), "--no-browser")
    session = annotated(data, 2)
    for clip, t in AnnotationSession(data, NAMES, 5).proposed:
        session.set_instances(clip, t, [[[0.5, 0.5], None]])
    assert "no frame has the point tail" in error_text(
        "fit", str(data), "--out", str(tmp_path / "a")
    )
    other = error_text("annotate", str(data), "--points", "ear", "--no-browser")
    assert "already has other points: body, tail" in other
    assert "is not a prepared set" in error_text("fit", str(tmp_path), "--out", str(tmp_path / "a"))
    assert session.file.is_file()
    assert not (tmp_path / "a").exists()


def test_how_far_poses_are_turned_is_seen_whatever_they_lack():
    pose = np.array([[0.0, 0.5], [0.1, -0.5], [0.4, 0.0]])
    poses = []
    for degrees in (-10, 0, 40):  # their mean direction is near 10
        turn = np.radians(degrees)
        matrix = [[np.cos(turn), -np.sin(turn)], [np.sin(turn), np.cos(turn)]]
        poses.append(0.3 + pose @ np.transpose(matrix))
    assert rotation_spread(np.stack(poses)) == pytest.approx(31, abs=1)
    poses[0][2] = np.nan
    poses[1][:2] = np.nan  # a single point has no direction
    assert rotation_spread(np.stack(poses)) == pytest.approx(25)
    assert rotation_spread(np.stack(poses)[:, :1]) == 180


def test_a_trial_is_not_tested_on_points_that_it_could_hardly_learn():
    points = np.ones((9, 3, 2))  # three frames for each trial
    points[3:, 1] = np.nan  # the first has all labels of the second point
    points[1:, 2] = np.nan
    points[0, :2] = np.nan  # its first frame shows the third one only
    tested = np.isfinite(mask_unlearnable(points, assign_folds(len(points)))).all(axis=2)
    assert tested.tolist() == [[False, False, True]] + 8 * [[True, False, False]]


def test_a_rotated_image_has_rotated_points():
    """Exactly, for quarter turns, if their maps are averaged."""
    cfg = load_config("named_frames", {"width": 4})
    model = build_model(cfg).eval()
    images = torch.rand(2, 3, 64, 64, generator=torch.Generator().manual_seed(0))
    x, y = model.predict(images).landmarks.xy.unbind(dim=-1)
    turned = model.predict(torch.rot90(images, 1, (-2, -1))).landmarks.xy  # to the left
    torch.testing.assert_close(turned, torch.stack((y, -x), dim=-1), atol=1e-4, rtol=0)
    assert load_config("named_frames", {"rotation": 15})["model"]["tta_rotations"] == 1


def test_a_point_that_only_some_of_the_labels_have(tmp_path):
    """Methods without learning cannot predict it from the others, and are judged where they can."""
    files = []
    for name, n, error in (("a", 5, 8.0), ("b", 5, None)):
        row = {"n": n, "baselines": {"tracking": error, "ridge_blob": None}}
        files.append(tmp_path / f"{name}.json")
        files[-1].write_text(json.dumps([row]))
    assert mean_baseline_errors(files) == {"tracking": 8.0, "ridge_blob": None}


def test_labels_are_tracked_to_both_sides_within_their_clip(tmp_path):
    scene = floor()  # moves to the left by a pixel per frame
    write_video(tmp_path / "clip.mp4", [scene[:128, t : t + 128].copy() for t in range(33)], 25)
    args = ["prepare", "video", str(tmp_path / "clip.mp4"), "--out", str(tmp_path / "set")]
    assert main([*args, "--workers", "0", "--set", "autocrop=false"]) == 0
    true = {t: np.array([[0.5 - t / 64, 0.2], [-t / 64, -0.4]]) for t in range(33)}
    store = FrameStore(tmp_path / "set", 128)
    tracked = track_labels(
        store, from_normalized(store, [((0, t), true[t]) for t in (1, 30)], "ab")
    )
    result = dict(zip(tracked.row_places, normalize(store, tracked)))
    assert {t for _, t in result} == {0, 2, 3, 4, 27, 28, 29, 31, 32}
    for (_, t), xy in result.items():
        np.testing.assert_allclose(xy, true[t], atol=0.5 / 64)


def test_a_track_ends_at_a_cut():
    noise = np.random.default_rng(0).integers(0, 256, (2, 16, 16, 3), np.uint8)
    one, other = (cv2.resize(each, (64, 64), interpolation=cv2.INTER_CUBIC) for each in noise)
    images = [one, np.roll(one, 2, axis=1), np.zeros_like(other), other]
    (result,) = track_forward_backward(images, np.array([[0.0, 0.1], [np.nan, np.nan]]))
    np.testing.assert_allclose(result, [[2 / 32, 0.1], [np.nan, np.nan]], atol=1e-3)


@pytest.mark.parametrize("deviation", [0.03, 0.05, 0.5])
def test_the_loss_is_the_cross_entropy_of_whole_maps(deviation):
    torch.manual_seed(0)
    logits = torch.randn(1, 5, 48, 64, dtype=torch.float64, requires_grad=True)
    # inside, in a corner, beyond the edge, between pixels, not labelled
    xy = torch.tensor([[[0.3, -0.2], [-1, 1], [1.2, 0.1], [0, 0], [np.nan] * 2]]).double()
    rows, columns = np.indices((48, 64)) + 0.5
    pixels = torch.from_numpy(np.stack((columns / 32 - 1, rows / 24 - 1), -1).reshape(-1, 2))
    spots = (-torch.cdist(xy[0, :4], pixels).square() / (2 * deviation**2)).softmax(dim=-1)
    expected = torch.nn.functional.cross_entropy(logits[0, :4].flatten(1), spots)
    prob = logits.flatten(2).softmax(dim=-1).view_as(logits)
    result = Annotated(deviation=deviation)(
        Outputs(landmarks=Landmarks(xy=torch.zeros_like(xy), prob=prob)),
        Batch(keypoints=xy, visible=xy[..., 0].isfinite().double()),
    )
    assert result.item() == pytest.approx(expected.item(), abs=1e-5)
    gradients = (torch.autograd.grad(each, logits)[0] for each in (result, expected))
    torch.testing.assert_close(*gradients, atol=1e-6, rtol=0)


@pytest.fixture(scope="module")
def fitted(walk_set, tmp_path_factory):
    """The result of `zoo.fit` in a project folder that holds set/ and named/."""
    project = tmp_path_factory.mktemp("project")
    annotated(shutil.copytree(walk_set, project / "set"))
    return zoo.fit(project / "set", out=project / "named", options=TINY)


def assert_same_weights(run, other):
    torch.testing.assert_close(
        zoo.load(run).state_dict(), zoo.load(other).state_dict(), atol=0, rtol=0
    )


@pytest.mark.slow
def test_the_result_of_fit_has_arrays_and_leads_to_the_model(fitted):
    assert sorted(path.name for path in fitted.folder.parent.iterdir()) == ["named", "set"]
    assert fitted.keypoint_names.tolist() == fitted.load().keypoints["names"] == list(NAMES)
    assert fitted.keypoint_errors_px.shape == (2,)
    assert fitted.num_labelled_frames == 8


@pytest.mark.exhaustive
def test_a_moved_project_is_used_and_resumed(fitted, tmp_path, monkeypatch, capsys):
    old, new = tmp_path / "old", tmp_path / "new"
    shutil.copytree(fitted.folder.with_name("set"), old / "set")
    train = networks.train

    def stop_before_the_last_stage(cfg, work_dir, **options):
        if work_dir.name == "all":
            raise KeyboardInterrupt
        return train(cfg, work_dir, **options)

    with monkeypatch.context() as patch:
        patch.setattr(networks, "train", stop_before_the_last_stage)
        with pytest.raises(KeyboardInterrupt):
            zoo.fit(old / "set", old / "named", options=TINY)
    (old / "named/trials/first_all/learned.csv").unlink()  # as if the first stage had been stopped
    old.rename(new)
    resumed = zoo.fit(new / "set", new / "named", options=TINY)
    assert_same_weights(resumed.folder, fitted.folder)
    assert resumed.expected_error == fitted.expected_error

    run = new.rename(tmp_path / "newer") / "named"
    capsys.readouterr()
    assert main(["evaluate", str(run), "--without-labels", "--json"]) == 0
    assert "jitter" in [row["protocol"] for row in json.loads(capsys.readouterr().out)]
    assert main(["evaluate", str(run / "trials" / "without_1"), "--json"]) == 0
    saved = json.loads((run / "trials" / "without_1" / "metrics.json").read_text())
    assert json.loads(capsys.readouterr().out)[0]["value"] == pytest.approx(saved[0]["value"])
    assert main(["evaluate", str(run / "small"), "--without-labels"]) == 0
    assert main(["report", str(run)]) == 0
    assert main(["publish", str(run), "--license", "mit"]) == 0
    assert_same_weights(run / "package", fitted.folder)


@pytest.mark.slow
def test_other_images_with_the_same_labels_do_not_pass_for_a_move(fitted, walk_set, tmp_path):
    args = ["prepare", "video", str(walk_set.with_name("clip.mp4")), "--out", str(tmp_path / "set")]
    assert main([*args, "--workers", "0", "--size", "48", "--finder", "motion"]) == 0
    shutil.copy(fitted.folder.with_name("set") / "points.csv", tmp_path / "set")
    run = shutil.copytree(fitted.folder, tmp_path / "named")
    with pytest.raises(ConfigError, match="the content of DATA has changed"):
        zoo.fit(tmp_path / "set", run, options=TINY)


@pytest.mark.slow
def test_the_model_with_a_backbone_has_a_small_one_beside_it(fitted, tmp_path):
    large, small = zoo.load(fitted.folder), zoo.load(fitted.folder / "small")
    assert (large.preprocess.image_size, small.preprocess.image_size) == (64, 32)
    assert (len(large.feature_encoder.heads), small.feature_encoder) == (4, None)
    assert fitted.method_errors.keys() == {"heatmaps", "small"}
    torch.testing.assert_close(large.encoder.state_dict(), small.encoder.state_dict())
    store = FrameStore(fitted.folder.with_name("set"), 64)
    labels = AnnotationSession(fitted.folder.with_name("set")).points
    xy, scores = predict_keypoints(large, [store.image(*frame) for frame in labels])
    is_right = np.linalg.norm(xy - np.stack(list(labels.values())), axis=-1) < TOLERANCE
    # after two steps, it claims to be right no more often than it is
    assert scores.mean() < min(is_right.mean() + 0.2, 0.7)


@pytest.mark.exhaustive
def test_the_model_can_be_exported(fitted, tmp_path, monkeypatch):
    onnxruntime = pytest.importorskip("onnxruntime")
    model = zoo.load(fitted.folder)
    # these repeat the same operations, whose number sets the exporter's time
    monkeypatch.setattr("zoo.tracking.parts.priors.exemplar_poses.SEARCH_STEPS", 1)
    del model.feature_encoder.heads[1:]
    session = onnxruntime.InferenceSession(zoo.export(model, tmp_path / "model.onnx", "onnx").path)
    images = model.preprocess(FrameStore(fitted.folder.with_name("set"), 64).image(0, 7)).images
    xy = session.run(None, {session.get_inputs()[0].name: images.numpy()})[0]
    np.testing.assert_allclose(xy, model.predict(images).landmarks.xy, atol=1e-3)


@pytest.mark.exhaustive
def test_a_changed_project_continues_from_its_model(fitted, data, tmp_path, capsys):
    """The body is removed, a point is added, and the tail thus comes first."""
    session = AnnotationSession(data, ("tail", "back"))
    for t in range(0, 60, 10):
        session.set_instances(0, t, [[page_points(session, 0, t)[1], [0.5, 0.4]]])
    args = ["fit", str(data), "--out", str(tmp_path / "more"), *TINY_ARGS]
    assert main([*args, "--init", "factorized-puppets"]) == 2
    assert "has another network than fit trains" in capsys.readouterr().err
    assert not (tmp_path / "more").exists()
    assert main([*args, "train.lr=1e-9", "--init", str(fitted.folder)]) == 0
    assert "which has 1 of the 2 keypoints" in capsys.readouterr().err
    old, new = zoo.load(fitted.folder), zoo.load(tmp_path / "more")
    assert new.keypoints["names"] == ["tail", "back"]
    torch.testing.assert_close(new.encoder.net.first[0].weight, old.encoder.net.first[0].weight)
    torch.testing.assert_close(new.encoder.net.head.weight[0], old.encoder.net.head.weight[1])
    head = checkpoint.load(tmp_path / "more/trials/init/head.pth")["model"]
    assert torch.equal(head["linear.weight"][0], old.feature_encoder.heads[-1].linear.weight[1])
    # The tests start from the old model too, and are of frames that it has not learned.
    trial = zoo.load(tmp_path / "more/trials/without_1").encoder.net.first[0].weight
    torch.testing.assert_close(trial, old.encoder.net.first[0].weight)
    tested = {
        f for file in tmp_path.glob("more/trials/*_test.csv") for f in read_labels(file).frames
    }
    assert tested
    assert not tested & set(read_labels(fitted.folder / "trials/points.csv").frames)
    assert main([*args, "train.lr=1e-9"]) == 2
    assert "began with --init" in capsys.readouterr().err
    assert main([*args, "train.lr=1e-9", "--init", str(fitted.folder / "small")]) == 2
    assert "the content of the model of --init has changed" in capsys.readouterr().err


@pytest.mark.exhaustive
def test_whole_recordings_are_held_out_and_no_network_is_needed(
    walk_set, tmp_path, monkeypatch, capsys
):
    def unreachable(*_, **__):
        raise MissingWeightsError("the Hub cannot be reached.")

    monkeypatch.setattr("components.encoders.pretrained.load_backbone", unreachable)
    (tmp_path / "clips").mkdir()
    for name in ("monday", "tuesday", "unlabelled"):
        shutil.copy(walk_set.with_name("clip.mp4"), tmp_path / "clips" / f"{name}.mp4")
    data, out = tmp_path / "set", tmp_path / "named"
    args = ["prepare", "video", str(tmp_path / "clips"), "--out", str(data), "--size", "32"]
    assert main([*args, "--workers", "0", "--set", "autocrop=false"]) == 0
    session = AnnotationSession(data, NAMES)
    for clip, t in ((0, 5), (0, 25), (0, 45), (1, 10), (1, 50)):
        session.set_instances(clip, t, [page_points(session, clip, t)])
    monkeypatch.setattr("zoo.tracking.fewshot.training.pseudo_labels.MIN_MASS", 0.0)
    monkeypatch.setattr("zoo.tracking.fewshot.detection.frames.MIN_DETECTION_SCORE", 0.0)
    assert main(["fit", str(data), "--out", str(out), *SMALL_ARGS]) == 2
    assert "the Hub cannot be reached" in capsys.readouterr().err
    args = ["fit", str(data), "--out", str(out), *SMALL_ARGS, "model.feature_encoder=None"]
    assert main(args) == 0
    said = capsys.readouterr()
    assert "whole recordings were held out" in said.out
    assert zoo.load(out).feature_encoder is None
    for run, recordings in (
        ("first_without_1", {"tuesday", "unlabelled"}),
        ("first_without_2", {"monday", "unlabelled"}),
        ("first_all", {"monday", "tuesday", "unlabelled"}),
    ):
        learned = read_labels(out / "trials" / run / "learned.csv")
        assert {name.split("/")[0] for name in learned.files} == recordings


@pytest.mark.slow
def test_predict_runs_the_model_on_the_recording(fitted, walk_set, tmp_path, capsys):
    clip = walk_set.with_name("clip.mp4")
    assert main(["predict", str(fitted.folder), str(clip), "--out", str(tmp_path), "--json"]) == 0
    [written] = json.loads(capsys.readouterr().out)
    assert (written["frames"], written["landmarks"]) == (60, 2)
    assert len(VideoReader(tmp_path / "clip_landmarks.mp4")) == 60


@pytest.mark.slow
def test_every_part_is_trained_by_its_config_and_no_backbone_is_kept_twice(fitted):
    trials = fitted.folder / "trials"
    for run, pipeline in (
        ("detector", "pipelines/instance_detection"),
        ("first_all", "pipelines/detector"),
        ("first_all/head", "pipelines/frozen_features"),
        ("without_1/head", "pipelines/frozen_features"),
    ):
        assert load_config(trials / run / "config.json")["model"]["type"] == pipeline
        assert (trials / run / "scalars.jsonl").is_file()
    assert not list(trials.glob("*/head*/last.pth"))


@pytest.mark.slow
def test_the_head_gets_the_labels_in_the_pixels_of_its_images(fitted):
    cfg = load_config(fitted.folder / "trials/first_all/head/config.json")
    dataset = build(cfg["data"]["train"], "data", "datasets")
    store = open_labelled(fitted.folder.with_name("set"), None)[1]
    assert len(dataset) == 8
    for index in range(8):
        item = dataset.sample(index, np.random.default_rng(0))
        t = int(item["name"].rpartition("_")[2].removesuffix(".png"))
        left, top, side, _ = store.window(0, t)
        expected = 2 * (np.array(truth(t)) + 0.5 - (left, top)) / side - 1
        np.testing.assert_allclose(item["keypoints"], expected, atol=1e-3)


@pytest.mark.promise("The rule for folders")
@pytest.mark.slow
@for_each(
    ("option", "named"),
    [
        ({"train.lr": 0.1}, "train.lr"),
        ({"origins.named_features.train.lr": 0.1}, "train.lr in the config of model.feature_enc"),
        ({"model.feature_encoder": None}, "model.feature_encoder.backbone"),
        ({"model.instance_detector.encoder.width": 4}, "model.instance_detector"),
        ({"num_unlabelled": 3}, "num_unlabelled"),
    ],
)
def test_an_option_for_a_part_that_is_already_trained_is_refused(option, named, fitted):
    options = {**(SMALL if "model.feature_encoder" in option else TINY), **option}
    with pytest.raises(ConfigError, match=f"was trained with a different {named}"):
        zoo.fit(fitted.folder.with_name("set"), fitted.folder, options=options)


@pytest.mark.promise("The rule for folders")
@pytest.mark.slow
def test_parts_that_need_no_training_can_be_replaced_in_a_finished_fit(fitted, tmp_path):
    project = shutil.copytree(fitted.folder.parent, tmp_path / "project")
    text = (
        locate_config("named_ensemble_v2")
        .read_text()
        .replace("bottlenecks/median", "bottlenecks/peak")
    )
    (tmp_path / "mine.py").write_text(text)
    options = {**TINY, "model.prior.num_exemplars": 3, "model.feature_weight": 0.25}
    zoo.fit(project / "set", project / "named", options=options, config=tmp_path / "mine.py")
    large, small = zoo.load(project / "named"), zoo.load(project / "named/small")
    assert large.feature_weight == 0.25
    for model in (large, small):
        assert type(model.bottleneck).__name__ == "Peak"
        assert len(model.prior.exemplars) == 3


@pytest.mark.promise("The rule for folders")
@pytest.mark.slow
def test_a_folder_is_not_taken_over_by_another_command(fitted, tmp_path, capsys):
    data, begun = str(fitted.folder.with_name("set")), tmp_path / "begun"
    run = shutil.copytree(fitted.folder / "trials/all", tmp_path / "run")
    before = (run / "last.pth").read_bytes()
    for has_record in (True, False):
        if not has_record:
            (run / "made_from.json").unlink()
        assert main(["fit", data, "--out", str(run), *TINY_ARGS]) == 2
        assert "holds the work of keypoint-zoo train" in capsys.readouterr().err
    assert main(["distill", str(run), data, "--out", str(run)]) == 2
    assert "which distill would overwrite" in capsys.readouterr().err
    assert (run / "last.pth").read_bytes() == before
    assert not [*run.glob("trials"), *run.glob("teacher")]
    shutil.copytree(fitted.folder, begun, ignore=shutil.ignore_patterns("last.pth"))
    assert main(["train", str(run / "config.json"), "--work-dir", str(begun)]) == 2
    assert "holds the work of keypoint-zoo fit" in capsys.readouterr().err


@pytest.mark.slow
def test_a_folder_has_one_writer(fitted):
    with lock_work_dir(fitted.folder), pytest.raises(ConfigError, match="give another `out`"):
        zoo.fit(fitted.folder.with_name("set"), fitted.folder, options=TINY)


@pytest.mark.promise("The rule for folders")
@pytest.mark.slow
@pytest.mark.parametrize("model", ["", "small"])
def test_the_result_is_a_run_that_train_continues_and_fit_then_leaves_alone(
    model, fitted, tmp_path
):
    out = shutil.copytree(fitted.folder, tmp_path / "named")
    run = out / model
    assert all((run / name).is_file() for name in ("log.txt", "curve.png", "training.png"))
    height, width = cv2.imread(str(run / "training.png")).shape[:2]
    assert height // width == 6  # six crops, and no second column that repeats them
    args = [str(run / "config.json"), "--work-dir", str(run), "--resume"]
    assert main(["train", *args, "--cfg-options", "train.iterations=2"]) == 0
    old, new = zoo.load(fitted.folder / model), zoo.load(run)
    assert not torch.equal(old.encoder.net.head.weight, new.encoder.net.head.weight)
    torch.testing.assert_close(
        old.instance_detector.state_dict(), new.instance_detector.state_dict()
    )
    assert not (run / "metrics.json").exists()  # it was of the former weights
    with pytest.raises(ConfigError, match="was trained further"):
        zoo.fit(fitted.folder.with_name("set"), out, options=TINY)
