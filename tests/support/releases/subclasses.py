"""A user's subclass of a built-in part. It is a file, so it keeps the arguments of its release."""

import contextlib
import inspect
import runpy
from pathlib import Path

from tests.support.releases.plugin import get_role

FILE = Path("own_part.py")
PLAIN_ANNOTATIONS = ("int", "float", "bool", "str", "int | None")
SOURCE = """\
import registry

NAME = {name!r}
ROLE = registry.ROLES[{role!r}]


@ROLE.register_module(NAME)
class {class_name}(ROLE.get({base!r})):
    def __init__({parameters}):
        super().__init__({arguments})
"""
IN_PLACE_SOURCE = """
    def forward(self, image, *others, **options):
        image *= 0.5
        return super().forward(image.clone(), *others, **options)
"""


def get_parameters(name):
    """Return the named parameters of a registered class."""
    parameters = inspect.signature(get_role(name).get(name)).parameters
    return {key: each for key, each in parameters.items() if each.kind is each.KEYWORD_ONLY}


def write_subclass(base, class_name, fixed, works_in_place):
    """Write a subclass that lacks the ``fixed`` arguments, and return its registered name."""
    role = get_role(base).name
    name = f"{role}/own/subclass"
    free = [each for key, each in get_parameters(base).items() if key not in fixed]
    parameters = ["self", "*", *map(_format_parameter, free)] if free else ["self"]
    arguments = [f"{each.name}={each.name}" for each in free]
    arguments += [f"{key}={value!r}" for key, value in fixed.items()]
    source = SOURCE.format(
        name=name,
        role=role,
        class_name=class_name,
        base=base,
        parameters=", ".join(parameters),
        arguments=", ".join(arguments),
    )
    FILE.write_text(source + IN_PLACE_SOURCE if works_in_place else source)
    return name


def _format_parameter(parameter):
    text = parameter.name
    if parameter.annotation in PLAIN_ANNOTATIONS:
        text += f": {parameter.annotation}"
    if parameter.default is not parameter.empty:
        text += f" = {parameter.default!r}"
    return text


@contextlib.contextmanager
def own_subclass():
    """Register the subclass of the current folder, if it has one."""
    if not FILE.exists():
        yield
        return
    name = runpy.run_path(str(FILE), run_name=FILE.stem)["NAME"]
    try:
        yield
    finally:
        del get_role(name).module_dict[name]
