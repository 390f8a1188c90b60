"""Finding damaged packages and the leftovers of interrupted commands."""

from pathlib import Path

from zoo.catalog import index
from zoo.catalog.former import RENAMED, is_former
from zoo.errors import ZooError
from zoo.models import installed
from zoo.models.locate import open_installed
from zoo.package import reader as package_reader
from zoo.package import writer as package_writer


def doctor(below: str | Path | None = None, *, fix: bool = False) -> list[str]:
    """Find what is broken or left over, and return one line per finding.

    Bundled entries, those of plugins and installed weights are checked byte by byte. ``below`` is
    searched for what killed commands left behind: temporary files, half-written packages and stale
    locks. ``fix`` removes these leftovers, but never a file that a running command on any machine
    is writing.

    Args:
        below: a folder of runs, packages or results.
        fix: remove leftovers; never anything that loads.

    Raises:
        NotADirectoryError: ``below`` is not a folder.
    """
    findings = [f"plugin: {problem}" for problem in index.plugin_problems()]
    unfinished: list[Path] = []
    for entry in index.all_entries().values():
        if entry.folder is not None:
            try:
                package_reader.open_package(entry.folder, entry.name)
            except ZooError as error:
                findings.append(f"{entry.name}: {error}")
            unfinished.append(entry.folder)
    findings += _check_installed()
    unfinished += package_writer.find_unfinished(installed.home() / "weights")
    if below is not None:
        if not Path(below).is_dir():
            raise NotADirectoryError(f"'{below}' is not a folder. Give one to look through.")
        unfinished += package_writer.find_unfinished(Path(below))
    for dest in unfinished:
        findings += [f"left over: {path}" for path in package_writer.find_stale_folders(dest)]
        if fix and package_writer.find_stale_folders(dest):
            package_writer.recover(dest)
    if below is not None:
        from registry.io.atomic import find_stale_files

        findings += [f"left over: {path}" for path in find_stale_files(below, remove=fix)]
    return findings


def _check_installed() -> list[str]:
    """Return a line for each installed package that is damaged, does not fit, or is never used."""
    problems, entries = [], index.all_entries()
    for name in installed.names():
        entry = entries.get(name)
        if (entry is None and is_former(name)) or name in RENAMED:  # these still load by name
            continue
        if entry is None or entry.weights != "none":
            reason = "there is no such entry" if entry is None else "the entry has its own"
            problems.append(
                f"{name}: the installed weights are not used, as {reason}. To remove them: "
                f"keypoint-zoo pull {name} --uninstall"
            )
            continue
        try:
            open_installed(entry, weights=True)
        except ZooError as error:
            problems.append(f"{name}: {error}")
    return problems
