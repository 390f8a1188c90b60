"""Pretrained weights from a Hub that is busy for a moment, or for good."""

import pytest

from components.layers.pretrained.backbone import parse_hub_weights
from registry.errors import MissingWeightsError
from registry.io import hub_models
from registry.io.downloads import hub_file
from tests.support.cases import for_each
from tests.support.hub_client import use_hub
from tests.support.hub_server import serve

REPO, FILE = "acme/backbone", "model.safetensors"


@pytest.fixture
def hub(tmp_path, monkeypatch):
    with serve(tmp_path / "server", xet=False) as hub:
        use_hub(monkeypatch, hub.url, tmp_path / "cache")
        yield hub


@pytest.fixture
def waits(monkeypatch):
    """The seconds that were to be waited."""
    seconds = []
    monkeypatch.setattr("time.sleep", lambda wait: wait and seconds.append(wait))
    return seconds


@for_each(
    ("status", "headers", "expected"),
    [(429, {"Retry-After": "40"}, [41]), (429, {}, [1]), (503, {}, [1])],
)
def test_one_refusal_does_not_cost_the_file(hub, waits, status, headers, expected):
    waits.clear()
    commit = hub.commit(REPO, {FILE: b"weights"})
    hub.fault("HEAD .*/resolve/", status=status, headers=headers)
    assert hub_file(REPO, commit, FILE).read_bytes() == b"weights"
    assert waits == expected


def test_a_server_error_on_the_file_itself_does_not_cost_it(hub, waits):
    commit = hub.commit(REPO, {FILE: b"weights"})
    hub.fault("GET /_lfs/", status=503)
    assert hub_file(REPO, commit, FILE).read_bytes() == b"weights"
    assert waits == [1]


def test_a_lasting_refusal_ends_with_the_way_to_fetch_the_file_elsewhere(hub, waits):
    commit = hub.commit(REPO, {FILE: b"weights"})
    hub.fault("/resolve/", times=100, status=429)
    with pytest.raises(
        MissingWeightsError, match=f"hf download {REPO} .*{FILE} --revision {commit}"
    ):
        hub_file(REPO, commit, FILE)
    assert waits == [1, 2, 4, 8, 8]


def test_a_dropped_connection_does_not_cost_the_file(hub, waits):
    commit = hub.commit(REPO, {FILE: b"weights"})
    hub.fault("HEAD .*/resolve/", times=2, raw=b"")
    assert hub_file(REPO, commit, FILE).read_bytes() == b"weights"
    assert waits == [1, 2]


def test_a_file_that_does_not_exist_is_asked_for_once(hub, waits):
    with pytest.raises(MissingWeightsError):
        hub_file(REPO, hub.commit(REPO, {}), FILE)
    assert (len(hub.requests("/resolve/")), waits) == (1, [])


def test_a_name_without_a_revision_finds_the_file_of_a_package(hub, monkeypatch):
    commit = hub.commit(REPO, {FILE: b"weights"})
    monkeypatch.setitem(hub_models.COMMITS, REPO, commit)
    file = hub_file(REPO, commit, FILE)  # as a package pins it
    hub.commit(REPO, {FILE: b"later"})
    assert hub_file(*parse_hub_weights(f"hf:{REPO}@main"), FILE).read_bytes() == b"later"
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_OFFLINE", True)
    assert hub_file(*parse_hub_weights(f"hf:{REPO}"), FILE) == file
