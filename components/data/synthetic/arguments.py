"""Check the arguments of a generated dataset."""

from collections.abc import Sequence


def check_choices(dataset: str, **arguments: tuple[str | None, Sequence[str | None]]) -> None:
    """Raise ValueError unless each value is one of its choices."""
    for name, (value, choices) in arguments.items():
        if value not in choices:
            listed = ", ".join(map(str, choices))
            raise ValueError(f"{dataset}: {name} must be one of {listed}, not {value!r}.")


def check_minima(dataset: str, **arguments: tuple[int, int]) -> None:
    """Raise ValueError unless each value reaches its minimum."""
    for name, (value, minimum) in arguments.items():
        if value < minimum:
            raise ValueError(f"{dataset}: {name} must be at least {minimum}, not {value}.")


def check_range(dataset: str, name: str, pair: Sequence[float], least: float, most: float) -> None:
    """Raise ValueError unless a pair is a range within these bounds."""
    if len(pair) != 2 or not least <= pair[0] <= pair[1] <= most:
        raise ValueError(
            f"{dataset}: {name} must be (min, max) with {least} <= min <= max <= {most}, "
            f"not {pair}."
        )
