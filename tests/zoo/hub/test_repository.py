"""Downloads and uploads with the real client against a small Hub: transfers, refusals, messages."""

import contextlib
import functools
import os
import re
import time
from pathlib import Path

import pytest
from huggingface_hub import ModelCard

from tests.support.hub_packages import folder_content, published, weight
from tests.support.hub_server import serve, unreachable
from tests.support.hub_state import ALICE, BOB
from tests.support.hub_worker import Failed, Worker
from tests.support.packages import make_package, package_files
from zoo.package.reader import open_package

PULL, PUSH = "zoo.models.pull.pull", "zoo.hub.upload.push"
NEVER = "0" * 40


# Tests use the client's defaults, hence Xet, unless they are marked with one of these.
both_transfers = pytest.mark.parametrize("transfer", ["xet", "lfs"])
without_xet = pytest.mark.parametrize("transfer", ["lfs"])


@pytest.fixture
def transfer():
    return "xet"


@pytest.fixture(scope="module")
def setups(tmp_path_factory):
    """A Hub and its client for each way to transfer large files."""
    with contextlib.ExitStack() as stack:
        pairs = {}
        for name in ("xet", "lfs"):
            folder = tmp_path_factory.mktemp(name)
            hub = stack.enter_context(serve(folder / "hub"))
            client = stack.enter_context(Worker(hub.url, folder / "home", xet=name == "xet"))
            pairs[name] = hub, client
        yield pairs
        assert not any(client("state")["torch"] for _, client in pairs.values())


@pytest.fixture
def hub(setups, transfer):
    return setups[transfer][0]


@pytest.fixture
def client(setups, transfer):
    return setups[transfer][1]


@pytest.fixture(autouse=True)
def no_fault_stays(hub):
    yield
    unused = [fault for fault in hub.faults if fault["times"]]
    leaks = [path for _, path, _, host, token in hub.log if token and host.startswith("localhost")]
    hub.faults.clear()
    hub.log.clear()
    assert (unused, leaks) == ([], [])  # the token went to the Hub and nowhere else


@pytest.mark.slow
@both_transfers
def test_round_trip(hub, client, transfer, tmp_path):
    """Dry run, create, push, tag, pull by every kind of name; no secret in a text."""
    old = make_package(tmp_path / "old", value=1.0, pictures=("a.png",))
    new = make_package(tmp_path / "new", value=2.0)
    plan = client("announced_push", old, "alice/trip", tag="v1", token=ALICE, dry_run=True)
    assert hub.requests("POST|PUT") == []
    sizes = {path: len(data) for path, data in folder_content(old).items()}
    assert plan["files"] == sizes
    assert (plan["commit"], plan["changed"], plan["visibility"]) == ("", True, "private")
    assert plan["announced"] == [
        f"New private repository {hub.url}/alice/trip, branch main: 7 files, 0.0 MB; tag v1"
    ]

    first = client("announced_push", old, "alice/trip", tag="v1", token=ALICE)
    assert first["announced"] == plan["announced"]
    assert first["files"] == sizes
    assert first["url"] == f"{hub.url}/alice/trip/commit/{first['commit']}"
    assert len(hub.requests("POST .*/commit/")) == 1
    assert hub.content("alice/trip") == hub.content("alice/trip", "v1") == folder_content(old)
    assert hub.repos["alice/trip"].private

    second = client(PUSH, new, "alice/trip", token=ALICE, branch="next", message="Better")
    assert second["deleted"] == ["assets/a.png"]
    assert "README.md" not in second["files"]  # it is the same
    assert hub.content("alice/trip", "next") == folder_content(new)
    assert hub.content("alice/trip") == folder_content(old)
    assert len(hub.requests("POST .*/commit/")) == 2

    wanted = [None, "main", "v1", first["commit"][:7], first["commit"], second["commit"], "next"]
    pulled = [client(PULL, "hf:alice/trip", revision=name, token=ALICE) for name in wanted]
    assert [weight(one["path"]) for one in pulled] == [1.0] * 5 + [2.0] * 2
    assert {one["commit"] for one in pulled[:5]} == {first["commit"]}
    assert len({one["digest"] for one in pulled}) == 2
    assert folder_content(Path(pulled[0]["path"])) == folder_content(old)

    asked = len(hub.log)
    assert client("fetch", "alice/trip", revision=first["commit"])[1] == first["commit"]
    assert len(hub.log) == asked  # a commit in the cache needs no request

    for direction in ("xet-write-token", "xet-read-token"):
        assert bool(hub.requests(direction)) == (transfer == "xet")
    assert bool(hub.requests("/_lfs/")) == (transfer == "lfs")
    assert client.errors.read_text() == ""  # no bars: this is no terminal


