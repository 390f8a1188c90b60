"""Recordings are divided among workers, committed one by one, and searched once."""

import os
import shutil
import sqlite3
import sys
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace

import cv2
import pytest

from components.data.store.writer import prepare
from registry.errors import ConfigError
from registry.runtime import workers
from tests.support.runs import start_two_ranks
from tests.support.tiny.recordings import animal, floor, walk
from zoo.cli import main
from zoo.tracking.parts.detectors.motion import Motion
from zoo.tracking.parts.readers.video import Video

WITHOUT_TRACKED = """
import sys
from zoo.tracking.parts.detectors.tracked import Tracked
from zoo.cli import main
Tracked.find = lambda *_: sys.exit('the default finder was asked')
sys.exit(main(sys.argv[1:]))
"""


class Watched(Motion):
    """Leaves a file for each search, with the id of its process."""

    stop_at = None

    def find(self, footage):
        if footage.path.name == self.stop_at:
            raise KeyboardInterrupt
        footage.path.with_suffix(".pid").write_text(str(os.getpid()))
        return replace(super().find(footage), doubt="it is {odd}")


@pytest.fixture
def folder(tmp_path):
    for start, name in enumerate("ab"):
        (tmp_path / name).mkdir()
        for t in range(6):
            cv2.imwrite(str(tmp_path / name / f"{t}.png"), animal(floor(), *walk(6 * t + start)))
    return tmp_path


def run(folder, out="set", finder=Watched, workers=0, **options):
    """Return the process that has searched each recording, and the notes."""
    for file in folder.glob("*.pid"):
        file.unlink()
    reader = Video(raw=(str(folder / "a"), str(folder / "b")), finder=finder(), **options)
    prepare(reader, folder / out, origin={}, image_size=16, workers=workers)
    searched = {file.stem: int(file.read_text()) for file in folder.glob("*.pid")}
    return searched, [note.to_dict() for note in reader.notes]


def dump(out):
    with closing(sqlite3.connect(out / "frames.sqlite")) as database:
        return list(database.iterdump())


def test_an_interruption_keeps_finished_recordings_and_their_notes(folder, monkeypatch):
    _, notes = run(folder, "whole")
    monkeypatch.setattr(Watched, "stop_at", "b")
    with pytest.raises(KeyboardInterrupt):
        run(folder)
    monkeypatch.setattr(Watched, "stop_at", None)
    assert run(folder) == ({"b": os.getpid()}, notes)
    assert run(folder) == ({}, notes)
    assert dump(folder / "set") == dump(folder / "whole")
    cv2.imwrite(str(folder / "a/0.png"), floor())
    with pytest.raises(ConfigError, match="content of"):
        run(folder)


@pytest.mark.parametrize("is_old", [False, True])
def test_changed_labels_are_stored_without_another_search(folder, is_old):
    def label(x):
        file = folder / "labels.csv"
        file.write_text(f"scorer,s,s\nbodyparts,nose,nose\ncoords,x,y\na/0.png,{x},140\n")
        return run(folder, annotations=str(file))

    label(120.25)
    if is_old:
        with closing(sqlite3.connect(folder / "set/frames.sqlite")) as database:
            database.execute("DROP TABLE searches")
    searched, notes = label(120.25)
    assert not searched
    assert is_old or "uncertain_subject" in [note["code"] for note in notes]
    assert not label(121.75)[0]
    assert "121.75" in "".join(dump(folder / "set"))
    assert not label(121.75)[0]


@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", ["importable", "unpicklable", "in_notebook"])
def test_workers_give_the_same_set(folder, monkeypatch, kind):
    monkeypatch.setattr("components.data.store.recordings.NETWORK_BYTES", 1)
    finder = Watched if kind == "importable" else type("Own", (Watched,), {})
    if kind == "in_notebook":
        monkeypatch.setattr(sys.modules[__name__], "Own", finder, raising=False)
    searched, notes = run(folder, "two", finder, workers=2)
    assert (os.getpid() not in searched.values()) == (kind == "importable")
    assert notes == run(folder, "one", finder)[1]
    assert dump(folder / "two") == dump(folder / "one")


@pytest.mark.exhaustive
def test_all_ranks_extend_an_earlier_set_with_its_finder(folder):
    words = ["prepare", "video", "--out", str(folder / "set"), "--raw"]
    assert main([*words, str(folder / "a")]) == 0
    with closing(sqlite3.connect(folder / "set/frames.sqlite")) as database, database:
        database.execute("DELETE FROM about WHERE key = 'release'")
    shutil.copytree(folder / "b", folder / "c")
    command = [sys.executable, "-c", WITHOUT_TRACKED, *words, folder / "b", folder / "c"]
    ranks = start_two_ranks(command, TORCHELASTIC_RUN_ID="test")
    try:
        output = "".join(str(process.communicate(timeout=300)) for process in ranks)
    finally:
        for process in ranks:
            process.kill()
    assert "3 clips, 2 new" in output


def test_the_limits_of_a_job_bound_the_workers(tmp_path, monkeypatch):
    (tmp_path / "job/step").mkdir(parents=True)
    (tmp_path / "own").write_text("0::/job/step\n")
    (tmp_path / "job/step/memory.max").write_text("max\n")
    (tmp_path / "job/memory.max").write_text("3500\n")
    (tmp_path / "cpu.max").write_text("250000 100000\n")
    monkeypatch.setattr(workers, "CGROUP_ROOT", tmp_path)
    monkeypatch.setattr(workers, "OWN_CGROUP", tmp_path / "own")
    monkeypatch.setattr(workers, "count_usable_cores", lambda: 64)
    assert workers.count_fitting_workers(1000) == 3
    assert workers.count_granted_cores() == 3


def test_windows_accepts_the_pool(monkeypatch):
    monkeypatch.setattr(workers, "sys", SimpleNamespace(platform="win32"))
    with workers.open_pool(64) as pool:
        assert pool._max_workers == 61
