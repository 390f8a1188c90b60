"""Create a plugin to start from: a component, a config, tests.

`keypoint-zoo new-plugin acme` writes the folder keypoint-zoo-acme: a
distribution with the component encoders/acme/convnext, a config that trains it,
a zoo entry, a backbone, a detector and a tracker for fit, and tests.
"""

import json
import re
from pathlib import Path

from registry.io.atomic import translate_disk_errors
from registry.runtime import shell
from zoo.cli.output import CommandResult, UsageError
from zoo.cli.parser import Parser
from zoo.package.writer import staging_folder

# the files of the template (examples/plugin of a checkout), without its trained model
TEMPLATE_FILES = (
    "README.md",
    "pyproject.toml",
    "keypoint_zoo_example/__init__.py",
    "keypoint_zoo_example/convnext.py",
    "keypoint_zoo_example/filter_bank.py",
    "keypoint_zoo_example/blobs.py",
    "keypoint_zoo_example/lanes.py",
    "keypoint_zoo_example/index.json",
    "keypoint_zoo_example/configs/example_convnext_regressor.py",
    "keypoint_zoo_example/configs/example_recipe.py",
    "tests/test_component.py",
    "tests/test_recipe.py",
)
WEIGHT_KEYS = ("package", "license")  # keys that only an entry with weights has
# not a file of the template, since a wheel has no hidden files
GIT_ATTRIBUTES = """\
# Models are verified by their checksums, so git must not change line endings.
* -text
"""


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add("NAME", "prefix of all its names, such as acme")
    parser.add("--out DIR", "default: keypoint-zoo-NAME")


def run(name: str, out: str | None = None) -> CommandResult:
    """Run the command: write the folder, atomically.

    Args:
        name: letters, digits and dashes, as in the name of a distribution.
        out: the folder, which must not exist.

    Raises:
        UsageError: the name is not valid.
        FileExistsError: the folder exists.
    """
    dashed = normalize_name(name)
    underscored = dashed.replace("-", "_")
    folder = Path(out or f"keypoint-zoo-{dashed}")
    with staging_folder(folder.absolute()) as staging, translate_disk_errors(folder):
        if folder.is_symlink() or folder.exists():
            raise FileExistsError(f"{folder} already exists. Give another --out DIR.")
        files = write_plugin(staging, dashed)
        staging.rename(folder)
    config = f"keypoint_zoo_{underscored}/configs/{underscored}_convnext_regressor.py"
    component = f"encoders/{underscored}/convnext"
    next_steps = [
        f"cd {shell.quote(str(folder))}",
        f"pip install -e {shell.quote('.[test]')}",
        "pytest",
        f"keypoint-zoo components {component}",
        f"keypoint-zoo train {config}",
    ]
    lines = [f"{folder}: a plugin of {len(files)} files; README.md says how to make it yours."]
    lines += ["Next:", *(f"  {line}" for line in next_steps)]
    document = {"path": folder, "files": files, "component": component, "config": config}
    return CommandResult({**document, "next": next_steps}, lines)


def normalize_name(name: str) -> str:
    """Return the name of a plugin in lower case, its parts joined by dashes.

    Raises:
        UsageError: it cannot be part of the names of a distribution and of a module.
    """
    dashed = re.sub(r"[-_.]+", "-", name.lower()).removeprefix("keypoint-zoo-")
    if not re.fullmatch(r"[a-z][a-z0-9]*(-[a-z0-9]+)*", dashed) or len(dashed) > 40:
        raise UsageError(
            f"'{name}' cannot be the name of a plugin. Use at most 40 letters, digits and dashes, "
            "a letter first, such as 'acme' or 'acme-lab'."
        )
    return dashed


def write_plugin(folder: Path, dashed: str) -> list[str]:
    """Write the template under another name; return the paths of its files."""
    zoo = Path(__file__).resolve().parents[1]  # a wheel has the template there
    root = zoo / "template" if (zoo / "template").is_dir() else zoo.parent / "examples/plugin"
    (folder / ".gitattributes").write_bytes(GIT_ATTRIBUTES.encode())
    written = [".gitattributes"]
    for path in TEMPLATE_FILES:
        text = (root / path).read_text(encoding="utf-8")
        if path.endswith("index.json"):
            index = json.loads(text)
            for row in index["entries"].values():
                for key in WEIGHT_KEYS:
                    del row[key]
            text = json.dumps(index, indent=2) + "\n"
        file = folder / replace_template_name(path, dashed)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(replace_template_name(text, dashed), encoding="utf-8")
        written.append(file.relative_to(folder).as_posix())
    return written


def replace_template_name(text: str, dashed: str) -> str:
    """Replace the template's name: with dashes next to dashes, otherwise with underscores."""
    text = re.sub(r"(?<=-)example|example(?=-)", dashed, text)
    return text.replace("example", dashed.replace("-", "_"))
