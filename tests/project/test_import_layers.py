"""Who may import whom, and which calls belong to one file: read from the source, nothing is run."""

import ast
from functools import cache

import pytest

from tests.support.cases import for_each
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


def trees(files=FILES):
    return ((file, parsed(file)) for file in files)


def imports(tree):
    """Every imported module, also inside functions and by a string given to import_module."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, "relative import"
            yield node.module
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


def calls(tree):
    """The dotted name of everything that is called: ``torch.load``, ``print``."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Call):
            yield ast.unparse(node.func), node


def names(tree):
    """The last part of every name that is read: ``linspace`` of ``np.linspace``."""
    for node in ast.walk(tree):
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


@pytest.mark.slow
@for_each("file", FILES)
def test_nothing_imports_to_the_right(file):
    own = LAYERS.index(file.split("/")[0])
    for module in imports(parsed(file)):
        top = module.split(".")[0]
        assert top not in LAYERS or LAYERS.index(top) <= own, f"{file} imports {module}"
        assert top not in ("tests", "configs"), f"{file} imports {module}"


# Within a package, a row imports only from itself and from earlier rows. "" is the row of the
# modules that lie directly in the package.
ROWS = {
    "registry": [
        "",
        "runtime",
        "io",
        "composition",
        "config",
        "data",
        "evaluation",
        "training",
        "testing",
    ],
    "components/data": [
        "media",
        "binary",
        "formats",
        "tracking",
        "sources",
        "store",
        "poses",
        "synthetic",
        "",
    ],
    "components/data/tracking": ["", "motion", "subjects", "students"],
    "zoo": [
        *("", "package", "catalog", "hub", "models", "convert", "results"),
        *("inference", "rendering", "evaluation", "reports", "training", "distillation"),
        *("fewshot", "annotate", "cli", "commands"),
    ],
}


@pytest.mark.slow
@pytest.mark.parametrize("package", ROWS)
def test_rows_import_only_from_earlier_rows(package):
    rows, prefix = ROWS[package], package.split("/")

    def row(parts):
        name = parts[len(prefix)] if len(parts) > len(prefix) else None
        return -1 if name in (None, "migrations") else rows.index(name if name in rows else "")

    folders = {file.parent.name for file in (ROOT / package).glob("*/__init__.py")}
    assert folders - {"migrations", "bundled", "protocols"} == set(rows) - {""}
    entry_points = (f"{package}/__init__.py", f"{package}/__main__.py")
    for file, tree in trees():
        if not file.startswith(f"{package}/") or "/migrations/" in file or file in entry_points:
            continue
        for module in imports(tree):
            parts = module.split(".")
            if parts[: len(prefix)] == prefix:
                assert row(parts) <= row(file.split("/")), f"{file} imports {module}"


@pytest.mark.slow
def test_loading_a_model_does_not_depend_on_publishing():
    for file, tree in trees():
        if file.startswith("zoo/models/") and "/publishing/" not in file:
            assert not [m for m in imports(tree) if m.startswith("zoo.models.publishing")], file


@pytest.mark.slow
def test_components_of_one_role_do_not_import_another_role():
    # parts are put together by configs; what several need lies in these
    shared = {"ops", "layers", "data", "visualization", "baselines"}
    shared |= {"base_pipeline", "diagnostics", "rendering", "training", "wiring"}
    for file, tree in trees():
        parts = file.split("/")
        if parts[0] != "components" or len(parts) < 3:
            continue
        for module in imports(tree):
            top, _, rest = module.partition(".")
            role = rest.split(".")[0]
            if top == "components" and role:
                allowed = shared if parts[1] in shared else shared | {parts[1]}
                assert role in allowed, f"{file} imports {module}"


def test_ops_know_no_registry_and_no_layers():
    for file, tree in trees():
        if file.startswith("components/ops/"):
            modules = [m for m in imports(tree) if m.split(".")[0] in LAYERS]
            allowed = ("components.ops", "registry.findings")
            assert all(m.startswith(allowed) for m in modules), f"{file}: {modules}"


@pytest.mark.slow
def test_one_file_samples_images():
    samplers = {"grid_sample", "remap", "map_coordinates"}
    assert files_that(lambda tree: samplers & set(names(tree))) == {
        "components/ops/warp.py",
        "components/data/tracking/motion/moving_background.py",  # datasets run without torch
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


def test_datasets_do_not_import_torch():
    for file, tree in trees():
        if file.startswith("components/datasets/"):
            tops = {module.split(".")[0] for module in imports(tree)}
            assert not tops & {"torch", "torchvision"}, file


def test_the_rules_see_what_they_forbid():
    tree = ast.parse(
        "def f():\n    from zoo import load\n    import pickle\nnp.linspace(0, 1)\nprint(eval('1'))"
    )
    assert {"zoo", "pickle"} <= set(imports(tree))
    assert "linspace" in set(names(tree))
    assert {"print", "eval"} <= {name for name, _ in calls(tree)}
