"""tools/where.py: from a paper's equation to the code, without importing any of it."""

import re
from functools import cache, partial

import pytest

from tests.support.command_checks import inside
from tests.support.paths import ROOT
from zoo.catalog.index import is_known
from zoo.cli.app import _parsed
from zoo.commands.where import CodeCitation, find_citations
from zoo.reports.paper_tables import paper_tables

PAPERS = (
    "keypointgan|factorized|fomm|lee|imm|lorenz|monkeynet|lmdis"
    "|zhang|thewlis|autolink|bkind|mraa|tpsm|newell|x2face|fabnet|dve|sanchez|drnet|svg|savp"
)
ENTRY = rf"({PAPERS}) (eq|sec|fig|table) [\w.]+"


read_once = cache(find_citations)  # it parses every source file


@pytest.fixture
def where(monkeypatch, capsys):
    monkeypatch.setattr("zoo.commands.where.find_citations", read_once)
    return partial(inside, "where", monkeypatch=monkeypatch, capsys=capsys)


def code_at(line):
    """The line of source that a line of output points to."""
    file, number = re.search(r"(\S+):(\d+) ", line).groups()
    return (ROOT / file).read_text().splitlines()[int(number) - 1].strip()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("place", "file", "definition"),
    [
        (["2"], "components/rasterizers/skeleton.py", "class Skeleton"),
        (["eq", "7"], "components/losses/prior_points.py", "class PriorPoints"),
        (["fig", "20"], "components/critics/multiscale_patch.py", "class MultiscalePatch"),
        (["Figure", "20"], "components/critics/multiscale_patch.py", "class MultiscalePatch"),
        (["sec", "F.2"], "components/losses/redraw.py", "class Redraw"),
        (["table", "1"], "components/metrics/keypoint_error.py", "class KeypointError"),
    ],
)
def test_a_place_of_the_paper_leads_to_its_code(where, place, file, definition):
    result = where("keypointgan", *place)
    assert result.returncode == 0
    lines = [line for line in result.stdout.splitlines() if f" {file}:" in line]
    assert any(code_at(line).startswith(definition) for line in lines), result.stdout


def test_each_figure_and_table_of_the_three_papers_has_a_command(where):
    # as the papers number them
    counts = {"factorized": (11, 3), "keypointgan": (21, 6), "lee": (3, 1)}
    for paper, (figures, tables) in counts.items():
        found = re.findall(r"(?m)^(\w+) (\d+) +keypoint-zoo (.*)  #", where(paper).stdout)
        places = [("fig", n + 1) for n in range(figures)] + [
            ("table", n + 1) for n in range(tables)
        ]
        assert [(kind, int(number)) for kind, number, _ in found] == places
        for *_, line in found:
            options = _parsed(line.split())
            for name in options.get("configs") or [options.get("ref") or options.get("config")]:
                assert not name or is_known(name.removeprefix("work_dirs/").replace("_", "-")), line
            assert not options.get("table") or paper_tables(options["table"], {})


def test_a_section_includes_its_subsections_and_nothing_else(where):
    kinds = {line.split()[0] for line in where("keypointgan", "sec", "5").stdout.splitlines()}
    numbers = {line.split()[1] for line in where("keypointgan", "sec", "5").stdout.splitlines()}
    assert kinds == {"sec"}
    assert {"5", "5.6"} <= numbers
    assert all(number.split(".")[0] == "5" for number in numbers)


def test_without_a_place_everything_comes_in_the_order_of_the_paper(where):
    lines = where("keypointgan").stdout.splitlines()
    found = [tuple(line.split()[:2]) for line in lines]
    assert found.index(("eq", "2")) < found.index(("eq", "7")) < found.index(("sec", "3.2"))
    assert found.index(("sec", "5.6")) < found.index(("sec", "F.1")) < found.index(("fig", "2"))
    assert found.index(("fig", "2")) < found.index(("fig", "12")) < found.index(("table", "1"))


def test_an_unknown_paper_is_an_error_that_lists_the_papers(where):
    result = where("keypointgun", "2")
    assert result.returncode == 2
    assert not result.stdout
    assert result.stderr.startswith("error: there is no paper 'keypointgun'. Known: ")
    assert "keypointgan" in result.stderr


def test_an_unknown_place_is_an_error_that_lists_the_places(where):
    result = where("keypointgan", "99")
    assert result.returncode == 2
    assert "no docstring names keypointgan 99. Known: eq 1, eq 2" in result.stderr


def test_names_and_lines_of_modules_classes_and_methods(tmp_path):
    (tmp_path / "components" / "ops").mkdir(parents=True)
    (tmp_path / "components" / "ops" / "one.py").write_text(
        '"""Module.\n\nSource: lee eq 10; lee eq 2\n"""\n'
        "import not_installed\n\n\n"
        "@not_installed.decorator\nclass A:\n    def f(self):\n"
        '        """Method.\n\n        Source: lee eq 3\n        """\n'
    )
    assert [tuple(place) for place in sorted(find_citations(tmp_path), key=CodeCitation.order)] == [
        ("lee", "eq", "2", "components/ops/one.py:1 one"),
        ("lee", "eq", "3", "components/ops/one.py:10 A.f"),
        ("lee", "eq", "10", "components/ops/one.py:1 one"),
    ]


def test_every_source_line_of_the_project_can_be_found():
    # any line that begins so, in a docstring or not: a misplaced one would be lost
    lines = [
        (path, line.strip())
        for folder in ("components", "registry", "zoo")
        for path in sorted((ROOT / folder).rglob("*.py"))
        for line in path.read_text().splitlines()
        if line.strip().startswith("Source:") and not line.strip().startswith("Source: none")
    ]
    entries = [(path, e) for path, line in lines for e in line.removeprefix("Source:").split(";")]
    assert len(entries) > 50
    for path, entry in entries:
        assert re.fullmatch(rf" {ENTRY}", entry), f"{path}: Source:{entry}"
    assert len(read_once(ROOT)) == len(entries)
