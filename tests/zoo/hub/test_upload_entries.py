"""``push --all`` with the real client, in its default settings, against the loopback Hub."""

import json
from pathlib import Path

import pytest

import zoo
from tests.support.hub_packages import folder_content, published
from tests.support.hub_server import serve
from tests.support.hub_state import ALICE
from tests.support.hub_worker import Worker
from tests.support.packages import make_package, package_files
from zoo.package.writer import write_package

BUNDLED = {entry.name: entry.folder for entry in zoo.list() if entry.weights == "bundled"}
# Two that need no backbone; the second is made by fit, so it is not the pipeline of its config.
TRANSFERRED = ["fomm-puppets", "named-rodent-v2"]
FIRST, SECOND, THIRD = "imm-bbc", "imm-celeba", "imm-puppets"  # entries without weights


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with serve(tmp_path_factory.mktemp("server") / "hub") as hub:
        yield hub


@pytest.fixture
def hub(server):
    """The Hub, without repositories."""
    server.repos.clear()
    server.log.clear()
    yield server
    assert not any(fault["times"] for fault in server.faults)


@pytest.fixture(scope="module")
def client(server, tmp_path_factory):
    """A process without bundled weights, so that the tests' tiny packages are its whole zoo."""
    home = tmp_path_factory.mktemp("client")
    with Worker(server.url, home, HF_TOKEN=ALICE, KEYPOINT_ZOO_HOME=str(home)) as worker:
        worker("drop_bundled_weights")
        yield worker


@pytest.fixture
def folders(client):
    """Three installed packages, by name."""
    folders = {name: client.home / "weights" / name for name in (FIRST, SECOND, THIRD)}
    for name in folders:
        install(folders, name)
    return folders


def install(folders, name, **options):
    write_package(folders[name], package_files(name, **options), overwrite=True)


def run(client, *words):
    """Run ``push``; return its exit status and all that it wrote."""
    start = len(client.errors.read_text())
    code = client("zoo.cli.main", ["push", *map(str, words)])
    return code, client.errors.read_text()[start:]


def push_all(client, *words):
    """Run ``push --all alice --json``; return its exit status and its rows by name."""
    code, text = run(client, "--all", "alice", "--json", *words)
    return code, {row["name"]: row for row in json.loads(text[text.index("[\n") :])}


def statuses(rows):
    return [row["status"] for row in rows.values()]


@pytest.mark.exhaustive
def test_the_zoo_is_published_and_loads_by_name_from_an_empty_cache(hub, client, tmp_path):
    with Worker(hub.url, tmp_path / "owner", HF_TOKEN=ALICE) as owner:
        code, rows = push_all(owner, "--dry-run")
        assert (code, list(rows), hub.repos) == (0, list(BUNDLED), {})
        assert set(statuses(rows)) == {"would be published"}
        owner("drop_bundled_weights", keep=TRANSFERRED)
        code, rows = push_all(owner, "--public")
    assert (code, set(rows), set(statuses(rows))) == (0, set(TRANSFERRED), {"published"})
    assert hub.requests("xet-write-token")

    cache = tmp_path / "empty"
    for name in TRANSFERRED:
        uploaded, bundled = hub.content(f"alice/{name}"), folder_content(BUNDLED[name])
        changed = {file for file in uploaded | bundled if uploaded.get(file) != bundled.get(file)}
        assert changed == {"README.md", "manifest.json"}  # the card names its repository
        assert f'zoo.load("hf:alice/{name}")' in uploaded["README.md"].decode()
        assert client.fail("zoo.info", BUNDLED[name]).text.endswith("is bundled")
        loaded = client("load", name, namespace="alice", cache_dir=cache)
        assert loaded["origin"] == f"hf:alice/{name}@{rows[name]['commit'][:8]}"
        assert Path(loaded["root"]).is_relative_to(cache)
        assert folder_content(Path(loaded["root"])) == uploaded
        assert hub.requests(f"alice/{name}/xet-read-token")


