"""Find the parts that fit a slot of a config, and name them in the error for those that do not."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any
from weakref import WeakKeyDictionary

from registry.build import find_role
from registry.composition.completion import connect, make_draft, run_model, without_trace
from registry.composition.draft import REQUIRED, Draft
from registry.composition.inferences import get_inferences
from registry.composition.misfit import MisfitError, find_parts, get_node
from registry.errors import ConfigError, format_error
from registry.image_size import ImageSize
from registry.runtime.progress import write_status
from registry.typecheck import is_shipped

NUM_SUGGESTIONS = 3


@dataclass(frozen=True, slots=True)
class Alternative:
    """The result of putting a part into a slot by its name alone.

    Attributes:
        name: of the part.
        needs: the arguments that only the user can choose, such as a backbone.
        problem: why it does not fit as it is; empty if it fits.
    """

    name: str
    needs: tuple[str, ...] = ()
    problem: str = ""

    @property
    def may_fit(self) -> bool:
        """Whether it fits, or could not be tried for lack of its arguments."""
        return bool(self.needs) or not self.problem

    def describe(self) -> str:
        """Return its name, and the arguments that it needs."""
        return f"{self.name} (needs {', '.join(self.needs)})" if self.needs else self.name


def try_alternatives(
    cfg: Mapping[str, Any], path: str, image_size: ImageSize
) -> Iterator[Alternative]:
    """Try every other part of a role in the filled slot with this key; nothing is downloaded."""
    current = get_node(cfg, path)["type"]
    parent, _, slot = path.rpartition(".")
    built: dict[str, Any] = {}
    shared = {"built": built, "outputs": WeakKeyDictionary()}  # so that each neighbour runs once
    for name in find_role(current, path).names():
        if name == current:
            continue
        draft = make_draft(cfg, image_size, written=frozenset(), new={path}, **shared)
        get_node(draft.cfg, parent)[slot] = {"type": name}
        needs: tuple[str, ...] = ()
        problem = ""
        with without_trace():
            try:
                draft.get_class(path)
                try:
                    connect(draft)
                    # a plugin's pipeline may connect only some of its parts
                    (Draft.assemble if is_shipped(draft.get_class("model")) else run_model)(draft)
                finally:
                    parts = find_parts(get_node(draft.cfg, path), path)
                    arguments = [item for key in parts for item in draft.get_arguments(key).items()]
                    needs = tuple(key for key, value in arguments if value is REQUIRED)
                    needs = tuple(key for key in needs if not key.endswith("_channels")) or needs
            except (Exception, SystemExit) as error:  # a plugin may fail in any way
                problem = format_error(error)
                needs = () if isinstance(error, MisfitError) else needs
        for key in [key for key in built if f'"{name}"' in key]:  # the neighbours are used again
            del built[key]
        yield Alternative(name, needs, problem)


def find_misfit(
    cfg: Mapping[str, Any], image_size: ImageSize, model: Any = None
) -> MisfitError | None:
    """Return the first two parts of a config that do not fit as it stands, if there are any.

    Args:
        cfg, image_size: a resolved config, and the size of its images.
        model: its pipeline in evaluation mode, if that is built.
    """
    try:
        with without_trace():
            connect(make_draft(cfg, image_size, model=model))
    except MisfitError as misfit:
        return misfit
    except (Exception, SystemExit):  # no matter of two parts; the trial step reports it
        return None
    return None


def with_suggestions(
    error: ConfigError, paths: list[str], cfg: Mapping[str, Any], image_size: ImageSize
) -> ConfigError:
    """Return an error that goes on to name some parts that fit each of these slots.

    The config's inferences tell which part a slot had before, which alone would be no advice.
    """
    sentences = [str(error)]
    former = {row["key"]: row["part"] for row in get_inferences(cfg, "replaced")}
    for path in paths:
        if path.startswith("losses."):
            sentences.append(f"Without {path}, it may fit.")
        elif path != "model":
            write_status(f"{paths[0]} does not fit; trying other parts as {path} ...")
            tried = try_alternatives(cfg, path, image_size)
            replaced = former.get(path, "")
            if names := _suggest(tried, replaced, path.rpartition(".")[2]):
                sentences.append(f"These fit as {path}: {', '.join(names)}.")
            elif replaced:
                sentences.append(f"No other part replaces {replaced} by its name alone.")
    sentences.append("`keypoint-zoo components --config CONFIG` lists all parts that fit.")
    return ConfigError(" ".join(sentences))


def _suggest(alternatives: Iterable[Alternative], replaced: str, slot: str) -> list[str]:
    """Return the first parts that fit a slot; if none does, those that lack only an argument."""
    fitting = []
    incomplete = []
    for each in alternatives:
        is_wrapper = slot in each.needs  # it leaves the choice of the part open
        if each.needs and each.name != replaced and not is_wrapper:
            incomplete.append(each.describe())
        elif not each.needs and not each.problem:
            fitting.append(each.name)
        if len(fitting) == NUM_SUGGESTIONS:
            break
    return [] if fitting == [replaced] else fitting or incomplete[:NUM_SUGGESTIONS]
