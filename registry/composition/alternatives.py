"""Find the parts that fit a slot of a config, and two parts that do not fit each other."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from registry.build import find_role
from registry.composition.completion import connect, make_draft, run_model, without_trace
from registry.composition.draft import REQUIRED, Draft
from registry.composition.misfit import MisfitError, find_parts, get_node
from registry.errors import format_error
from registry.image_size import ImageSize
from registry.typecheck import is_shipped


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
    for name in find_role(current, path).names():
        if name == current:
            continue
        draft = make_draft(cfg, image_size, written=frozenset(), new={path}, built=built)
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


def find_misfit(cfg: Mapping[str, Any], image_size: ImageSize, **built: Any) -> MisfitError | None:
    """Return the first two parts of a config that do not fit as it stands, if there are any.

    Args:
        cfg, image_size: a resolved config, and the size of its images.
        built: what exists of it already, as the ``model`` or the ``built`` of a :class:`Draft`.
    """
    try:
        with without_trace():
            connect(make_draft(cfg, image_size, **built))
    except MisfitError as misfit:
        return misfit
    except Exception, SystemExit:  # no matter of two parts; the trial step reports it
        return None
    return None
