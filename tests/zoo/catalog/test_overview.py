"""The catalogue as ``list`` and the manual show it, with entries that no code knows."""

import json
import re
import runpy

import pytest

import zoo
from tests.support.packages import package_files
from tests.support.paths import ROOT
from tests.support.zoo_packages import evaluation
from zoo.catalog import index
from zoo.cli import main
from zoo.package.strict_json import pretty_json
from zoo.package.writer import write_package

BASELINES = {"predict_mean": 9.0, "ridge_pixels": 6.5, "tracking": None, "untrained": 40.0}
ROW = {"task": "keypoint-detection", "architecture": "pipelines/detector", "dataset": "flies"}


@pytest.fixture
def add_entry(tmp_path, monkeypatch):
    """Return a function that adds a bundled entry, trained on crops, with these results."""
    monkeypatch.setattr(index, "_registered", {})

    def add(*results):
        files = package_files("new-flies")
        config = json.loads(files["config.json"])
        config["keypoints"] |= {"semantics": "annotated", "names": ["head", "left", "right"]}
        config["usual"] = {"images": 9, "quantiles": {}, "room": 1.5}
        files["config.json"] = pretty_json(config)
        files["evaluation.json"] = pretty_json(evaluation(*results))
        write_package(tmp_path / "flies", files)
        row = ROW | {"summary": "Flies.", "package": "flies", "license": "mit"}
        content = {"format_version": 1, "entries": {"new-flies": row | {"data_licence": "CC0"}}}
        (tmp_path / "index.json").write_text(json.dumps(content))
        zoo.register_index(tmp_path / "index.json")

    return add


def listed(capsys, *words):
    """Return the rows of the tables that ``list`` prints, by name, and all its text."""
    assert main(["list", *words]) == 0
    text, names = capsys.readouterr().out, zoo.names()
    rows = [re.split(r"  +", line) for line in text.splitlines()]
    return {row[0]: row[1:] for row in rows if row[0] in names and row[1:]}, text


def test_models_are_shown_and_recipes_summed_up(capsys):
    rows, rest = listed(capsys)
    assert sorted(rows) == sorted(zoo.names(cached=True))
    assert rows["fomm-puppets"][:3] == ["16 landmarks, animates", "generated data", "puppets"]
    assert rows["named-bees"][1] == "one recording"
    [unseen, *_] = zoo.info("named-rodent").entry.unseen_results
    assert rows["named-rodent"][1] == f"tested in other labs ({unseen['value']})"
    assert f"{unseen['value']:.2f} as recorded" in (
        zoo.info("named-rodent").path / "README.md"
    ).read_text("utf-8")
    recipes = zoo.names(cached=False)
    text = " ".join(rest.split())
    assert f"{len(recipes)} more entries are recipes" in text
    assert sum(map(int, re.findall(r"\((\d+)\)", text.partition("are recipes")[2]))) == len(recipes)
    pattern = re.search(r'keypoint-zoo list "(.+?)"', rest)[1]
    assert set(listed(capsys, pattern)[0]) == set(zoo.names())


def test_models_that_carry_come_first_and_examples_last(add_entry, capsys):
    add_entry()
    order = ["for your recordings", "named-rodent ", "do not state", "new-flies ", "Examples"]
    text = listed(capsys)[1]
    places = [text.index(words) for words in (*order, "distilled-bees ")]
    assert places == sorted(places)
    assert list(listed(capsys, "named-bees", "named-rodent")[0]) == ["named-rodent", "named-bees"]
    assert main(["list", "--json"]) == 0
    assert [row["name"] for row in json.loads(capsys.readouterr().out)] == zoo.names()

    model_page = runpy.run_path(str(ROOT / "tools/docs/generate_reference.py"))["model_page"]
    blocks = model_page(zoo.list(["named-bees", "named-rodent"]))
    assert [block for block in blocks if block.startswith("##")][:5] == [
        *("## Models for your recordings", "### named-rodent", "## About the examples"),
        *("## Examples of named keypoints", "### named-bees"),
    ]


@pytest.mark.parametrize(
    ("higher_is_better", "best"),
    [(False, ["6.5 (ridge pixels)"]), (True, ["40 (untrained)"]), (None, [])],
)
def test_a_new_model_is_listed_with_its_best_baseline(higher_is_better, best, add_entry, capsys):
    result = {"metric": "keypoint_error", "unit": "px", "value": 1.25, "baselines": BASELINES}
    add_entry(result | {"higher_is_better": higher_is_better})
    rows, rest = listed(capsys)
    expected = ["3 named keypoints", "flies", "1.25", *best, "keypoint error, px", "mit"]
    assert rows["new-flies"] == expected
    assert "new-flies" in re.search(r"predict needs --crop:(.*?)\n\n", rest, re.DOTALL)[1]
    assert listed(capsys, "--dataset", "flies", "new-*")[0]["new-flies"][5:] == best


def test_a_damaged_model_without_results_is_still_listed(add_entry, tmp_path, capsys):
    add_entry()
    (tmp_path / "flies/config.json").write_text('{"keypoints": 3}')
    assert listed(capsys)[0]["new-flies"] == ["keypoint-detection", "flies", "mit"]


def test_a_new_model_gets_its_section_in_the_manual(add_entry):
    result = {"metric": "keypoint_error", "unit": "px", "baselines": BASELINES}
    add_entry(result | {"value": 1.25}, result | {"value": 2.75, "protocol": "second"})
    model_page = runpy.run_path(str(ROOT / "tools/docs/generate_reference.py"))["model_page"]
    text = "\n".join(model_page(zoo.list(["new-flies", "fomm-vox"])))
    assert "| 3 named keypoints |" in text
    assert "| flies | 1.25 | 6.5 (ridge pixels) | keypoint error, px ↓ |" in text
    for fact in (
        *("## new-flies", "`head`, `left`, `right`", "needs `--crop`", "Data: flies; CC0"),
        *("of named keypoints", "weights: mit", "| **this model** | **1.25** | **2.75** |"),
        "| predict mean | 9 | 9 |\n| ridge pixels | 6.5 | 6.5 |\n| untrained | 40 | 40 |",
    ):
        assert fact in text
    assert "fomm-vox" not in text


def test_info_gives_the_row_of_a_method_in_the_manual_with_its_command(capsys):
    page = (ROOT / "docs/results/papers.md").read_text("utf-8")
    rows = re.findall(r"^\| [^|]+ \| `(\w+)` \| ([\d.]+) \(\d+\D\d+\) \|", page, re.M)
    assert len(rows) > 10
    for config, score in rows:
        assert main(["info", config.replace("_", "-")]) == 0
        text = capsys.readouterr().out
        assert f"signers, its own encoder: {float(score):g} %" in text
        assert f"keypoint-zoo compare {config} --data signers.py --minutes 10" in text