@pytest.mark.slow
def test_pushing_again_changes_nothing_and_sets_the_missing_tag(hub, client, tmp_path):
    folder = make_package(tmp_path / "package")
    hub.fault("POST .*/tag/", status=503)
    error = client.fail(PUSH, folder, "alice/again", tag="v1", token=ALICE, private=False)
    commit = hub.repos["alice/again"].refs["main"]
    assert error.kind == "HubUnreachableError"
    assert error.text == (
        f"alice/again is published as {commit[:8]}, but without the tag 'v1': {hub.url} "
        f"answered with status 503: broken on purpose. Push again to set the tag."
    )
    for changed in (False, False):
        again = client(PUSH, folder, "alice/again", tag="v1", token=ALICE, private=False)
        assert (again["commit"], again["changed"], again["files"]) == (commit, changed, {})
    assert again["visibility"] == "public"
    assert hub.repos["alice/again"].refs["v1"] == commit
    assert len(hub.requests("POST .*/commit/")) == 1
    assert len(hub.requests("POST .*/tag/")) == 2


@pytest.mark.slow
def test_push_is_refused_where_it_would_surprise(hub, client, tmp_path):
    old, new = (make_package(tmp_path / f"{v}", value=float(v)) for v in (1, 2))
    stray = {"notes.ipynb": b"{}", "assets/old.png": b"1"}
    hub.commit("alice/careful", stray)
    was = client(PUSH, old, "alice/careful", token=ALICE, private=False, tag="v1")
    assert was["deleted"] == ["assets/old.png"]
    assert "notes.ipynb" in hub.content("alice/careful")  # no file of a package: left alone
    now = client(PUSH, new, "alice/careful", token=ALICE, private=False)["commit"]
    for options, kind, text in [
        (
            {"tag": "v1"},
            "PublishConflictError",
            f"Tag 'v1' of alice/careful already exists, at {was['commit'][:8]}. Nothing was "
            "published. Choose another tag.",
        ),
        (
            {"private": True},
            "PublishRefusedError",
            "alice/careful exists and is public, which publishing does not change. Nothing was "
            f"sent. Change it at {hub.url}/alice/careful/settings, or give --public (private=False "
            "in Python).",
        ),
        (
            {"create_pr": True, "tag": "v2"},
            "PublishRefusedError",
            "a pull request cannot have a tag. Leave out one of them.",
        ),
    ]:
        error = client.fail(
            PUSH, old, "alice/careful", token=ALICE, **{"private": False, **options}
        )
        assert (error.kind, error.text) == (kind, text)
    unlicensed = make_package(tmp_path / "none", license="")
    error = client.fail(PUSH, unlicensed, "alice/careful", token=ALICE, private=False)
    assert error.kind == "PublishRefusedError"
    assert hub.repos["alice/careful"].refs["main"] == now
    pull = client(PUSH, old, "alice/careful", token=BOB, private=False, create_pr=True)
    assert pull["url"] == f"{hub.url}/alice/careful/discussions/1"
    assert hub.repos["alice/careful"].refs["main"] == now


