"""Packages that refer to a frozen backbone on the Hub: saving, loading, checking and describing."""

import hashlib
import json
import shutil
from pathlib import Path

import huggingface_hub as hf
import pytest
import safetensors.torch
import timm
import torch
from huggingface_hub import constants

import zoo
from registry.build import build_model
from registry.io import checkpoint
from tests.support.hub_endpoint import use_endpoint
from tests.support.hub_packages import folder_content
from tests.support.hub_server import serve, unreachable
from tests.support.hub_state import ALICE
from tests.support.zoo_packages import read_config, training_config, write_config
from zoo.cli.app import main
from zoo.errors import (
    FormatTooNewError,
    HubUnreachableError,
    IntegrityError,
    NotCachedError,
    UnknownEntryError,
)
from zoo.models.architecture import get_architecture
from zoo.models.metadata import nested_backbones
from zoo.package import schema

VIT, CONVNET = "test_vit", "test_efficientnet"  # timm's smallest; the latter has batch statistics
REPO, CONVNET_REPO = "alice/vit", "timm/test_efficientnet.r160_in1k"
PREFIX = "encoder.backbone.model."


def weights_file(name: str, seed: int = 0) -> bytes:
    torch.manual_seed(seed)
    state = timm.create_model(name).state_dict()
    for value in state.values():
        if value.is_floating_point():  # no tensor keeps the value that a fresh model has
            value.add_(0.01 * torch.rand_like(value))
    return safetensors.torch.save(state)


def config(weights: str = f"hf:{REPO}", **encoder) -> dict:
    node = dict(type="encoders/timm_features", num_landmarks=3, name=VIT, image_size=32)
    node |= dict(weights=weights, frozen=True, width=4) | encoder
    cfg = training_config()
    cfg["model"]["encoder"] = node
    return cfg


@pytest.fixture(scope="module")
def hub(tmp_path_factory):
    """A Hub with two backbones, and this process's client pointed at it with an empty cache."""
    folder = tmp_path_factory.mktemp("backbones")
    with serve(folder / "hub", xet=False) as hub, pytest.MonkeyPatch.context() as patch:
        use_endpoint(patch, hub.url)
        patch.setattr(constants, "HF_HUB_CACHE", str(folder / "cache"))
        patch.setattr(constants, "HF_HUB_OFFLINE", False)
        patch.setattr(constants, "HF_HUB_DISABLE_IMPLICIT_TOKEN", True)
        patch.setattr(constants, "HF_HUB_DISABLE_TELEMETRY", True)
        patch.setenv("NO_PROXY", "*")
        hf.close_session()
        hub.commit(REPO, {"model.safetensors": weights_file(VIT)})
        hub.commit(CONVNET_REPO, {"model.safetensors": weights_file(CONVNET), "config.json": b"{}"})
        yield hub
        hf.close_session()


@pytest.fixture(scope="module")
def model(hub):
    torch.manual_seed(1)
    return build_model(config()).eval()


@pytest.fixture(scope="module")
def package(model, tmp_path_factory):
    return save(model, tmp_path_factory.mktemp("package"), cfg=config())


@pytest.fixture
def cache(package, hub, tmp_path, monkeypatch):
    """The empty cache of another machine."""
    monkeypatch.setattr(constants, "HF_HUB_CACHE", str(tmp_path / "cache"))
    hub.log.clear()
    return tmp_path / "cache"


def save(model, folder: Path, **options) -> Path:
    return zoo.save(model, folder / "tiny", name="tiny", license="mit", **options)


def stored(folder: Path) -> dict[str, torch.Tensor]:
    return safetensors.torch.load_file(folder / "model.safetensors")


def assert_same_weights(loaded, model) -> None:
    torch.testing.assert_close(loaded.state_dict(), model.state_dict(), rtol=0, atol=0)


def altered(package: Path, folder: Path, **changes) -> Path:
    described = read_config(shutil.copytree(package, folder / "altered"))
    described["backbones"][0] |= changes
    return write_config(folder / "altered", described)


