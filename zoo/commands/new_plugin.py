"""Create a plugin to start from: a component, a config, tests.

`keypoint-zoo new-plugin acme` writes the folder keypoint-zoo-acme: a
distribution with the component encoders/acme/convnext, a config that trains it,
a zoo entry, a backbone, a detector and a tracker for fit, and tests.

With --role, the plugin has just one small part of that role and its test.
`keypoint-zoo components` lists the roles.
"""

import json
import re
from collections.abc import Mapping
from pathlib import Path

from registry.io.atomic import translate_disk_errors
from registry.runtime import shell
from zoo.cli.output import CommandResult, UsageError
from zoo.cli.parser import Parser
from zoo.commands._role_plugin import make_role_plugin
from zoo.package.writer import staging_folder

ZOO_DIR = Path(__file__).resolve().parents[1]
# the folders of templates in a checkout's examples -> their names in a wheel's zoo
TEMPLATE_DIRS = {"plugin": "template", "roles": "role_templates"}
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
    parser.add("--role ROLE", "write one part of this role, such as compositor or loss")
    parser.add("--out DIR", "default: keypoint-zoo-NAME")


def run(name: str, out: str | None = None, role: str | None = None) -> CommandResult:
    """Run the command: write the folder, atomically.

    Args:
        name: letters, digits and dashes, as in the name of a distribution.
        out: the folder, which must not exist.
        role: that of the plugin's only part, in the singular or the plural; None for the template.

    Raises:
        UsageError: the name or the role is not valid.
        FileExistsError: the folder exists.
    """
    dashed = normalize_name(name)
    if role is None:
        texts = read_template()
        component = "encoders/example/convnext"
        config = "keypoint_zoo_example/configs/example_convnext_regressor.py"
        command = f"keypoint-zoo train {config}"
        details = {"config": replace_template_name(config, dashed)}
    else:
        plugin = make_role_plugin(role, find_templates("roles"), find_templates("plugin"))
        texts = dict(plugin.files)
        component = plugin.component
        command = plugin.command
        details = {}
    folder = Path(out or f"keypoint-zoo-{dashed}")
    with staging_folder(folder.absolute()) as staging, translate_disk_errors(folder):
        if folder.is_symlink() or folder.exists():
            raise FileExistsError(f"{folder} already exists. Give another --out DIR.")
        files = write_plugin(staging, texts, dashed)
        staging.rename(folder)
    component = replace_template_name(component, dashed)
    next_steps = [
        f"cd {shell.quote(str(folder))}",
        f"pip install -e {shell.quote('.[test]')}",
        "pytest",
        f"keypoint-zoo components {component}",
        replace_template_name(command, dashed),
    ]
    lines = [f"{folder}: a plugin of {len(files)} files; README.md says how to make it yours."]
    lines += ["Next:", *(f"  {line}" for line in next_steps)]
    document = {"path": folder, "files": files, "component": component, **details}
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


def find_templates(name: str) -> Path:
    """Return one of `TEMPLATE_DIRS`, in an installed wheel or in a checkout."""
    shipped = ZOO_DIR / TEMPLATE_DIRS[name]
    return shipped if shipped.is_dir() else ZOO_DIR.parent / "examples" / name


def read_template() -> dict[str, str]:
    """Return the text of each file of the whole template, by its path."""
    texts = {".gitattributes": GIT_ATTRIBUTES}
    for path in TEMPLATE_FILES:
        text = (find_templates("plugin") / path).read_text(encoding="utf-8")
        if path.endswith("index.json"):
            index = json.loads(text)
            for row in index["entries"].values():
                for key in WEIGHT_KEYS:
                    del row[key]
            text = json.dumps(index, indent=2) + "\n"
        texts[path] = text
    return texts


def write_plugin(folder: Path, texts: Mapping[str, str], dashed: str) -> list[str]:
    """Write the files of a template under another name; return their paths."""
    written = []
    for path, text in texts.items():
        file = folder / replace_template_name(path, dashed)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(replace_template_name(text, dashed), encoding="utf-8", newline="\n")
        written.append(file.relative_to(folder).as_posix())
    return written


def replace_template_name(text: str, dashed: str) -> str:
    """Replace the template's name: with dashes next to dashes, otherwise with underscores."""
    text = re.sub(r"(?<=-)example|example(?=-)", dashed, text)
    return text.replace("example", dashed.replace("-", "_"))
