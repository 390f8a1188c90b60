"""Download and verify an entry; install or remove its weights.

If an entry has no weights here, but its authors offer a checkpoint at a direct
address, that file is downloaded, converted and installed. No code in it is run.

With --install, any package (hf:owner/name, or a folder) becomes the weights of
an entry on this machine, so that its name loads them. They must fit the
entry's architecture. `pull NAME --uninstall` removes them.
"""

from dataclasses import replace
from pathlib import Path
from typing import Any

from zoo.catalog import index
from zoo.catalog.entry import Entry
from zoo.catalog.overview import pull_command
from zoo.cli.output import CommandResult, add_shared, format_size, format_table, refuse_options
from zoo.cli.parser import Parser
from zoo.errors import NoWeightsError


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    add_shared(parser, "ref")
    parser.add("--revision REVISION", "branch, tag or commit")
    parser.add("--dest DIR", "also copy the package to this folder")
    parser.add("--force", "fetch again even if cached")
    parser.add("--offline", "use the cache only", default=None)
    add_shared(parser, "--namespace")
    group = parser.add_mutually_exclusive_group()
    add_shared(group, "--install")
    parser.add("--uninstall", "remove the weights installed under the name REF", group=group)


def run(ref: str, uninstall: bool, **options: Any) -> CommandResult:
    """Run the command."""
    from zoo.models.pull import installed_message, pull, uninstall_package

    if uninstall:
        refuse_options("--uninstall fetches nothing", **options)
        root = uninstall_package(ref)
        return CommandResult({"path": root, "removed": True}, [f"{root} was removed"])
    try:
        result = pull(ref, **options)
    except NoWeightsError:
        entry = index.find_entry(ref)
        if not pull_command(entry) or options["install"] not in (None, entry.name):
            raise
        _install_official(entry, options)
        result = replace(pull(entry.name, dest=options["dest"]), installed=entry.name)
    sizes = result.files | {f"backbone {file}": size for file, size in result.backbones.items()}
    lines = format_table([(file, format_size(size)) for file, size in sizes.items()])
    lines.append(f"{format_size(sum(sizes.values()))} checked: {result.path}")
    if result.backbones and options.get("dest"):
        lines.append("the backbone is in the Hub cache, not in that folder")
    if result.installed:
        lines.append(installed_message(result.installed))
    return CommandResult(result, lines)


def _install_official(entry: Entry, options: dict[str, Any]) -> None:
    from zoo.convert import install_official
    from zoo.hub.download import is_offline
    from zoo.package.writer import check_destination

    if is_offline(options.get("offline")):
        raise NoWeightsError(
            f"No weights of '{entry.name}' are installed, and offline mode is on. To download "
            "those of its authors, leave out --offline, and unset HF_HUB_OFFLINE."
        )
    if options.get("dest"):
        check_destination(Path(options["dest"]).absolute(), overwrite=True)
    install_official(entry)
