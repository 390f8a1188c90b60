"""Evaluate a Python or YAML config with its ``_base_`` files, through mmengine's ``Config``.

mmengine executes each file and merges it into its bases. One thing is added: a variable that a
child or an option sets also changes the places where the bases use it.
"""

import ast
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from copy import copy, deepcopy
from dataclasses import dataclass
from functools import lru_cache
from itertools import permutations
from pathlib import Path
from typing import Any

from mmengine.config import Config

from registry import plugins
from registry.config.edits import Edit, walk
from registry.config.locations import SHIPPED_CONFIG_DIR, locate_base
from registry.config.runner_keys import RUNNER_KEYS, keep_later_settings
from registry.config.sections import SECTION_NAMES
from registry.config.syntax import (
    Assignment,
    as_source,
    find_assignments,
    find_copied_keys,
    find_used_names,
    parse_config,
    read_text,
)
from registry.config.variables import pin_variables
from registry.errors import ConfigError, prefix_errors
from registry.typecheck import check_json_types

BASE_KEY = "_base_"
MAX_BASE_DEPTH = 20
# Keys that are merged with those of the bases; all others are variables.
MERGED_KEYS = (*SECTION_NAMES, *RUNNER_KEYS, "custom_imports")
WRITTEN_KEY = "_written_"
# Appended to a file, as the merged config does not tell which inherited values the file repeats.
RECORD_SECTIONS = f"{WRITTEN_KEY} = {{k: v for k, v in globals().items() if k in {SECTION_NAMES}}}"


