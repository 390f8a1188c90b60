"""Put a new bottleneck into the one that it replaces, which derives what the new one lacks.

Many bottlenecks only turn heatmaps into positions. A method may need more: the probabilities for a
loss, local affine maps, or a network that first turns KeypointGAN's skeleton image into heatmaps.
"""

from collections.abc import Mapping
from copy import deepcopy
from dataclasses import replace
from typing import Any

from registry.build import is_component, resolve
from registry.composition.draft import Draft
from registry.composition.inferences import inference
from registry.composition.misfit import find_parts, get_node
from registry.ports import HEATMAPS, get_ports
from registry.typecheck import get_arguments

SLOT = "readout"


def as_readout(draft: Draft, before: Mapping[str, Any]) -> Draft | None:
    """Return a copy of a draft in which a new bottleneck is the ``readout`` of the former one.

    Args:
        draft: from ``make_draft``.
        before: the config before the user's changes.

    Returns:
        None unless a bottleneck that reads heatmaps has replaced one that takes a readout.
    """
    key = next((key for key in sorted(draft.new) if key.endswith(".bottleneck")), "")
    host, part = get_node(before, key), get_node(draft.cfg, key)
    if not (key and is_component(host) and is_component(part)):
        return None
    ports = get_ports(draft.get_class(key))
    reads_heatmaps = not ports or ("maps" in ports and ports["maps"].channels is HEATMAPS.channels)
    if not reads_heatmaps or SLOT not in (get_arguments(resolve(host["type"], key)) or ()):
        return None

    cfg = {**draft.cfg, "model": deepcopy(draft.cfg["model"])}
    get_node(cfg, key.rpartition(".")[0])["bottleneck"] = {**deepcopy(host), SLOT: deepcopy(part)}
    for node in find_parts(get_node(cfg, key), key).values():
        if "num_landmarks" in node and draft.num_landmarks:
            node["num_landmarks"] = draft.num_landmarks

    def moved(path: str) -> str:
        return path.replace(key, f"{key}.{SLOT}", 1) if f"{path}.".startswith(f"{key}.") else path

    return replace(
        draft,
        cfg=cfg,
        written=set(map(moved, draft.written or ())),
        new=set(map(moved, draft.new)),
        inferences=[
            *draft.inferences,
            inference("readout", key, part=part["type"], host=host["type"]),
        ],
    )
