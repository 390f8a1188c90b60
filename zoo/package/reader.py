"""Reading and verifying a package: a folder of plain files that holds one model.

``config.json`` describes the architecture, ``model.safetensors`` has the weights,
``evaluation.json`` the scores, ``golden.safetensors`` an input with its outputs, and ``README.md``
is the model card. ``manifest.json``, written last, has the size and sha256 of all the others.
The weights of a frozen backbone may stay on the Hub; see :mod:`zoo.package.schema`.
Nothing is executed or unpickled, or trusted before it is verified. This module needs no torch.
"""

import hashlib
import math
import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from zoo import errors
from zoo.errors import IncompleteEntryError, IntegrityError, PublishRefusedError, ZooError
from zoo.package import schema
from zoo.package.safetensors_io import read_header
from zoo.package.strict_json import canonical_json, parse_json, read_json, validate_schema
from zoo.package.writer import folder_state, temporary_folders

REQUIRED_FILES = (
    "README.md",
    "config.json",
    "model.safetensors",
    "evaluation.json",
    "golden.safetensors",
)
POSES_FILE = "poses.csv"  # of a bundled model with a prior; tuning needs them
FILE_PATTERNS = (*REQUIRED_FILES, POSES_FILE, "LICENSE", "manifest.json", "assets/*.png")
DOWNLOAD_PATTERNS = (".gitattributes", ".cache/huggingface/*")  # which the Hub's client adds
PICKLE_PATTERNS = ("*.bin", "*.pt", "*.pth", "*.pkl", "*.pickle", "*.ckpt", "*.tar")

MAX_FILES = 64
MAX_SMALL_FILE_BYTES = 32 << 20  # for files that do not hold tensors


TOKEN_PATTERN = re.compile(rb"hf_[A-Za-z0-9]{30,}")
HOME_PATH_PATTERN = re.compile(
    rb"(?:/home/|/Users/|/root/|[A-Z]:[\\/]{1,2}Users[\\/]{1,2})[A-Za-z0-9._-]*"
)


@dataclass(frozen=True, slots=True)
class Package:
    """A package whose files have been verified against its manifest."""

    root: Path  # its folder
    config: dict[str, Any] = field(repr=False)  # this and the next two: the parsed JSON files
    evaluation: dict[str, Any] = field(repr=False)
    manifest: dict[str, Any] = field(repr=False)
    digest: str  # sha256 of the manifest, which identifies the whole content
    num_values: int = 0  # in model.safetensors
    # the verified bytes of the two safetensors files; empty if the weights were not requested
    weights: bytes = field(default=b"", repr=False)
    golden: bytes = field(default=b"", repr=False)
    # its card, if that was edited on the Hub, and so differs from the manifest
    edited_card: bytes | None = field(default=None, repr=False)


def adopt_edited_card(package: Package) -> Package:
    """Return a package with the manifest and digest of its copies, which list any edited card."""
    if package.edited_card is None:
        return package
    manifest = manifest_with_card(package.manifest, package.edited_card)
    digest = hashlib.sha256(canonical_json(manifest)).hexdigest()
    return replace(package, manifest=manifest, digest=digest)


def manifest_with_card(manifest: Mapping[str, Any], card: bytes) -> dict[str, Any]:
    """Return a manifest that lists this content for README.md."""
    record = {"size": len(card), "sha256": hashlib.sha256(card).hexdigest()}
    return {**manifest, "files": {**manifest["files"], "README.md": record}}


def open_package(
    root: str | Path,
    name: str | None = None,
    *,
    weights: bool = True,
    links: bool | None = None,
    edited: str | None = None,
) -> Package:
    """Verify a package folder against its manifest and return its content.

    A snapshot or a clone of a Hub repository may have another card, since owners edit it there.

    Args:
        root: its folder.
        name: the entry's name in messages; default: that of the folder.
        weights: also read and check the weights.
        links: True for a snapshot in the Hub client's cache, whose files may be links to anywhere;
            their digests verify the content. By default, such a snapshot is recognized.
        edited: a file that its owner has changed; it is not checked.

    Raises:
        UnknownEntryError, IncompleteEntryError: the folder does not exist, or files are missing.
        UnsafeWeightsError: there are only pickled weights.
        FormatTooNewError: it was written by a later version.
        IntegrityError: anything else is wrong.
    """
    while True:
        before = folder_state(Path(root))
        try:
            return _read_package(Path(root), name, weights, links, edited)
        except ZooError, OSError:
            if folder_state(Path(root)) == before:  # otherwise a writer replaced it: retry
                raise


