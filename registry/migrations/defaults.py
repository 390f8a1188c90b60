"""Write the defaults of their release into stored settings, so that today's are free to change.

``defaults.json`` holds, for each release, the defaults of every component, of the sections of a
config and of the thresholds of prediction. No default changed before 0.10.0, so its values also
stand for all earlier releases. If you add an argument whose default changes what stored models
compute, enter the value that keeps them as they were.
"""

import json
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

from registry.config.sections import SECTIONS
from registry.roles import ROLES
from registry.thresholds import THRESHOLDS_KEY, PredictThresholds
from registry.typecheck import get_arguments

DEFAULTS_FILE = Path(__file__).with_name("defaults.json")


def with_former_defaults(
    owner: str, settings: Mapping[str, Any], release: str | None
) -> dict[str, Any]:
    """Return stored settings, with each default of their release that is no longer the default.

    Args:
        owner: a registered name, the name of a section, or ``predict_thresholds``.
        settings: its stored arguments.
        release: the one that stored them; None if it has left no note.
    """
    former = _read_defaults(release).get(owner, {})
    current = get_defaults(owner) if former else {}
    changed = {key: value for key, value in former.items() if current.get(key, value) != value}
    complete = {**settings, **{key: changed[key] for key in changed if key not in settings}}
    thresholds = complete.get(THRESHOLDS_KEY) or {}
    takes_thresholds = THRESHOLDS_KEY in current and isinstance(thresholds, Mapping)
    if takes_thresholds and (values := with_former_defaults(THRESHOLDS_KEY, thresholds, release)):
        complete[THRESHOLDS_KEY] = values
    return complete


def get_defaults(owner: str) -> dict[str, Any]:
    """Return today's defaults of an ``owner`` as JSON stores them; none if it no longer exists."""
    cls = {**SECTIONS, THRESHOLDS_KEY: PredictThresholds}.get(owner)
    if cls is None and owner in (role := ROLES[owner.partition("/")[0]]).built_in():
        cls = role.get(owner)
    parameters = get_arguments(cls) if cls else None
    defaults = {key: parameter.default for key, parameter in (parameters or {}).items()}
    plain = (type(None), bool, int, float, str, tuple, list)
    return dict(json.loads(json.dumps({k: v for k, v in defaults.items() if isinstance(v, plain)})))


@cache
def _read_defaults(release: str | None) -> dict[str, dict[str, Any]]:
    """Return the defaults that held in a release; none for one that is not yet in the file."""
    by_release = json.loads(DEFAULTS_FILE.read_text(encoding="utf-8"))
    later = [each for each in by_release if _to_numbers(each) >= _to_numbers(release or "0")]
    return dict(by_release[min(later, key=_to_numbers)]) if later else {}


def _to_numbers(release: str) -> list[int]:
    return [int(number) for number in release.split(".")]
