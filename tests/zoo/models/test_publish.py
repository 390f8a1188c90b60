"""Publishing from Python: what a saved model keeps, and what reaches the loopback Hub."""

import json
import shutil
from pathlib import Path

import pytest
import torch
from huggingface_hub import snapshot_download

import zoo
from tests.support.hub_endpoint import serve_to_alice
from tests.support.paths import ROOT
from tests.zoo.models.test_package_run import finished as finished
from zoo.cli import main
from zoo.errors import IntegrityError, UnknownEntryError
from zoo.models.publishing.model_card.card import render_usage

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore:Use 'content=:DeprecationWarning"),  # of the Hub's client
]

[ENTRY] = zoo.list("named-rodent-v2")


class Result:
    """A path that is neither a string nor a Path."""

    def __init__(self, path):
        self.path = str(path)

    def __fspath__(self):
        return self.path


def push_loaded(path, repo_id, **options):
    return zoo.load(Result(path)).push_to_hub(repo_id, **options)


def read(folder):
    """Return the training record, the scores and the card of a package."""
    training = json.loads((folder / "config.json").read_bytes())["training"]
    scores = json.loads((folder / "evaluation.json").read_bytes())["results"]
    return training, scores, (folder / "README.md").read_text("utf-8")


@pytest.fixture(scope="module")
def hub(tmp_path_factory):
    with serve_to_alice(tmp_path_factory.mktemp("server")) as server:
        yield server


@pytest.mark.parametrize(("push", "name"), [(push_loaded, "My_Model"), (zoo.push, "run")])
def test_python_publishes_what_the_command_does(hub, finished, tmp_path, push, name):
    words = [str(finished), f"alice/{name}", "--license", "mit", "--out", str(tmp_path / "out")]
    assert main(["publish", *words, "--dry-run"]) == 0
    result = push(finished, name, license="mit", private=False)
    assert (result.repo_id, result.visibility) == (f"alice/{name}", "public")
    snapshot = Path(snapshot_download(f"alice/{name}"))
    assert read(snapshot) == read(tmp_path / "out")
    assert (snapshot / "assets/preview.png").is_file()
    torch.testing.assert_close(zoo.load(snapshot).state_dict(), zoo.load(finished).state_dict())


def test_a_licence_is_inherited_but_never_guessed(hub, finished):
    [bundled] = zoo.list("factorized-puppets")
    for source, license in ((finished, "unknown"), (bundled.folder, "apache-2.0")):
        assert push_loaded(source, f"alice/{license}").visibility == "private"
        snapshot = snapshot_download(f"alice/{license}")
        assert zoo.info(snapshot).entry.license == license


def test_a_card_loads_the_repository_that_it_is_pushed_to(hub, finished, tmp_path):
    folder = zoo.save(zoo.load(finished), tmp_path / "package", name="mine", license="mit")
    for repo_id, former in (("alice/first", "dir:."), ("alice/mirror", "alice/first")):
        assert zoo.push(folder, repo_id).changed
        assert not zoo.push(folder, repo_id).changed
        folder = Path(snapshot_download(repo_id))
        card = read(folder)[2]
        assert f'zoo.load("hf:{repo_id}")\n' in card
        assert former not in card
        assert zoo.verify(folder).ok
    with pytest.raises(TypeError, match="takes no license"):
        zoo.push(folder, "alice/x", license="mit")


def test_the_card_of_a_bundled_model_loads_its_copy(hub):
    zoo.push(f"dir:{ENTRY.folder}", "alice/copy")
    card = read(Path(snapshot_download("alice/copy")))[2]
    assert 'zoo.load("hf:alice/copy")' in card
    assert f'("{ENTRY.name}"' not in card
    with pytest.raises(UnknownEntryError, match="there is no folder"):
        zoo.push("typo", "alice/x", license="mit")


def test_a_card_says_that_a_model_of_crops_finds_its_subject():
    config = json.loads((ENTRY.folder / "config.json").read_bytes())
    assert "crops by itself" not in render_usage(config, "mine")
    config["architecture"]["args"]["instance_detector"], config["usual"]["room"] = None, 2.4
    assert "crops by itself" in render_usage(config, "mine")
    config["preprocess"]["finder"] = {"type": "detectors/tracked"}
    assert "downloads DETR and SAM 2" in render_usage(config, "mine")


def test_the_card_of_a_snapshot_may_not_be_any_other_file(tmp_path):
    folder = shutil.copytree(ENTRY.folder, tmp_path / "models--a--b/snapshots/0")
    (folder / "README.md").rename(tmp_path / "diary")
    (folder / "README.md").symlink_to(tmp_path / "diary")
    with pytest.raises(IntegrityError, match="is a link"):
        zoo.info(folder)


def test_a_saved_model_keeps_what_is_still_true_of_it(tmp_path):
    original_training, original_scores, _ = read(ENTRY.folder)

    def save(model, name, **options):
        training, scores, card = read(
            zoo.save(model, tmp_path / name, name=name, license="mit", **options)
        )
        assert "Tracktor" in card.partition("## Licence")[2]
        return training.get("steps"), scores

    steps = original_training["steps"]
    assert save(zoo.load(ENTRY.name), "same") == (steps, original_scores)
    model = zoo.load(tmp_path / "same")
    assert save(model, "rounded", dtype=torch.bfloat16) == (steps, [])
    next(model.parameters()).data += 0.01
    assert save(model, "tuned") == (None, [])
    assert read(tmp_path / "tuned")[0]["base"] == "same"


def test_a_model_in_half_precision_is_saved_as_it_is(tmp_path):
    model = zoo.load("fomm-puppets", dtype=torch.bfloat16)
    folder = zoo.save(model, tmp_path / "package", name="mine", license="mit")
    loaded = zoo.load(Result(folder)).state_dict()
    torch.testing.assert_close(loaded, model.float().state_dict(), atol=0, rtol=0)


def test_a_model_outlives_its_run(finished, tmp_path, capsys):
    model = zoo.load(shutil.copytree(finished, tmp_path / "run"))
    shutil.rmtree(tmp_path / "run")
    assert read(zoo.save(model, tmp_path / "package", name="mine", license="mit"))[1] == []
    assert "will lack the history" in capsys.readouterr().err


def test_the_version_is_that_of_the_distribution():
    assert f'\nversion = "{zoo.__version__}"' in (ROOT / "pyproject.toml").read_text("utf-8")