@pytest.mark.slow
def test_a_frozen_backbone_is_referred_to(hub, model, package):
    data = hub.content(REPO)["model.safetensors"]
    backbone = dict(model.encoder.backbone.model.named_parameters())
    del backbone["pos_embed"]  # resampled to the image size, so the package holds it
    assert read_config(package)["backbones"] == [
        {
            "part": "encoder",
            "prefix": PREFIX,
            "parameters": sum(value.numel() for value in backbone.values()),
            "repo_id": REPO,
            "revision": hub.repos[REPO].refs["main"],
            "filename": "model.safetensors",
            "size": len(data),
            "sha256": hashlib.sha256(data).hexdigest(),
        }
    ]
    assert [key for key in stored(package) if key.startswith(PREFIX)] == [f"{PREFIX}pos_embed"]
    assert zoo.info(package).parameters == sum(value.numel() for value in model.parameters())


def test_a_reader_of_format_1_says_to_upgrade(package):
    with pytest.raises(FormatTooNewError, match=r"has format 2; .* newer checkout"):
        schema.check_version(read_config(package), "config.json", latest=1)


@pytest.mark.slow
def test_loading_announces_one_download_and_then_needs_no_hub(hub, model, package, cache, caplog):
    assert_same_weights(zoo.load(package), model)
    commit, size = hub.repos[REPO].refs["main"], len(hub.content(REPO)["model.safetensors"])
    announced = [
        f"'tiny' needs the backbone {REPO}@{commit[:8]}/model.safetensors ({size / 1e6:.1f} MB); "
        "downloading it once."
    ]
    assert [r.message for r in caplog.records if r.name == "keypoint_zoo"] == announced
    hub.log.clear()
    caplog.clear()
    for offline in (False, True):
        assert_same_weights(zoo.load(package, offline=offline), model)
    assert (hub.requests(), caplog.messages) == ([], [])


def test_without_cache_and_hub_loading_fails_clearly(hub, package, cache, monkeypatch):
    needs = rf"'tiny' needs the backbone {REPO}@\w{{8}}/model.safetensors \(\d\.\d MB\), which "
    with pytest.raises(NotCachedError, match=needs + "is not in the cache .*embed_backbone=True"):
        zoo.load(package, offline=True)
    assert zoo.info(package).backbones  # describing needs no backbone
    assert hub.requests() == []
    with unreachable() as url:
        use_endpoint(monkeypatch, url)
        with pytest.raises(HubUnreachableError, match=needs + "cannot be downloaded"):
            zoo.load(package)


def test_a_private_backbone_needs_the_token(hub, model, package, cache, monkeypatch):
    monkeypatch.setattr(hub.repos[REPO], "private", True)
    with pytest.raises(UnknownEntryError, match=r"needs the backbone .* or it is private"):
        zoo.load(package)
    assert_same_weights(zoo.load(package, token=ALICE), model)


def test_another_sha256_is_refused(package, cache, tmp_path):
    folder = altered(package, tmp_path, sha256="0" * 64)
    with pytest.raises(IntegrityError, match=r"downloaded file .* instead of 00000000"):
        zoo.load(folder)
    report = zoo.verify(folder, offline=True)
    assert not report.ok
    assert "instead of 00000000" in report.problems[0]


def test_an_understated_size_is_refused_before_the_download(hub, package, cache, tmp_path):
    with pytest.raises(IntegrityError, match=r"instead of 1000\. Nothing was fetched"):
        zoo.load(altered(package, tmp_path, size=1000, parameters=1))
    assert hub.requests("GET") == []


def test_a_damaged_cache_is_found_at_every_load_and_repaired(model, package, cache):
    zoo.pull(package)
    (file,) = cache.glob("*/snapshots/*/model.safetensors")
    data = file.read_bytes()
    file.chmod(0o644)
    file.write_bytes(data[:-1] + bytes([data[-1] ^ 1]))
    with pytest.raises(IntegrityError, match="damaged or another file: its sha256"):
        zoo.load(package, offline=True)
    assert_same_weights(zoo.load(package), model)


