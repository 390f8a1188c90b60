"""Processes that share torch's cache download a file of torchvision once."""

import hashlib
import io
import socket
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import pytest
import torch
from torchvision.models import AlexNet_Weights

from registry.errors import MissingWeightsError
from registry.io import downloads
from tests.support import processes
from tests.support.runs import ROOT, await_success, environment

pytestmark = pytest.mark.slow

LOAD = """
import sys
from pathlib import Path
from torchvision.models import AlexNet_Weights
from registry.io.downloads import torchvision_state_dict

AlexNet_Weights.DEFAULT.value.url = sys.argv[1]
Path(sys.argv[2]).touch()
assert torchvision_state_dict(AlexNet_Weights.DEFAULT, "AlexNet")["kernel"].tolist() == [0, 1, 2]
"""


@pytest.fixture
def cache(tmp_path, monkeypatch):
    monkeypatch.setenv("TORCH_HOME", str(tmp_path / "torch"))
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    return tmp_path / "torch/hub/checkpoints"


def test_three_processes_send_one_request(cache, tmp_path):
    buffer = io.BytesIO()
    torch.save({"kernel": torch.arange(3)}, buffer)
    name = f"net-{hashlib.sha256(buffer.getvalue()).hexdigest()[:8]}.pth"
    started = [tmp_path / f"started_{number}" for number in range(3)]
    requests = []

    class AnswerWhenAllAsk(BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append(self.path)
            while not all(file.exists() for file in started):
                time.sleep(0.01)
            time.sleep(0.3)
            self.send_response(200)
            self.end_headers()
            self.wfile.write(buffer.getvalue())

    with ThreadingHTTPServer(("127.0.0.1", 0), AnswerWhenAllAsk) as server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        words = [sys.executable, "-c", LOAD, f"http://127.0.0.1:{server.server_port}/{name}"]
        await_success(
            [processes.start([*words, file], env=environment(), cwd=ROOT) for file in started]
        )
        server.shutdown()
    assert requests == [f"/{name}"]
    assert [file.name for file in cache.iterdir()] == [name]


def test_a_stalled_download_removes_only_its_own_partial_file(cache, monkeypatch):
    cache.mkdir(parents=True)
    other = cache / "net-00000000.pth.0123abcd.partial"  # as torch names it in another program
    other.write_bytes(b"begun")
    monkeypatch.setattr(downloads, "STALL_SECONDS", 0.3)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}/net-00000000.pth"
        monkeypatch.setattr(AlexNet_Weights.DEFAULT.value, "url", url)
        with pytest.raises(MissingWeightsError, match=r"no response for 0\.3 seconds"):
            downloads.torchvision_state_dict(AlexNet_Weights.DEFAULT, "AlexNet")
    assert list(cache.iterdir()) == [other]
