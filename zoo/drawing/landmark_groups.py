"""The landmarks that move together, under the names that ``--move`` and the page of `edit` use."""

import re
from collections.abc import Mapping
from typing import Any

NUMBER = re.compile(r"_\d+$")


def select_landmarks(landmark: int | str, keypoints: Mapping[str, Any]) -> list[int]:
    """Return the indices that a number, a name, a group or the first words of names mean.

    Raises:
        ValueError: a model with these ``keypoints`` has no such landmark.
    """
    names, groups = list(keypoints["names"]), keypoints.get("groups", {})
    if not isinstance(landmark, str):
        if not 0 <= landmark < len(names):
            raise ValueError(f"--move: landmarks are 0 to {len(names) - 1}, not {landmark}.")
        return [landmark]
    if landmark in names:
        return [names.index(landmark)]
    if landmark in groups:
        return list(groups[landmark])
    if indices := [index for index, name in enumerate(names) if name.startswith(f"{landmark}_")]:
        return indices
    stems = ", ".join(_list_stems(keypoints))
    raise ValueError(f"--move: no landmark is called '{landmark}'. Give one of {stems}.")


def list_groups(keypoints: Mapping[str, Any]) -> dict[str, list[int]]:
    """Return the indices of a model's own groups, and of numbered names such as ``left_eye_0``."""
    selected = {stem: select_landmarks(stem, keypoints) for stem in _list_stems(keypoints)}
    return {name: indices for name, indices in selected.items() if len(indices) > 1}


def find_parts(keypoints: Mapping[str, Any]) -> list[str | None]:
    """Return for each landmark the smallest of `list_groups` that is a part of the body, if any.

    Numbered names that the model's own groups divide are no part: the corner of a mouth is among
    the ``outer_lips``, but belongs to neither lip.
    """
    count, own = len(keypoints["names"]), keypoints.get("groups", {})
    if keypoints["semantics"] != "annotated":  # its groups are layers, such as the foreground
        return [None] * count
    groups = {name: each for name, each in list_groups(keypoints).items() if len(each) < count}
    taken = {index for name in groups if name in own for index in groups[name]}
    parts = [name for name in groups if name in own or taken.isdisjoint(groups[name])]
    parts.sort(key=lambda name: len(groups[name]))
    return [next((name for name in parts if k in groups[name]), None) for k in range(count)]


def _list_stems(keypoints: Mapping[str, Any]) -> list[str]:
    stems = (NUMBER.sub("", name) for name in keypoints["names"])
    return list(dict.fromkeys((*stems, *keypoints.get("groups", {}))))
