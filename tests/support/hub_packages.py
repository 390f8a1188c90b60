"""Packages on the loopback Hub."""

import json
from pathlib import Path

from tests.support.hub_state import Hub
from tests.support.packages import package_files


def published(hub: Hub, repo_id: str, **what) -> str:
    """Put a package there as somebody else would; return the commit."""
    files = package_files(**what)
    rows = {path: hub.store(path, data) for path, data in files.items()}
    size = {path: row.size for path, row in rows.items()}
    return hub.commit(repo_id, {**files, "manifest.json": manifest(files, size)})


def manifest(files: dict[str, bytes], size: dict[str, int]) -> bytes:
    from hashlib import sha256

    from zoo.package.strict_json import canonical_json

    stated = {
        path: {"size": size[path], "sha256": sha256(data).hexdigest()}
        for path, data in files.items()
    }
    name = json.loads(files["config.json"])["name"]
    return canonical_json({"format_version": 1, "name": name, "files": stated})


def weight(folder: str) -> float:
    """Return the one number all weights of a test's package are."""
    import struct

    data = (Path(folder) / "model.safetensors").read_bytes()
    values = {value for (value,) in struct.iter_unpack("<f", data[-32:])}
    assert len(values) == 1
    return values.pop()


def folder_content(folder: Path) -> dict[str, bytes]:
    files = [path for path in folder.rglob("*") if path.is_file()]
    return {path.relative_to(folder).as_posix(): path.read_bytes() for path in files}
