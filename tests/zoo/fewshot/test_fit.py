"""Named keypoints: placed on a page, learned from few frames, with a cross-validated error."""

import csv
import json
import shutil
import subprocess
import threading
from http.client import HTTPConnection

import cv2
import numpy as np
import pytest
import timm
import torch
from imageio_ffmpeg import get_ffmpeg_exe
from safetensors.torch import save_file

import zoo
from components.data.formats.detect_format import read_annotations
from components.data.media.resize import fit_image
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from components.data.motion.point_tracking import track_forward_backward
from components.data.store.reader import FrameStore
from components.losses.annotated import Annotated
from registry.build import build, build_model
from registry.config.loader import load_config
from registry.contract import Batch, Landmarks, Outputs
from registry.errors import ConfigError
from registry.io import checkpoint
from registry.io.downloads import MissingWeightsError
from tests.support.browser import opened
from tests.support.tiny.discovery import BACKBONE
from tests.support.tiny.recordings import animal, floor, walk
from tests.support.zoo_packages import loadable_package
from zoo._compat.released_fit import find_failed_trials
from zoo.annotate import PAGE, AnnotationSession
from zoo.cli import main
from zoo.cli.web_server import create_server
from zoo.experiments.label_free_scores import score_without_labels
from zoo.fewshot import self_training
from zoo.fewshot.batch_predict import predict_keypoints
from zoo.fewshot.config_options import default_options, rotation_spread
from zoo.fewshot.cross_validation import mask_unlearnable, mean_baseline_errors
from zoo.fewshot.labels import open_labelled
from zoo.fewshot.linear_probe import LinearProbe
from zoo.fewshot.self_training import track_labels

pytestmark = pytest.mark.usefixtures("short_summaries")

NAMES = ("body", "tail")
TINY = {"image_size": 32, "width": 4, "model.encoder.levels": 2, "train.iterations": 2}
TINY_ARGS = ["--cfg-options", *(f"{key}={value}" for key, value in TINY.items())]


@pytest.fixture(scope="module", autouse=True)
def tiny_backbone(tmp_path_factory):
    file = tmp_path_factory.mktemp("backbone") / "model.safetensors"
    torch.manual_seed(0)
    save_file(timm.create_model(BACKBONE["name"]).state_dict(), file)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("zoo.fewshot.head_training.BACKBONE", {**BACKBONE, "weights": str(file)})
        patch.setattr("zoo.fewshot.fit.VIDEO_TOLERANCE", 0.0)  # the model keeps its backbone
        # each one costs a model per trial and stage; the manual's example tries them all
        patch.setattr("zoo.fewshot.model_selection.FEATURE_WEIGHTS", (0.5,))
        yield


def truth(t):
    """Pixels of the middle of the body and the end of the tail."""
    x, y = walk(t)
    return [[round(x), round(y)], [round(x) + 48, round(y)]]


@pytest.fixture(scope="module")
def prepared(tmp_path_factory):
    """A set of 60 frames, cropped to the animal, without points."""
    folder = tmp_path_factory.mktemp("naming")
    scene = floor()
    write_video(folder / "clip.mp4", [animal(scene, *walk(t)) for t in range(60)], 25)
    args = ["prepare", "video", str(folder / "clip.mp4"), "--out", str(folder / "set")]
    assert main([*args, "--workers", "0"]) == 0
    return folder / "set"


@pytest.fixture
def data(prepared, tmp_path):
    return shutil.copytree(prepared, tmp_path / "set")


def page_points(session, clip, t):
    """The true points of a frame as the page sends them: shares of the crop's sides."""
    left, top, width, height = session.data.window(clip, t)
    return [[(x + 0.5 - left) / width, (y + 0.5 - top) / height] for x, y in truth(t)]


def annotated(data, frames=8):
    session = AnnotationSession(data, NAMES, frames)
    for clip, t in session.proposed:
        session.set_points(clip, t, page_points(session, clip, t))
    return session