@pytest.mark.promise("Transfers to and from the Hub")
@pytest.mark.slow
@without_xet
def test_a_head_that_moves_never_gives_two_halves(hub, client, tmp_path):
    """Before each request of a pull in turn, somebody publishes another package."""
    published(hub, "bob/moving", value=0.0)
    requests = ["/api/models/bob/moving$", "tree", "HEAD .*config", "GET .*README", "GET /_lfs"]
    for step, request in enumerate(requests):
        before = hub.repos["bob/moving"].refs["main"]
        move = functools.partial(published, hub, "bob/moving", value=step + 1.0)
        hub.fault(request, before=move)
        pulled = client(PULL, "hf:bob/moving", cache_dir=tmp_path / str(step))
        after = hub.repos["bob/moving"].refs["main"]
        assert pulled["commit"] == (after if step == 0 else before)
        assert weight(pulled["path"]) == float(max(step, 1))
        offline = client(PULL, "hf:bob/moving", cache_dir=tmp_path / str(step), offline=True)
        assert (offline["commit"], offline["digest"]) == (pulled["commit"], pulled["digest"])
    resolved = hub.requests("GET /api/models/bob/moving(/revision/main)? ")
    assert len(resolved) == len(requests)  # once per pull

    mine = make_package(tmp_path / "mine", value=9.0)
    start = published(hub, "alice/moving", value=1.0)
    hub.fault("preupload", before=lambda: published(hub, "alice/moving", value=2.0))
    error = client.fail(PUSH, mine, "alice/moving", token=ALICE, private=False)
    now = hub.repos["alice/moving"].refs["main"]
    assert error.text == (
        f"alice/moving has changed since you started (was {start[:8]}, is {now[:8]}). Nothing was "
        "published. Pull, compare and push again, or open a pull request."
    )
    assert (error.kind, error.cause) == ("PublishConflictError", "HfHubHTTPError")
    assert hub.requests("POST .*/commit/")[-1].endswith(" 412")
    assert weight(client(PULL, "hf:alice/moving", cache_dir=tmp_path)["path"]) == 2.0


@pytest.mark.promise("Transfers to and from the Hub")
@pytest.mark.slow
def test_a_hub_that_fails_never_gives_an_old_model_silently(hub, client, tmp_path):
    cache = tmp_path / "cache"
    commit = published(hub, "bob/old")
    client(PULL, "hf:bob/old", cache_dir=cache)
    today = time.strftime("%Y-%m-%d")
    known = f" Commit {commit[:8]} from {today} is cached; to use it, give revision='{commit}' or "
    cannot = "Cannot look up 'main' of bob/old: "
    reason = "answered with status 503: broken on purpose."

    hub.fault("GET", times=9, status=503)
    error = client.fail(PULL, "hf:bob/old", cache_dir=cache)
    hub.faults.clear()
    assert error.text == f"{cannot}{hub.url} {reason}{known}offline=True."
    assert (error.kind, error.cause) == ("HubUnreachableError", "HfHubHTTPError")
    for how in ({"revision": commit}, {"offline": True}):
        assert client(PULL, "hf:bob/old", cache_dir=cache, **how)["commit"] == commit

    client("set_timeout", 0.2)
    hub.fault("GET", times=9, delay=0.6)
    error = client.fail(PULL, "hf:bob/old", cache_dir=cache)
    client("set_timeout", 30)
    hub.faults.clear()
    assert re.fullmatch(rf"{cannot}{hub.url} does not answer \(\w*Timeout\w*\)\..*", error.text)

    hub.fault("GET", times=9, status=503)
    error = client.fail(PULL, "hf:bob/old@v7", cache_dir=cache)
    assert error.text.endswith("503: broken on purpose. It is not in the cache; try again later.")
    hub.faults.clear()
    newer = published(hub, "bob/old", value=5.0)
    hub.fault("HEAD|GET .*resolve", times=999, status=500)  # between resolving and fetching
    error = client.fail(PULL, "hf:bob/old", cache_dir=cache)
    assert error.kind == "HubUnreachableError"
    hub.faults.clear()
    assert error.text.startswith(
        f"Cannot fetch bob/old at {newer[:8]}: {hub.url} answered with status 500: broken on"
    )

    with unreachable() as url, Worker(url, tmp_path / "home") as lonely:
        error = lonely.fail(PULL, "hf:bob/old", cache_dir=cache)
        assert error.text.startswith(f"{cannot}{url} does not answer (Connect")
        assert error.text.endswith(f"{known}offline=True.")
        error = lonely.fail(PUSH, make_package(tmp_path / "p"), "alice/old", token=ALICE)
        assert error.kind == "HubUnreachableError"


