"""Every argument is documented, and what commands print is laid out right."""

from tests.support.cases import for_each
from zoo.cli import main, output
from zoo.cli.app import COMMAND_NAMES, _module
from zoo.cli.parser import Parser
from zoo.errors import NoWeightsError


@for_each("command", COMMAND_NAMES)
def test_every_argument_has_a_help_text(command):
    parser = Parser()
    _module(command).arguments(parser)
    assert [action.dest for action in parser._actions if not action.help] == []


def test_tables_are_aligned_and_cut_by_the_columns_of_a_terminal(monkeypatch):
    rows = [("左耳", "1"), ("nose", "20"), ("e\u0301", "3")]
    assert output.format_table(rows) == ["左耳  1", "nose  20", "e\u0301     3"]
    monkeypatch.setattr(output, "terminal_width", lambda: 3)
    assert output.format_table(rows, indent=1) == ["左", "no", "e\u0301"]


def test_the_ways_to_get_weights_are_separate_lines(monkeypatch, capsys):
    def run(**_):
        raise NoWeightsError("no weights:\n  1. train\n  2. convert")

    monkeypatch.setattr("zoo.commands.verify.run", run)
    assert main(["verify", "entry"]) == 3
    assert capsys.readouterr().err == "error: no weights:\n  1. train\n  2. convert\n"