def test_points_are_written_in_pixels_of_the_recording_and_found_again(data):
    session = annotated(data)
    assert len(session.proposed) == 8
    lines = session.file.read_text().splitlines()
    assert lines[1] == "bodyparts,body,body,tail,tail"
    read = read_annotations(session.file)
    for file, xy in zip(read.files, read.xy):
        np.testing.assert_allclose(xy, truth(int(file[-6:])), atol=0.01)
    again = AnnotationSession(data)
    assert again.names == NAMES
    assert sorted(again.points) == session.proposed
    clip, t = session.proposed[0]
    session.set_points(clip, t, [None, None])  # all taken away
    assert len(read_annotations(session.file).files) == 7


@pytest.mark.parametrize("rate", ["N/25", "if(lt(N,150),N/30,N/20-2.5)"])  # a phone varies it
def test_frames_are_shown_with_the_detail_of_their_recording(rate, tmp_path):
    clip, even, scene = tmp_path / "clip.mp4", tmp_path / "even.mp4", floor()
    write_video(even, [animal(scene, *walk(t)) for t in range(300)], 25)
    args = [get_ffmpeg_exe(), "-i", even, "-vf", f"setpts='({rate})/TB'", "-fps_mode", "vfr"]
    subprocess.run([*args, "-enc_time_base", "1/9000", clip], check=True, capture_output=True)
    args = ["prepare", "video", str(clip), "--out", str(tmp_path / "set"), "--size", "64"]
    assert main([*args, "--set", "autocrop=false"]) == 0
    data, frames = FrameStore(tmp_path / "set", 64), list(VideoReader(clip))
    for t in (0, 161, 299):
        np.testing.assert_array_equal(data.detailed(0, t), fit_image(frames[t], 240)[0])
    write_video(clip, [animal(scene, *walk(t + 7)) for t in range(300)], 25)  # cut anew
    np.testing.assert_array_equal(data.detailed(0, 161), data.image(0, 161))
    clip.unlink()
    np.testing.assert_array_equal(data.detailed(0, 161), data.image(0, 161))


def test_the_last_point_can_be_taken_away(data):
    session = AnnotationSession(data, NAMES)
    session.set_points(0, 3, [[0.5, 0.5], None])
    assert session.set_points(0, 3, [None, None]) == 0
    assert AnnotationSession(data, NAMES).points == {}


def test_labels_are_imported_by_name_and_points_that_were_placed_stay(data, tmp_path):
    session, file = AnnotationSession(data, NAMES), tmp_path / "labels.csv"
    session.set_points(0, 3, page_points(session, 0, 3))
    file.write_text(
        "file,tail_x,tail_y,body_x,body_y\nclip/000003,1,2,3,4\nclip/000007,90,80,70,60\n"
    )
    assert sorted(AnnotationSession(data, labels=str(file)).points) == [(0, 3), (0, 7)]
    read = read_annotations(session.file)
    np.testing.assert_allclose(read.xy, [truth(3), [[70, 60], [90, 80]]], atol=0.01)
    file.write_text("file,ear_x,ear_y\nclip/000009,1,2\n")
    with pytest.raises(ValueError, match="has the points ear, not body, tail"):
        AnnotationSession(data, labels=str(file))
    assert read_annotations(session.file).files == read.files


def test_points_that_are_added_to_a_labelled_set_are_learned(prepared, tmp_path):
    file, data = tmp_path / "labels.csv", tmp_path / "set"
    rows = [f"clip/{t:06d},{','.join(map(str, np.ravel(truth(t))))}" for t in range(0, 50, 10)]
    file.write_text("\n".join(["file,body_x,body_y,tail_x,tail_y", *rows]))
    args = ["prepare", "video", str(prepared.with_name("clip.mp4")), "--out", str(data)]
    assert main([*args, "--workers", "0", "--set", f"annotations={file}"]) == 0
    assert len(open_labelled(data, None)[1].labelled) == 5
    session = AnnotationSession(data)
    session.set_points(0, 55, page_points(session, 0, 55))
    assert open_labelled(data, None)[1].labelled.tolist() == [0, 10, 20, 30, 40, 55]