@pytest.mark.slow
@both_transfers
def test_offline_takes_what_is_whole_and_says_what_is_missing(hub, client, transfer, tmp_path):
    home = tmp_path / "home"
    commit = published(hub, "bob/offline")
    hub.repos["bob/offline"].refs["v1"] = commit
    client(PULL, "hf:bob/offline", cache_dir=home / "hub")
    client(PULL, "hf:bob/offline@v1", cache_dir=home / "hub")
    hub.log.clear()
    with Worker(hub.url, home, xet=transfer == "xet", HF_HUB_OFFLINE="1") as offline:
        for revision in (None, "main", "v1", commit):
            pulled = offline(PULL, "hf:bob/offline", revision=revision)
            assert pulled["commit"] == commit
        error = offline.fail(PULL, "hf:bob/offline@v2")
        assert error.kind == "NotCachedError"
        assert error.text == (
            f"'bob/offline' at v2 is not in the cache {home / 'hub'}, and offline mode is on "
            "(HF_HUB_OFFLINE=1). On a connected machine run `keypoint-zoo pull "
            "hf:bob/offline@v2 --dest DIR`, copy DIR here, then load 'dir:DIR'."
        )
        error = offline.fail(PULL, "hf:bob/unknown", offline=False)
        assert "HF_HUB_OFFLINE=1 forbids requests to the Hub" in error.text
        error = offline.fail(PUSH, make_package(tmp_path / "p"), "alice/off", token=ALICE)
        assert error.text == "HF_HUB_OFFLINE=1 forbids requests to the Hub."

        snapshot = Path(pulled["path"])
        (snapshot / "model.safetensors").unlink()
        error = offline.fail(PULL, "hf:bob/offline")
        assert error.kind == "IncompleteEntryError"
        assert error.text == (
            f"'bob/offline' at {commit[:8]}: 1 of 6 files are missing (model.safetensors) in "
            f"{snapshot}; a download was probably interrupted. On a connected machine run "
            "`keypoint-zoo pull hf:bob/offline`."
        )
        assert offline("fetch", "bob/offline", weights=False)[1] == commit
        for path in snapshot.iterdir():  # as another tool leaves it that fetched one file
            if path.name != "config.json":
                path.unlink()
        error = offline.fail(PULL, "hf:bob/offline")
        assert (
            "5 of 6 files are missing (manifest.json, README.md, model.safetensors, ..."
            in error.text
        )
    assert hub.log == []
    assert weight(client(PULL, "hf:bob/offline", cache_dir=home / "hub")["path"]) == 0.0


@pytest.mark.slow
def test_only_the_description_is_fetched_where_that_is_enough(hub, client, tmp_path):
    published(hub, "bob/light")
    folder, commit = client("fetch", "bob/light", weights=False, cache_dir=tmp_path)
    assert not (Path(folder) / "model.safetensors").exists()
    where = client("locate", "hf:bob/light", cache_dir=tmp_path, weights=False)
    assert (where["package"]["config"]["name"], where["commit"]) == ("demo", commit)
    assert not (Path(folder) / "model.safetensors").exists()
    hub.log.clear()
    assert client("fetch", "bob/light", weights=False, cache_dir=tmp_path)[1] == commit
    assert len(hub.log) == 1  # what main is
    assert weight(client(PULL, "hf:bob/light", cache_dir=tmp_path)["path"]) == 0.0


