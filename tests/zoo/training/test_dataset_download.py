"""A config fetches its dataset after consent, whole or not at all, from a loopback server."""

import errno
import io
import os
import shutil
import sys
import tarfile
from pathlib import Path

import pytest

import zoo
from registry import ConfigError, load_config
from registry.io.atomic import WriteError
from tests.support import processes
from tests.support.file_server import serve_files
from tests.support.readers import simple_h36m
from tests.support.runs import ROOT, environment
from zoo.cli import main
from zoo.errors import DownloadError, IntegrityError
from zoo.training import dataset_download
from zoo.training.dataset_download import ARCHIVES, fetch_missing_data

NAME = "datasets/simple_h36m"
FILE = "human_images.tar.gz"
DATA = Path("data/simple_h36m")
CFG = {"data": {"train": {"type": NAME, "root": str(DATA)}}}


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    folder = tmp_path_factory.mktemp("original")
    simple_h36m.write(folder, ["Posing"], last=4)
    return folder


@pytest.fixture(autouse=True)
def server(original, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("no_proxy", "*")
    with serve_files() as server:
        monkeypatch.setitem(ARCHIVES, NAME, ARCHIVES[NAME]._replace(url=f"{server.url}/{FILE}"))
        server.files[FILE] = pack(original)
        yield server


def pack(folder, name=None, kind=tarfile.REGTYPE, target="", top="human_images"):
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz", compresslevel=1) as archive:
        archive.add(folder, top)
        if name:
            member = tarfile.TarInfo(name)
            member.type, member.linkname = kind, target
            archive.addfile(member)
    return buffer.getvalue()


def read_tree(folder):
    return {f.relative_to(folder): f.read_bytes() for f in folder.rglob("*") if f.is_file()}


def fetch():
    fetch_missing_data(CFG, has_consent=True)


@pytest.mark.parametrize("top", ["human_images", "."])
def test_an_empty_folder_is_filled_once(server, original, top, capsys):
    server.files[FILE] = pack(original, top=top)
    DATA.mkdir(parents=True)
    fetch()
    fetch()
    assert read_tree(DATA) == read_tree(original)
    assert (server.starts, os.listdir("data")) == ([0], [DATA.name])
    assert "academic use" in capsys.readouterr().err


def test_a_terminal_asks(server, monkeypatch):
    monkeypatch.setattr(sys, "stdin", io.StringIO("\nno\nY\n"))
    for stream in (sys.stdin, sys.stderr):
        monkeypatch.setattr(stream, "isatty", lambda: True)
    for _ in range(2):
        with pytest.raises(ConfigError, match="nothing was downloaded"):
            fetch_missing_data(CFG, has_consent=False)
    assert not server.requests
    fetch_missing_data(CFG, has_consent=False)
    assert DATA.is_dir()


@pytest.mark.slow
def test_every_config_on_the_dataset_stops_with_the_terms(server):
    files = [f for f in ROOT.glob("configs/*.py") if "data/simple_h36m" in f.read_text("utf-8")]
    assert len(files) > 10
    for file in files:
        with pytest.raises(ConfigError, match=r"academic use.*download"):
            fetch_missing_data(load_config(file), has_consent=False)
    assert not server.requests


@pytest.mark.parametrize(
    ("change", "starts"),
    [({}, [0, 900]), ({"has_ranges": False}, [0, 0]), ({"etag": '"2"'}, [0, 900, 0])],
)
def test_a_cut_download_resumes_if_it_can(server, original, change, starts):
    whole = server.files[FILE]
    server.files[FILE] = (whole[:900], len(whole))
    with pytest.raises(DownloadError, match="cut after 900 of"):
        fetch()
    assert not DATA.exists()
    server.files[FILE] = whole
    vars(server).update(change)
    fetch()
    assert server.starts == starts
    assert read_tree(DATA) == read_tree(original)


def test_a_damaged_or_other_archive_leaves_nothing(server, original):
    whole = server.files[FILE]
    wrong_checksum = whole[:-8] + bytes(4) + whole[-4:]
    for content in (whole[:-200], wrong_checksum, b"busy", pack(original / "S1", top="S1")):
        server.files[FILE] = content
        with pytest.raises(IntegrityError, match=r"is damaged|lacks the folder S5"):
            fetch()
        assert not read_tree(Path())


@pytest.mark.parametrize("kind", [tarfile.REGTYPE, tarfile.SYMTYPE, tarfile.LNKTYPE])
@pytest.mark.parametrize("is_absolute", [False, True])
def test_paths_and_links_outside_are_refused(server, original, kind, is_absolute, tmp_path):
    Path("own").write_bytes(b"mine")
    outside = str(tmp_path / "own") if is_absolute else "../../../own"
    name = outside if kind == tarfile.REGTYPE else "link"
    server.files[FILE] = pack(original, name, kind, outside)
    with pytest.raises(IntegrityError, match="outside its folder"):
        fetch()
    assert read_tree(Path()) == {Path("own"): b"mine"}


def test_a_link_inside_becomes_a_copy(server, original):
    target = "S1/Landmarks/Posing/2.mat"
    server.files[FILE] = pack(original, "human_images/link", tarfile.SYMTYPE, target)
    fetch()
    assert (DATA / "link").read_bytes() == (original / target).read_bytes()


@pytest.mark.parametrize(("name", "requests"), [(f"{FILE}.partial", 2), ("4.jpg", 1)])
def test_a_full_disk_leaves_no_half_dataset(server, original, name, requests, monkeypatch):
    class FullFile(io.BytesIO):
        def write(self, _):
            raise OSError(errno.ENOSPC, "full")

    def open_file(path, *args, real=Path.open, **kwargs):
        return FullFile() if path.name == name else real(path, *args, **kwargs)

    with monkeypatch.context() as patch:
        patch.setattr(Path, "open", open_file)
        with pytest.raises(WriteError, match=r"Human3\.6M.*Free some space"):
            fetch()
    assert not DATA.exists()
    assert not list(Path().rglob("S1"))
    fetch()
    assert (read_tree(DATA), len(server.starts)) == (read_tree(original), requests)


def test_files_of_the_user_stay_even_if_they_arrive_meanwhile(server, monkeypatch):
    def unpack_and_write(*args, unpack=dataset_download.unpack_tar):
        unpack(*args)
        DATA.mkdir()
        (DATA / "S1").write_bytes(b"mine")

    monkeypatch.setattr(dataset_download, "unpack_tar", unpack_and_write)
    with pytest.raises(ConfigError, match="other files"):
        fetch()
    fetch()
    assert (read_tree(DATA), server.starts) == ({Path("S1"): b"mine"}, [0])


RANK = """
import time
from registry.runtime import distributed
from zoo.training import dataset_download as module

module.ARCHIVES[{name!r}] = module.ARCHIVES[{name!r}]._replace(url={url!r})
distributed.init_distributed("pytorch")
heartbeat = distributed.get_heartbeat()

def unpack_slowly(*args, unpack=module.unpack_tar):
    time.sleep(1.5 * heartbeat.timeout)
    unpack(*args)

try:
    module.fetch_missing_data({cfg}, has_consent=False)
except module.ConfigError:
    print("refused")
heartbeat.timeout = 4
module.unpack_tar = unpack_slowly
module.fetch_missing_data({cfg}, has_consent=True)
print(module.Path("data/simple_h36m/S11").is_dir(), repr(heartbeat.failure), flush=True)
"""


@pytest.mark.slow
def test_two_ranks_download_once_however_long_it_takes(server):
    with serve_files() as unused:
        port = str(unused.server_port)
    code = RANK.format(name=NAME, url=ARCHIVES[NAME].url, cfg=CFG)
    env = {**environment(), "MASTER_ADDR": "127.0.0.1", "MASTER_PORT": port, "WORLD_SIZE": "2"}
    ranks = [
        processes.start(
            [sys.executable, "-c", code],
            env=env | {"RANK": rank, "LOCAL_RANK": rank},
            cwd=Path.cwd(),
        )
        for rank in "01"
    ]
    for out, err in [rank.communicate() for rank in ranks]:
        assert out.endswith("refused\nTrue ''\n"), err
    assert server.starts == [0]


@pytest.mark.slow
@pytest.mark.usefixtures("short_summaries")
def test_the_command_and_the_function_fetch_and_train(server, capsys):
    simple_h36m.write(Path("all_activities"), last=8)
    server.files[FILE] = pack("all_activities")
    words = ["train", "keypointgan_h36m_regressor", "--cfg-options", "width=2", "data.workers=0"]
    words += ["image_size=32", "train.batch_size=2", "train.iterations=1"]
    assert main(words) == 2
    assert "--download" in capsys.readouterr().err
    assert not server.requests
    assert main([*words, "--download"]) == 0
    assert Path("work_dirs/keypointgan_h36m_regressor/last.pth").is_file()

    shutil.rmtree(DATA)
    start = "work_dirs/keypointgan_h36m_regressor/last.pth"
    options = {
        "width": 2,
        "critic_width": 2,
        "image_size": 32,
        "model.prior.critic.scales": 1,
        "losses.perceptual": None,  # which would download VGG
        "losses.pixel": {"type": "losses/pixel"},
        "data.workers": 0,
        "train.init.bottleneck": start,
        "train.init.reference_bottleneck": f"{start}:bottleneck",
        "train.batch_size": 2,
        "train.iterations": 1,
        "train.measure_images": False,
    }
    assert zoo.train("keypointgan_h36m", options=options, download=True).iterations == 1