def test_points_of_a_near_frame_are_followed(data):
    session = AnnotationSession(data, NAMES)
    session.set_points(0, 20, page_points(session, 0, 20))
    result = session.get_points(0, 26)
    assert result["guess"]
    np.testing.assert_allclose(result["points"][0], page_points(session, 0, 26)[0], atol=0.05)
    assert not session.get_points(0, 20)["guess"]


def test_the_page_answers_only_itself(data):
    session = AnnotationSession(data, NAMES)
    with create_server(PAGE, session.handle_request) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()

        def ask(method, path, body=None, **headers):
            connection = HTTPConnection("127.0.0.1", server.server_port, timeout=30)
            connection.request(method, path, body, headers)
            answer = connection.getresponse()
            return answer.status, answer.read()

        assert b"Place keypoints" in ask("GET", "/")[1]
        assert json.loads(ask("GET", "/state")[1])["names"] == list(NAMES)
        encoded = np.frombuffer(ask("GET", "/image/0/3")[1], np.uint8)
        assert cv2.imdecode(encoded, 1).shape == (512, 512, 3)
        assert ask("GET", "/state", Host="evil.example")[0] == 403
        headers_json = {"Content-Type": "application/json"}
        assert ask("POST", "/points/0/3", "[[0.5, 0.5], null]")[0] == 404  # a form of another site
        assert ask("POST", "/points/0/3", "[[0.5, 0.5], null]", **headers_json)[0] == 200
        for path, body in (
            ("/points/0/99", "[[0, 0], null]"),
            ("/points/0/3", "[[0, 0]]"),
            ("/points/0/3", "nonsense"),
        ):
            status, error_text = ask("POST", path, body, **headers_json)
            assert status == 400
            assert json.loads(error_text)["error"]
        server.shutdown()
    assert list(session.points) == [(0, 3)]


def test_the_page_in_a_browser(data):
    """Clicks, then keys alone; at the width of a phone nothing is cut off."""
    session = AnnotationSession(data, NAMES)
    with opened(create_server(PAGE, session.handle_request)) as page:
        page.wait_for_selector("#names button")
        page.wait_for_function("image.src.includes('/detail/')")
        box = page.locator("canvas").bounding_box()
        place = box["x"] + box["width"] / 4, box["y"] + box["height"] / 2
        page.mouse.move(*place)
        page.mouse.wheel(0, -500)  # what is under the pointer stays there
        page.wait_for_function("zoom > 2")
        with page.expect_response("**/points/*/*"):
            page.mouse.click(*place)
        [(clip, t)] = session.points
        np.testing.assert_allclose(session.points[clip, t][0], [-0.5, 0], atol=0.02)
        with page.expect_response("**/points/*/*"):
            for start in (50, 100):  # the image is dragged, then the point, which came along
                page.mouse.move(place[0] + start, place[1])
                page.mouse.down()
                page.mouse.move(place[0] + start + 100, place[1], steps=4)
                page.mouse.up()
        farther = 2 * 100 / box["width"] / page.evaluate("zoom")
        np.testing.assert_allclose(session.points[clip, t][0], [farther - 0.5, 0], atol=0.02)
        assert np.isnan(session.points[clip, t][1]).all()
        with page.expect_response("**/image/*/*"):
            page.keyboard.press("n")
        page.wait_for_function(f"t !== {t}")
        page.keyboard.press("ArrowRight")
        with page.expect_response("**/points/*/*"):
            page.keyboard.press("Enter")
        assert len(session.points) == 2


def test_a_slow_save_undoes_no_later_click(data):
    session, held = AnnotationSession(data, NAMES), []
    with opened(create_server(PAGE, session.handle_request)) as page:
        page.wait_for_selector("#names button")
        first = session.proposed[0]
        page.route("**/points/*/*", lambda route: held.append(route), times=1)
        for key in ("Enter", "ArrowRight", "Enter", "n"):
            page.keyboard.press(key)
        page.evaluate("request('/state')")  # what was sent before has arrived
        held[0].continue_()
        page.wait_for_function(f"t !== {first[1]}")
        assert np.isfinite(session.points[first]).all()
        assert page.evaluate("[...labelled]") == [f"0/{first[1]}"]


