"""Write an HTML report on a model: scores, pictures and advice.

The page is self-contained. It points out degenerate landmarks, and baselines
that do as well as the model. The pictures are those of the run, or of a
published model's card.
"""

from zoo.cli.output import CommandResult, add_shared, notice
from zoo.cli.parser import Parser


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    add_shared(parser, "ref")
    parser.add("--out FILE", "the HTML file; default: report.html in the run's folder")
    add_shared(parser, "--device")


def run(ref: str, out: str | None, device: str | None = None) -> CommandResult:
    """Run the command."""
    notice("importing torch ...", passing=True)
    from registry.runtime.device import use_device
    from zoo.reports.html_report import report

    with use_device(device):
        file, remarks = report(ref, out)
    return CommandResult(
        {"out": file, "remarks": remarks}, [str(file), *(f"  {line}" for line in remarks)]
    )
