"""The catalogue as ``list`` and the manual show it, with entries that no code knows."""

import json
import re
from importlib import import_module

import pytest

import zoo
from tests.support.packages import package_files
from tests.support.paths import ROOT
from tests.support.zoo_packages import evaluation
from zoo.catalog import index
from zoo.catalog.entry import KINDS
from zoo.catalog.index_file import join_benchmarks
from zoo.cli import main
from zoo.errors import IntegrityError
from zoo.package.strict_json import pretty_json
from zoo.package.writer import write_package

BASELINES = {"predict_mean": 9.0, "ridge_pixels": 6.5, "tracking": None, "untrained": 40.0}
ROW = {"task": "keypoint-detection", "architecture": "pipelines/detector", "dataset": "flies"}


@pytest.fixture
def add_entry(tmp_path, monkeypatch):
    """Return a function that adds a bundled entry, trained on crops, with these results."""
    monkeypatch.setattr(index, "_registered", {})

    def add(*results, **more):
        files = package_files("new-flies")
        config = json.loads(files["config.json"])
        config["keypoints"] |= {"semantics": "annotated", "names": ["head", "left", "right"]}
        config["usual"] = {"images": 9, "quantiles": {}, "room": 1.5}
        files["config.json"] = pretty_json(config)
        files["evaluation.json"] = pretty_json(evaluation(*results))
        write_package(tmp_path / "flies", files)
        row = ROW | {"summary": "Flies.", "package": "flies", "license": "mit"} | more
        content = {"format_version": 1, "entries": {"new-flies": row | {"data_licence": "CC0"}}}
        (tmp_path / "index.json").write_text(json.dumps(content))
        zoo.register_index(tmp_path / "index.json")

    return add


@pytest.fixture
def generator(monkeypatch):
    """Return a function that imports a script of tools/docs."""
    monkeypatch.syspath_prepend(ROOT / "tools/docs")
    return import_module


def printed(capsys, *words):
    assert main(list(words)) == 0
    return capsys.readouterr().out


def test_the_overview_fits_a_screen_and_says_what_to_use(capsys):
    text = printed(capsys, "list")
    lines = text.splitlines()
    assert len(lines) <= 40
    assert max(map(len, lines)) <= 100
    shown = {word for word in text.split() if word in zoo.names(pretrained=True)}
    assert shown == {
        "named-person-v2",
        "named-rodent-v2",
        "flow-portraits",
        "factorized-people",
        "forecast-people",
        "keypointgan-upper-body",
        *("keypointgan-faces", "keypointgan-cats", "factorized-faces", "fomm-faces-flow"),
    }
    assert lines[0].startswith("Trained models")
    [animating] = [part for part in text.split("Trained models") if " flow-portraits " in part]
    assert "keypoint-zoo animate NAME photo.jpg clip.mp4" in animating
    assert "Methods: keypointgan, factorized, fomm, " in text


def test_list_and_the_configs_page_have_the_configs_that_the_guides_name(capsys):
    shipped = {file.stem for file in (ROOT / "configs").glob("*.py")}

    def configs_in(text):
        return set(re.findall(r"(?<![\w/.-])[a-z]\w+", text)) & shipped

    listed = configs_in(printed(capsys, "list").split("\n\n")[1])
    assert 0 < len(listed) <= 12
    page = (ROOT / "configs/README.md").read_text("utf-8")
    assert configs_in(page.partition("\n## ")[0]) == listed
    # The page on troubles names what to fall back on, and not what to start with.
    for_special_cases = {"factorized_video_warp"}  # an animal that is seen from above
    for guide in {*(ROOT / "docs/guides").glob("*.md")} - {ROOT / "docs/guides/troubleshooting.md"}:
        assert configs_in(guide.read_text("utf-8")) <= listed | for_special_cases, guide.name


def test_a_method_names_its_papers_config_and_its_start(capsys):
    text = printed(capsys, "list", "--method", "imm")
    assert "The paper's config: keypoint-zoo train imm_celeba" in text
    assert "On a CPU: keypoint-zoo train imm_photos" in text


def test_every_entry_is_listed_once_with_its_method_and_once_among_all(capsys):
    for words, indent in ((("--method", "*"), "  "), (("*",), "")):
        text = printed(capsys, "list", *words)
        assert max(map(len, text.splitlines())) <= 100
        names = re.findall(rf"^{indent}([a-z]\w*-[\w-]+)", text, re.M)
        assert sorted(names) == sorted(zoo.names())
    assert re.search(r"^named-person +generated +stage ", text, re.M)
    text = printed(capsys, "list", "--method", "factorized")
    order = ["published size", "factorized-bbc ", "Small", "factorized-video ", "Ablations"]
    places = [text.index(words) for words in (*order, "factorized-bbc-no-mask")]
    assert places == sorted(places)


