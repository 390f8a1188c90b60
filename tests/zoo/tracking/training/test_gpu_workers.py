"""Only the searches that use a network are limited by a GPU."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import cv2
import pytest
import torch

from components.data.store import recordings
from components.data.store.writer import prepare
from tests.support.tiny import students
from tests.support.tiny.recordings import animal, floor, walk
from tests.zoo.tracking.finders.subjects.test_tracked import install_stand_ins
from tests.zoo.tracking.training.test_divided_recordings import Watched, dump
from zoo.tracking.parts.readers.video import Video

WORKERS = 4
GREY_FLOOR = floor()[..., [0, 0, 0]].copy()


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Return a function that gives the sizes of the pools, and which recordings got a device."""
    install_stand_ins(monkeypatch)
    monkeypatch.setattr(recordings, "count_fitting_workers", lambda _: WORKERS)
    monkeypatch.setattr(recordings, "_get_device", lambda: None)  # as if torch were not imported
    monkeypatch.setattr(recordings.shutil, "which", lambda name: name)
    use_named_device, work = recordings.use_named_device, recordings._work
    monkeypatch.setattr(recordings, "use_named_device", lambda _: use_named_device(None))

    def run(kinds, device, out="set", workers=WORKERS, **options):
        sizes, with_device = [], []

        @contextmanager
        def open_pool(size):
            sizes.append(size)
            yield executor  # a thread, which has the stand-ins

        def record(reader, encode, device, number):
            if device:
                with_device.append((number, device))
            return work(reader, encode, device, number)

        for number, kind in enumerate(kinds):
            frames = [animal(GREY_FLOOR, *walk(2 * t + number)) for t in range(20)]
            if kind == "handheld":
                frames = students.draw(lambda t: (30 + t, 60), 12, pan=4)
            (tmp_path / str(number)).mkdir(exist_ok=True)
            for t, frame in enumerate(frames):
                cv2.imwrite(str(tmp_path / f"{number}/{t}.png"), frame[..., ::-1])
        raw = tuple(str(tmp_path / str(number)) for number in range(len(kinds)))
        with monkeypatch.context() as patch, ThreadPoolExecutor(1) as executor:
            patch.setattr(recordings, "open_pool", open_pool)
            patch.setattr(recordings, "_work", record)
            patch.setattr(recordings, "_kept", None)
            patch.setattr("registry.runtime.device.select_device", lambda: torch.device(device))
            reader = Video(raw=raw, **options)
            prepare(reader, tmp_path / out, origin={}, image_size=16, workers=workers)
        return sizes, with_device

    return run


def test_a_laboratorys_recordings_get_all_workers(run):
    assert run(["laboratory"] * 4, "cuda") == ([WORKERS], [])


@pytest.mark.slow
@pytest.mark.parametrize(("device", "sizes"), [("cuda", [WORKERS, 2]), ("cpu", [WORKERS])])
def test_a_search_with_networks_moves_to_the_few_workers_of_a_gpu(run, tmp_path, device, sizes):
    kinds = ["laboratory", "handheld", "laboratory", "laboratory"]
    assert run(kinds, device) == (sizes, [(1, device)])
    run(kinds, "cpu", "alone", workers=0)
    assert dump(tmp_path / "set") == dump(tmp_path / "alone")


def test_a_finder_of_a_user_may_load_a_network_at_any_time(run):
    sizes, with_device = run(["laboratory"] * 3, "cuda", finder=Watched())
    assert (sizes[-1], len(with_device)) == (2, 3)