@pytest.mark.promise("Transfers to and from the Hub")
@pytest.mark.slow
@without_xet
def test_cut_and_altered_downloads(hub, client, tmp_path):
    commit = published(hub, "bob/faulty", value=3.0, size=600_000)
    model = hub.repos["bob/faulty"].commits[commit]["model.safetensors"].oid
    hub.fault(f"GET /_lfs/{model}", cut=1_000_000)
    pulled = client(PULL, "hf:bob/faulty", cache_dir=tmp_path / "cut")
    assert weight(pulled["path"]) == 3.0
    assert len(hub.requests(f"GET /_lfs/{model}")) >= 2
    assert hub.content("bob/faulty") == folder_content(Path(pulled["path"]))

    hub.fault(f"GET /_lfs/{model}", flip=2_000_000)
    hub.log.clear()
    pulled = client(PULL, "hf:bob/faulty", cache_dir=tmp_path / "once")
    assert hub.content("bob/faulty") == folder_content(Path(pulled["path"]))
    assert len(hub.requests(f"GET /_lfs/{model}")) == 2  # noticed, and fetched again

    hub.fault(f"GET /_lfs/{model}", times=99, flip=2_000_000)
    error = client.fail(PULL, "hf:bob/faulty", cache_dir=tmp_path / "always")
    hub.faults.clear()
    assert error.kind == "IntegrityError"
    assert f"'bob/faulty@{commit[:8]}': model.safetensors is damaged or was mod" in error.text


@pytest.mark.slow
@both_transfers
@pytest.mark.parametrize("name", ["evaluation.json", "model.safetensors"])
def test_a_damaged_cache_is_repaired_online_and_refused_offline(hub, client, tmp_path, name):
    published(hub, "bob/damaged", value=3.0)
    file = Path(client(PULL, "hf:bob/damaged", cache_dir=tmp_path)["path"], name)
    file.chmod(0o644)  # the client's shared store is read-only
    file.write_bytes(file.read_bytes()[:-1] + b"?")
    error = client.fail(PULL, "hf:bob/damaged", cache_dir=tmp_path, offline=True)
    assert error.kind == "IntegrityError"
    assert "'bob/damaged@" in error.text
    assert f"{name} is damaged or was modified" in error.text
    pulled = client(PULL, "hf:bob/damaged", cache_dir=tmp_path)
    assert hub.content("bob/damaged") == folder_content(Path(pulled["path"]))


@pytest.mark.slow
@pytest.mark.skipif(os.name == "nt", reason="symbolic links need a privilege on Windows")
def test_links_are_followed_in_the_cache_but_not_in_a_package_folder(hub, client, tmp_path):
    published(hub, "bob/linked", value=4.0)
    cache, folder = tmp_path / "cache", make_package(tmp_path / "folder", value=4.0)
    snapshot = Path(client(PULL, "hf:bob/linked", cache_dir=cache)["path"])
    target = (folder / "model.safetensors").rename(tmp_path / "weights")
    for root in (snapshot, folder):
        (root / "model.safetensors").unlink(missing_ok=True)
        (root / "model.safetensors").symlink_to(target)
    assert weight(client(PULL, "hf:bob/linked", cache_dir=cache, offline=True)["path"]) == 4.0
    assert "is a link" in client.fail(PULL, f"dir:{folder}").text
    target.write_bytes(bytes(target.stat().st_size))
    error = client.fail(PULL, "hf:bob/linked", cache_dir=cache, offline=True)
    assert "model.safetensors is damaged" in error.text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("route", "status", "headers", "waits"),
    [
        ("/api/models/bob/retry$", 429, {"RateLimit": '"api";r=0;t=7'}, [8, 8]),
        ("/api/models/bob/retry$", 429, {"Retry-After": 3}, [4, 4]),
        ("/api/models/bob/retry$", 503, {}, [1, 2]),
        ("/tree/", 429, {"RateLimit": '"api";r=0;t=7'}, [8, 8]),
    ],
)
def test_a_busy_hub_is_waited_for(hub, client, tmp_path, route, status, headers, waits):
    commit = published(hub, "bob/retry")
    client("pop_waits")
    hub.fault(route, times=2, status=status, headers=headers)
    assert client(PULL, "hf:bob/retry", cache_dir=tmp_path)["commit"] == commit
    assert client("pop_waits") == waits


@pytest.mark.promise("Transfers to and from the Hub")
@pytest.mark.slow
@pytest.mark.parametrize("route", ["/api/models/bob/retry$", "/tree/"])
def test_retries_end_and_report_the_reason(hub, client, tmp_path, route):
    published(hub, "bob/retry")
    hub.fault(route, times=6, status=429, message="Slow down.", headers={"Retry-After": 9})
    error = client.fail(PULL, "hf:bob/retry", cache_dir=tmp_path)
    assert "status 429: Slow down. It asks to wait 9 s." in error.text
    assert len(hub.requests(" 429$")) == 6


