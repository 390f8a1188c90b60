"""The order of landmarks in a mirror image; datasets need it without torch."""

from collections.abc import Sequence


def flip_order(count: int, pairs: Sequence[Sequence[int]]) -> list[int]:
    """Return the landmark order in which left and right are swapped.

    Raises:
        ValueError: a landmark is in two pairs, so swapping twice would not restore the order; or
            there is no such landmark.
    """
    order = list(range(count))
    paired: set[int] = set()
    for left, right in pairs:
        if max(left, right) >= count:
            raise ValueError(
                f"flip pair ({left}, {right}): there are only {count} points, from 0: it belongs "
                "to other data."
            )
        if {left, right} & paired or left == right:
            raise ValueError(f"flip pair ({left}, {right}): a landmark may be in only one pair.")
        paired |= {left, right}
        order[left], order[right] = right, left
    return order
