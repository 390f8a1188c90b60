"""Missing weights and data stop a run before its first step, also behind a train.init origin."""

import hashlib
import http.server
import io
import socket
import threading
import time
from types import SimpleNamespace

import pytest
import timm
import torch
from torchvision import models

from components.data.sources.file_frames import FileFrames
from registry import ConfigError, load_config, train
from registry.build import build
from registry.io import downloads
from tests.support.runs import check_inputs
from tests.support.tiny import discovery
from tests.support.tiny.timm_backbone import timm_config
from zoo.cli import main


@pytest.fixture(autouse=True)
def empty_caches(tmp_path, monkeypatch):
    monkeypatch.setenv("TORCH_HOME", str(tmp_path / "torch"))
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path / "hub"))
    monkeypatch.setattr(downloads, "STALL_SECONDS", 0.3)


@pytest.fixture(params=["refusing", "hanging"])
def unreachable(request, monkeypatch):
    """Point all downloads at a loopback port that refuses connections, or never responds."""
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        if request.param == "hanging":
            server.listen()
        host = f"http://127.0.0.1:{server.getsockname()[1]}"
        for name in ("vgg16", "vgg19", "alexnet", "raft_small", "keypointrcnn_resnet50_fpn"):
            weights = models.get_model_weights(name)["DEFAULT"].value
            monkeypatch.setattr(weights, "url", f"{host}/{name}-00000000.pth")
        template = host + "/{repo_id}/resolve/{revision}/{filename}"
        monkeypatch.setattr("huggingface_hub.constants.HUGGINGFACE_CO_URL_TEMPLATE", template)
        yield host


def refusal(cfg, folder, resuming=False):
    with pytest.raises(ConfigError) as raised:
        check_inputs(cfg, folder / "runs" / "run", resuming=resuming)
    return str(raised.value)