@pytest.mark.promise("Transfers to and from the Hub")
@pytest.mark.slow
def test_a_push_waits_for_rate_limits_and_reports_a_refusal(hub, client, tmp_path):
    old, new = (make_package(tmp_path / f"{v}", value=float(v)) for v in (51, 52))
    for route in ("/api/models/alice/full$", "repos/create", "preupload", "/commit/", "/tag/"):
        hub.fault(route, status=429)
    client(PUSH, old, "alice/full", tag="v1", token=ALICE)
    assert hub.content("alice/full", "v1") == folder_content(old)
    hub.fault("/commit/", status=403, message=f"Storage limit reached for {ALICE}")
    error = client.fail(PUSH, new, "alice/full", token=ALICE)
    assert error.kind == "AccessError"
    assert "(status 403): Storage limit reached for ***." in error.text
    hub.fault("xet-write-token", times=99, status=403)
    error = client.fail(PUSH, new, "alice/no-token", token=ALICE)
    hub.faults.clear()
    assert error.kind in ("AccessError", "HubUnreachableError")  # if hf_xet itself asks
    assert re.search(r"status 403|403 Forbidden", error.text)
    assert hub.content("alice/full") == folder_content(old)


@pytest.mark.slow
def test_a_revision_that_cannot_be_recorded_is_a_warning(hub, client, tmp_path):
    published(hub, "bob/unrecorded", value=1.0)
    client(PULL, "hf:bob/unrecorded", cache_dir=tmp_path)
    commit = published(hub, "bob/unrecorded", value=2.0)
    ref = tmp_path / "models--bob--unrecorded" / "refs" / "main"
    ref.unlink()
    ref.mkdir()
    assert weight(client(PULL, "hf:bob/unrecorded", cache_dir=tmp_path)["path"]) == 2.0
    assert f"offline, give revision='{commit}'" in client.errors.read_text()


@pytest.mark.slow
@without_xet
def test_a_commit_that_fails_and_one_whose_answer_is_lost(hub, client, tmp_path):
    folder = make_package(tmp_path / "p", value=41.0)  # as no other test has it on this Hub
    hub.fault("POST .*/commit/", status=500)
    error = client.fail(PUSH, folder, "alice/lost", token=ALICE)
    head = hub.repos["alice/lost"].refs["main"]
    assert error.kind == "HubUnreachableError"
    assert error.text == (
        f"{hub.url} answered with status 500: broken on purpose. Nothing was published: main is "
        f"still at {head[:8]}. Push again."
    )
    assert hub.content("alice/lost") == {}
    assert len(hub.requests("PUT")) == 2
    hub.fault("POST .*/commit/", lost=500)
    pushed = client(PUSH, folder, "alice/lost", token=ALICE)
    assert pushed["changed"]
    assert pushed["commit"] == hub.repos["alice/lost"].refs["main"] != head
    assert len(hub.requests("PUT")) == 2  # what had arrived is not sent again
    assert hub.content("alice/lost") == folder_content(folder)

    other = make_package(tmp_path / "q", value=5.0)
    hub.fault("POST .*/commit/", lost=500)
    silence = functools.partial(hub.fault, "GET", times=99, status=503)
    hub.fault("preupload", before=silence)
    error = client.fail(PUSH, other, "alice/lost", token=ALICE)
    assert error.text == (
        f"{hub.url} answered with status 500: broken on purpose. It is unknown whether the "
        "commit was made. Push again: if it was, that changes nothing."
    )
    hub.faults.clear()
    again = client(PUSH, other, "alice/lost", token=ALICE)
    assert not again["changed"]
    hub.fault("preupload", status=400)
    error = client.fail(PUSH, folder, "alice/lost", token=ALICE)
    assert (error.kind, error.text) == (
        "PublishRefusedError",
        f"{hub.url} refuses this for alice/lost: broken on purpose",
    )