def _read_package(
    root: Path, name: str | None, weights: bool, links: bool | None, edited: str | None
) -> Package:
    where = f"'{name or root.absolute().name}'"  # absolute(), so that "dir:." has a name
    root = _resolve_folder(root)
    if links is None:
        links = _is_hub_snapshot(root)
    manifest_file = root / "manifest.json"
    if not manifest_file.is_file():
        _raise_missing_manifest(root, where)
    manifest = read_json(_check_regular_file(manifest_file, links, where), where)
    schema.check_version(manifest, where)
    validate_schema(manifest, schema.MANIFEST_SCHEMA, f"{where}: manifest.json")
    if canonical_json(manifest) != manifest_file.read_bytes():
        raise IntegrityError(
            f"{where}: manifest.json is damaged or was modified. Fetch the package again."
        )
    _check_file_names(manifest["files"], where)
    _check_files_present(root, manifest["files"], where, links, weights)
    is_from_hub = links or (root / ".gitattributes").is_file()  # each repository has one
    card = _read_edited_card(root / "README.md", manifest) if is_from_hub else None
    unchecked = {edited} if card is None else {edited, "README.md"}
    contents: dict[str, bytes] = {}
    for path, record in sorted(manifest["files"].items()):
        if path not in unchecked and (weights or path != "model.safetensors"):
            contents[path] = _read_verified(root / path, record, where)
    config = schema.parse_config(contents["config.json"], where)
    if config["name"] != manifest["name"]:
        raise IntegrityError(
            f"{where}: manifest.json belongs to '{manifest['name']}', config.json to "
            f"'{config['name']}'. Fetch the package again."
        )
    evaluation = parse_json(contents["evaluation.json"], f"{where}: evaluation.json")
    schema.check_evaluation(evaluation, where)
    digest = hashlib.sha256(canonical_json(manifest)).hexdigest()
    if not weights:
        return Package(root, config, evaluation, manifest, digest, edited_card=card)
    data, golden = contents["model.safetensors"], contents["golden.safetensors"]
    read_header(golden, f"{where}: golden.safetensors")
    tensors, metadata = read_header(data, f"{where}: model.safetensors")
    config_sha256 = hashlib.sha256(contents["config.json"]).hexdigest()
    if metadata.get("config_sha256") != config_sha256:
        raise IntegrityError(
            f"{where}: config.json does not belong to these weights (they were made for config "
            f"{str(metadata.get('config_sha256'))[:8]}, found {config_sha256[:8]})."
        )
    declared = config["weights"]["model.safetensors"]
    num_values = sum(map(math.prod, tensors.values()))
    # a lower bound only: the file also holds buffers, which are not parameters
    if len(tensors) != declared["tensors"] or num_values < declared["parameters"]:
        raise IntegrityError(
            f"{where}: model.safetensors has {len(tensors)} tensors with {num_values} numbers, "
            f"but config.json states {declared['tensors']} with {declared['parameters']}."
        )
    return Package(root, config, evaluation, manifest, digest, num_values, data, golden, card)


def _is_hub_snapshot(root: Path) -> bool:
    """Return whether a folder is one that ``huggingface_hub.snapshot_download`` returns."""
    root = root.resolve()
    repository = root.parent.parent
    if root.parent.name != "snapshots" or not repository.name.startswith("models--"):
        return False
    # No digest vouches for an edited card, so its link must not lead to any other file.
    return (root / "README.md").resolve().parent in (root, (repository / "blobs").resolve())


def _read_edited_card(file: Path, manifest: Mapping[str, Any]) -> bytes | None:
    """Return a card that differs from the manifest; None if it is the same, or is damaged."""
    if not file.is_file() or file.stat().st_size > MAX_SMALL_FILE_BYTES:
        return None
    card = file.read_bytes()
    blob_name = file.resolve().name  # the Hub's cache names a file by git's hash of its content
    git_hash = hashlib.sha1(b"blob %d\0" % len(card) + card).hexdigest()
    is_damaged = re.fullmatch("[0-9a-f]{40}", blob_name) and blob_name != git_hash
    return None if is_damaged or manifest_with_card(manifest, card) == manifest else card


def _resolve_folder(root: Path) -> Path:
    """Return the folder, or its backup if a replacement was interrupted."""
    if root.is_dir():
        return root
    if backups := temporary_folders(root, "old"):
        return backups[0]
    raise errors.UnknownEntryError(f"there is no folder '{root}'. Give the folder of a package.")


def _raise_missing_manifest(root: Path, where: str) -> None:
    files = [path.name for path in root.iterdir()]
    if is_run(root):
        from registry.runtime import shell  # here, as importing registry loads mmengine

        raise errors.NotAPackageError(
            f"{where}: {root} is the folder of a training run, not a package. Make a package: "
            f"keypoint-zoo publish {shell.quote(str(root))} --license L."
        )
    if any(fnmatchcase(name, pattern) for name in files for pattern in PICKLE_PATTERNS):
        raise errors.UnsafeWeightsError(
            f"{where}: {root} has only pickled weights, which are never loaded. Their owner can "
            "convert them offline: keypoint-zoo convert SOURCE FILE --license L --out DIR."
        )
    raise IncompleteEntryError(
        f"{where}: {root} has no manifest.json, so it is not a package or was not copied "
        "completely. Copy it again."
    )


