"""Verify the checksums of an entry's files."""

from zoo.cli.output import CommandResult, add_shared
from zoo.cli.parser import Parser
from zoo.errors import FAILED, OK


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    add_shared(parser, "ref")
    parser.add("--deep", "also compare the model's outputs with the stored ones")


def run(ref: str, deep: bool) -> CommandResult:
    """Run the command."""
    from zoo.models.verify import verify

    report = verify(ref, deep=deep)
    lines = [f"{name} differs by {value:.3g}" for name, value in report.differences.items()]
    lines += [f"problem: {problem}" for problem in report.problems]
    if report.notes:
        from registry.findings import as_finding  # lazy: this imports mmengine

        lines += [as_finding(note, "package_note", "note").line for note in report.notes]
    if report.ok:
        lines.append(f"{ref}: {report.checked} files are intact, digest {report.digest}")
    return CommandResult(report, lines, OK if report.ok else FAILED)
