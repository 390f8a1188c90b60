"""Keypoints are placed on a page, and saved in pixels of the recording."""

import csv
import shutil
import subprocess

import cv2
import numpy as np
import pytest
from imageio_ffmpeg import get_ffmpeg_exe

import zoo
from components.data.formats.detect_format import read_labels
from components.data.media.resize import fit_image
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from components.data.store.reader import FrameStore
from tests.support.browser import opened_in
from tests.support.tiny.recordings import animal, floor, walk
from tests.support.tiny.walking_animal import NAMES, annotated, page_points, truth
from tests.support.zoo_packages import loadable_package
from zoo.cli import main
from zoo.cli.web_server import create_server
from zoo.tracking.annotate.serving import PAGE
from zoo.tracking.annotate.session import AnnotationSession
from zoo.tracking.training.labels.label_table import open_labelled


def test_points_are_written_in_pixels_of_the_recording_and_found_again(data):
    session = annotated(data)
    assert len(session.proposed) == 8
    lines = session.file.read_text().splitlines()
    assert lines[1] == "bodyparts,body,body,tail,tail"
    read = read_labels(session.file)
    for file, xy in zip(read.files, read.xy):
        np.testing.assert_allclose(xy, truth(int(file[-6:])), atol=0.01)
    again = AnnotationSession(data)
    assert again.names == NAMES
    assert sorted(again.points) == session.proposed
    clip, t = session.proposed[0]
    session.set_instances(clip, t, [[None, None]])  # all taken away
    assert len(read_labels(session.file).files) == 7


@pytest.mark.exhaustive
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
    session.set_instances(0, 3, [[[0.5, 0.5], None]])
    assert session.set_instances(0, 3, [[None, None]]) == 0
    assert AnnotationSession(data, NAMES).points == {}


def test_labels_are_imported_by_name_and_points_that_were_placed_stay(data, tmp_path):
    session, file = AnnotationSession(data, NAMES), tmp_path / "labels.csv"
    session.set_instances(0, 3, [page_points(session, 0, 3)])
    file.write_text(
        "file,tail_x,tail_y,body_x,body_y\nclip/000003,1,2,3,4\nclip/000007,90,80,70,60\n"
    )
    assert sorted(AnnotationSession(data, labels=str(file)).points) == [(0, 3), (0, 7)]
    read = read_labels(session.file)
    np.testing.assert_allclose(read.xy, [truth(3), [[70, 60], [90, 80]]], atol=0.01)
    file.write_text("file,ear_x,ear_y\nclip/000009,1,2\n")
    with pytest.raises(ValueError, match="has the points ear, not body, tail"):
        AnnotationSession(data, labels=str(file))
    assert read_labels(session.file).files == read.files


@pytest.mark.slow
def test_points_that_are_added_to_a_labelled_set_are_learned(walk_set, tmp_path):
    file, data = tmp_path / "labels.csv", tmp_path / "set"
    rows = [f"clip/{t:06d},{','.join(map(str, np.ravel(truth(t))))}" for t in range(0, 50, 10)]
    file.write_text("\n".join(["file,body_x,body_y,tail_x,tail_y", *rows]))
    args = ["prepare", "video", str(walk_set.with_name("clip.mp4")), "--out", str(data)]
    args += ["--workers", "0", "--finder", "motion"]
    assert main([*args, "--set", f"annotations={file}"]) == 0
    assert len(open_labelled(data, None)[1].labelled) == 5
    session = AnnotationSession(data)
    session.set_instances(0, 55, [page_points(session, 0, 55)])
    assert open_labelled(data, None)[1].labelled.tolist() == [0, 10, 20, 30, 40, 55]


def test_points_of_a_near_frame_are_followed(data):
    session = AnnotationSession(data, NAMES)
    session.set_instances(0, 20, [page_points(session, 0, 20)])
    result = session.get_points(0, 26)
    np.testing.assert_allclose(result["suggested"][0][0], page_points(session, 0, 26)[0], atol=0.05)
    assert not session.get_points(0, 20)["suggested"]