def _check_file_names(files: Mapping[str, Any], where: str) -> None:
    if len(files) > MAX_FILES:
        raise IntegrityError(
            f"{where}: it has {len(files)} files; at most {MAX_FILES} are allowed."
        )
    for path in files:
        is_safe = re.fullmatch(r"[A-Za-z0-9_.-]+(/[A-Za-z0-9_.-]+)?", path) and ".." not in path
        if not is_safe or not any(fnmatchcase(path, pattern) for pattern in FILE_PATTERNS):
            raise IntegrityError(f"{where}: {path!r} cannot be a file of a package.")
    if missing := [path for path in REQUIRED_FILES if path not in files]:
        raise IncompleteEntryError(f"{where}: the manifest does not list {', '.join(missing)}.")


def _check_files_present(
    root: Path, files: Mapping[str, Any], where: str, links: bool, weights: bool
) -> None:
    required = [path for path in files if weights or path != "model.safetensors"]
    if missing := [path for path in required if not os.path.lexists(root / path)]:
        raise IncompleteEntryError(
            f"{where}: {len(missing)} of {len(files) + 1} files are missing "
            f"({', '.join(missing[:3])}{', ...' if len(missing) > 3 else ''}) in {root}; a "
            "download or copy was probably interrupted. Fetch it again."
        )
    for folder, _, names in root.walk():  # which lists a link to a folder among the files
        for name in names:
            file = folder / name
            path = file.relative_to(root).as_posix()
            if path.startswith("."):  # files of git and of the Hub's client
                continue
            if path not in files and path != "manifest.json":
                if links:  # other tools share the Hub's cache; their files are not read
                    continue
                raise IntegrityError(
                    f"{where}: '{path}' is in {root} but not in the manifest. Remove it."
                )
            _check_regular_file(file, links, where)


def _check_regular_file(file: Path, links: bool, where: str) -> Path:
    """Return ``file`` after checking that it is a regular file, or a link that ``links`` allows."""
    real, expected = file.resolve(), file.parent.resolve() / file.name
    if file.parent.is_symlink() or not (links or real == expected):
        raise IntegrityError(f"{where}: '{file}' is a link. A package may hold plain files only.")
    if not real.is_file():
        raise IntegrityError(f"{where}: '{file}' is not a plain file.")
    return file


def _read_verified(file: Path, record: Mapping[str, Any], where: str) -> bytes:
    """Read a file and compare its size and sha256 with its record in the manifest."""
    expected_sha256, size = record["sha256"], file.stat().st_size
    if file.suffix != ".safetensors" and size > MAX_SMALL_FILE_BYTES:
        raise IntegrityError(f"{where}: {file.name} is larger than {MAX_SMALL_FILE_BYTES} bytes.")
    problem = f"it has {size} bytes instead of {record['size']}"
    if size == record["size"]:
        data = file.read_bytes()
        if (sha256 := hashlib.sha256(data).hexdigest()) == expected_sha256:
            return data
        problem = f"its sha256 is {sha256[:8]}... instead of {expected_sha256[:8]}..."
    if file.suffix != ".safetensors" and file.is_file():
        restored = file.read_bytes().replace(b"\r\n", b"\n")
        if size > len(restored) and hashlib.sha256(restored).hexdigest() == expected_sha256:
            raise IntegrityError(
                f"{where}: the line endings of {file} were changed, as git does on Windows. Clone "
                "it again with `git clone -c core.autocrlf=false`. Its owner can prevent this with "
                "the line `* -text` in .gitattributes."
            )
    if file.name == "README.md":
        problem += "; if you edited its notes, run keypoint-zoo card DIR --write"
    raise IntegrityError(
        f"{where}: {file.name} is damaged or was modified: {problem}. Remove {file} and fetch it "
        "again; if this happens again, do not use it, and tell its publisher."
    )


def check_publishable(package: Package) -> None:
    """Check that a package has a licence and holds nothing private.

    Raises:
        PublishRefusedError: it has no licence, leftovers, a token or a private path.
    """
    name = f"'{package.config['name']}'"
    for file in sorted(package.root.rglob("*")):
        path = file.relative_to(package.root).as_posix()
        if any(fnmatchcase(path, pattern) for pattern in DOWNLOAD_PATTERNS):
            continue
        if path not in package.manifest["files"] and path != "manifest.json" and file.is_file():
            raise PublishRefusedError(f"{name}: '{path}' is not part of the package. Remove it.")
    card = (package.root / "README.md").read_text("utf-8", "replace")
    schema.check_license(schema.get_license(card), "LICENSE" in package.manifest["files"], name)
    for path in package.manifest["files"]:
        if path.endswith((".md", ".json", "LICENSE")):
            text = (package.root / path).read_bytes()
            if TOKEN_PATTERN.search(text):
                raise PublishRefusedError(f"{name}: {path} contains an access token. Remove it.")
            if match := HOME_PATH_PATTERN.search(text):
                raise PublishRefusedError(
                    f"{name}: {path} contains a private path ({match[0].decode()}). Remove it."
                )


def is_run(path: str | Path) -> bool:
    """Return whether a path is the folder or a checkpoint of a run."""
    path = Path(path)
    if path.suffix == ".pth":
        return not path.is_dir()
    package_files = ("manifest.json", "model.safetensors")  # of packages, complete or not
    has_config = (path / "config.json").is_file()
    return has_config and not any((path / name).exists() for name in package_files)
