"""List the components that models are built from, or describe one.

Without an argument: all roles and their components. With a role (encoders):
what each of its components does. With a name (encoders/unet): its arguments,
shapes, source, and the configs that use it.

With --config, it tries which parts fit each slot of that config, or only the
slot that you name (model.decoder). Nothing is downloaded or trained.
"""

import re
import shutil
import textwrap
from dataclasses import asdict
from typing import Any

from registry import plugins
from registry.docstrings import get_docstring, read_component_doc
from registry.errors import ConfigError, did_you_mean
from registry.protocols import PROTOCOLS
from registry.roles import ROLES
from zoo.catalog.config_search import find_configs_with
from zoo.catalog.index import all_entries
from zoo.cli.output import CommandResult, UsageError
from zoo.cli.parser import Parser

# patterns of the line breaks to keep in these sections; all other text is wrapped
LINE_BREAKS = {"Shapes": r"\n(?=\()", "Raises": r"\n(?=\w+: )", "Example": r"\n"}

MAX_CONFIGS = 12  # named in the description of a component
EXAMPLES = ("encoders", "encoders/unet")
SHAPE_SYMBOLS = {
    **{"B": "batch", "T": "time", "K": "landmarks", "J": "annotated keypoints"},
    **{"D": "appearance channels", "C": "feature channels", "S": "state size"},
    **{"H": "image height", "W": "image width", "h": "map height", "w": "map width"},
}


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add(
        "[ROLE|NAME]",
        "a role (encoders) or a component (encoders/unet); default: all roles",
        dest="name",
    )
    parser.add("--config CONFIG", "list the parts that fit this config, or one slot of it")


def run(name: str | None = None, config: str | None = None) -> CommandResult:
    """Run the command; a list of roles or components imports none of them."""
    if config is not None:
        return _list_fitting(config, name)
    if name is None:
        return _list_roles()
    if name in ROLES:
        return _list_components(name)
    role = name.partition("/")[0]
    if role in ROLES and name in ROLES[role].names():
        return _describe_component(name)
    if role in ROLES:
        hint = did_you_mean(name, ROLES[role].names())
        raise UsageError(f"there is no {ROLES[role].singular} '{name}'.{hint}")
    known = [full for role in ROLES for full in ROLES[role].names()]
    matches = [full for full in known if full.endswith(f"/{name}")]
    hint = f" Did you mean '{matches[0]}'?" if matches else did_you_mean(name, ROLES)
    raise UsageError(f"there is no role or component '{name}'.{hint}")


def _list_fitting(config: str, slot: str | None) -> CommandResult:
    from registry.build import resolve
    from registry.composition.alternatives import try_alternatives
    from registry.composition.misfit import find_parts
    from registry.config.loader import load_config
    from registry.config.swaps import get_probe_size
    from registry.ports import get_connector
    from registry.runtime.progress import track_progress

    cfg = load_config(config)
    size = get_probe_size(cfg)
    if not size or get_connector(resolve(cfg["model"]["type"], "model")) is None:
        raise UsageError(
            f"parts cannot be tried in {config}: that needs an image_size, and a pipeline with "
            "connect_parts. Train it with the part instead, which begins with a trial step."
        )
    parts = find_parts(cfg["model"])
    paths = [path for path in parts if path.count(".") == 1]
    if slot is not None:
        paths = [f"model.{slot.removeprefix('model.')}"]
        if paths[0] not in parts:
            raise UsageError(f"{config} has no part '{paths[0]}'.{did_you_mean(paths[0], parts)}")
    slots = {}
    lines = []
    for path in paths:
        tried = list(track_progress(try_alternatives(cfg, path, size), None, path, "parts"))
        slots[path] = [asdict(each) for each in tried]
        fitting = ", ".join(each.describe() for each in tried if each.may_fit)
        lines += [
            f"{path}, now {parts[path]['type']}",
            *_wrap(fitting or "nothing else fits", "  "),
        ]
        for each in tried if slot else ():
            lines += [] if each.may_fit else _wrap(each.problem.partition(": ")[2], "  ", "      ")
        lines.append("")
    lines.append("To use one, train with --cfg-options SLOT.type=NAME.")
    return CommandResult({"config": config, "slots": slots}, lines)


def _list_roles() -> CommandResult:

    rows, lines, problems = [], [], plugins.ignored_entry_points(ROLES)
    for role in ROLES:
        builtin, from_plugins = [], []
        for name in ROLES[role].names():
            entries = plugins.find_entry_points(name)
            if not entries:
                builtin.append(name.partition("/")[2])
                continue
            from_plugins.append(
                f"{name.partition('/')[2]} ({plugins.distribution_name(entries[0])})"
            )
            if isinstance(doc := _read_doc(name), str):
                problems.append(doc)
        rows.append({"role": role, "meaning": _describe_role(role), "names": ROLES[role].names()})
        lines += [
            *_wrap(f"{role}: {_describe_role(role)}", "", "    "),
            *_wrap(", ".join(builtin), "  "),
        ]
        lines += [line for other in from_plugins for line in _wrap(other, "  ", "    ")]
        lines.append("")
    lines += [line for problem in problems for line in _wrap(f"broken: {problem}", "", "    ")]
    lines += ["For details:", *(f"  keypoint-zoo components {example}" for example in EXAMPLES)]
    return CommandResult({"roles": rows, "problems": problems}, lines)