@pytest.mark.slow
def test_a_paper_config_stops_before_its_origin_is_trained(unreachable, release, tmp_path):
    root = str(release("simple_h36m"))
    cfg = load_config(
        "keypointgan_h36m", {f"data.{split}.root": root for split in ("train", "prior", "test")}
    )
    for config in (cfg, *cfg["origins"].values()):  # a failing test must not train for days
        config["train"]["iterations"] = 1
    with pytest.raises(ConfigError) as raised:
        train(cfg, tmp_path / "runs" / "run")
    assert f"cannot download VGG19 weights from {unreachable}/" in str(raised.value)
    assert str(raised.value).endswith("--cfg-options losses.perceptual.weights=FILE")
    assert not (tmp_path / "runs" / "keypointgan_h36m_regressor").exists()
    assert not list(tmp_path.rglob("*.partial"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("section", "node", "key"),
    [
        ("losses", {"type": "losses/flow_agreement", "weights": "torchvision"}, "weights"),
        ("evaluate.metrics", {"type": "metrics/lpips"}, "trunk"),
        ("evaluate.metrics", {"type": "metrics/fvd", "weights": "absent.pt"}, "weights"),
        (
            "evaluate.metrics",
            {
                "type": "metrics/keypoint_distance",
                "detector": {"type": "bottlenecks/keypoint_rcnn"},
            },
            "detector.weights",
        ),
    ],
)
def test_each_network_names_the_option_for_its_file(section, node, key, unreachable, tmp_path):
    cfg = load_config("imm_puppets", {section: {"extra": node}})
    option = f"{section}.extra.{key}"
    assert refusal(cfg, tmp_path).endswith(f"--cfg-options {option}=FILE")
    assert "'mine.pth'" in refusal(load_config(cfg, {option: "mine.pth"}), tmp_path)


@pytest.mark.slow
def test_only_a_new_run_needs_the_weights_of_its_backbone(unreachable, tmp_path):
    cfg = timm_config({"model.encoder.encoder.weights": "timm"})
    assert refusal(cfg, tmp_path).endswith("--cfg-options model.encoder.encoder.weights=FILE")
    check_inputs(cfg, tmp_path / "run", resuming=True)


def test_the_weights_of_an_origin_have_an_option_of_their_own(unreachable, tmp_path):
    cfg = load_config("forecast_puppets")
    ((name, origin),) = cfg["origins"].items()
    origin["losses"]["extra"] = {"type": "losses/perceptual", "weights": "torchvision"}
    option = f"origins.{name}.losses.extra.weights"
    assert refusal(cfg, tmp_path).endswith(f"--cfg-options {option}=FILE")
    assert "'mine.pth'" in refusal(load_config(cfg, {option: "mine.pth"}), tmp_path)


def test_validation_data_are_checked_before_the_origin_is_trained(tmp_path):
    missing = {"type": "datasets/simple_h36m", "root": str(tmp_path / "absent")}
    message = refusal(load_config("keypointgan_puppets", {"data.val": missing}), tmp_path)
    assert message.startswith("data.val: datasets/simple_h36m: ")


@pytest.mark.slow
def test_nothing_is_written(tmp_path):
    backbone = {"type": "encoders/timm_features", "name": "resnet10t", "num_landmarks": 3}
    file = tmp_path / "resnet.pth"
    torch.save(timm.create_model("resnet10t").state_dict(), file)
    options = {"width": 2, "model.encoder": {**backbone, "weights": str(file)}}
    cfg = load_config("keypointgan_puppets", options)
    check_inputs(cfg, tmp_path / "runs" / "run", resuming=False)
    assert list(tmp_path.iterdir()) == [file]


@pytest.mark.slow
def test_a_slow_download_is_not_a_stalled_one(monkeypatch):
    monkeypatch.setattr(downloads, "STALL_SECONDS", 1.0)
    buffer = io.BytesIO()
    torch.save({"kernel": torch.arange(500_000.0)}, buffer)
    data = buffer.getvalue()

    class Slow(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.end_headers()
            for start in range(0, len(data), 2**17):  # 16 blocks in 1.6 seconds
                self.wfile.write(data[start : start + 2**17])
                time.sleep(0.1)

    with http.server.HTTPServer(("127.0.0.1", 0), Slow) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        name = f"net-{hashlib.sha256(data).hexdigest()[:8]}.pth"
        url = f"http://127.0.0.1:{server.server_port}/{name}"
        weights = SimpleNamespace(
            url=url, get_state_dict=lambda **kw: torch.hub.load_state_dict_from_url(url, **kw)
        )
        state = downloads.torchvision_state_dict(weights, "Net")
    assert torch.equal(state["kernel"], torch.arange(500_000.0))
    assert "kernel" in downloads.torchvision_state_dict(weights, "Net")  # from the cache
    with open(f"{torch.hub.get_dir()}/checkpoints/{name}", "wb") as cached:
        cached.write(data[:100])
    with pytest.raises(
        ConfigError, match=r"cannot read the cached Net weights .* Delete that file"
    ):
        downloads.torchvision_state_dict(weights, "Net")


def test_the_training_images_are_indexed_once_although_they_are_checked_first(
    tmp_path, monkeypatch
):
    index, calls = FileFrames._index_clips, []

    def record(*args, **kwargs):
        calls.append(args)
        return index(*args, **kwargs)

    monkeypatch.setattr(FileFrames, "_index_clips", record)
    weights = tmp_path / "backbone.pth"
    torch.save(build(discovery.BACKBONE).backbone.model.state_dict(), weights)
    changes = {
        "model.encoder.encoder.weights": str(weights),
        "train.iterations": 1,
        "data.fit": None,
    }
    options = discovery.options(discovery.write_photographs(tmp_path / "images", range(8)))
    train(load_config("discovery_frames", options | changes), tmp_path / "run")
    assert len(calls) == 1


@pytest.mark.usefixtures("offline")
def test_a_loss_without_its_weights_gets_no_random_ones(tmp_path, capsys):
    words = ["train", "imm_video", "--rehearse", "--work-dir", str(tmp_path / "run")]
    assert main(words) == 2
    said = capsys.readouterr().err
    assert (
        "`hf download timm/resnet18.a1_in1k config.json model.safetensors --revision 491b" in said
    )
    assert "--cfg-options losses.perceptual.weights=random" in said