@pytest.mark.slow
def test_an_interrupted_call_is_continued_and_nothing_is_sent_twice(hub, client, folders):
    hub.fault(f"POST .*/{SECOND}/commit/", status=500)  # its repository exists by then
    code, text = run(client, "--all", "alice", "--tag", "v1")
    assert code == 4
    assert f"error: Stopped at {SECOND}, entry 2 of 3: " in text
    assert hub.content(f"alice/{SECOND}") == {}

    code, rows = push_all(client, "--tag", "v1")
    assert (code, statuses(rows)) == (0, ["unchanged", "published", "published"])
    for name, folder in folders.items():
        assert hub.content(f"alice/{name}", "v1") == folder_content(folder)
        assert hub.repos[f"alice/{name}"].private

    hub.log.clear()
    code, text = run(client, "--all", "alice", "--tag", "v1")
    assert (code, text.splitlines()[-1], hub.requests("POST|PUT")) == (0, "3 unchanged", [])


@pytest.mark.slow
def test_other_weights_and_files_stay_until_they_are_replaced_by_name(hub, client, folders):
    published(hub, f"alice/{FIRST}", name=FIRST, value=7.0)
    hub.commit(f"alice/{SECOND}", {"README.md": b"Mine", "pytorch_model.bin": b"other weights"})
    published(hub, f"alice/{THIRD}", name=THIRD, pictures=("old.png",))  # the same weights
    before = [hub.content(f"alice/{name}") for name in (FIRST, SECOND)]
    assert statuses(push_all(client)[1]) == ["refused"] * 3  # they are public
    assert statuses(push_all(client, "--public", "--dry-run")[1])[:2] == ["refused"] * 2
    code, rows = push_all(client, "--public")
    assert (code, statuses(rows)) == (1, ["refused", "refused", "published"])
    assert [hub.content(f"alice/{name}") for name in (FIRST, SECOND)] == before
    assert hub.content(f"alice/{THIRD}") == folder_content(folders[THIRD])
    assert rows[FIRST]["reason"].startswith(f"alice/{FIRST} holds other weights")
    assert rows[FIRST]["reason"].endswith(f"zoo push {folders[FIRST]} alice/{FIRST} --public")

    assert (
        run(client, folders[FIRST], "--message", "Retrained", f"alice/{FIRST}", "--public")[0] == 0
    )
    assert statuses(push_all(client, "--public")[1]) == ["unchanged", "refused", "unchanged"]


@pytest.mark.slow
def test_weights_that_appear_while_the_repository_is_created_stay(hub, client, tmp_path):
    hub.fault("POST /api/repos/create", before=lambda: published(hub, "alice/race", value=7.0))
    package = make_package(tmp_path / "package")
    error = client.fail("zoo.push", package, "alice/race", private=False, replace=False)
    assert "holds other weights" in error.text
    assert hub.requests("POST .*/commit/") == []


@pytest.mark.slow
def test_unlicensed_weights_are_skipped_and_damaged_ones_refused(hub, client, folders):
    install(folders, FIRST, license="unknown")
    code, rows = push_all(client, "--dry-run")
    assert (code, rows[FIRST]["reason"]) == (0, "its licence is unknown")
    (folders[SECOND] / "model.safetensors").write_bytes(b"cut")
    code, rows = push_all(client)
    assert (code, statuses(rows)) == (1, ["skipped", "refused", "published"])
    assert "model.safetensors is damaged" in rows[SECOND]["reason"]
    assert list(hub.repos) == [f"alice/{THIRD}"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "code", "message"),
    [
        ([], 2, "give either DIR and OWNER/NAME, or --all OWNER"),
        (["folder"], 2, "give either"),
        (["folder", "--all", "alice"], 2, "give either"),
        (["--all", ""], 2, "needs a Hub user or organisation"),
        (["--all", "alice/zoo"], 2, "is not a Hub namespace"),
        (["--all", "alice", "--pr"], 2, "Leave out --branch and --pr"),
        (["--all", "alice", "--tag", "a b"], 3, "'a b'"),
        (["--all", "bob"], 5, "Stopped at"),
    ],
)
def test_wrong_arguments_publish_nothing(words, code, message, hub, client, folders):
    actual, text = run(client, *words)
    assert (actual, hub.repos) == (code, {})
    assert message in text
