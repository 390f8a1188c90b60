"""Frames are marked as showing no animal, and neither marks nor points get lost."""

import json
import shutil

import numpy as np
import pytest

from components.data.formats.detect_format import read_labels
from components.data.store.reader import FrameStore
from tests.support.browser import opened
from tests.support.cases import for_each
from tests.support.tiny.walking_animal import NAMES, page_points
from zoo.cli import main, web_server
from zoo.tracking.annotate.serving import PAGE
from zoo.tracking.annotate.session import AnnotationSession
from zoo.tracking.training.labels.marks import read_empty

POSE = [[0.5, 0.5], [0.25, 0.5]]


def mark(session, *frames, empty=True, base=()):
    for frame in frames:
        body = {"names": list(session.names), "instances": [], "base": base, "empty": empty}
        session.handle_request("/points/{}/{}".format(*frame), body)


def marks(data):
    file = data / "empty.json"
    return json.loads(file.read_text()) if file.exists() else None


def prepare(video, out, *options):
    args = ["prepare", "video", str(video), "--out", str(out), "--workers", "0", "--size", "32"]
    assert main([*args, "--set", "autocrop=false", *options]) == 0
    return out


def test_a_mark_is_saved_found_again_and_taken_off(data, tmp_path):
    mark(AnnotationSession(data, NAMES, 1), (0, 7), (0, 3))
    assert marks(data) == ["clip/000003", "clip/000007"]
    assert not (data / "points.csv").exists()
    moved = data.rename(tmp_path / "moved")
    session = AnnotationSession(moved, NAMES, 1)
    assert session.state["empty"] == [(0, 3), (0, 7)]
    assert {(0, 3), (0, 7)} <= {*session.proposed}
    session.set_instances(0, 7, [[None, None]])  # a point that is not visible
    session.set_instances(0, 3, [POSE])
    assert marks(moved) == ["clip/000007"]
    mark(session, (0, 7), empty=False)
    assert marks(moved) is None


def test_no_guess_reaches_or_passes_a_marked_frame(data):
    def no_features():
        raise AssertionError

    session = AnnotationSession(data, NAMES, 1, load_features=no_features)
    session.set_instances(0, 20, [page_points(session, 0, 20)])
    mark(session, (0, 24))
    assert [len(session.get_points(0, t)["suggested"]) for t in (23, 24, 25)] == [1, 0, 0]
    assert session.get_suggestions(0, 24) == {"points": None, "pending": False, "note": ""}


def test_two_processes_keep_each_others_marks_and_points(data):
    first, second = AnnotationSession(data, NAMES, 1), AnnotationSession(data, NAMES, 1)
    mark(first, (0, 1))
    mark(second, (0, 2), (0, 3))
    mark(first, (0, 2), empty=None)  # an edit by a tab that does not know of the mark
    first.set_instances(0, 3, [POSE])
    with pytest.raises(ValueError, match="placed elsewhere"):
        mark(second, (0, 3))
    assert marks(data) == ["clip/000001", "clip/000002"]
    assert list(read_labels(first.file).files) == ["clip/000003"]
    mark(second, (0, 3), base=[POSE])  # it has seen the points, and deletes them
    assert first.handle_request("/points/0/3", None)["empty"]
    assert not first.points


def test_points_that_another_program_adds_end_the_mark(data):
    session = AnnotationSession(data, NAMES, 1)
    session.set_instances(0, 1, [POSE])
    mark(session, (0, 9))
    with session.file.open("a") as table:
        table.write("clip/000009,70,60,90,80\n")
    assert not session.handle_request("/points/0/9", None)["empty"]
    session.set_instances(0, 9, [[None, None]])
    assert marks(data) is None


def test_neither_an_import_nor_a_backup_fills_a_marked_frame(data, tmp_path, capsys):
    session, file = AnnotationSession(data, NAMES, 1), tmp_path / "labels.csv"
    for t in (1, 3):
        session.set_instances(0, t, [POSE])
    session.remove_point("tail")
    mark(session, (0, 3), base=[POSE[:1]])
    assert "Left out: 1" in session.add_point("tail")
    file.write_text("file,body_x,body_y,tail_x,tail_y\nclip/000003,1,2,3,4\nclip/000007,9,8,7,6\n")
    assert sorted(AnnotationSession(data, (), 1, labels=str(file)).points) == [(0, 1), (0, 7)]
    assert marks(data) == ["clip/000003"]
    assert "clip/000003 is marked as empty" in capsys.readouterr().err


