"""Publishing a model, a run or a package on the Hub."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

from zoo.hub import cache, upload
from zoo.hub.upload import PushResult, complete_repo_id
from zoo.models.pull import UNKNOWN_LICENSE
from zoo.package.reader import is_run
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
        private: False creates a public repository, and is required to publish in an existing public
            one, even as a pull request. Publishing never changes the visibility of a repository.
        branch: the branch to publish to, instead of main; created from main if missing.
        tag: tag for the commit; must not exist yet.
        create_pr: open a pull request instead.
        message: first line of the commit message.
        replace: False publishes only to a repository that is empty or has the same weights.
        dry_run: only return what would be sent; the whole package, if the Hub cannot be reached.
        token: the Hub token to use instead of the stored one.
        announce: a callback that gets a line with the visibility and the URL before anything is
            sent, and further lines if the Hub cannot be reached or the card was edited on the Hub.
        **save_options: for a model or a run, ``license``, ``notes``, ``dtype`` and the other
            arguments of :func:`zoo.save`. Without a ``license``, a model keeps its package's
            licence. A model without one gets any share-alike or non-commercial licence that it
            inherits, or else ``unknown``.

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
        "The card calls the licence of these weights unknown, unless they inherit one. To let "
        "others use them, name one, such as license='apache-2.0'."
    )
    return {"license": UNKNOWN_LICENSE}
