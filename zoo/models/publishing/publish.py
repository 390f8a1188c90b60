"""Publishing a model, a run or a package: on the Hub, or under an entry's name on this machine."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from zoo.hub import cache, upload
from zoo.hub.lookup import complete_repo_id
from zoo.hub.upload import PushResult
from zoo.models.info import ModelInfo, info
from zoo.models.installed import installer, matching
from zoo.package.reader import is_run, open_package
from zoo.package.schema import to_entry_name

if TYPE_CHECKING:  # a package is uploaded without torch, so the functions import what needs it
    from torch import nn


def push(
    source: nn.Module | str | os.PathLike[str],
    repo_id: str,
    *,
    private: bool | None = None,
    branch: str | None = None,
    tag: str | None = None,
    create_pr: bool = False,
    parent: str | None = None,
    message: str | None = None,
    replace: bool = True,
    dry_run: bool = False,
    token: str | None = None,
    announce: Callable[[str], None] | None = None,
    **save_options: Any,
) -> PushResult:
    """Publish a model, a run or a package on the Hub, as one commit.

    What others publish in the meantime is not overwritten.
    Publishing the same package again changes nothing, so after an interruption just repeat it.
    Files of the repository that do not belong to a package are left alone. The card keeps the
    keys that were added to it on the Hub, such as the terms of a gated model. It keeps its notes
    too, unless the package has some. Its examples load the model from ``repo_id``.

    Args:
        source: a model, a finished run, or the folder of a package.
        repo_id: ``owner/name``, or a name in your own account; created if missing.
        private: False creates a public repository, and is needed to publish in one that exists,
            also for a pull request. Publishing never changes the visibility of a repository.
        branch: instead of main; created from main if missing.
        tag: tag for the commit; must not exist yet.
        create_pr: open a pull request instead.
        parent: the commit that you started from, if not the current head.
        message: first line of the commit message.
        replace: False publishes only to a repository that is empty or has the same weights.
        dry_run: only return what would be sent; the whole package, if the Hub cannot be reached.
        token: instead of the stored one.
        announce: called with one line, visibility and URL, before anything is sent; and with
            further lines if the Hub cannot be reached, or if its card was edited.
        **save_options: for a model or a run, ``license``, ``notes``, ``dtype`` and the other
            arguments of :func:`zoo.save`. Without a ``license``, a model keeps that of its package;
            otherwise the card calls it ``unknown``.

    Raises:
        PublishRefusedError: the package cannot be published, the repository has the other
            visibility, or the Hub refuses it.
        PublishConflictError: the repository has changed in the meantime, the tag exists, or
            ``replace`` is False and it holds something else.
        AccessError, HubUnreachableError: the Hub refuses the account, or does not respond.
    """
    repo_id = complete_repo_id(repo_id, token)
    cache.check_names(repo_id, tag)  # before the packaging, which may take long
    with tempfile.TemporaryDirectory() as temporary:
        return upload.push(
            _as_package(source, Path(temporary, "package"), repo_id, save_options),
            repo_id,
            private=private,
            branch=branch,
            tag=tag,
            create_pr=create_pr,
            parent=parent,
            message=message,
            replace=replace,
            dry_run=dry_run,
            token=token,
            announce=announce,
        )


def _as_package(source: Any, dest: Path, repo_id: str, options: dict[str, Any]) -> Path:
    """Return the folder of a package; that of a model or a run is first written to ``dest``."""
    if isinstance(source, str):  # as zoo.load reads it
        source = os.path.expanduser(source.removeprefix("dir:"))
    path = Path(source) if isinstance(source, (str, os.PathLike)) else None
    if path is not None and not is_run(path):
        if options and path.exists():  # else the upload says that it is missing
            raise TypeError(
                f"a package is uploaded as it is, so push takes no {', '.join(options)} for "
                f"'{path}'. To change it, push the model that zoo.load returns."
            )
        return path
    from registry.runtime.modules import unwrap_model
    from zoo.models.publishing.package_run import package_run
    from zoo.models.publishing.save import save

    options = {"name": to_entry_name(repo_id), **options, "repo_id": repo_id}
    if options.get("license") is None:
        options |= _find_license(unwrap_model(source), options.get("license_text"))
    if path is None:
        return save(source, dest, **options)
    if path.is_dir():
        return package_run(path, dest, **options)
    return package_run(path.parent, dest, checkpoint_name=path.name, **options)


def _find_license(model: Any, text: str | None) -> dict[str, str | None]:
    """Return the licence of weights for which the caller names none. It is never guessed."""
    from registry.runtime.progress import write_line
    from zoo.models.model import Model

    if text:
        return {"license": "other"}
    if isinstance(model, Model) and model.package is not None and model.entry.license:
        if "LICENSE" in model.package.manifest["files"]:
            text = (model.package.root / "LICENSE").read_text("utf-8")
        return {"license": model.entry.license, "license_text": text}
    write_line(
        "The card calls the licence of these weights unknown. To let others use them, name one, "
        "such as license='apache-2.0'."
    )
    return {"license": installer.UNKNOWN_LICENSE}


@dataclass(frozen=True, slots=True)
class PublishedRun:
    """What :func:`publish_run` has made, or would make."""

    folder: Path  # of the package
    details: ModelInfo
    entry_name: str | None  # under which it is installed
    pushed: PushResult | None


def publish_run(
    work_dir: Path,
    dest: str | Path | None,
    repo_id: str | None,
    *,
    name: str | None = None,
    checkpoint_name: str = "last.pth",
    install: str | bool | None = None,
    private: bool | None = None,
    tag: str | None = None,
    dry_run: bool = False,
    announce: Callable[[str], None] | None = None,
    **options: Any,
) -> PublishedRun:
    """Package a finished run, and then install it, upload it, or both.

    Args:
        work_dir, name, checkpoint_name, **options: as for ``package_run``.
        dest: the package, which is replaced; None keeps only the installed one.
        repo_id: ``owner/name``; None uploads nothing.
        install: the entry whose weights it becomes; True for that of its config.
        private, tag, announce: as for :func:`push`.
        dry_run: write the package, but install nothing and stay offline.

    Raises:
        ConfigError, ZooError: the run is unfinished, does not fit the entry, or cannot be uploaded.
    """
    from zoo.models.publishing.package_run import package_run

    origin = f"run {work_dir.absolute()}"
    if checkpoint_name != "last.pth":
        origin += f" ({checkpoint_name})"
    entry_name = _find_entry_name(work_dir, install, origin) if install else None
    with tempfile.TemporaryDirectory() as temporary:
        folder = package_run(
            work_dir,
            dest or Path(temporary, "package"),
            name=name or entry_name,
            checkpoint_name=checkpoint_name,
            repo_id=repo_id,
            overwrite=True,
            **options,
        )
        details = info(folder)
        if entry_name is not None:
            root = installer.install(open_package(folder), entry_name, origin, dry_run=dry_run)
            folder = folder if dest else root
    pushed = None
    if repo_id is not None and dry_run:
        pushed = upload.plan_push(folder, repo_id, private=private, tag=tag)
    elif repo_id is not None:
        pushed = upload.push(folder, repo_id, private=private, tag=tag, announce=announce)
    return PublishedRun(folder, details, entry_name, pushed)


def _find_entry_name(work_dir: Path, install: str | bool, origin: str) -> str:
    """Return the entry that a run is to be installed as, after checking that its config fits."""
    from registry.config.loader import load_config

    cfg = load_config(work_dir / "config.json")
    if not isinstance(install, str):
        install = matching.find_entry_for_run(cfg, work_dir).name
    entry = installer.find_installable_entry(install)
    matching.check_config(cfg, entry, origin)
    return entry.name
