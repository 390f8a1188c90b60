"""Printed tables: what they say of themselves, and the configs of their rows."""

import pytest

from registry.config.loader import load_config
from registry.config.options import parse_options
from registry.config.sections import parse_section
from registry.errors import ConfigError
from tests.support.venvs import ROOT
from zoo.catalog import index
from zoo.reports.paper_tables import paper_tables, read_tables

TABLES = read_tables()
ROWS = [(name, row) for name, table in TABLES.items() for row in table["rows"]]


def test_the_mean_of_the_activities_is_the_first_column():
    """KeypointGAN's rows are macro means; Newell's, Thewlis' and Zhang's of table 1 are not."""
    checked = 0
    for name in ("keypointgan 1", "keypointgan 6"):
        for method, _, *values in TABLES[name]["rows"]:
            if all(values) and (name.endswith("6") or method == "KeypointGAN"):
                every, *activities = map(float, values)
                assert sum(activities) / len(activities) == pytest.approx(every, abs=0.0051)
                checked += 1
    assert checked == 5


@pytest.mark.slow
def test_rows_have_a_config_with_the_scores_of_the_columns():
    for name, (_, config, *values) in ROWS:
        columns = TABLES[name]["columns"]
        assert len(values) == len(columns)
        if config.startswith(name.split()[0]):  # others name their scores otherwise
            file, *options = config.split()
            metrics = parse_section(load_config(file, parse_options(options)), "evaluate").metrics
            named = {place.partition("/")[0] for place in columns.values()}
            assert named & set(metrics), (name, config)


@pytest.mark.slow
def test_each_config_of_lees_table_computes_all_scores_that_it_names():
    table = TABLES["lee 1"]
    for _, config, *_ in table["rows"]:
        assert set(filter(None, table["columns"].values())) == {"l1", "akd"}
        assert set(load_config(config)["evaluate"]["metrics"]) == {"l1", "akd"}


def test_a_score_without_a_network_is_called_unavailable():
    (table,) = paper_tables("lee:1", {"mine": [{"protocol": "akd", "value": 2.5}]}).values()
    assert dict(zip(table[0], table[-1]))["AED"] == "unavailable"


def test_the_zoo_s_published_results_are_those_of_the_tables():
    printed = {(row[1], value) for _, row in ROWS for value in row[2:] if row[1] and value}
    found = 0
    for entry in index.all_entries().values():
        for result in entry.paper_results:
            if result["source"].startswith("table ") and entry.config is not None:
                values = {float(v) for config, v in printed if config == entry.config.stem}
                assert result["value"] in values, entry.name
                found += 1
    assert found > 15


def test_a_model_stands_below_the_printed_rows():
    row = {"protocol": "direct", "value": 3.5, "activities": {"waiting": 3.25}}
    ((title, table),) = paper_tables("keypointgan:1", {"mine": [row]}).items()
    assert title == "keypointgan 1: Simplified Human3.6M, error in % of the image side"
    assert table[-2] == ["KeypointGAN", "2.73", "2.66", "2.27", "2.73", "2.35", "2.35", "4.00",
                         "keypointgan_h36m"]  # fmt: skip
    assert table[-1] == ["here: mine", "3.5", "3.25", *[""] * 6]
    assert len(paper_tables("keypointgan:4", {})) == 2
    assert list(paper_tables("factorized:1b", {})) == [
        "factorized 1b: BBC Pose, % of the joints within 6 pixels"
    ]
    with pytest.raises(ConfigError, match=r"there is no table 'lee:2'\. Known: factorized:1a,"):
        paper_tables("lee:2", {})


def test_a_protocol_of_another_config_fills_its_column_unless_it_is_ambiguous():
    imm = {"protocol": "imm_celeba:mafl", "value": 3.5}
    zhang = {"protocol": "zhang_celeba:mafl", "value": 4.5}
    (table,) = paper_tables("factorized:2", {"one": [imm], "two": [imm, zhang]}).values()
    assert table[-2:] == [["here: one", "3.5", ""], ["here: two", "", ""]]


def test_the_page_names_every_table_and_config():
    text = (ROOT / "docs/reference/paper-index.md").read_text("utf-8")
    for name, (_, config, *_) in ROWS:
        assert f"| {name} |" in text
        assert not config or f"`{config}`" in text