@pytest.mark.slow
def test_marks_outlast_new_clips_and_go_to_another_set(walk_set, data, tmp_path, capsys):
    video = walk_set.with_name("clip.mp4")
    whole = prepare(video, tmp_path / "whole")
    early = AnnotationSession(whole, NAMES, 1)
    mark(early, (0, 3))
    prepare(shutil.copy(video, tmp_path / "another.mp4"), whole)
    mark(AnnotationSession(whole, NAMES, 1), (1, 5))
    early.set_instances(0, 9, [POSE])  # it was opened before the clip was added
    assert marks(whole) == ["clip/000003", "another/000005"]
    cropped = AnnotationSession(data, (), 1, labels=str(early.file))
    assert marks(data) == ["clip/000003"]
    assert "1 of 2 marks are left out" in capsys.readouterr().err
    mark(cropped, (0, 4))  # the animal may be outside this crop
    assert AnnotationSession(whole, (), 1, labels=str(cropped.file)).empty == {(0, 3), (1, 5)}


@pytest.mark.slow
def test_the_commands_count_the_marks_and_check_data_finds_a_wrong_one(data, capsys, monkeypatch):
    (data / "empty.json").write_text('["clip/000003", "clip/000004"]')
    monkeypatch.setattr(web_server, "run_server", lambda server, browser: server.server_close())
    assert main(["annotate", str(data), "--points", "body", "--frames", "1"]) == 0
    assert "empty.json: 2 frames marked as empty" in capsys.readouterr().out
    assert main(["check-data", str(data)]) == 0
    assert "marked as empty: 2 frames" in capsys.readouterr().out
    (data / "empty.json").write_text('["clip/000060"]')
    assert main(["check-data", str(data)]) == 1
    assert "has no frame 'clip/000060'" in "".join(capsys.readouterr())


@for_each("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_the_file_may_be_saved_by_an_editor(data, encoding):
    (data / "empty.json").write_text('[\r\n "clip/000007",\r\n "clip/000003"\r\n]', encoding)
    assert read_empty(FrameStore(data)) == [(0, 3), (0, 7)]


@for_each("text", ["", "[3]", '{"clip/000003": true}', '["clip/000003",'])
def test_a_damaged_file_is_named_and_kept(data, text):
    (data / "empty.json").write_text(text)
    with pytest.raises(ValueError, match=r"empty\.json' is no list of frames"):
        AnnotationSession(data, NAMES, 1)
    assert (data / "empty.json").read_text() == text


@pytest.mark.exhaustive
def test_marking_in_a_browser(data):
    session, other = AnnotationSession(data, NAMES, 2), AnnotationSession(data, NAMES, 1)
    first, second = session.proposed
    with opened(web_server.create_server(PAGE, session.handle_request)) as page:

        def press(key):
            page.keyboard.press(key)
            page.evaluate("pendingSaves")
            assert page.is_visible("#empty-mark") == (
                page.evaluate("t") in dict(session.empty).values()
            )

        page.wait_for_selector("#names button")
        press("e")
        assert session.empty == {first}
        assert page.get_attribute("#frames button", "class") == "labelled empty"
        assert "Empty: 1." in page.inner_text("#progress")
        press("ArrowLeft")
        press("Enter")
        assert (session.empty, list(session.points)) == (set(), [first])
        press("z")
        assert (session.empty, session.points) == ({first}, {})
        press("ArrowLeft")
        press("Enter")
        placed = session.points[first]
        page.once("dialog", lambda dialog: dialog.dismiss())
        press("e")
        assert list(session.points) == [first]
        page.once("dialog", lambda dialog: dialog.accept())
        press("e")
        assert (session.empty, session.points) == ({first}, {})
        press("z")
        np.testing.assert_array_equal(session.points[first], placed)

        press("x")
        page.keyboard.press("n")
        page.wait_for_function(f"t === {second[1]} && countSuggestions() === 1")
        page.click("#empty")
        press("g")
        press("n")
        page.wait_for_selector("#status:has-text('All proposed frames are labelled')")
        page.reload()
        page.click("#frames .empty")
        page.wait_for_selector("#empty-mark")
        assert page.evaluate("countSuggestions()") == 0
        press("e")
        page.wait_for_function("countSuggestions() === 1")

        other.set_instances(*second, [POSE])
        page.keyboard.press("e")
        page.wait_for_function("animal.points.every(p => p)")
        page.wait_for_selector("#status:has-text('placed elsewhere')")
        assert not page.is_visible("#empty-mark")
    assert marks(data) is None
    assert sorted(AnnotationSession(data, (), 1).points) == [first, second]
