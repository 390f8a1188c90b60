"""Packages after git, or the Hub's editor, has handled them."""

import shutil
import subprocess

import pytest
from huggingface_hub import ModelCard

import zoo
from tests.support.hub_client import use_hub
from tests.support.hub_packages import folder_content
from tests.support.hub_server import serve
from tests.support.packages import make_package
from tests.support.paths import ROOT
from zoo.cli import main
from zoo.errors import IntegrityError
from zoo.package.reader import open_package


def clone_as_on_windows(folder):
    if not shutil.which("git"):
        pytest.skip("needs git")
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org"]
    for line in ("init", "add .", "commit -m all", "clone -c core.autocrlf=true . ../clone"):
        subprocess.run([*git, *line.split()], cwd=folder, check=True, capture_output=True)
    return folder.parent / "clone"


@pytest.mark.parametrize("project", ["library", "plugin"])
def test_a_clone_with_autocrlf_has_the_same_package(project, tmp_path):
    folder = tmp_path / project
    if project == "plugin":
        assert main(["new-plugin", "acme", "--out", str(folder)]) == 0
    package = make_package(folder / "bundled/demo")
    if project == "library":
        shutil.copy(ROOT / ".gitattributes", folder)
    assert folder_content(clone_as_on_windows(folder) / "bundled/demo") == folder_content(package)


def test_changed_line_endings_are_named(tmp_path):
    make_package(tmp_path / "project/demo")
    with pytest.raises(IntegrityError, match=r"core\.autocrlf=false"):
        open_package(clone_as_on_windows(tmp_path / "project") / "demo")


@pytest.mark.slow
def test_an_edited_card_is_reported_and_rewritten_with_its_terms(tmp_path, monkeypatch, capsys):
    files = folder_content(ROOT / "zoo/bundled/factorized-puppets")
    files["README.md"] = files["README.md"].replace(b"---\n", b"---\nextra_gated_prompt: Ask.\n", 1)
    with serve(tmp_path / "hub", xet=False) as hub:
        use_hub(monkeypatch, hub.url, tmp_path / "cache")
        monkeypatch.setattr("huggingface_hub.hf_api.api.endpoint", hub.url)
        hub.commit("alice/puppets", files)
        assert zoo.load("hf:alice/puppets").entry.name == "factorized-puppets"
        assert main(["verify", "hf:alice/puppets"]) == 0
        assert "note: README.md was edited" in capsys.readouterr().out
        copy = zoo.pull("hf:alice/puppets", dest=tmp_path / "copy").path
    assert main(["card", str(copy), "--write"]) == 0
    assert ModelCard.load(copy / "README.md").data["extra_gated_prompt"] == "Ask."
    zoo.save(zoo.load(copy), copy, name="puppets", license="mit", overwrite=True)
    fields = ModelCard.load(copy / "README.md").data
    assert (fields["extra_gated_prompt"], fields["license"]) == ("Ask.", "mit")


@pytest.mark.slow
def test_a_card_is_written_in_a_clone_and_no_other_file_changes(tmp_path):
    folder = shutil.copytree(ROOT / "zoo/bundled/factorized-puppets", tmp_path / "puppets")
    (folder / ".gitattributes").write_text("* -text\n")
    clone = clone_as_on_windows(folder)
    card = clone / "README.md"
    card.write_bytes(card.read_bytes().replace(b"<!-- notes -->\n", b"<!-- notes -->\nMine.\n", 1))
    assert main(["card", str(clone), "--write"]) == 0
    assert "Mine." in card.read_text("utf-8")
    status = subprocess.check_output(["git", "status", "--porcelain"], cwd=clone, text=True)
    assert status.splitlines() == [" M README.md", " M manifest.json"]
    (clone / ".gitattributes").unlink()  # without it, the card must match the manifest
    assert open_package(clone).config["name"] == "factorized-puppets"