def test_the_index_refers_only_to_what_it_has():
    entries = {entry.name: entry for entry in zoo.list()}
    for entry in entries.values():
        assert entry.method
        assert entry.kind in KINDS
        assert bool(entry.part_of) == (entry.kind == "stage"), entry.name
        assert entry.part_of in {"", *entries}
        assert all((ROOT / score["source"].partition("#")[0]).is_file() for score in entry.scores)
    for method in index.all_methods().values():
        assert bool(method.paper_config) == bool(method.authors)
        assert not method.paper_config or entries[method.paper_config].kind == "paper"
        assert not method.start or entries[method.start].kind in ("small", "original")
        for name in filter(None, (method.paper_config, method.start)):
            assert entries[name].method == method.name


def test_info_takes_a_config_and_gives_its_baselines_and_command(capsys):
    text = printed(capsys, "info", "factorized_signers")
    assert re.search(r"81.7 .* 65.6 before training; pretrained: DINOv2", text)
    assert "keypoint-zoo train factorized_signers --cfg-options data.train.root=CLIPS" in text


def test_an_entry_has_the_scores_of_its_card_and_the_paper_of_its_method():
    entry = zoo.info("named-rodent-v2").entry
    assert (entry.scores[0]["benchmark"], entry.scores[0]["value"]) == ("open-field", 0.95)
    assert "0.95 as recorded" in (entry.folder / "README.md").read_text("utf-8")
    assert zoo.info("fomm-vox").entry.paper.startswith("Siarohin et al., First Order")


def test_a_plugin_may_join_a_method_and_a_benchmark(add_entry, capsys, generator):
    score = {"benchmark": "signers", "value": 90.5, "start": 30.5, "baselines": {"own": 70.5}}
    add_entry(method="factorized", scores=[score | {"tuned_on_test": "its size"}])
    assert re.search(r"those of plugins:\n  new-flies  Flies\.", printed(capsys, "list"))
    assert "Other entries:\n  new-flies" in printed(capsys, "list", "--method", "factorized")
    assert "predict cuts by itself" in printed(capsys, "info", "new-flies")

    page = "<!-- scores: signers -->\nold\n<!-- end -->\n<!-- headline: new-flies:signers -->\n"
    entries = zoo.list(["factorized-signers", "new-flies"])
    filled = generator("catalogue_tables").fill_score_tables(f"{page}<!-- end -->", entries)
    assert "old" not in filled
    assert "| `new-flies` | 90.5 | 30.5 |  | its size |\n| `factorized_signers` | 81.7" in filled
    assert "| baseline: mean pose | 27.4 |" in filled
    assert "| 90.5 | 70.5 (own) |" in filled


def test_a_mean_is_shown_with_the_number_and_range_of_its_runs(add_entry, capsys, generator):
    add_entry(scores=[{"benchmark": "signers", "value": 70.5, "runs": 3, "range": [60.5, 80.5]}])
    assert re.search(r"70.5 +mean of 3 runs: 60.5 to 80.5", printed(capsys, "info", "new-flies"))
    page = "<!-- scores: signers -->\n<!-- end -->\n"
    page += "<!-- headline: new-flies:signers -->\n<!-- end -->"
    filled = generator("catalogue_tables").fill_score_tables(page, zoo.list(["new-flies"]))
    assert "`new-flies` | 70.5 (3 runs: 60.5 to 80.5) |" in filled
    assert f"| signers, {zoo.list('new-flies')[0].scores[0]['subset']} | 70.5 |" in filled


def test_a_score_above_all_its_runs_is_refused():
    score = {"benchmark": "signers", "value": 81.8, "runs": 15, "range": [64.7, 78.7]}
    with pytest.raises(IntegrityError, match="with their mean as 'value'"):
        join_benchmarks([score], {"signers": {}}, "index.json")


def test_a_damaged_model_without_results_is_still_listed(add_entry, tmp_path, capsys):
    add_entry()
    (tmp_path / "flies/config.json").write_text('{"keypoints": 3}')
    assert "new-flies" in printed(capsys, "list")


def test_the_gallery_has_the_recommended_models_first_and_examples_last(generator):
    entries = zoo.list(["keypointgan-puppets", "named-rodent*"])
    blocks = generator("gallery_page").model_page(entries)
    assert [block for block in blocks if block.startswith("##")] == [
        *("## Models for your recordings", "### named-rodent-v2"),
        *("## About the examples", "## Examples of named keypoints", "### keypointgan-puppets"),
    ]


def test_a_new_model_gets_its_section_in_the_manual(add_entry, generator):
    result = {"metric": "keypoint_error", "unit": "px", "baselines": BASELINES}
    add_entry(result | {"value": 1.25}, result | {"value": 2.75, "protocol": "second"})
    model_page = generator("gallery_page").model_page
    text = "\n".join(model_page(zoo.list(["new-flies", "fomm-vox"])))
    assert "Finds: 3 named keypoints" in text
    for fact in (
        *("## new-flies", "`head`, `left`, `right`", "cropped around the subject", "data: flies"),
        *("of named keypoints", "licence: CC0", "weights: mit"),
        *("**1.25** against 6.5 (ridge pixels)", "**2.75** against 6.5 (ridge pixels)"),
    ):
        assert fact in text
    assert "fomm-vox" not in text