@pytest.mark.slow
def test_hostile_and_foreign_repositories(hub, client, tmp_path):
    for name, files, kind, text in [
        ("out", {"../../evil": b"x"}, "IntegrityError", "lists '../../evil', which leads out"),
        ("root", {"/etc/evil": b"x"}, "IntegrityError", "lists '/etc/evil', which leads out"),
        ("back", {"a\\b.png": b"x"}, "IntegrityError", "which leads out of its folder"),
        ("many", {f"{i}.txt": b"" for i in range(64)}, "IntegrityError", "at most 64 are allowed"),
    ]:
        hub.commit(f"eve/{name}", files)
        published(hub, f"eve/{name}")
        error = client.fail(PULL, f"hf:eve/{name}", cache_dir=tmp_path / "cache")
        assert error.kind == kind
        assert text in error.text
        assert "Nothing was fetched" in error.text
    for name, file, kind, text in [
        (
            "pickle",
            "pytorch_model.bin",
            "UnsafeWeightsError",
            "eve/pickle has only pickled weights (pytorch_model.bin), which are never loaded. "
            "Their owner can convert them offline: keypoint-zoo convert SOURCE FILE --license L "
            "--out DIR.",
        ),
        (
            "other",
            "model.safetensors",
            "UnknownEntryError",
            "eve/other at {} is not a package of keypoint-zoo: it has no manifest.json.",
        ),
    ]:
        commit = hub.commit(f"eve/{name}", {file: b"x", "config.json": b"{}"})
        error = client.fail(PULL, f"hf:eve/{name}", cache_dir=tmp_path / "cache")
        assert (error.kind, error.text) == (kind, text.format(commit[:8]))
    assert hub.requests("resolve|_lfs") == []
    assert list(tmp_path.iterdir()) == []
    for repo_id, revision in [
        ("../x", None),
        ("a/../b", None),
        ("eve/out", "../../x"),
        ("x", None),
    ]:
        error = client.fail("fetch", repo_id, revision=revision, offline=True)
        assert error.kind == "UnknownEntryError"

    # beside a package, pickles are not fetched
    hub.commit("eve/both", {"pytorch_model.bin": b"x", "notes/a.txt": b"x"})
    published(hub, "eve/both")
    pulled = client(PULL, "hf:eve/both", cache_dir=tmp_path / "cache")
    assert sorted(pulled["files"]) == sorted([*package_files(), "manifest.json"])
    assert hub.requests("resolve/.*(bin|txt)") == []


@pytest.mark.slow
def test_who_may_not_is_told_so_and_no_token_is_shown(hub, client, tmp_path):
    published(hub, "bob/gated")
    hub.repos["bob/gated"].gated = True
    published(hub, "bob/secret")
    hub.repos["bob/secret"].private = True
    package = make_package(tmp_path / "p")
    none, alice = "your machine (no token was found)", "your account 'alice'"
    no_repo = (
        "There is no repository bob/secret on {}, or it is private and {} does not have access. "
        "Check the name, or run `hf auth"
    )
    gated = (
        "bob/gated is gated, and {1} does not have access. Request it at {0}/bob/gated, then run "
        "`hf auth"
    )
    refused = "{0} refuses access to bob/{1} for {3} (status {2}): "
    wrong = "hf_wrongSecretOfTheTests0123456789"
    errors = []
    for call, token, kind, text in [
        ((PULL, "hf:bob/gated"), None, "AccessError", gated.format(hub.url, none)),
        ((PULL, "hf:bob/gated"), ALICE, "AccessError", gated.format(hub.url, alice)),
        ((PULL, "hf:bob/secret"), None, "UnknownEntryError", no_repo.format(hub.url, none)),
        ((PULL, "hf:bob/secret"), ALICE, "UnknownEntryError", no_repo.format(hub.url, alice)),
        (
            (PULL, "hf:bob/secret"),
            wrong,
            "AccessError",
            refused.format(hub.url, "secret", 401, "your token"),
        ),
        (
            (PUSH, str(package), "bob/new"),
            ALICE,
            "AccessError",
            refused.format(hub.url, "new", 403, alice),
        ),
        (
            (PUSH, str(package), "bob/new"),
            None,
            "AccessError",
            refused.format(hub.url, "new", 401, none),
        ),
        ((PULL, "hf:bob/gated@v9"), BOB, "UnknownEntryError", "bob/gated has no revision 'v9'"),
    ]:
        errors.append(client.fail(*call, token=token))
        assert errors[-1].kind == kind
        assert errors[-1].text.startswith(text)
    assert [
        token for error in errors for token in (ALICE, BOB, wrong) if token in error.trace
    ] == []
    assert "bob/new" not in hub.repos
    for name in ("gated", "secret"):
        assert client(PULL, f"hf:bob/{name}", token=BOB, cache_dir=tmp_path)["commit"]


