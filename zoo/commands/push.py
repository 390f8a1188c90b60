"""Publish a package on the Hub as one commit, or the whole zoo.

`push --all OWNER` publishes each entry with bundled or installed weights as
OWNER/NAME, except those whose licence is unknown. It skips what is unchanged,
so repeat it after an interruption. It never replaces other weights: it reports
them, publishes the rest and exits with 1. `push DIR OWNER/NAME` replaces them.
With KEYPOINT_ZOO_NAMESPACE=OWNER, a name without weights then loads from there.
"""

from collections import Counter
from typing import Any

from zoo.cli.output import CommandResult, UsageError, add_shared, format_size, format_table, notice
from zoo.cli.parser import Parser
from zoo.errors import FAILED, OK
from zoo.models.installed import hub_namespace
from zoo.models.listing import list_entries


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add("[DIR]", "the package", dest="folder")
    parser.add("[OWNER/NAME]", "Hub repository; created if missing", dest="repo")
    parser.add(
        "--all OWNER",
        "instead, publish every entry with weights to this Hub user or organisation",
        dest="owner",
    )
    add_shared(parser, "--public", "--tag")
    parser.add("--branch BRANCH", "commit to this branch instead of main")
    parser.add("--pr", "open a pull request instead", dest="create_pr")
    parser.add("--message MESSAGE", "summary line of the commit")
    parser.add("--dry-run", "ask the Hub what would be sent, but send nothing")


def run(
    folder: str | None, repo: str | None, dry_run: bool, owner: str | None = None, **options: Any
) -> CommandResult:
    """Run the command."""
    if owner is not None and folder is None:
        return _push_all(owner, dry_run, **options)
    if owner is not None or folder is None or repo is None:
        raise UsageError("give either DIR and OWNER/NAME, or --all OWNER for the whole zoo.")
    from zoo.hub.upload import push

    repo_id = repo.removeprefix("hf:")
    result = push(folder, repo_id, dry_run=dry_run, announce=notice, **options)
    lines = format_table([(file, format_size(size)) for file, size in result.files.items()])
    action = "would be published" if dry_run else "published"
    state = action if result.changed else "already up to date; nothing to send"
    return CommandResult(result, [*lines, f"{result.url} ({result.visibility}): {state}"])


def _push_all(
    owner: str, dry_run: bool, branch: str | None, create_pr: bool, **options: Any
) -> CommandResult:
    from zoo.hub.upload import push_entries

    if branch is not None or create_pr:
        raise UsageError("--all publishes to main, where names load. Leave out --branch and --pr.")
    if hub_namespace(owner) is None:
        raise UsageError("--all needs a Hub user or organisation, such as --all my-lab.")
    entries = list_entries(namespace="")
    results = push_entries(entries, owner, dry_run=dry_run, announce=notice, **options)
    rows = [(r.repo_id, r.status, r.reason or r.visibility) for r in results]
    counts = Counter(result.status for result in results)
    total = ", ".join(f"{count} {status}" for status, count in counts.items())
    lines = [*format_table(rows, cut=False), total]
    return CommandResult(results, lines, FAILED if "refused" in counts else OK)