def test_landmarks_that_a_model_has_discovered_are_there_to_click_on(data, tmp_path):
    package = loadable_package(tmp_path / "tiny")
    model, session = zoo.load(package), AnnotationSession(data, NAMES, 5, str(package))
    assert len(session.proposed) == 5
    clip, t = session.proposed[0]
    with opened(create_server(PAGE, session.handle_request)) as page:
        page.wait_for_selector("#landmark-help:not([hidden])")
        xy = model.predict(model.preprocess(session.data.image(clip, t)).images).landmarks.xy[0]
        for _ in range(2):  # to the second landmark
            page.keyboard.press("l")
        with page.expect_response("**/points/*/*"):
            page.keyboard.press("Enter")
        assert list(session.points) == [(clip, t)]
        np.testing.assert_allclose(session.points[clip, t][0], xy[1], atol=1e-5)


def test_a_named_model_comes_with_its_error(data, tmp_path, capsys, monkeypatch):
    # two processes, as without a GPU on two cores
    monkeypatch.setattr("zoo.experiments.process_pool.torch.get_num_threads", lambda: 2)
    # so that the trials' own networks are what is tested
    monkeypatch.setattr("zoo.fewshot.head_training.BACKBONE", None)
    monkeypatch.setattr("zoo.fewshot.model_selection.PRIOR_BONUS", np.inf)
    annotated(data)
    out = tmp_path / "named"
    monkeypatch.chdir(data.parent)
    args = ["fit", data.name, "--out", str(out), *TINY_ARGS, "rotation=180"]
    assert main([*args, "--json"]) == 0
    monkeypatch.chdir("/")  # a model keeps its names wherever it is used
    result = json.loads(capsys.readouterr().out)
    assert (result["names"], result["frames"]) == (list(NAMES), 8)
    model = zoo.load(out)
    assert model.keypoints["names"] == list(NAMES)
    assert model.keypoints["semantics"] == "annotated"
    [row] = json.loads((out / "metrics.json").read_text())
    assert result["measured"] == row["value"]
    gain = 1.5**-0.3  # from half as many labels again
    assert result["interval"] == pytest.approx([gain * end for end in row["interval"]])
    assert 0 < result["with_more"] < result["share"]
    assert result["held_out"] == "frames"
    # how far the models are off in the frames that they do not know, by hand
    store, off = FrameStore(data, 32), {}
    labelled = {t: xy for (_, t), xy in AnnotationSession(data).points.items()}
    for number, unknown in enumerate(np.array_split(sorted(labelled), 3), 1):
        guesser = zoo.load(out / "trials" / f"without_{number}")
        learned = read_annotations(out / "trials" / f"first_without_{number}" / "learned.csv")
        assert not {int(name[-6:]) for name in learned.files} & {*unknown.tolist()}
        for t in unknown.tolist():
            xy = guesser.predict(guesser.preprocess(store.image(0, t)).images).landmarks.xy[0]
            inside = np.abs(labelled[t]).max(axis=-1) <= 1
            distances = 50 * np.linalg.norm(xy.numpy() - labelled[t], axis=-1)
            off[t] = np.where(inside, distances, np.nan)
    assert off.keys() == labelled.keys()
    errors = np.stack(list(off.values()))
    mean_error, each = np.nanmean(errors, axis=1).mean(), np.nanmean(errors, axis=0)
    assert result["share"] == pytest.approx(gain * mean_error, rel=1e-4)
    side = store.window(0, 0)[2]  # of all crops, in pixels of the recording
    shrunk = gain * np.sqrt(mean_error * each)
    np.testing.assert_allclose(result["error"], shrunk / 100 * side, rtol=1e-4)
    assert row["baselines"]["ridge_pixels"] >= result["simple"][1] > 0
    learned = (out / "trials" / "first_all" / "learned.csv").read_text()
    assert {*(data / "points.csv").read_text().splitlines()} < {*learned.splitlines()}  # and tracks
    more = AnnotationSession(data, NAMES, 4, str(out))  # its guesses, to be corrected
    new = next(at for at in more.proposed if at not in more.points)
    guess = more.get_points(*new)
    assert guess["guess"]
    images = model.preprocess(more.data.image(*new)).images  # tensors are taken without a warning
    xy = (model.predict(images).landmarks.xy[0] + 1) / 2
    np.testing.assert_allclose(guess["points"], xy, atol=1e-5)
    more.set_points(*new, guess["points"])
    monkeypatch.chdir(data.parent)
    assert main(args) == 2
    assert "has learned from other labels" in capsys.readouterr().err
    data.rename(tmp_path / "away")  # as on another computer
    assert zoo.load(out).keypoints["names"] == list(NAMES)
    assert main(["publish", str(out), "--license", "mit"]) == 0
    assert "heatmaps, from 8 labelled frames" in (out / "package" / "README.md").read_text()
    assert zoo.load(out / "package").keypoints["names"] == list(NAMES)


