"""The files of a plugin that has one part, under the name of the template."""

import re
import shlex
import textwrap
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from registry.runtime import shell
from zoo.cli.output import UsageError

PACKAGE = "keypoint_zoo_example"
LINE_LENGTH = 100
REGISTRATION = re.compile(r'register_module\("(?P<name>.+)"\)\nclass (?P<cls>\w+)')
USUAL_ABOUT = "This command trains a model with it, on generated figures"

PROJECT = """\
[build-system]
requires = ["setuptools>=77"]
build-backend = "setuptools.build_meta"

[project]
name = "keypoint-zoo-example"
version = "0.1.0"
description = "A component for keypoint-zoo."
readme = "README.md"
requires-python = ">=3.14"
license = "Apache-2.0"
dependencies = ["keypoint-zoo>=0.11"]

[project.optional-dependencies]
test = ["pytest>=8"]

# registered name = module:class; the module is imported when the name is first built
[project.entry-points."keypoint_zoo.components"]
"{component}" = "{target}"

[tool.setuptools.packages.find]
include = ["keypoint_zoo_example*"]

[tool.pytest.ini_options]
testpaths = ["tests"]
"""
README = """\
# keypoint-zoo-example

A plugin of keypoint-zoo with one component, `{component}`.
Install it into an environment that already has keypoint-zoo, which is not on PyPI.
Its name then works everywhere, with no import:

    pip install -e '.[test]' && pytest

{about}:

    {command}

## Make it yours

The component is the class `{cls}` in `{file}`.
{change}

The test calls `registry.check`, which says whether the class keeps the contract of its role.
`pytest -s` shows its report. If you rename the component, do so in its decorator, in the test and
in `pyproject.toml`, and install the plugin again.
"""
TEST = '''\
"""The component keeps the contract of its role."""

{imports}


def test_the_component_keeps_its_contract({fixtures}):
{body}
    print(report)
'''


@dataclass(frozen=True, slots=True)
class RolePlugin:
    """A plugin with one part.

    Attributes:
        files: the text of each file, by its path in the plugin.
        component: the registered name of the part.
        command: the command line that uses it.
    """

    files: Mapping[str, str]
    component: str
    command: str


def make_role_plugin(word: str, roles: Path, plugin: Path) -> RolePlugin:
    """Return the plugin for a role.

    Args:
        word: the role, in the singular or the plural.
        roles: the folder with ``index.toml`` and the parts.
        plugin: the folder of the whole template, from which some parts come.

    Raises:
        UsageError: there is no such role.
    """
    index = tomllib.loads((roles / "index.toml").read_text(encoding="utf-8"))
    role = _find_role(word, list(index))
    entry = index[role]
    path = plugin / PACKAGE / entry["file"] if "file" in entry else roles / f"{role}.py"
    source = path.read_text(encoding="utf-8")
    [(component, cls)] = REGISTRATION.findall(source)
    module = component.rpartition("/")[2]
    file = f"{PACKAGE}/{module}.py"
    command = shell.join([shell.PROGRAM, *shlex.split(entry["command"].replace("PART", component))])
    readme = README.format(
        component=component,
        about=textwrap.fill(entry.get("about", USUAL_ABOUT), LINE_LENGTH),
        command=command,
        cls=cls,
        file=file,
        change=textwrap.fill(entry["change"], LINE_LENGTH),
    )
    files = {
        "README.md": readme,
        "pyproject.toml": PROJECT.format(component=component, target=f"{PACKAGE}.{module}:{cls}"),
        f"{PACKAGE}/__init__.py": '"""A plugin of keypoint-zoo."""\n',
        file: source,
        "tests/test_component.py": _make_test(component, entry),
    }
    return RolePlugin(files, component, command)


def _find_role(word: str, roles: list[str]) -> str:
    for role in (word, f"{word}s", "losses" if word == "loss" else word):
        if role in roles:
            return role
    raise UsageError(f"there is no role '{word}'. Choose among {', '.join(roles)}.")


def _make_test(component: str, entry: Mapping[str, Any]) -> str:
    arguments = [f'"{component}"', *entry.get("arguments", ())]
    call = [f"report = registry.check({', '.join(arguments)})"]
    if len(f"    {call[0]}") > LINE_LENGTH:
        call = ["report = registry.check(", *(f"    {each}," for each in arguments), ")"]
    body = "\n".join(f"    {line}" for line in (*entry.get("setup", ()), *call))
    return TEST.format(
        imports="\n".join(entry.get("imports", ["import registry"])),
        fixtures="tmp_path" if "tmp_path" in body else "",
        body=body,
    )
