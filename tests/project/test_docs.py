"""The examples of the manual run, and the files, names and messages that it mentions exist.

The blocks of a hand-written page run in order, in a folder with a clip, images and labels. Shell
lines go through the command line's ``main``; training is shortened, see ``shorten``. A block below
a comment ``<!-- not run: reason -->`` is only parsed, and its config loaded. A Python block that
begins with ``# NAME.py`` is written to that file. Generated pages must be up to date.
"""

import ast
import csv
import inspect
import json
import pkgutil
import re
import runpy
import shlex
import threading
from functools import cache
from pathlib import Path
from urllib.request import Request, urlopen

import cv2
import numpy as np
import pytest
import torch
from mmengine.registry import Registry

import registry
import registry.config.loader
import zoo
from components.data.media.video_writer import write_video
from registry.config.options import parse_options
from registry.io.provenance import digest_files
from registry.signatures import read_signature
from registry.testing import fitting
from tests.support.cases import for_each, sweep
from tests.support.hub_server import serve
from tests.support.hub_state import ALICE
from tests.support.paths import PART_FILES, ROOT
from tests.support.platforms import posix_only
from tests.support.tiny.discovery import BACKBONE
from zoo.cli import main
from zoo.cli.app import _parsed

pytestmark = pytest.mark.usefixtures("short_summaries", "short_verdicts")

README = ROOT / "README.md"
DOCS = ROOT / "docs"
GENERATED = [
    *(
        DOCS / f"reference/{name}.md"
        for name in ("api", "cli", "components", "config-options", "paper-index")
    ),
    DOCS / "results/models.md",
    ROOT / "configs/README.md",
]
PAGES = [  # written by hand
    *sorted(ROOT.glob("*.md")),
    *sorted(set(DOCS.rglob("*.md")) - set(GENERATED)),
]
CURRENT_PAGES = [page for page in PAGES if page.name != "CHANGELOG.md"]  # it has former names
BLOCK = re.compile(r"(?:<!-- not run: (.+?) -->\n)?```(\w*)\n(.*?)^```$", re.M | re.S)
CONFIGS = {path.stem for path in (ROOT / "configs").glob("*.py")}
WRITTEN = {  # files that a page says its commands write
    "README.md": ["mouse.csv"],
    "docs/guides/training.md": [
        *(  # also what reference/file-formats.md says of a run folder
            f"work_dirs/keypointgan_puppets/{name}"
            for name in ("config.json", "last.pth", "best.pth", "curve.png", "held_out.gif")
        ),
        *(
            f"work_dirs/keypointgan_puppets/{name}"
            for name in ("metrics.json", "log.txt", "scalars.jsonl", "usual.json")
        ),
        "work_dirs/clip/curve.png",
    ],
    "docs/guides/own-video.md": [
        *(f"work_dirs/mine/{name}" for name in ("curve.png", "training_frames.gif")),
        *(f"results/clip_landmarks.{suffix}" for suffix in ("mp4", "csv")),
        "scores.json",
    ],
    "docs/guides/animation.md": ["moved.mp4", "edited.png", "swapped.png"],
    "docs/guides/keypoints-from-labels.md": [
        *("data/mouse/points.csv", "work_dirs/mouse/metrics.json"),
        *(f"points/clip_landmarks.{suffix}" for suffix in ("mp4", "csv")),
    ],
    "docs/guides/publishing.md": [
        "work_dirs/mine/package/manifest.json",
        "downloaded/model.safetensors",
    ],
}
EXTRAS = {"onnx", "data", "formats", "test", "docs", "dev", "tensorboard"}
OTHER_PROGRAMS = {"cd", "if", "pytest", "ruff", "mypy", "codespell", "mkdocs", "pre-commit", "hf"}


def read_page(page: Path) -> str:
    return page.read_text(encoding="utf-8")


def page_id(page: Path) -> str:
    return page.relative_to(ROOT).as_posix()


# ------------------------------------------------------------------- what the blocks work with