def test_ridge_is_chosen_for_points_that_lie_between_discovered_landmarks(data, tmp_path, capsys):
    model, session, out = (
        zoo.load("factorized-puppets"),
        AnnotationSession(data, NAMES),
        tmp_path / "named",
    )
    store = FrameStore(data, model.preprocess.image_size)
    images = torch.from_numpy(np.stack([store.image(0, t) for t in range(60)]))
    images = images.permute(0, 3, 1, 2) / 255
    xy = model.predict(images).landmarks.xy
    true = torch.stack((xy[:, 3], (xy[:, 0] + xy[:, 5]) / 2), dim=1)
    for t in range(0, 60, 2):
        session.set_points(0, t, ((true[t] + 1) / 2).tolist())
    args = ["fit", str(data), "--out", str(out), *TINY_ARGS]
    assert main([*args, "--model", "forecast-puppets"]) == 2
    assert "has no landmarks of its own" in capsys.readouterr().err
    assert not out.exists()
    assert main([*args, "--model", "factorized-puppets", "--json"]) == 0
    result = json.loads(capsys.readouterr().out)
    assert result["folder"] == str(out / "ridge")
    assert result["share"] == result["methods"]["ridge"] < 0.5 < result["methods"]["heatmaps"]
    assert main([*args, "--model", "factorized-puppets"]) == 0  # again, in words
    assert f"predict {out / 'ridge'} YOUR_VIDEO --crop --out" in capsys.readouterr().out
    assert main(["publish", result["folder"], "--license", "mit"]) == 0
    package, file = out / "ridge" / "package", tmp_path / "ridge.pt2"
    assert main(["export", str(package), "--format", "torch_export", "--out", str(file)]) == 0
    assert (
        "ridge regression on discovered landmarks, from 30" in (package / "README.md").read_text()
    )
    for named in map(zoo.load, (result["folder"], package)):
        assert named.keypoints["names"] == list(NAMES)
        torch.testing.assert_close(named.predict(images).landmarks.xy, true, atol=0.01, rtol=0)


def test_ridge_does_not_see_the_labels_that_it_is_tested_on(data):
    labels = annotated(data, 9).file
    ridge = LinearProbe("factorized-puppets", {"root": str(data), "annotations": str(labels)})
    part = np.repeat([0, 1, 2], 3)
    before = ridge.cross_predict(part)
    ridge.keypoints[:3] += 0.5
    assert (ridge.cross_predict(part) != before).any(axis=(1, 2)).tolist() == (part > 0).tolist()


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
        session.set_points(0, t, page_points(session, 0, t))
    cfg = load_config(
        "named_frames", default_options(data, session.file, ["width=4", "image_size=32"])
    )
    cfg["data"]["test"] = None
    [jitter] = [
        row for row in score_without_labels(build_model(cfg), cfg) if row["protocol"] == "jitter"
    ]
    assert jitter["n"] == 58  # all but the first and the last


def test_what_is_missing_is_reported(data, tmp_path, capsys):
    def error_text(*args):
        assert main(list(args)) == 2
        return capsys.readouterr().err

    assert "keypoint-zoo annotate" in error_text("fit", str(data), "--out", str(tmp_path / "a"))
    assert "--points nose" in error_text("annotate", str(data), "--no-browser")
    session = annotated(data, 2)
    assert "Label at least 4" in error_text("fit", str(data), "--out", str(tmp_path / "a"))
    for clip, t in AnnotationSession(data, NAMES, 5).proposed:
        session.set_points(clip, t, [[0.5, 0.5], None])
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