def test_a_file_without_weights_is_refused(hub, package, cache, tmp_path):
    data = b"not a safetensors file"
    reference = dict(repo_id="bob/text", size=len(data), sha256=hashlib.sha256(data).hexdigest())
    reference |= dict(revision=hub.commit("bob/text", {"model.safetensors": data}), parameters=1)
    with pytest.raises(IntegrityError, match="does not hold the weights of a backbone"):
        zoo.load(altered(package, tmp_path, **reference))


@pytest.mark.parametrize(
    ("key", "value"),
    [
        *(("repo_id", "alice/../vit"), ("revision", "main"), ("sha256", "abc")),
        *(("filename", "../model.safetensors"), ("filename", "pytorch_model.bin")),
        *(("size", -1), ("size", "1"), ("parameters", 1 << 40), ("prefix", ""), ("part", "a\n")),
        ("url", "anything"),
    ],
)
def test_an_invalid_reference_is_refused_without_a_request(
    key, value, hub, package, cache, tmp_path
):
    with pytest.raises(IntegrityError, match=rf"backbones\[0\].*{key}"):
        zoo.load(altered(package, tmp_path, **{key: value}))
    assert hub.requests() == []


@pytest.mark.parametrize("changes", [{"format_version": 1}, {"backbones": []}])
def test_references_and_format_2_go_together(changes, package, tmp_path):
    folder = write_config(shutil.copytree(package, tmp_path / "a"), read_config(package) | changes)
    with pytest.raises(IntegrityError, match="format 2 must have them, and no other"):
        zoo.info(folder)


@pytest.mark.slow
def test_an_embedded_backbone_needs_no_hub(hub, model, package, cache, tmp_path):
    loaded = zoo.load(package, cache_dir=tmp_path / "elsewhere")
    again = save(loaded, tmp_path / "again")
    assert read_config(again)["backbones"] == read_config(package)["backbones"]
    embedded = save(loaded, tmp_path, embed_backbone=True)
    assert read_config(embedded)["format_version"] == 1
    assert "backbones" not in read_config(embedded)
    assert stored(embedded).keys() == model.state_dict().keys()
    assert not list(cache.glob("models--*"))
    assert_same_weights(zoo.load(embedded, offline=True), model)


@pytest.mark.slow
def test_saving_downloads_nothing_and_says_why_it_embeds(hub, model, cache, tmp_path, caplog):
    assert stored(save(model, tmp_path, cfg=config())).keys() == model.state_dict().keys()
    (message,) = caplog.messages
    assert f"embeds the backbone of 'encoder': {REPO} is not in the Hub cache" in message
    assert hub.requests() == []


@pytest.mark.slow
def test_a_fine_tuned_backbone_is_embedded(hub, tmp_path, caplog):
    cfg = config(frozen=False)
    model = build_model(cfg).eval()
    with torch.no_grad():
        for value in model.encoder.backbone.model.blocks.parameters():  # the patches' layer stays
            value.add_(1e-3)
    assert stored(save(model, tmp_path, cfg=cfg)).keys() == model.state_dict().keys()
    assert "embeds" not in caplog.text


