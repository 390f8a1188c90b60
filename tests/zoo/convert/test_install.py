"""The authors' checkpoints in one step, from a local server, for narrow versions of the entries."""

import hashlib
import io
import zipfile
from pathlib import Path

import pytest
import torch

import zoo
from tests.support.file_server import serve_files
from tests.support.hub_client import use_hub
from tests.support.hub_server import serve
from tests.support.official import checkpoints
from tests.support.official.fomm import states
from tests.support.official.golden_file import GOLDEN, Golden
from zoo.catalog import index
from zoo.cli import main
from zoo.errors import NoWeightsError
from zoo.evaluation.evaluate import score
from zoo.models import installed

pytestmark = pytest.mark.slow

VOX = "vox-cpk.pth.tar"


@pytest.fixture(autouse=True)
def server(tmp_path, monkeypatch):
    """The server that has every direct address of the index."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KEYPOINT_ZOO_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_OFFLINE", False)
    with serve_files() as server:
        for entry in index.all_entries().values():
            if url := entry.checkpoint.get("url"):
                monkeypatch.setitem(entry.checkpoint, "url", f"{server.url}/{Path(url).name}")
        yield server


@pytest.fixture(autouse=True)
def narrow(tmp_path, monkeypatch):
    """Return a function that gives an entry the model of a golden file, or other fields."""

    def change(name, **fields):
        entry = index.find_entry(name)
        if not fields:
            _, model, size, *_ = checkpoints.CASES[entry.converter]
            (tmp_path / name).mkdir()
            fields = {"config": checkpoints.write_config(tmp_path / name, model, size)}
        monkeypatch.setitem(index._builtin_index().entries, name, entry._replace(**fields))

    change("fomm-vox")
    return change


def saved(content, legacy=True):
    file = io.BytesIO()
    torch.save(content, file, _use_new_zipfile_serialization=not legacy)
    return file.getvalue()


@pytest.fixture(scope="module")
def networks():
    return states(Golden(checkpoints.NAME))


def test_pull_installs_them_with_the_authors_settings(server, networks, monkeypatch, capsys):
    server.files[VOX] = saved(networks)
    with pytest.raises(NoWeightsError, match="keypoint-zoo pull fomm-vox"):
        zoo.load("fomm-vox")
    assert main(["pull", "fomm-vox", "--offline"]) == 3
    assert server.requests == []

    digest = hashlib.sha256(server.files[VOX]).hexdigest()
    monkeypatch.setitem(index.find_entry("fomm-vox").checkpoint, "sha256", digest)
    assert main(["pull", "fomm-vox", "--dest", "copy"]) == 0
    said = capsys.readouterr().err
    assert "Siarohin" in said
    assert "No licence is known" in said
    model = zoo.load("fomm-vox")
    assert (model.motion.align_corners, model.decoder.align_corners) == (True, True)
    assert model.decoder.last.weight.equal(networks["generator"]["final.weight"])
    assert zoo.verify("copy").ok
    assert score("fomm-vox", protocols=["fomm_puppets:l1"])[0]["value"] > 0

    server.requests.clear()
    assert main(["pull", "fomm-vox"]) == 0
    assert server.requests == []


class MakesAFile:
    def __reduce__(self):
        return open, ("ran", "w")


@pytest.mark.promise("A failed download installs nothing")
def test_a_bad_answer_gives_one_error(server, networks, monkeypatch, capsys):
    def check(answer, expected):
        server.files[VOX] = answer
        assert main(["pull", "fomm-vox"]) == 4
        [line] = [each for each in capsys.readouterr().err.splitlines() if "error:" in each]
        assert expected in line
        assert f"{server.url}/{VOX}" in line
        assert "Nothing was installed" in line
        assert installed.names() == []

    old = saved(networks)
    new = saved(networks, legacy=False)
    weights = networks["generator"]["final.weight"].numpy().tobytes()
    check(None, "answers 404")
    check(b"", "is empty")
    check(b"\n<!DOCTYPE html><title>Quota exceeded</title>", "a web page")
    check(b"Too many requests", "not a checkpoint")
    check((old[:5000], len(old)), "cut after 5,000 of")
    check((old[:-10], None), "cut off")
    check((new[:-100], None), "cut or damaged")
    check(new.replace(weights, bytes(len(weights))), "cut or damaged")
    for legacy in (True, False):
        check(saved({**networks, "epoch": MakesAFile()}, legacy), "code in a file is not run")
    assert not Path("ran").exists()
    monkeypatch.setitem(index.find_entry("fomm-vox").checkpoint, "sha256", "0" * 64)
    check(old, "its sha256 is")


def test_a_checkpoint_is_taken_from_the_authors_archive(server, narrow):
    narrow("imm-celeba")
    with zipfile.ZipFile("all.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        for file in GOLDEN.glob("imm_tensorflow.ckpt.*"):
            archive.write(file, f"checkpoints/celeba-10pts/model.ckpt{file.suffix}")
            archive.writestr(f"checkpoints/aflw-10pts-finetune/model.ckpt{file.suffix}", "other")
    server.files["checkpoints.zip"] = Path("all.zip").read_bytes()
    assert main(["pull", "imm-celeba"]) == 0
    checkpoints.check_imm(Golden("imm_tensorflow"), zoo.load("imm-celeba").infer)
    assert main(["pull", "imm-celeba-30"]) == 4


def test_a_recent_run_of_the_official_code_keeps_torchs_default(server, networks):
    server.files["99.pth.tar"] = saved(networks, legacy=False)
    url = f"{server.url}/99.pth.tar"
    assert main(["convert", "fomm", f"{url}?token=secret", "--install", "fomm-vox"]) == 0
    model = zoo.load("fomm-vox")
    checkpoints.check_fomm(Golden(checkpoints.NAME), model.infer)
    assert model.entry.origin == f"checkpoint {url}"


def test_convert_takes_files_of_the_hub(narrow, tmp_path, monkeypatch):
    narrow("imm-celeba")
    parts = GOLDEN.glob("imm_tensorflow.ckpt.*")
    with serve(tmp_path / "hub", xet=False) as hub:
        use_hub(monkeypatch, hub.url, tmp_path / "cache")
        hub.commit("alice/mirror", {f"imm/a{file.suffix}": file.read_bytes() for file in parts})
        for ending, status in {"": 2, "/missing": 4, "/imm/a.index@main": 0}.items():
            words = ["convert", "imm", f"hf:alice/mirror{ending}", "--install", "imm-celeba"]
            assert main(words) == status
    checkpoints.check_imm(Golden("imm_tensorflow"), zoo.load("imm-celeba").infer)


def test_autolink_gets_the_settings_in_its_file(narrow):
    golden = Golden("autolink_forward")
    model = checkpoints.CASES["autolink"][1]
    options = {"width": model["encoder"]["width"], "model.rasterizer.thickness": 0.3}
    narrow("autolink-taichi", options=options)
    stated = {"n_parts": 7, "thick": model["rasterizer"]["thickness"], "sklr": 512}
    torch.save({"state_dict": golden.weights("model"), "hyper_parameters": stated}, "model.ckpt")
    assert main(["convert", "autolink", "model.ckpt", "--install", "autolink-taichi"]) == 0
    checkpoints.check_autolink(golden, zoo.load("autolink-taichi").infer)