def test_a_trial_that_has_not_learned_is_seen_by_its_points():
    points = np.random.default_rng(0).uniform(-0.5, 0.5, (1, 20, 3, 2)).repeat(4, axis=0)
    points[1:] += np.reshape([0.02, 0.03, 0.05], (3, 1, 1, 1))
    assert not find_failed_trials(points).any()
    points[2] = points[2].mean(axis=0)  # the same in all frames
    assert find_failed_trials(points).tolist() == [False, True, False]


def test_a_trial_is_not_tested_on_points_that_it_could_hardly_learn():
    points = np.ones((9, 3, 2))  # three frames for each trial
    points[3:, 1] = np.nan  # the first has all labels of the second point
    points[1:, 2] = np.nan
    points[0, :2] = np.nan  # its first frame shows the third one only
    tested = np.isfinite(mask_unlearnable(points)).all(axis=2)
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
    result = track_labels(FrameStore(tmp_path / "set", 128), {(0, 1): true[1], (0, 30): true[30]})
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


def test_wide_frames_keep_their_aspect_ratio_and_clicks_hit_their_pixels(tmp_path):
    frame = np.full((96, 288, 3), 90, np.uint8)
    cv2.circle(frame, (216, 24), 12, (255, 0, 0), -1)
    write_video(tmp_path / "clip.mp4", [frame] * 4, 25)
    args = ["prepare", "video", str(tmp_path / "clip.mp4"), "--out", str(tmp_path / "set")]
    assert main([*args, "--workers", "0", "--set", "autocrop=false"]) == 0
    session = AnnotationSession(tmp_path / "set", ["disc"])
    with opened(create_server(PAGE, session.handle_request)) as page:
        page.wait_for_selector("#names button")
        canvas = page.locator("canvas")
        box = canvas.bounding_box()
        screenshot = cv2.imdecode(np.frombuffer(canvas.screenshot(), np.uint8), 1)
        rows, columns = np.nonzero((screenshot[..., 2] > 170) & (screenshot[..., 1] < 60))
        assert np.ptp(columns) == pytest.approx(np.ptp(rows), rel=0.1)  # the disc is round
        assert box["width"] / box["height"] == pytest.approx(3, rel=0.01)
        with page.expect_response("**/points/*/*"):
            page.mouse.click(box["x"] + columns.mean() + 0.5, box["y"] + rows.mean() + 0.5)
    np.testing.assert_allclose(read_annotations(session.file).xy, [[[216, 24]]], atol=1)


def test_names_do_not_become_spreadsheet_formulas(prepared, tmp_path):
    clip, data = shutil.copy(prepared.with_name("clip.mp4"), tmp_path / "=1+1.mp4"), tmp_path / "d"
    args = ["prepare", "video", str(clip), "--out", str(data), "--size", "32"]
    assert main([*args, "--workers", "0", "--set", "autocrop=false"]) == 0
    session = AnnotationSession(data, ["@nose", "-tail"])
    session.set_points(0, 3, [[0.25, 0.5], [0.75, 0.5]])
    rows = list(csv.reader(session.file.read_text().splitlines()))
    assert rows[1][1::2] == ["'@nose", "'-tail"]
    assert rows[3][0] == "'=1+1/000003"
    reopened = AnnotationSession(data)
    assert reopened.names == ("@nose", "-tail")
    np.testing.assert_allclose(reopened.points[0, 3], [[-0.5, 0], [0.5, 0]], atol=1e-3)


@pytest.fixture(scope="module")
def fitted(prepared, tmp_path_factory):
    """The result of `zoo.fit` in a project folder that holds set/ and named/."""
    project = tmp_path_factory.mktemp("project")
    annotated(shutil.copytree(prepared, project / "set"))
    return zoo.fit(project / "set", out=project / "named", options=TINY)


def assert_same_weights(run, other):
    torch.testing.assert_close(
        zoo.load(run).state_dict(), zoo.load(other).state_dict(), atol=0, rtol=0
    )