@pytest.mark.slow
def test_publishing_a_run_with_the_weights_of_timm(hub, tmp_path, capsys):
    cfg = config("timm", name=CONVNET, image_size=None)
    cfg = {**cfg, "train": {**cfg["train"], "iterations": 1}, "evaluate": {}}
    model = build_model(cfg)
    weights = {f"pipeline.{key}": value for key, value in model.state_dict().items()}
    checkpoint.save({"iteration": 1, "model": weights}, tmp_path / "last.pth")
    (tmp_path / "config.json").write_text(json.dumps(cfg))
    publish = ["publish", str(tmp_path), "--license", "mit", "--name", "tiny", "--half"]
    folder = tmp_path / "package"

    assert main(publish) == 0
    assert f"loading downloads {CONVNET_REPO}@" in capsys.readouterr().out
    assert not [key for key in stored(folder) if key.startswith(PREFIX)]
    loaded = zoo.load(folder)
    assert_same_weights(loaded.encoder.backbone, model.encoder.backbone)  # not rounded
    assert torch.equal(loaded.encoder.head[0].weight, model.encoder.head[0].weight.half().float())

    size = f"{len(hub.content(CONVNET_REPO)['model.safetensors']) / 1e6:.1f} MB"
    assert f"`{CONVNET_REPO}` ({size}, licence: apache-2.0)" in (folder / "README.md").read_text()
    assert main(["info", str(folder)]) == 0
    printed = capsys.readouterr().out
    assert f"{size} downloaded once, licence apache-2.0" in printed
    assert f"{sum(value.numel() for value in model.parameters()):,}, of which" in printed

    assert main([*publish, "--embed-backbone"]) == 0
    assert stored(folder)[f"{PREFIX}conv_stem.weight"].dtype == torch.float16


def test_pull_makes_a_published_package_work_offline(hub, model, package, cache):
    hub.commit("alice/tiny", folder_content(package))
    pulled = zoo.pull("hf:alice/tiny")
    assert list(pulled.backbones.values()) == [len(hub.content(REPO)["model.safetensors"])]
    hub.log.clear()
    assert_same_weights(zoo.load("hf:alice/tiny", offline=True), model)
    report = zoo.verify("hf:alice/tiny", deep=True, offline=True)
    assert (report.ok, report.checked) == (True, len(folder_content(package)) + 1)
    assert hub.requests() == []


@pytest.mark.slow
def test_a_regression_refers_to_the_backbone_of_its_model(package, cache, tmp_path):
    inner, architecture = zoo.load(package), get_architecture(config())
    cfg = {
        "pretrained_backbones": nested_backbones("image_pipeline", inner.package, {}),
        "model": {
            "type": "pipelines/regression",
            "image_pipeline": {"type": architecture["type"], **architecture["args"]},
            "num_landmarks": 3,
            "num_keypoints": 2,
        },
        "data": {"train": config()["data"]["train"]},
    }
    outer = build_model(cfg, to_fill=True).eval()
    outer.image_pipeline.load_state_dict(inner.state_dict())
    folder = save(outer, tmp_path, cfg=cfg)
    assert [row["prefix"] for row in read_config(folder)["backbones"]] == [
        f"image_pipeline.{PREFIX}"
    ]
    assert_same_weights(zoo.load(folder, offline=True), outer)


@pytest.mark.slow
@pytest.mark.parametrize("part", ["pipeline", "encoder.backbone"])
def test_a_backbone_that_comes_from_another_run_is_referred_to(part, model, package, tmp_path):
    cfg = config("random")
    cfg |= {"origins": {"first": config()}, "train": {"init": {part: f"first:{part}"}}}
    (row,) = read_config(save(model, tmp_path, cfg=cfg))["backbones"]
    assert (row["prefix"], row["sha256"]) == (
        PREFIX,
        read_config(package)["backbones"][0]["sha256"],
    )


@pytest.mark.slow
def test_a_part_that_the_package_lacks_is_not_referred_to(model, tmp_path):
    cfg = config("random") | {"pretrained_backbones": [{"part": "teacher", "hub_id": REPO}]}
    trained = build_model(cfg).eval()
    trained.teacher = model.encoder
    assert "backbones" not in read_config(save(trained, tmp_path, cfg=cfg))


def test_info_lists_a_backbone_once_if_two_parts_share_it(capsys):
    assert main(["info", "keypointgan-faces"]) == 0
    assert capsys.readouterr().out.count("facebook/dinov2-small@") == 1