def shorten(node):
    """Let a resolved config train for a moment: 2400 iterations become 2, on little data."""
    if isinstance(node, list):
        return [shorten(value) for value in node]
    if not isinstance(node, dict):
        return node
    node = {key: shorten(value) for key, value in node.items()}
    if "iterations" in node and "batch_size" in node and node["iterations"] > 20:
        node["lr_factors"] = []
        node["iterations"] = max(1, node["iterations"] // 1000)
        node["batch_size"] = min(node["batch_size"], 2)
        node.pop("total_batch_size", None)
        node["panels_every"] = 0
    if node.get("type") == "datasets/puppets":
        node |= {"clips": 2, "frames_per_clip": 6, "pair_range": None}
    if node.get("type") == "encoders/light_unet" and node.get("levels") == 4:  # trained by fit
        node |= {"width": 4, "levels": 2}
    if node.get("type") == "encoders/fusion" and "name" not in node["backbone"]:
        node["backbone"] = json.loads(json.dumps(BACKBONE))
    if node.get("type") == "losses/perceptual" and "name" in node:
        node["weights"] = "random"  # no download
    if "metrics" in node and "type" not in node:
        limits = {key: min(node.get(key) or 4, 4) for key in ("max_items", "fit_items")}
        node |= limits
    return node


def visit(server, *, browser):
    """Open the page of annotate or edit, and place the points that it asks for."""
    assert browser
    address = server.address
    with server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        assert b"<title>" in urlopen(address).read()
        state = json.load(urlopen(f"{address}state"))
        for clip, t in state.get("proposed", ()):
            body = {"names": state["names"], "instances": [[[0.4, 0.6]] * len(state["names"])]}
            points = json.dumps(body).encode()
            headers = {"Content-Type": "application/json"}
            assert urlopen(Request(f"{address}points/{clip}/{t}", points, headers)).status == 200
        server.shutdown()


@cache
def build_puppets():
    return registry.build(
        {"type": "datasets/puppets", "split": "test", "clips": 3, "frames_per_clip": 16}
    )


@cache
def frame(index: int) -> np.ndarray:
    return cv2.resize(build_puppets().image(index), (96, 80))


@pytest.fixture
def workspace(tmp_path, monkeypatch):
    """A folder with the files that the pages mention; runs in it are short."""
    monkeypatch.chdir(tmp_path)
    Path("configs").symlink_to(ROOT / "configs")  # of a checkout, as the first command has it
    puppets = build_puppets()
    for clip, name in enumerate(("clip.mp4", "clips/one.mp4", "clips/two.mp4")):
        Path(name).parent.mkdir(exist_ok=True)
        write_video(name, [frame(16 * clip + t) for t in range(12)], 25)
    Path("mouse.mp4").write_bytes(Path("clip.mp4").read_bytes())
    for folder in ("frames", "photos"):
        Path(folder).mkdir()
        for i in range(8):
            cv2.imwrite(f"{folder}/{i}.png", frame(2 * i)[..., ::-1])
    arena = "{name: a, circle: {x: 48, y: 40, radius: 40}}"
    Path("rig.yaml").write_text(f"width: 96\nheight: 80\nregions: [{arena}]")
    cv2.imwrite("photo.jpg", frame(20)[..., ::-1])
    cv2.imwrite("other.jpg", frame(34)[..., ::-1])
    for name, chosen in {"fit": range(0, 8, 2), "test": range(1, 8, 2), "poses": range(8)}.items():
        with open(f"{name}.csv", "w", newline="") as file:
            rows = csv.writer(file)
            rows.writerow(
                ["file", *(f"{n}_{axis}" for n in puppets.keypoint_names for axis in "xy")]
            )
            for i in chosen:
                xy = (puppets.keypoints(2 * i) + 1) / 2 * (96, 80) - 0.5
                rows.writerow([f"{i}.png", *xy.ravel().round(2)])

    monkeypatch.setattr("zoo.training.comparison.budget.MAX_CALIBRATION_S", 0.0)
    first_configs = {role: (key, configs[:1]) for role, (key, configs) in fitting.SLOTS.items()}
    monkeypatch.setattr(fitting, "SLOTS", first_configs)  # in which `check` tries a part
    # The clips show no rodent, so its model tries every zoom on each of these frames.
    monkeypatch.setattr("zoo.tracking.inference.predictor.NUM_ZOOM_FRAMES", 1)
    monkeypatch.setattr("zoo.cli.web_server.run_server", visit)
    monkeypatch.setenv("NO_PROXY", "*")
    resolve = registry.config.loader._resolve_config

    def resolve_and_shorten(*args, **kwargs):
        """Shorten the configs of train.init only after they are compared with their user's."""
        cfg = resolve(*args, **kwargs)
        is_nested = inspect.signature(resolve).bind(*args, **kwargs).arguments.get("chain")
        return cfg if is_nested else shorten(cfg)

    monkeypatch.setattr(registry.config.loader, "_resolve_config", resolve_and_shorten)
    monkeypatch.syspath_prepend(str(tmp_path))
    return tmp_path


@pytest.fixture
def hub(tmp_path_factory, monkeypatch):
    """A Hub on the loopback, with alice logged in. Transfers use Xet, the client's default."""
    from huggingface_hub import constants, hf_api

    folder = tmp_path_factory.mktemp("server")
    with serve(folder / "hub") as running:
        for name, value in {
            "ENDPOINT": running.url,
            "HUGGINGFACE_CO_URL_TEMPLATE": running.url + "/{repo_id}/resolve/{revision}/{filename}",
            "HF_HUB_CACHE": str(folder / "cache"),
            "HF_HUB_OFFLINE": False,
            "HF_HUB_DISABLE_TELEMETRY": True,
            "HF_XET_CACHE": str(folder / "xet"),
        }.items():
            monkeypatch.setattr(constants, name, value)
        # made when it is imported, maybe by an earlier test
        monkeypatch.setattr(hf_api.api, "endpoint", running.url)
        monkeypatch.setenv("HF_XET_CACHE", str(folder / "xet"))
        monkeypatch.setenv("HF_TOKEN", ALICE)
        monkeypatch.setenv("NO_PROXY", "*")
        yield running


# ------------------------------------------------------------------------------- running blocks


def commands(block: str) -> list[list[str]]:
    """Return the words of each command of a shell block, comments left out."""
    lines = block.replace("\\\n", " ").splitlines()
    result = []
    for line in lines:
        words = shlex.split(line, comments=True)
        while "&&" in words:
            result.append(words[: words.index("&&")])
            words = words[words.index("&&") + 1 :]
        result.append(words)
    return [words for words in result if words]


def zoo_arguments(words: list[str]) -> list[str] | None:
    """Return what follows ``keypoint-zoo``, or its other names; None for another command."""
    for i, word in enumerate(words):
        if Path(word).name == "keypoint-zoo" and words[0] != "pip":
            return words[i + 1 :]
        if word == "-m" and words[i + 1 : i + 2] == ["zoo"]:
            return words[i + 2 :]
        if match := re.fullmatch(r"tools/(?!benchmark)(\w+)\.py", word):
            return [match[1], *words[i + 1 :]]
    return None


def run_shell(block: str, page: Path) -> None:
    for words in commands(block):
        location = f"{page_id(page)}: {shlex.join(words)}"
        if words[0] == "pip":
            check_install(words)
        elif (arguments := zoo_arguments(words)) is not None:
            code = main(arguments)
            assert code == 0, f"{location} ended with {code}"
        elif words != ["pytest"]:
            pytest.fail(f"{location}: neither run nor marked <!-- not run: reason -->")


def parse_shell(block: str, page: Path) -> None:
    """Parse the words of a block that is not run, and read its config with its options."""
    for words in commands(block):
        if words[0] == "pip":
            check_install(words)
        elif (arguments := zoo_arguments(words)) is not None:
            config = (options := _parsed(arguments)).get("config")
            if config and Path(str(config)).stem == str(config):
                pairs = parse_options(options.get("cfg_options", []))
                registry.load_config(config.replace("-", "_"), pairs)
        else:
            assert is_tool(words), f"{page_id(page)}: {shlex.join(words)}"


def parse_python(block: str) -> None:
    """Check the arguments that a block which is not run gives to the functions of `zoo`."""
    calls = [node for node in ast.walk(ast.parse(block)) if isinstance(node, ast.Call)]
    for call in calls:
        if re.fullmatch(r"zoo\.\w+", ast.unparse(call.func)):
            keywords = {word.arg: None for word in call.keywords}
            inspect.signature(getattr(zoo, call.func.attr)).bind(*call.args, **keywords)


def is_tool(words: list[str]) -> bool:
    """Return whether a command starts a known program or a script of the repository."""
    return words[0] in OTHER_PROGRAMS or (words[0] == "python" and (ROOT / words[1]).is_file())


def check_install(words: list[str]) -> None:
    """Compare the words of an installation with what pyproject.toml calls things."""
    assert words[:2] == ["pip", "install"], words
    for word in words[2:]:
        match = re.fullmatch(r"(-e|\.|keypoint-zoo)(?:\[(\w+)\])?|\.\[(\w+)\]", word)
        assert match, words
        assert {match[2], match[3]} - {None} <= EXTRAS


# test_tutorials.py runs the tutorials
WITH_BLOCKS = [p for p in PAGES if "```" in read_page(p) and p.parent.name != "tutorials"]
LONG_PAGES = {  # they train several models
    *(f"docs/guides/{name}.md" for name in ("keypoints-from-labels", "arenas", "publishing")),
    *("docs/guides/evaluation.md", "docs/reference/fit.md"),
}


def forget_parts_of_pages():
    """Unregister what a page has registered, which other tests would find in the lists."""
    for parts in (
        each.module_dict for each in vars(registry).values() if isinstance(each, Registry)
    ):
        for name in [name for name in parts if "/acme/" in name]:
            del parts[name]


@pytest.mark.slow
@posix_only
@pytest.mark.filterwarnings("ignore::DeprecationWarning")  # of the Hub's client, in its threads
@pytest.mark.filterwarnings("ignore:.*unlike those that the model was trained on:UserWarning")
@pytest.mark.parametrize(
    "page",
    sweep(WITH_BLOCKS, slow=set(map(page_id, WITH_BLOCKS)) - LONG_PAGES, name=page_id),
    ids=page_id,
)
def test_every_block_of_a_page_runs(page, workspace, hub, request):
    request.addfinalizer(forget_parts_of_pages)
    namespace: dict = {}
    for reason, language, block in BLOCK.findall(read_page(page)):
        if language == "bash":
            (parse_shell if reason else run_shell)(block, page)
        elif language == "python" and reason:
            parse_python(block)
        elif language == "python":
            if file := re.match(r"# (\w+\.py)\n", block):  # a file to be written
                Path(file[1]).write_text(block)
                continue
            namespace["__name__"] = "__main__" if "__main__" in block else "page"
            exec(compile(block, f"{page_id(page)}: {block[:60]}", "exec"), namespace)
        elif language == "toml":  # of a plugin, as examples/plugin has it
            example = (ROOT / "examples/plugin/pyproject.toml").read_text()
            assert all(line in example for line in block.splitlines() if line.startswith("["))
        else:
            assert language == "text", f"{page_id(page)}: a block of {language or 'nothing'}"
    missing = [name for name in WRITTEN.get(page_id(page), ()) if not (workspace / name).is_file()]
    assert not missing


# ----------------------------------------------------------------------- what the pages refer to


def without_blocks(text: str) -> str:
    return BLOCK.sub("", text)


def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub gives the headings of a page."""
    headings = re.findall(r"^#+ (.+)$", without_blocks(read_page(page)), re.M)
    slugs = (re.sub(r"[^\w\- ]", "", heading.lower()) for heading in headings)
    return {slug.replace(" ", "-") for slug in slugs}


@pytest.mark.slow
@for_each("page", [*PAGES, *GENERATED, ROOT / "examples/plugin/README.md"])
def test_links_lead_somewhere(page):
    for target in re.findall(r"\]\(([^)\s]+)\)", without_blocks(read_page(page))):
        if re.match(r"https?://", target):
            assert re.fullmatch(r"https?://[\w.-]+\.[a-z]{2,}(/[\w./%#?=&~+-]*)?", target), target
            continue
        path, _, anchor = target.partition("#")
        linked = (page.parent / path).resolve() if path else page
        assert linked.exists(), f"{page_id(page)}: {target}"
        assert linked.is_relative_to(DOCS if page.is_relative_to(DOCS) else ROOT), target
        assert not anchor or anchor in anchors(linked), f"{page_id(page)}: {target}"


def test_readme_has_the_commands_to_install_train_and_test():
    text = read_page(README)
    assert "pip install -e . && python tools/train.py configs/keypointgan_puppets.py" in text
    assert "pip install -e '.[test]' && pytest" in text


def test_readme_says_whose_method_each_bundled_model_is():
    rows = read_page(README).partition("## Bundled models")[2].partition("\n## ")[0]
    methods = {
        name: method.strip()
        for names, method in re.findall(r"^\| (`.+?`) \|.+?\|(.+?)\|", rows, re.M)
        for name in re.findall(r"`(.+?)`", names)
    }
    assert set(methods) == {file.parent.name for file in ROOT.glob("zoo/bundled/*/manifest.json")}
    assert {methods[name] for name in ("factorized-people", "forecast-people")} == {"ours"}
    is_ours = [method == "ours" for method in methods.values()]
    assert is_ours == sorted(is_ours)


def test_a_headline_has_the_papers_figure_and_the_best_baseline_of_any_entry(monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "tools/docs")
    fill = runpy.run_path(str(ROOT / "tools/docs/catalogue_tables.py"))["fill_score_tables"]
    page = "<!-- headline: factorized-faces:mafl:factorized-celeba -->\n<!-- end -->"
    assert re.search(r"\(ridge on HOG .*\) \| 2\.76 \|", fill(page, zoo.list()))


@for_each("page", [page for page in CURRENT_PAGES if page.name != "upgrading.md"])
def test_only_the_changelog_and_the_upgrade_steps_name_a_release(page):
    assert re.findall(r"(?<!sleap-nn )\b0\.\d+\.\d+\b", read_page(page)) == []


def test_generated_pages_and_tables_of_scores_are_up_to_date(monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "tools/docs")
    script = runpy.run_path(str(ROOT / "tools/docs/generate_reference.py"))
    pages = script["pages"]()
    assert set(pages) == set(GENERATED)
    pages |= script["pages_with_scores"]()
    outdated = [page_id(path) for path, text in pages.items() if read_page(path) != text]
    assert not outdated, "run python tools/docs/generate_reference.py"


def api_names():
    page = read_page(DOCS / "reference/api.md").partition("\n:::")[0]
    return {*re.findall(r"`((?:zoo|registry|components)\.[\w.]+)`", page), "registry.contract"}


def taught_names():
    """The dotted names that the manual and the templates of plugins import or mention."""
    files = [*CURRENT_PAGES, *(ROOT / "examples/plugin").glob("*/*.py")]
    files += (ROOT / "examples/roles").glob("*.py")
    text = "\n".join(read_page(file) for file in files)
    package = r"(?:zoo|registry|components)"
    imports = re.compile(rf"from ({package}[\w.]*) import ([\w, ]+)")
    names = {f"{m}.{n.strip()}" for m, listed in imports.findall(text) for n in listed.split(",")}
    return names | {
        *re.findall(rf"(?<![\w/.-]){package}(?:\.(?!md|py\b)\w+)+", imports.sub("", text))
    }


def returned_classes():
    functions = [getattr(each, name) for each in (zoo, registry) for name in each.__all__]
    returned = {read_signature(f).return_annotation for f in functions if inspect.isfunction(f)}
    return {name for each in returned for name in each.split(" | ")}


def test_the_api_page_lists_all_that_is_public():
    listed = api_names()
    exported = {f"{each.__name__}.{name}" for each in (zoo, registry) for name in each.__all__}
    assert exported - listed == set()
    for name in taught_names():
        assert any(f"{name}.".startswith(f"{n}.") or n.startswith(f"{name}.") for n in listed), name
    classes = {name.rpartition(".")[2] for name in listed} | {"Any", "None", "Path"}
    assert set(filter(str.isidentifier, returned_classes())) - classes == set()


def test_the_api_page_lists_nothing_else():
    """A row is exported, taught or returned, or else it was on the page of a release."""
    released = {"Preprocess", "PreprocessedImages", "Access", "score", "score_instances", "errors"}
    released |= {"select_device", "use_device", "gaussians", "read_regions"}
    allowed = {*zoo.__all__, *registry.__all__, *returned_classes(), *released}
    allowed |= {"Role", "PredictThresholds"}  # of registry.ENCODERS and model.predict_thresholds
    taught = taught_names()
    for name in api_names():
        is_taught = any(f"{n}.".startswith(f"{name}.") or name.startswith(f"{n}.") for n in taught)
        assert is_taught or name.rpartition(".")[2] in allowed, name
        pkgutil.resolve_name(name)


def test_gallery_has_a_small_picture_of_the_weights_of_every_bundled_model():
    previews = DOCS / "results/previews"
    weights = {
        file.parent.name: digest_files([file])
        for file in (ROOT / "zoo/bundled").glob("*/model.safetensors")
    }
    drawn = json.loads(read_page(previews / "index.json"))
    drawn = {name: row["weights"] for name, row in drawn.items()}
    assert drawn == weights, "run python tools/zoo/make_gallery.py"
    sizes = {file.name: file.stat().st_size for file in previews.glob("*.webp")}
    shown = re.findall(r"\]\(previews/(.+?)\)", read_page(DOCS / "results/models.md"))
    assert sorted(shown) == sorted(sizes) == sorted(f"{name}.webp" for name in weights)
    assert max(sizes.values()) < 400_000


@for_each("page", CURRENT_PAGES)
def test_what_is_named_exists(page):
    text = read_page(page)
    folders = "tools|configs|registry|components|zoo|tests|examples|docs"
    for path in re.findall(rf"(?<![\w/])((?:{folders})/[\w/]+\.(?:py|json|md|gif))\b", text):
        if path != "components/encoders/tiny.py":  # an example
            assert any(ROOT.glob(path.replace("NAME", "*"))), path
    for path in re.findall(r"`((?:tools|registry|components|zoo|tests)/[\w/]+/)`", text):
        assert (ROOT / path).is_dir(), path
    families = (
        "keypointgan|factorized|forecast|imm|lorenz|fomm|monkeynet|mraa|tpsm|bkind|i2v|crossbreed"
        "|hourglass|x2face|fabnet|dve|sanchez|drnet|svg|savp"
    )
    for name in re.findall(rf"`((?:{families})_\w+)`", text):
        assert name in CONFIGS, f"{page_id(page)}: {name}"
    roles = "|".join(registry.ROLES)
    for name in re.findall(rf"`((?:{roles})/\w+)`", text):
        assert name in PART_FILES or name == "encoders/tiny", f"{page_id(page)}: {name}"


def test_every_baseline_is_explained():
    from components.baselines import BASELINE_NAMES

    text = read_page(DOCS / "guides/evaluation.md")
    assert [name for name in BASELINE_NAMES if f"`{name}`" not in text] == []


@for_each("page", CURRENT_PAGES)
def test_commands_in_a_sentence_are_understood(page):
    spans = re.findall(r"`((?:keypoint-zoo|tools/\w+\.py) [^`]+)`", without_blocks(read_page(page)))
    for span in spans:
        span = span.replace("--cfg-options ...", "")
        # placeholders: "..." and optional [parts] are dropped, and N or M is a number
        words = shlex.split(re.sub(r"\b[NM]\b", "1", re.sub(r"\.\.\.|\s\[.*?\]", "", span)))
        if "--help" not in words and len(words) > 2:
            _parsed(zoo_arguments(words))


@pytest.mark.slow
def test_messages_of_troubleshooting_are_those_of_the_code():
    """Every quoted message is made by the code; "..." stands for what is filled in."""
    strings = []
    for folder in ("registry", "components", "zoo"):
        for path in (ROOT / folder).rglob("*.py"):
            for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
                if isinstance(node, ast.Constant) and isinstance(node.value, str):
                    strings.append(node.value)
                elif isinstance(node, ast.JoinedStr):
                    parts = (getattr(part, "value", "...") for part in node.values)
                    strings.append("".join(p if isinstance(p, str) else "..." for p in parts))
    cells = re.findall(r"^\| `(.+?)` \|", read_page(DOCS / "guides/troubleshooting.md"), re.M)
    messages = [message for cell in cells for message in cell.split("`, `")]
    assert messages
    for message in messages:
        pattern = ".*".join(map(re.escape, message.split("...")))
        assert any(re.search(pattern, text, re.S) for text in strings), message


def test_every_figure_is_shown_and_small():
    text = "".join(map(read_page, PAGES))
    sizes = {file.name: file.stat().st_size for file in (DOCS / "figures").iterdir()}
    assert [name for name in sizes if f"figures/{name})" not in text] == []
    assert sum(sizes.values()) < 1.5e6


@pytest.mark.slow
def test_a_figure_is_what_its_script_draws(monkeypatch):
    from PIL import Image

    monkeypatch.syspath_prepend(ROOT / "tools/zoo")
    script = runpy.run_path(str(ROOT / "tools/zoo/make_figures.py"))
    [new] = torch.no_grad(script["draw_rodents"])()
    with Image.open(DOCS / "figures/rodents.png") as old:
        assert abs(np.asarray(old, np.float32) - np.asarray(new)).mean() < 2