def test_the_result_of_fit_has_arrays_and_leads_to_the_model(fitted):
    assert sorted(path.name for path in fitted.folder.parent.iterdir()) == ["named", "set"]
    assert fitted.keypoint_names.tolist() == fitted.load().keypoints["names"] == list(NAMES)
    assert fitted.keypoint_errors_px.shape == (2,)
    assert fitted.num_labelled_frames == 8
    # the fields of release 0.2.0, with their types
    assert (fitted.names, fitted.frames, fitted.share) == (NAMES, 8, fitted.expected_error)
    assert json.loads(json.dumps(fitted.error)) == fitted.keypoint_errors_px.tolist()


def test_a_moved_project_is_used_and_resumed(fitted, tmp_path, monkeypatch, capsys):
    old, new = tmp_path / "old", tmp_path / "new"
    shutil.copytree(fitted.folder.with_name("set"), old / "set")
    train_and_evaluate = self_training.train_and_evaluate

    def stop_before_the_last_stage(cfg, work_dir, **options):
        if cfg["data"]["test"] is None:
            raise KeyboardInterrupt
        return train_and_evaluate(cfg, work_dir, **options)

    with monkeypatch.context() as patch:
        patch.setattr(self_training, "train_and_evaluate", stop_before_the_last_stage)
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


def test_a_project_with_the_first_stage_beside_the_run_continues(fitted, tmp_path, monkeypatch):
    """Release 0.2.0 wrote first_NAME/ beside NAME/; here, on another machine."""
    project = tmp_path / "project"
    run, data = project / "named", shutil.copytree(fitted.folder.with_name("set"), project / "set")
    (run / "trials" / "first_all").mkdir(parents=True)
    shutil.copy(data / "points.csv", run / "trials")  # all that it has written at its start
    before = zoo.fit(data, run, options=TINY)
    weights = zoo.load(run).state_dict()
    assert zoo.load(run).entry.architecture == "pipelines/detector"
    (run / "trials" / "first_all").rename(project / "first_named")
    cfg = load_config(run / "config.json")
    cfg["train"]["init"] = {"encoder": "first_named"}
    cfg["data"]["train"] |= {"root": "/gone/set", "annotations": "/gone/first_named/learned.csv"}
    (run / "config.json").write_text(json.dumps(cfg))
    state = checkpoint.load(run / "last.pth")
    checkpoint.save({**state, "config": json.dumps(cfg)}, run / "last.pth")
    assert main(["evaluate", str(run), "--without-labels"]) == 0
    monkeypatch.setattr(self_training, "train", lambda *_, **__: pytest.fail("trained again"))
    result = zoo.fit(project / "set", run, options=TINY)
    assert result.expected_error == before.expected_error
    torch.testing.assert_close(zoo.load(run).state_dict(), weights, atol=0, rtol=0)
    assert (run / "trials" / "first_all" / "learned.csv").is_file()


def test_other_images_with_the_same_labels_do_not_pass_for_a_move(fitted, prepared, tmp_path):
    args = ["prepare", "video", str(prepared.with_name("clip.mp4")), "--out", str(tmp_path / "set")]
    assert main([*args, "--workers", "0", "--size", "48"]) == 0
    shutil.copy(fitted.folder.with_name("set") / "points.csv", tmp_path / "set")
    run = shutil.copytree(fitted.folder, tmp_path / "named")
    with pytest.raises(ConfigError, match=r"different data\.train"):
        zoo.fit(tmp_path / "set", run, options=TINY)


def test_a_finished_first_stage_is_not_passed_off_as_a_longer_one(fitted, tmp_path, monkeypatch):
    run = shutil.copytree(fitted.folder, tmp_path / "named")
    cfg = load_config(run / "trials/first_all/config.json")
    trained = cfg["train"]["iterations"]
    monkeypatch.setattr(self_training, "train_and_evaluate", lambda *_, **__: None)
    with pytest.warns(UserWarning, match=f"stays at its {trained} iterations.*another --out"):
        self_training.self_train(load_config(cfg, {"train.iterations": trained + 50}), run)


