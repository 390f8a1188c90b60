"""Xet storage for the loopback Hub: the real hf_xet, with ``local://`` folders as its endpoint.

Every access token gets a folder of its own, so that no two processes open the same store. hf_xet
runs in a subprocess, because it starts threads and writes logs into the user's home folder.
"""

import json
import os
import shutil
import struct
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

RECORD = 48  # bytes of every record of a shard
HAS_VERIFICATION, HAS_SHA256 = 1 << 31, 1 << 30


class XetStore:
    """Moves large files between the Hub's folder, where sha256 names them, and Xet stores."""

    def __init__(self, files: Path) -> None:
        self.files, self.root = files, files / "xet"
        self.root.mkdir()
        self.hashes: dict[str, str] = {}  # sha256 -> Xet hash
        self.uploads: list[Path] = []
        self.originals: dict[tuple[str, ...], Path] = {}  # sha256 of its files -> store

    def hash(self, oid: str, beside: list[str]) -> str:
        """Return the Xet hash of a stored file, which is one of the large files of a commit."""
        if oid not in self.hashes:
            self.store(beside)
        return self.hashes[oid]

    def store(self, oids: list[str]) -> Path:
        """Return a store of these files that no client opens, and note their hashes."""
        if (key := tuple(oids)) not in self.originals:
            folder = Path(tempfile.mkdtemp(dir=self.root))
            hashes = self._run("upload", folder, *(self.files / oid for oid in oids))
            self.hashes.update(zip(oids, hashes, strict=True))
            self.originals[key] = folder
        return self.originals[key]

    def for_download(self, oids: list[str]) -> str:
        """Return the endpoint of a new store that holds these files."""
        return f"local://{self._copy(self.store(oids))}"

    def for_upload(self) -> str:
        """Return the endpoint of a new, empty store."""
        self.uploads.append(Path(tempfile.mkdtemp(dir=self.root)))
        return f"local://{self.uploads[-1]}"

    def collect(self, oid: str) -> None:
        """Reconstruct the file with this sha256, if a client has uploaded it."""
        for folder in reversed(self.uploads):
            for shard in folder.rglob("*.mdb"):
                if xet_hash := dict(shard_files(shard.read_bytes())).get(oid):
                    # the client may still have its store open
                    self._run("download", self._copy(folder), self.files / oid, xet_hash)
                    self.hashes[oid] = xet_hash
                    return

    def _copy(self, store: Path) -> Path:
        return shutil.copytree(store, Path(tempfile.mkdtemp(dir=self.root), "store"))

    def _run(self, *args: object) -> list[str]:
        env = {key: value for key, value in os.environ.items() if not key.startswith("HF_")}
        env["HF_HOME"] = str(self.root / "home")
        command = [sys.executable, __file__, *map(str, args)]
        return json.loads(subprocess.check_output(command, env=env, timeout=60))


def shard_files(shard: bytes) -> Iterator[tuple[str, str]]:
    """Yield (sha256, Xet hash) of the files in a shard; see "Shard format" in Xet's protocol."""

    def digest(offset: int) -> str:
        return "".join(f"{word:016x}" for word in struct.unpack_from("<4Q", shard, offset))

    start = RECORD
    while digest(start) != "f" * 64:
        flags, terms = struct.unpack_from("<2I", shard, start + 32)
        end = start + RECORD * (1 + terms * (2 if flags & HAS_VERIFICATION else 1))
        if flags & HAS_SHA256:
            yield digest(end), digest(start)
            end += RECORD
        start = end


def main(action: str, folder: str, *args: str) -> list[str]:
    """Call hf_xet, and return the hashes of the files."""
    import hf_xet

    store = {"endpoint": f"local://{folder}"}
    if action == "download":
        path, xet_hash = args
        with hf_xet.XetSession().new_file_download_group(**store) as group:
            group.start_download_file(hf_xet.XetFileInfo(xet_hash), path)
        return [xet_hash]
    with hf_xet.XetSession().new_upload_commit(**store) as commit:
        uploads = [commit.start_upload_file(path) for path in args]
    return [upload.result().xet_info.hash for upload in uploads]


if __name__ == "__main__":
    print(json.dumps(main(*sys.argv[1:])))
