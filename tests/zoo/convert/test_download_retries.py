"""A download outlasts a busy server and cut connections, and gives up on other faults at once."""

import errno
import socket
from importlib import import_module
from types import SimpleNamespace
from urllib.error import URLError

import pytest

from tests.support.file_server import serve_files
from zoo.errors import DownloadError, ZooError
from zoo.training.dataset_download import ARCHIVES, fetch_missing_data

downloading = import_module("zoo.convert.download")
PAUSES = downloading.RETRY_SECONDS  # read before conftest.py turns them off
CONTENT = bytes(range(256)) * 4
pytestmark = pytest.mark.promise("Other downloads")


def cut(size):
    return CONTENT[:size], len(CONTENT)


@pytest.fixture
def server(monkeypatch):
    """A server whose ``pauses`` are those that the client would have made."""
    monkeypatch.setenv("no_proxy", "*")
    with serve_files() as server:
        server.pauses = []
        monkeypatch.setattr(downloading, "RETRY_SECONDS", PAUSES)
        clock = SimpleNamespace(sleep=server.pauses.append, time=lambda: 0)
        monkeypatch.setattr(downloading, "time", clock)
        yield server


def download(server, folder, answers):
    server.files["a"] = answers
    return downloading.download(f"{server.url}/a", folder).read_bytes()


def test_a_busy_server_and_a_cut_are_retried(server, tmp_path, capsys):
    assert download(server, tmp_path, [503, 429, cut(100), CONTENT]) == CONTENT
    assert (server.starts, server.pauses) == ([0, 100], [1, 4, 1])
    assert "503 Service Unavailable; trying again in 1 s" in capsys.readouterr().err


def test_the_pause_that_the_server_asks_for_is_made_unless_it_is_too_long(server, tmp_path):
    answers = ["60", "Thu, 01 Jan 1970 00:01:30 GMT", "soon", CONTENT]
    assert download(server, tmp_path, answers) == CONTENT
    (tmp_path / "a").unlink()
    with pytest.raises(DownloadError, match="asks to wait 3600 s"):
        download(server, tmp_path, "3600")
    assert server.pauses == [60, 90, 15]


@pytest.mark.parametrize(
    "reason",
    [OSError(errno.ENETUNREACH, "no network"), socket.gaierror(socket.EAI_AGAIN, "no network")],
)
def test_a_lost_network_is_waited_for_once_bytes_have_come(server, tmp_path, monkeypatch, reason):
    is_up = iter([False, True, False, False, True])

    def open_url(*args, real=downloading.urlopen, **kwargs):
        if next(is_up):
            return real(*args, **kwargs)
        raise URLError(reason)

    monkeypatch.setattr(downloading, "urlopen", open_url)
    with pytest.raises(DownloadError, match="no network"):
        download(server, tmp_path, CONTENT)
    assert download(server, tmp_path, [cut(100), CONTENT]) == CONTENT
    assert (server.starts, server.pauses) == ([0, 100], [1, 4, 15])


def test_cuts_are_retried_for_as_long_as_the_file_grows(server, tmp_path):
    assert download(server, tmp_path, [*map(cut, range(100, 900, 100)), CONTENT]) == CONTENT
    assert server.starts == list(range(0, 900, 100))


@pytest.mark.parametrize("answer", [503, cut(100)], ids=["busy", "cut"])
@pytest.mark.parametrize("has_ranges", [True, False])
def test_a_lasting_failure_ends_after_three_pauses(server, tmp_path, answer, has_ranges):
    server.has_ranges = has_ranges
    with pytest.raises(DownloadError, match=r"503|cut after 100 of"):
        download(server, tmp_path, answer)
    assert server.pauses == [1, 4, 15]


@pytest.mark.parametrize("answer", [404, 403, b"<html>Quota exceeded"])
def test_other_faults_are_not_retried(server, tmp_path, answer):
    with pytest.raises(DownloadError):
        download(server, tmp_path, answer)
    assert server.pauses == []


@pytest.mark.parametrize("answer", [404, 503, b"<html>", b"", b"no archive", (b"cut", 9)])
def test_each_error_of_a_dataset_names_its_authors_page(server, tmp_path, monkeypatch, answer):
    name = "datasets/simple_h36m"
    monkeypatch.setitem(ARCHIVES, name, ARCHIVES[name]._replace(url=f"{server.url}/a"))
    server.files["a"] = answer
    cfg = {"data": {"train": {"type": name, "root": str(tmp_path / "data")}}}
    with pytest.raises(ZooError, match=r"github\.com/YutingZhang/lmdis-rep and unpack") as error:
        fetch_missing_data(cfg, has_consent=True)
    assert "keypoint-zoo convert" not in str(error.value)