def test_the_model_with_a_backbone_has_a_small_one_beside_it(fitted, tmp_path):
    large, small = zoo.load(fitted.folder), zoo.load(fitted.folder / "small")
    assert (large.preprocess.image_size, small.preprocess.image_size) == (64, 32)
    assert (len(large.feature_encoder.heads), small.feature_encoder) == (4, None)
    assert fitted.method_errors.keys() == {"heatmaps", "small"}
    torch.testing.assert_close(large.encoder.state_dict(), small.encoder.state_dict())
    store = FrameStore(fitted.folder.with_name("set"), 64)
    _, scores = predict_keypoints(large, [store.image(0, t) for t in range(0, 60, 10)])
    assert scores.max() < 0.5  # after two steps, it does not claim to be right


def test_the_model_can_be_exported(fitted, tmp_path, monkeypatch):
    onnxruntime = pytest.importorskip("onnxruntime")
    model = zoo.load(fitted.folder)
    # these repeat the same operations, whose number sets the exporter's time
    monkeypatch.setattr("components.priors.exemplar_poses.SEARCH_STEPS", 1)
    del model.feature_encoder.heads[1:]
    session = onnxruntime.InferenceSession(zoo.export(model, tmp_path / "model.onnx", "onnx").path)
    images = model.preprocess(FrameStore(fitted.folder.with_name("set"), 64).image(0, 7)).images
    xy = session.run(None, {session.get_inputs()[0].name: images.numpy()})[0]
    np.testing.assert_allclose(xy, model.predict(images).landmarks.xy, atol=1e-3)


def test_a_changed_project_continues_from_its_model(fitted, data, tmp_path, capsys):
    """The body is removed, a point is added, and the tail thus comes first."""
    session = AnnotationSession(data, ("tail", "back"))
    for t in range(0, 60, 10):
        session.set_points(0, t, [page_points(session, 0, t)[1], [0.5, 0.4]])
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
    # the old model knows the frames that the trials are tested on
    trial = zoo.load(tmp_path / "more/trials/without_1").encoder.net.first[0].weight
    assert (trial - old.encoder.net.first[0].weight).abs().max() > 1e-4
    assert main([*args, "train.lr=1e-9"]) == 2
    assert "began with --init" in capsys.readouterr().err


def test_whole_recordings_are_held_out_and_no_network_is_needed(
    prepared, tmp_path, monkeypatch, capsys
):
    def unreachable(*_, **__):
        raise MissingWeightsError("the Hub cannot be reached.")

    monkeypatch.setattr("components.encoders.pretrained.load_backbone", unreachable)
    (tmp_path / "clips").mkdir()
    for name in ("monday", "tuesday", "unlabelled"):
        shutil.copy(prepared.with_name("clip.mp4"), tmp_path / "clips" / f"{name}.mp4")
    data, out = tmp_path / "set", tmp_path / "named"
    args = ["prepare", "video", str(tmp_path / "clips"), "--out", str(data), "--size", "32"]
    assert main([*args, "--workers", "0", "--set", "autocrop=false"]) == 0
    session = AnnotationSession(data, NAMES)
    for clip, t in ((0, 5), (0, 25), (0, 45), (1, 10), (1, 50)):
        session.set_points(clip, t, page_points(session, clip, t))
    monkeypatch.setattr("zoo.fewshot.stages.MIN_MASS", 0.0)
    monkeypatch.setattr("zoo.fewshot.detection.crops.MIN_DETECTION_SCORE", 0.0)
    assert main(["fit", str(data), "--out", str(out), *TINY_ARGS]) == 0
    said = capsys.readouterr()
    assert "the Hub cannot be reached" in said.err
    assert "training from scratch" in said.err
    assert "whole recordings were held out" in said.out
    assert zoo.load(out).feature_encoder is None
    for run, recordings in (
        ("first_without_1", {"tuesday", "unlabelled"}),
        ("first_without_2", {"monday", "unlabelled"}),
        ("first_all", {"monday", "tuesday", "unlabelled"}),
    ):
        learned = read_annotations(out / "trials" / run / "learned.csv")
        assert {name.split("/")[0] for name in learned.files} == recordings