@dataclass(frozen=True, slots=True)
class ConfigFile:
    """A Python or YAML config, parsed, with the configs that it inherits from."""

    path: Path
    tree: ast.Module
    assignments: Mapping[str, Assignment]
    bases: Sequence[ConfigFile]

    @classmethod
    def parse(cls, path: Path, children: Sequence[Path] = ()) -> ConfigFile:
        """Parse a file and its bases, without running them.

        Raises:
            ConfigError: a base is missing or inherits from its own child.
            OSError, SyntaxError, ValueError: a file cannot be read.
        """
        chain = [*children, path]
        if len(chain) > MAX_BASE_DEPTH or any(path.samefile(child) for child in children):
            raise ConfigError(f"_base_: {' -> '.join(map(str, chain))} never ends.")
        tree = parse_config(path)
        # Searching the text first saves walking the tree, and fit reads hundreds of configs.
        if "read_base" in read_text(path) and "read_base" in find_used_names(tree):
            raise ConfigError(
                f"{path}: read_base() is not supported, as a run's config.json cannot hold "
                "classes. Write _base_ = ['FILE.py'], and give each type as a string."
            )
        assignments = find_assignments(tree, path)
        bases = []
        for name in _base_names(assignments.get(BASE_KEY), path):
            base = locate_base(name, path)
            try:
                bases.append(cls.parse(base, chain))
            except SyntaxError as error:
                raise ConfigError(f"{base}: line {error.lineno}: {error.msg}") from error
        return cls(path, tree, assignments, bases)

    def walk(self) -> Iterator[ConfigFile]:
        """Yield this file, and then all that it inherits from."""
        yield self
        for base in self.bases:
            yield from base.walk()

    def assigned_names(self) -> set[str]:
        """Return the names that this file or one of its bases assigns."""
        return {name for file in self.walk() for name in file.assignments} - {BASE_KEY}

    def used_names(self) -> set[str]:
        """Return the names that this file or one of its bases reads."""
        return {name for file in self.walk() for name in find_used_names(file.tree)}

    def evaluate(
        self, variables: Mapping[str, Any], edits: list[Edit] | None = None
    ) -> dict[str, Any]:
        """Return the merged config.

        Args:
            variables: values that replace what the files assign.
            edits: a list that receives what each of the user's files wrote, the bases first.
        """
        base_edits: list[Edit] = []
        bases = self._evaluate_bases(variables, base_edits)
        cfg: dict[str, Any] = self._execute(variables, bases)
        inherited = {key: value for base in bases for key, value in base.items()}
        own = [k for k in inherited if k in cfg and k not in MERGED_KEYS]
        own = [k for k in own if k in self.assignments or cfg[k] != inherited[k]]
        if any(cfg[key] != inherited[key] for key in own):
            # also those with the inherited value, which a base may derive from a changed one
            variables = {**{key: cfg[key] for key in own}, **variables}
            base_edits.clear()
            bases = self._evaluate_bases(variables, base_edits)
            cfg = self._execute(variables, bases)
            inherited = {key: value for base in bases for key, value in base.items()}
        sections = cfg.pop(WRITTEN_KEY, None)
        if edits is not None and sections is not None:
            edits += [*base_edits, self._describe_edit(sections, inherited, cfg)]
        if bases:
            keep_later_settings(cfg, inherited, self._named_train_keys())
        return cfg

    def _describe_edit(
        self, sections: Mapping[str, Any], inherited: Mapping[str, Any], cfg: Mapping[str, Any]
    ) -> Edit:
        """Return what this file wrote: its own ``sections``, and what it changed in ``_base_``."""
        # train = dict(_base_.train, seed=1) holds keys that the user did not write
        copied = find_copied_keys(self.tree)
        named = {key for key, _ in walk(sections) if key.rpartition(".")[0] not in copied}
        named |= {f"train.{key}" for key in self._named_train_keys()}
        before = dict(walk(inherited))
        written = {k: v for k, v in walk(cfg) if k in named or k not in before or before[k] != v}
        return Edit(inherited, written)

    def _evaluate_bases(
        self, variables: Mapping[str, Any], edits: list[Edit]
    ) -> list[dict[str, Any]]:
        """Return the bases, whose order means nothing: mmengine's keys replace those of ``train``.

        Raises:
            ConfigError: two bases have the same top-level key, which mmengine does not allow.
        """
        bases = [base.evaluate(variables, edits) for base in self.bases]
        for (a, first), (b, second) in permutations(zip(self.bases, bases), 2):
            for key in sorted(first.keys() & second.keys()):
                raise ConfigError(
                    f"{self.path}: the bases {a.path.name} and {b.path.name} both set '{key}'. "
                    f"Set it in {self.path.name} instead, or let one inherit from the other."
                )
            if "train" in first:
                keep_later_settings(first | second, first)
        return bases

    def _execute(self, variables: Mapping[str, Any], bases: Sequence[Mapping[str, Any]]) -> Any:
        values = dict(variables)
        pinned = dict(variables)
        is_shipped = self.path.parent == SHIPPED_CONFIG_DIR
        values[BASE_KEY] = [f"base{index}.py" for index in range(len(bases))]
        changed: dict[ast.stmt, Assignment] = {}
        for name, node in self.assignments.items():
            if name in values:
                changed[node] = copy(node)
                changed[node].value = ast.parse(repr(values[name]), mode="eval").body
        if is_shipped:  # it assigns each variable once
            text = "\n".join(
                ast.unparse(changed[node]) if node in changed else _unparse_once(node)
                for node in self.tree.body
            )
        else:
            tree = ast.Module([changed.get(node, node) for node in self.tree.body], [])
            text = f"{ast.unparse(pin_variables(tree, pinned))}\n{RECORD_SECTIONS}"
        # shipped configs are literal, but for mmengine's {{$VARIABLE}} in an option
        is_constant = is_shipped and "{{" not in text
        with plugins.plugin_context(str(self.path)):  # a config is a program: anything can fail
            execute = _execute_once if is_constant else _execute
            cfg = deepcopy(execute(text, *map(as_source, bases)))
        for statement in self.tree.body:
            for alias in statement.names if isinstance(statement, ast.ImportFrom) else []:
                cfg.pop(alias.asname or alias.name, None)
        with prefix_errors(self.path, ConfigError):
            check_json_types({key: value for key, value in cfg.items() if key != WRITTEN_KEY})
        return without_merge_marks(cfg)

    def _named_train_keys(self) -> list[str]:
        """Return the keys that this file writes in its ``train``."""
        node = self.assignments["train"].value if "train" in self.assignments else None
        if isinstance(node, ast.Call):
            return [keyword.arg for keyword in node.keywords if keyword.arg]
        keys = node.keys if isinstance(node, ast.Dict) else ()
        return [str(key.value) for key in keys if isinstance(key, ast.Constant)]


def without_merge_marks(node: Any) -> Any:
    """Return a config without the keys that mmengine leaves behind when it merges dicts."""
    if isinstance(node, Mapping):
        return {
            key: without_merge_marks(value)
            for key, value in node.items()
            if key != "_delete_" and (key, value) != ("_scope_", None)
        }
    if type(node) in (list, tuple):
        return type(node)(map(without_merge_marks, node))
    return node


def _base_names(node: Assignment | None, path: Path) -> list[str]:
    try:
        names = ast.literal_eval(node.value) if node and node.value else []
    except ValueError, TypeError:
        names = None
    names = [names] if isinstance(names, str) else names
    if not isinstance(names, (list, tuple)) or not all(isinstance(name, str) for name in names):
        raise ConfigError(f"{path}: _base_ must be the name of a config, or a list of names.")
    return list(names)


def _execute(text: str, *bases: str) -> Any:
    with tempfile.TemporaryDirectory() as folder:
        for index, base in enumerate(bases):
            Path(folder, f"base{index}.py").write_text(base, encoding="utf-8")
        file = Path(folder, "config.py")
        file.write_text(text, encoding="utf-8")
        return Config.fromfile(file, import_custom_modules=False, lazy_import=False).to_dict()


_execute_once = lru_cache(maxsize=512)(_execute)
_unparse_once = lru_cache(maxsize=4096)(ast.unparse)
