"""Old import paths still work, and nothing in the repository uses an old name."""

import ast
import gzip
import inspect
import json
import re
import subprocess
import sys
from importlib import import_module

import pytest

from registry._compat import moved as registry_moved
from registry._compat import tables
from tests.support.cases import for_each
from tests.support.paths import ROOT
from tests.support.tiny.tracks import make_tracks
from zoo._compat import moved as zoo_moved
from zoo._compat import tables as zoo_tables

MOVED = registry_moved.MOVED_MODULES | zoo_moved.MOVED_MODULES
RENAMED = registry_moved.RENAMED | zoo_moved.RENAMED
# module -> function or class -> parameters, read from the release's source by freeze_release.py
RELEASED = json.loads(
    gzip.decompress((ROOT / "tests/compat/releases/0.2.0/modules.json.gz").read_bytes())
)
REMOVED = {"registry.heap.restart_without_holes"}  # see CHANGELOG.md
SOURCES = [
    file
    for folder in ("registry", "components", "zoo", "tools", "configs", "examples", "tests")
    for file in sorted((ROOT / folder).rglob("*.py"))
    if not {"_compat", "compat", "build"} & set(file.relative_to(ROOT).parts)
]


def load(module):
    if module.endswith("_triton"):
        pytest.importorskip("triton")
    return import_module(module)


def test_every_released_function_and_class_is_at_its_path_with_its_parameters():
    lost = []
    for module, members in RELEASED.items():
        if not members or module.endswith("_triton"):
            continue
        for name, parameters in members.items():
            if f"{module}.{name}" in REMOVED:
                continue
            member = getattr(import_module(module), name)
            # a command's run() gets its arguments from its own parser
            if parameters and not module.startswith("zoo.commands."):
                accepted = inspect.signature(member).parameters
                lost += [f"{module}.{name}({p})" for p in parameters if p not in accepted]
    assert lost == []


@for_each("module", sorted({*MOVED, *RENAMED}))
def test_every_row_of_the_tables_resolves(module):
    old = load(module)
    assert [name for name in RENAMED.get(module, ()) if not hasattr(old, name)] == []
    assert not hasattr(old, "no_such_name")


def test_an_old_module_is_an_attribute_of_its_old_package(monkeypatch):
    package = import_module("components.io")
    monkeypatch.delitem(vars(package), "video", raising=False)  # as if it had not been imported
    assert package.video.__doc__ == import_module("components.data.media.video").__doc__


def test_both_paths_give_the_same_class():
    from registry.job import Job as OldJob
    from registry.trainee import Trainee

    from registry.training.job import Job
    from registry.training.step import TrainModule

    assert (OldJob, Trainee) == (Job, TrainModule)


def test_the_writers_at_their_old_paths_take_tracks(tmp_path):
    from zoo.results.track_formats import FORMATS, write_tracks

    tracks = make_tracks(2)
    tracks.save(tmp_path / "new_tidy.csv")
    write_tracks(tracks, "tidy", tmp_path / "function.csv")
    FORMATS["tidy"][1](tmp_path / "table.csv", tracks)
    first, *others = (file.read_bytes() for file in tmp_path.iterdir())
    assert others == [first, first]


def test_an_old_path_takes_old_keywords():
    from registry.loading import spread

    (old,) = set(RELEASED["registry.loading"]["spread"]) - {"length"}
    assert list(spread(length=9, **{old: 3})) == [0, 4, 8]


@pytest.mark.slow
def test_star_imports_and_attribute_access_in_a_fresh_interpreter():
    code = (
        "import sys, zoo\n"
        "assert 'mmengine' not in sys.modules\n"
        "assert zoo.index.find('fomm-vox').name == 'fomm-vox'\n"
        "from zoo.refs import *\n"
        "assert parse('hf:a/b').kind == 'hub'\n"
        "import components.io.fit\n"
        "assert callable(components.io.fit.fit_image)\n"
    )
    command = [sys.executable, "-W", "error:::zoo", "-W", "error:::registry", "-c", code]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr


def is_old(module, name):
    """Whether ``from module import name`` goes through the tables."""
    path = ROOT / module.replace(".", "/")
    if (path / "__init__.py").is_file():  # perhaps a module that became a package
        source = (path / "__init__.py").read_text("utf-8")
        present = (path / name).is_dir() or (path / f"{name}.py").is_file()
        exported = re.search(rf"\b{name}\b", source)
        return not (present or exported) and (module in MOVED or f"{module}.{name}" in MOVED)
    return module in MOVED or name in RENAMED.get(module, ())


@pytest.fixture(scope="module")
def syntax():
    """The imports, calls and dicts of each source file."""
    kinds = ast.Import, ast.ImportFrom, ast.Call, ast.Dict
    trees = ((file, ast.parse(file.read_text("utf-8"))) for file in SOURCES)
    return {file: [n for n in ast.walk(tree) if isinstance(n, kinds)] for file, tree in trees}


@pytest.mark.slow
def test_no_old_module_or_name_is_imported(syntax):
    used = []
    for file, nodes in syntax.items():
        for node in nodes:
            pairs = []
            if isinstance(node, ast.ImportFrom):
                pairs = [(node.module, alias.name) for alias in node.names]
            elif isinstance(node, ast.Import):
                pairs = [
                    alias.name.rpartition(".")[::2] for alias in node.names if "." in alias.name
                ]
            used += [f"{file.name}: {m}.{name}" for m, name in pairs if is_old(m, name)]
    assert used == []


@pytest.mark.slow
def test_no_old_component_or_argument_is_configured(syntax):
    used = []
    for file, nodes in syntax.items():
        for node in nodes:
            items = {}
            if isinstance(node, ast.Call):
                items = {keyword.arg: keyword.value for keyword in node.keywords}
            elif isinstance(node, ast.Dict):
                items = {getattr(k, "value", None): v for k, v in zip(node.keys, node.values)}
            name = getattr(items.get("type"), "value", None)
            old = set(tables.ARGUMENTS.get(name, ())) & set(items)
            if old or name in tables.COMPONENTS or name in tables.RETIRED_COMPONENTS:
                used.append(f"{file.name}:{node.lineno}: {name} {sorted(old)}")
    assert used == []


@pytest.mark.slow
def test_no_text_names_an_old_module_command_or_flag():
    gone = [module for module in MOVED if not (ROOT / module.replace(".", "/")).is_dir()]
    patterns = [
        rf"(?<![\w.])({'|'.join(map(re.escape, gone))})(?![\w(])",
        rf"(?<![\w/])({'|'.join(MOVED).replace('.', '/')})\.py",
        *(rf"keypoint-zoo {command}(?![\w-])" for command in zoo_tables.COMMANDS),
        *(
            rf"(keypoint-zoo |`){command} [^`\n]*{flag}(?![\w-])"
            for command, flags in zoo_tables.FLAGS.items()
            for flag in flags
        ),
    ]
    pattern = re.compile("|".join(patterns))
    pages = [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]
    used = [
        f"{file.name}: {match[0]}"
        for file in (*SOURCES, *pages)
        for line in file.read_text("utf-8").splitlines()
        if re.search("zoo|registry|components|--", line) and (match := pattern.search(line))
    ]
    assert used == []
