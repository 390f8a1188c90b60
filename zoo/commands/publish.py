"""Package a finished run and publish it on the Hub, or install it.

Writes WORK_DIR/package, lists its files, and uploads it as one commit to a
repository that is private unless --public is given. Without OWNER/NAME or with
--dry-run it only writes the package; `push --dry-run` compares it with the Hub.
With --half or --best the model is scored again.
A frozen backbone from the Hub is referred to, not copied: loading downloads it.

With --install, the run becomes the weights of an entry on this machine, so that
its name loads them. Without OWNER/NAME and --out, no licence is needed and no
other package is written. `pull NAME --uninstall` removes the weights.
"""

import tempfile
from pathlib import Path
from typing import Any

from zoo.cli.output import CommandResult, UsageError, add_shared, format_size, format_table, notice
from zoo.cli.parser import Parser


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add("WORK_DIR", "folder of a run", type=Path)
    parser.add("[OWNER/NAME]", "Hub repository; created if missing", dest="repo")
    parser.add(
        "--license LICENSE",
        "licence of the weights, such as apache-2.0; or other, with --license-text",
    )
    parser.add("--license-text FILE", "the text of the licence", type=Path)
    parser.add("--name NAME", "name of the model; default: that of the repository")
    parser.add("--out DIR", "the package; default: WORK_DIR/package")
    add_shared(parser, "--install")
    parser.add("--best", "use best.pth instead of last.pth")
    parser.add("--half", "store the weights as float16")
    parser.add(
        "--embed-backbone",
        "copy a frozen backbone into the package, so that loading downloads nothing",
    )
    parser.add("--image FILE", "an image for the model card; it is downscaled")
    parser.add("--hardware HARDWARE", "hardware it was trained on; default: from its log")
    add_shared(parser, "--public", "--tag")
    parser.add("--dry-run", "write the package, but send nothing")
    add_shared(parser, "--device")


def run(
    work_dir: Path,
    repo: str | None,
    license_text: Path | None,
    out: str | None,
    best: bool,
    half: bool,
    private: bool | None,
    tag: str | None,
    dry_run: bool,
    install: str | None = None,
    device: str | None = None,
    **metadata: Any,
) -> CommandResult:
    """Run the command."""
    from zoo.models import installed
    from zoo.models.pull import (
        UNKNOWN_LICENSE,
        find_installable_entry,
        install_package,
        installed_message,
    )
    from zoo.package.reader import open_package
    from zoo.package.schema import is_repo_id

    if repo is not None and not is_repo_id(repo):
        raise ValueError(f"'{repo}' is not the name of a Hub repository. Write owner/name.")
    install_only = bool(install) and repo is None and out is None
    if metadata["license"] is None:
        if not install_only:
            raise UsageError(
                "--license is required. Name the licence of the weights, such as --license "
                "apache-2.0, or give your own with --license other --license-text FILE."
            )
        metadata["license"] = "other" if license_text else UNKNOWN_LICENSE
    notice("importing torch ...", passing=True)
    import torch

    from components.data.formats.text import read_text
    from registry.config.loader import load_config
    from registry.runtime.device import use_device
    from zoo.hub import upload
    from zoo.models.info import info
    from zoo.models.publishing.package_run import package_run

    origin = f"run {work_dir.absolute()}{' (best.pth)' if best else ''}"
    if install:  # before the packaging, which may take long
        entry = find_installable_entry(install)
        installed.check_config(load_config(work_dir / "config.json"), entry, origin)
    with use_device(device), tempfile.TemporaryDirectory() as temporary:
        folder = package_run(
            work_dir,
            Path(temporary, "package") if install_only else out or work_dir / "package",
            name=metadata.pop("name") or install,
            checkpoint_name="best.pth" if best else "last.pth",
            dtype=torch.float16 if half else None,
            license_text=read_text(license_text) if license_text else None,
            repo_id=repo,
            overwrite=True,
            **metadata,
        )
        details = info(folder)
        if install:
            root = install_package(open_package(folder), install, origin, dry_run=dry_run)
            folder = root if install_only else folder
    lines = format_table([(file, format_size(size)) for file, size in details.files.items()])
    document: dict[str, Any] = {"package": folder, "files": details.files}
    if details.backbones:
        document["backbones"] = details.backbones
    for file, size in details.backbones.items():
        lines.append(f"loading downloads {file} ({format_size(size)}); see --embed-backbone")
    if not install_only:
        lines.append(f"wrote {folder}, which is complete and loads")
    if install:
        unchanged = f"it fits '{install}'; nothing was installed"
        lines.append(unchanged if dry_run else installed_message(install))
        document["installed"] = None if dry_run else install
    if repo is None:
        return CommandResult(document, lines)
    if dry_run:
        return CommandResult(document, [*lines, f"{repo}: nothing was sent"])
    pushed = upload.push(folder, repo, private=private, tag=tag, announce=notice)
    return CommandResult({**document, "push": pushed}, [*lines, pushed.url])
