"""Who may import whom, and which calls belong to one file: read from the source, nothing is run."""

import ast
import subprocess
import sysconfig
from functools import cache
from pathlib import Path

import grimp
import pytest

from tests.support.paths import ROOT

LAYERS = ("registry", "components", "zoo", "tools")
FILES = [
    path.relative_to(ROOT).as_posix()
    for layer in LAYERS
    for path in sorted((ROOT / layer).rglob("*.py"))
]
SHIPPED = [file for file in FILES if not file.startswith("tools/")]


@cache
def parsed(file):
    return ast.parse((ROOT / file).read_text(encoding="utf-8"))


@cache
def list_nodes(tree):
    return list(ast.walk(tree))


def trees(files=FILES):
    return ((file, parsed(file)) for file in files)


def imports(tree):
    """Every imported module, also inside functions and by a string given to import_module."""
    for node in list_nodes(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, "relative import"
            yield node.module
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


@cache
def calls(tree):
    """The dotted name of everything that is called: ``torch.load``, ``print``."""
    return [(ast.unparse(n.func), n) for n in list_nodes(tree) if isinstance(n, ast.Call)]


def names(tree):
    """The last part of every name that is read: ``linspace`` of ``np.linspace``."""
    for node in list_nodes(tree):
        if isinstance(node, ast.Attribute):
            yield node.attr
        elif isinstance(node, ast.Name):
            yield node.id
        elif isinstance(node, ast.alias):
            yield node.name.rpartition(".")[2]


def files_that(predicate, files=SHIPPED):
    return {file for file, tree in trees(files) if predicate(tree)}


def test_all_layers_are_looked_at():
    assert {file.split("/")[0] for file in FILES} == set(LAYERS)
    assert len(FILES) > 60


def test_the_layers_of_pyproject_hold():
    command = [Path(sysconfig.get_path("scripts"), "lint-imports"), "--no-cache"]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, encoding="utf-8")
    assert result.returncode == 0, result.stdout + result.stderr
    assert " kept, 0 broken" in result.stdout


def test_the_papers_main_pipeline_depends_on_few_files():
    graph = grimp.build_graph("registry", "components", "zoo", cache_dir=None)
    needed = graph.find_upstream_modules("components.pipelines.reconstruction")
    assert "registry.contract" in needed
    assert not [name for name in needed if name.startswith("components.data.formats")]
    assert len(needed) <= 80


@pytest.mark.slow
def test_one_file_samples_images():
    samplers = {"grid_sample", "remap", "map_coordinates"}
    assert files_that(lambda tree: samplers & set(names(tree))) == {
        "components/ops/warp.py",
        "components/data/motion/moving_background.py",  # datasets run without torch
    }


@pytest.mark.slow
def test_torch_loads_weights_only():
    found = [
        (file, node)
        for file, tree in trees()
        for name, node in calls(tree)
        if name in ("torch.load", "load") and "torch" in name
    ]
    assert found
    for file, node in found:
        options = {word.arg: ast.unparse(word.value) for word in node.keywords}
        assert options.get("weights_only") == "True", f"{file}:{node.lineno}"


@pytest.mark.slow
def test_no_code_is_read_from_data():
    banned = {"eval", "exec", "compile", "__import__"}
    modules = {"pickle", "cloudpickle", "dill", "marshal", "shelve"}
    for file, tree in trees():
        # their unpicklers refuse classes
        if file in ("components/data/formats/hdf5.py", "registry/legacy_weights.py"):
            continue
        assert not banned & {name for name, _ in calls(tree)}, file
        assert not modules & {module.split(".")[0] for module in imports(tree)}, file
        assert not any(
            word.arg == "allow_pickle" for _, node in calls(tree) for word in node.keywords
        ), file


@pytest.mark.slow
def test_only_tools_print():
    assert files_that(lambda tree: "print" in {name for name, _ in calls(tree)}) == set()


@pytest.mark.slow
def test_one_file_knows_the_runner_of_mmengine():
    def knows(tree):
        independent = ("mmengine.runner.priority", "mmengine.runner.checkpoint")
        modules = (m for m in imports(tree) if not m.startswith(independent))
        return any(module.startswith("mmengine.runner") for module in modules)

    assert files_that(knows, FILES) == {
        "registry/training/engine/mmengine_runner.py",
        "registry/training/loop.py",
    }


def test_the_rules_see_what_they_forbid():
    tree = ast.parse(
        "def f():\n    from zoo import load\n    import pickle\nnp.linspace(0, 1)\nprint(eval('1'))"
    )
    assert {"zoo", "pickle"} <= set(imports(tree))
    assert "linspace" in set(names(tree))
    assert {"print", "eval"} <= {name for name, _ in calls(tree)}
