"""The cache functions of 0.2.0 agree with the Hub's client."""

import huggingface_hub as hf

from zoo._compat.hub_cache import cached_commit, folder_of, remember


def test_the_client_finds_a_remembered_revision(tmp_path):
    commit = "0123456789" * 4
    storage = folder_of("alice/demo", "v1", tmp_path)
    manifest = storage / "snapshots" / commit / "manifest.json"
    manifest.parent.mkdir(parents=True)
    manifest.write_text("{}")
    assert cached_commit(storage, "v1") is None
    remember(storage, "v1", commit)
    assert hf.try_to_load_from_cache("alice/demo", "manifest.json", tmp_path, "v1") == str(manifest)
    assert cached_commit(storage, "v1") == cached_commit(storage, commit[:8]) == commit
    assert sorted(path.name for path in storage.iterdir()) == ["refs", "snapshots"]