def test_a_bad_request_gets_a_message_and_saves_nothing(data):
    session = AnnotationSession(data, NAMES)
    for path, points in ("/points/0/99", [[0, 0], None]), ("/points/0/3", [[0, 0]]):
        with pytest.raises(ValueError, match=r"no such frame|2 points"):
            session.handle_request(path, {"names": list(NAMES), "instances": [points]})
    assert not session.points
    encoded = np.frombuffer(session.handle_request("/image/0/3", None), np.uint8)
    assert cv2.imdecode(encoded, 1).shape == (512, 512, 3)


@pytest.mark.slow
def test_the_page_in_a_browser(browser, data):
    """Clicks, then keys alone; at the width of a phone nothing is cut off."""
    session = AnnotationSession(data, NAMES)
    with opened_in(browser, create_server(PAGE, session.handle_request)) as page:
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


@pytest.mark.slow
def test_a_slow_save_undoes_no_later_click(browser, data):
    session, held = AnnotationSession(data, NAMES), []
    with opened_in(browser, create_server(PAGE, session.handle_request)) as page:
        page.wait_for_selector("#names button")
        first = session.proposed[0]
        page.route("**/points/*/*", lambda route: held.append(route), times=1)
        for key in ("ArrowLeft", "Enter", "Shift+ArrowRight", "Enter", "n"):
            page.keyboard.press(key)
        page.evaluate("request('state')")  # what was sent before has arrived
        held[0].continue_()
        page.wait_for_function(f"t !== {first[1]}")
        assert np.isfinite(session.points[first]).all()
        assert page.evaluate("[...labelled]") == [f"0/{first[1]}"]


@pytest.mark.slow
def test_landmarks_that_a_model_has_discovered_are_there_to_click_on(browser, data, tmp_path):
    package = loadable_package(tmp_path / "tiny")
    model, session = zoo.load(package), AnnotationSession(data, NAMES, 5, str(package))
    assert len(session.proposed) == 5
    clip, t = session.proposed[0]
    with opened_in(browser, create_server(PAGE, session.handle_request)) as page:
        page.wait_for_selector("#landmark-help:not([hidden])")
        xy = model.predict(model.preprocess(session.data.image(clip, t)).images).landmarks.xy[0]
        for _ in range(2):  # to the second landmark
            page.keyboard.press("l")
        with page.expect_response("**/points/*/*"):
            page.keyboard.press("Enter")
        assert list(session.points) == [(clip, t)]
        np.testing.assert_allclose(session.points[clip, t][0], xy[1], atol=1e-5)


@pytest.mark.slow
def test_wide_frames_keep_their_aspect_ratio_and_clicks_hit_their_pixels(browser, tmp_path):
    frame = np.full((96, 288, 3), 90, np.uint8)
    cv2.circle(frame, (216, 24), 12, (255, 0, 0), -1)
    write_video(tmp_path / "clip.mp4", [frame] * 4, 25)
    args = ["prepare", "video", str(tmp_path / "clip.mp4"), "--out", str(tmp_path / "set")]
    assert main([*args, "--workers", "0", "--set", "autocrop=false"]) == 0
    session = AnnotationSession(tmp_path / "set", ["disc"])
    with opened_in(browser, create_server(PAGE, session.handle_request)) as page:
        page.wait_for_selector("#names button")
        canvas = page.locator("canvas")
        box = canvas.bounding_box()
        screenshot = cv2.imdecode(np.frombuffer(canvas.screenshot(), np.uint8), 1)
        rows, columns = np.nonzero((screenshot[..., 2] > 170) & (screenshot[..., 1] < 60))
        assert np.ptp(columns) == pytest.approx(np.ptp(rows), rel=0.1)  # the disc is round
        assert box["width"] / box["height"] == pytest.approx(3, rel=0.01)
        with page.expect_response("**/points/*/*"):
            page.mouse.click(box["x"] + columns.mean() + 0.5, box["y"] + rows.mean() + 0.5)
    np.testing.assert_allclose(read_labels(session.file).xy, [[[216, 24]]], atol=1)