def _list_components(role: str) -> CommandResult:

    rows, lines = [], _wrap(f"{role}: {_describe_role(role)}", "", "    ")
    for name in ROLES[role].names():
        doc, provider = _read_doc(name), _find_provider(name)
        summary = f"broken: {doc}" if isinstance(doc, str) else doc.summary
        rows.append({"name": name, "provider": provider, "summary": summary})
        lines += ["", name + (f"  ({provider})" if provider != "keypoint-zoo" else "")]
        lines += _wrap(summary, "    ")
    interface = f"registry.protocols.{PROTOCOLS[role][0].__name__}"
    lines += ["", f"To write your own, see help({interface}) in Python."]
    return CommandResult({"role": role, "meaning": _describe_role(role), "components": rows}, lines)


def _describe_component(name: str) -> CommandResult:

    doc, provider, configs = read_component_doc(name), _find_provider(name), _find_configs(name)
    papers = _find_citations(doc.sections.get("Source", ""))
    lines = [
        name + (f"  ({provider})" if provider != "keypoint-zoo" else ""),
        *_wrap(doc.summary, "  "),
    ]
    for paragraph in doc.text.split("\n\n") if doc.text else ():
        lines += ["", *_wrap(paragraph, "  ")]
    lines += ["", "Arguments:" if doc.arguments else "Arguments: none"]
    for argument in doc.arguments:
        default = "required" if argument.default is None else f"default {argument.default}"
        lines += _wrap(
            f"{argument.name}: {argument.kind}, {default}".replace(": ,", ":"), "  ", "    "
        )
        lines += _wrap(argument.meaning, "      ")
    for title, text in doc.sections.items():
        lines += ["", f"{title}:"]
        for part in re.split(LINE_BREAKS[title], text) if title in LINE_BREAKS else [text]:
            lines += _wrap(part, "  ", "      ")
        if title == "Shapes":
            symbols = [key for key in SHAPE_SYMBOLS if re.search(rf"\b{key}\b", text)]
            legend = ", ".join(f"{key} {SHAPE_SYMBOLS[key]}" for key in symbols)
            lines += _wrap(legend, "  ", "      ")
        if title == "Source":
            for key, paper in papers.items():
                lines += _wrap(f"{key}: {paper}", "  ", "      ")
    count = f"{len(configs)} shipped config{'' if len(configs) == 1 else 's'}"
    lines += ["", f"Used by {count}{':' if configs else ''}"]
    if len(configs) > MAX_CONFIGS:  # those that need no data are the best examples
        shown = sorted(configs, key=lambda config: not config.endswith("_puppets"))[:MAX_CONFIGS]
        lines += _wrap(f"{', '.join(shown)} and more; --json lists all", "  ")
    else:
        lines += _wrap(", ".join(configs), "  ")
    lines += ["", "File:", f"  {doc.file}:{doc.line}"]
    document = {
        "name": name,
        "provider": provider,
        "summary": doc.summary,
        "text": doc.text,
        "arguments": [argument._asdict() for argument in doc.arguments],
        **{title.lower(): text for title, text in doc.sections.items()},
        "papers": papers,
        "configs": configs,
        "file": str(doc.file),
        "line": doc.line,
    }
    return CommandResult(document, lines)


def _describe_role(role: str) -> str:
    """Return what the components of a role do: the first line of its protocol."""
    return _strip_markup(get_docstring(PROTOCOLS[role][0]).splitlines()[0])


def _read_doc(name: str) -> Any:
    """Return a component's documentation or, if the component is broken, the error message."""
    try:
        return read_component_doc(name)
    except ConfigError as error:
        return str(error)


def _find_provider(name: str) -> str:

    return (
        ", ".join(map(plugins.distribution_name, plugins.find_entry_points(name))) or "keypoint-zoo"
    )


def _find_configs(name: str) -> list[str]:
    """Return the names of the zoo's configs, including those of plugins, that use ``name``."""
    folders = {entry.config.parent for entry in all_entries().values() if entry.config}
    return find_configs_with(name, folders)


def _find_citations(source: str) -> dict[str, str]:
    """Return the citation of each paper in a ``Source``, if an entry has it."""
    keys = dict.fromkeys(part.split()[0] for part in source.split(";") if part.split())
    citations = {}
    for key in keys:
        for entry in all_entries().values():
            cited = f"{key}-" in entry.name or entry.paper.lower().startswith(f"{key} ")
            if cited and entry.paper and ";" not in entry.paper:
                citations[key] = entry.paper
                break
    return citations


def _strip_markup(text: str) -> str:
    """Return a docstring's text without its markup."""
    return " ".join(re.sub(r":\w+:`~?(?:[\w.]*\.)?(\w+)`", r"\1", text).replace("``", "").split())


def _wrap(text: str, indent: str, hanging_indent: str | None = None) -> list[str]:
    """Return a text as lines no wider than the terminal, at most 100 columns."""
    return textwrap.wrap(
        _strip_markup(text),
        min(shutil.get_terminal_size().columns, 100),
        initial_indent=indent,
        subsequent_indent=indent if hanging_indent is None else hanging_indent,
        break_long_words=False,
        break_on_hyphens=False,
    )
