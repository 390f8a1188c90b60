"""Check this machine, and find what is broken or left over.

Without DIR and --fix it reports the device and why it was chosen, a training
step and a prediction there compared with the CPU's, video decoding, the Hub
and the cached backbones. That text can be pasted into a bug report: it holds
no token, and no user name in its paths.
"""

from dataclasses import asdict

from zoo.cli.output import CommandResult, UsageError, add_shared, format_table, notice
from zoo.cli.parser import Parser
from zoo.errors import FAILED, OK


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add(
        "[DIR]", "also search this folder for temporary files of killed commands", dest="folder"
    )
    parser.add("--fix", "remove the leftover files")
    add_shared(parser, "--device")


def run(folder: str | None, fix: bool, device: str | None = None) -> CommandResult:
    """Run the command."""
    from zoo.models.doctor import doctor

    checks_machine = folder is None and not fix
    if device is not None and not checks_machine:
        raise UsageError("--device belongs to the check of the machine. Leave out DIR and --fix.")
    findings = doctor(folder, fix=fix)
    remaining = doctor(folder) if fix and findings else findings
    lines = [line if line in remaining else f"{line} (removed)" for line in findings]
    result = CommandResult(
        {"findings": findings, "left": remaining},
        lines or ["nothing is broken or left over"],
        FAILED if remaining else OK,
    )
    return _add_machine(result, device) if checks_machine else result


def _add_machine(files: CommandResult, device: str | None) -> CommandResult:
    """Return the checks of this machine, followed by the findings about files."""
    from zoo.cli.machine_check import check_machine, redact

    checks = []
    for check in check_machine(device):
        notice(f"checked: {check.name}", passing=True)
        checks.append(check)
    rows = [(check.status, check.name, check.text) for check in checks]
    rows += [("failed" if files.code else "ok", "files", redact(line)) for line in files.lines]
    return CommandResult(
        {**files.document, "machine": [asdict(check) for check in checks]},
        format_table(rows, cut=False),
        FAILED if any(status == "failed" for status, _, _ in rows) else OK,
    )