@pytest.mark.slow
def test_the_page_fits_a_laptop_and_leaves_empty_what_was_not_recorded(browser, tmp_path):
    write_video(tmp_path / "clip.mp4", [np.full((96, 192, 3), (200, 0, 0), np.uint8)] * 4, 25)
    args = ["prepare", "video", str(tmp_path / "clip.mp4"), "--out", str(tmp_path / "set")]
    assert main([*args, "--workers", "0", "--fit", "pad", "--set", "autocrop=false"]) == 0
    session = AnnotationSession(tmp_path / "set", [f"point_{k}" for k in range(40)])
    with opened_in(browser, create_server(PAGE, session.handle_request)) as page:
        page.set_viewport_size({"width": 1366, "height": 640})  # 768 without the browser's bars
        page.wait_for_selector("#names button")
        assert page.evaluate("document.documentElement.scrollHeight") <= 640
        box = page.locator("canvas").bounding_box()
        assert box["width"] == pytest.approx(box["height"], abs=1)
        assert 450 < box["height"] < 640 - box["y"]
        screenshot = cv2.imdecode(np.frombuffer(page.locator("canvas").screenshot(), np.uint8), 1)
    column = screenshot[:, 20].astype(int)
    rows = np.flatnonzero(column[:, 2] - column[:, 1] > 100) / len(column)
    assert (rows.min(), rows.max()) == pytest.approx((0.25, 0.75), abs=0.01)
    assert column[:50].min() > 200  # the page's background, and no black padding


def test_images_of_several_sizes_end_on_all_sides(tmp_path):
    (tmp_path / "photos").mkdir()
    for name, shape in {"0_wide": (40, 80, 3), "1_tall": (120, 30, 3)}.items():
        cv2.imwrite(str(tmp_path / f"photos/{name}.png"), np.full(shape, 200, np.uint8))
    args = ["prepare", "video", str(tmp_path / "photos"), "--out", str(tmp_path / "set")]
    assert main([*args, "--workers", "0", "--fit", "pad", "--set", "autocrop=false"]) == 0
    session = AnnotationSession(tmp_path / "set", NAMES)
    wide, tall = (session.handle_request(f"/points/0/{t}", None)["recorded"] for t in (0, 1))
    assert wide == [[0, 0.25], [1, 0.75]]
    assert tall == [[0.375, 0], [0.625, 1]]
    shutil.rmtree(tmp_path / "photos")  # the frames can still be labelled
    assert session.handle_request("/points/0/0", None)["recorded"][0] == [0, 0.25]


@pytest.mark.slow
def test_names_do_not_become_spreadsheet_formulas(walk_set, tmp_path):
    clip, data = shutil.copy(walk_set.with_name("clip.mp4"), tmp_path / "=1+1.mp4"), tmp_path / "d"
    args = ["prepare", "video", str(clip), "--out", str(data), "--size", "32"]
    assert main([*args, "--workers", "0", "--set", "autocrop=false"]) == 0
    session = AnnotationSession(data, ["@nose", "-tail"])
    session.set_instances(0, 3, [[[0.25, 0.5], [0.75, 0.5]]])
    rows = list(csv.reader(session.file.read_text().splitlines()))
    assert rows[1][1::2] == ["'@nose", "'-tail"]
    assert rows[3][0] == "'=1+1/000003"
    reopened = AnnotationSession(data)
    assert reopened.names == ("@nose", "-tail")
    np.testing.assert_allclose(reopened.points[0, 3], [[-0.5, 0], [0.5, 0]], atol=1e-3)


@pytest.mark.slow
def test_the_page_marks_the_guesses_that_have_a_low_score(browser, data, monkeypatch):
    session = AnnotationSession(data, NAMES, 4)
    scores = np.ones((1, len(NAMES)))
    scores[0, 1] = 0.1
    monkeypatch.setattr(session, "_guess", lambda *_: (np.zeros((1, len(NAMES), 2)), scores))
    with opened_in(browser, create_server(PAGE, session.handle_request)) as page:
        assert NAMES[1] in page.locator("button", has_text="unsure").inner_text()