@pytest.mark.slow
@without_xet
@pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork")
def test_three_processes_pull_and_two_push_at_once(hub, client, tmp_path):
    commit = published(hub, "bob/busy", size=300_000)
    call = {"name": PULL, "args": ["hf:bob/busy"], "kwargs": {"cache_dir": str(tmp_path / "c")}}
    results = client.together(call, call, call)
    assert [result["commit"] for result in results] == [commit] * 3
    assert hub.content("bob/busy") == folder_content(Path(results[0]["path"]))
    assert list(tmp_path.rglob("*.incomplete")) == []

    start = published(hub, "alice/busy", value=0.0)
    hub.fault("preupload", times=2, delay=0.5)  # both have seen the head by then
    folders = [make_package(tmp_path / f"{v}", value=float(v)) for v in (1, 2)]
    calls = [
        {
            "name": PUSH,
            "args": [str(folder), "alice/busy"],
            "kwargs": {"token": ALICE, "private": False},
        }
        for folder in folders
    ]
    results = client.together(*calls)
    (lost,) = [one for one in results if isinstance(one, Failed)]
    (won,) = [one for one in results if not isinstance(one, Failed)]
    assert lost.kind == "PublishConflictError"
    assert f"(was {start[:8]}, is {won['commit'][:8]})" in lost.text
    assert hub.content("alice/busy") == folder_content(folders[results.index(won)])


TERMS = "extra_gated_prompt: |\n  For research only.\n  Nur für die Forschung.\n"


def edit_card(hub, repo_id):
    """Add terms as in the browser, and return the card."""
    card = hub.content(repo_id)["README.md"].decode().replace("---\n", f"---\n{TERMS}", 1)
    hub.commit(repo_id, {"README.md": card.replace("\n", "\r\n").encode()})
    return hub.content(repo_id)["README.md"]


@pytest.mark.slow
def test_an_edited_card_loads_and_its_terms_survive_a_push(hub, client, tmp_path):
    old = make_package(tmp_path / "old", value=1.0)
    client(PUSH, old, "alice/terms", token=ALICE, private=False)
    card = edit_card(hub, "alice/terms")
    assert weight(client(PULL, "hf:alice/terms")["path"]) == 1.0
    client(PULL, "hf:alice/terms", dest=tmp_path / "copy", offline=True)
    assert (open_package(tmp_path / "copy").root / "README.md").read_bytes() == card
    assert not client(PUSH, old, "alice/terms", token=ALICE, private=False)["changed"]

    for value in (2.0, 3.0):
        new = make_package(tmp_path / str(value), value=value)
        pushed = client("announced_push", new, "alice/terms", token=ALICE, private=False)
        assert "keeps its extra_gated_prompt" in pushed["announced"][1]
        fields = ModelCard(hub.content("alice/terms")["README.md"].decode()).data
        assert fields["extra_gated_prompt"] == "For research only.\nNur für die Forschung.\n"
        assert weight(client(PULL, "hf:alice/terms")["path"]) == value
        assert not client(PUSH, new, "alice/terms", token=ALICE, private=False)["changed"]


@pytest.mark.slow
@pytest.mark.parametrize("path", ["model.safetensors", "config.json"])
def test_an_edited_card_excuses_no_other_change(path, hub, client):
    repo_id = f"alice/edited-{path}"
    published(hub, repo_id)
    edit_card(hub, repo_id)
    hub.commit(repo_id, {path: hub.content(repo_id)[path][:-1] + b" "})
    with pytest.raises(Failed, match=f"{path} is damaged or was modified"):
        client(PULL, f"hf:{repo_id}")
