"""Make a pipeline's encoder give what its bottleneck reads, with ``encoders/head`` if need be."""

import math
from collections.abc import Sequence
from itertools import cycle, islice
from typing import Any

from components.wiring.on_backbone import on_backbone
from registry.composition.draft import REQUIRED
from registry.composition.inferences import inference
from registry.composition.misfit import find_parts, get_node
from registry.composition.wiring import Wiring, count_channels
from registry.contract import Encoding, as_encoding, need
from registry.ports import HEATMAPS, Port, get_ports

HEAD = "encoders/head"
ANCHORED = "encoders/anchored"
INNER = "encoder.encoder"  # the slot of the encoder that a head or anchors are put on
PRETRAINED_HEAD = "encoders/feature_head"
MIN_MAP_SIDE = 8  # of heatmaps; smaller ones cannot place a landmark
HEAD_MAP_SIDE = 32  # a head makes its heatmaps at least so large


def connect_encoder(wiring: Wiring, needs: Sequence[str]) -> Encoding:
    """Size the encoder for the bottleneck, and return its output with these further fields."""
    draft = wiring.draft
    draft.fill_sizes(wiring.key("bottleneck"))
    port = wiring.reads("bottleneck").get("maps", Port("maps"))
    if not wiring.reads("bottleneck") and draft.is_new(wiring.key("encoder")):
        port = HEATMAPS  # what a bottleneck that states nothing usually reads
    accepted = wiring.accepted_channels("bottleneck", port)
    if isinstance(port.channels, str):
        is_written = wiring.key(f"bottleneck.{port.channels}") in (draft.written or ())
        accepted = accepted if is_written else ()  # otherwise it follows the encoder
    if wiring.argument("encoder.type") == HEAD and draft.written is not None:
        return _resize_head(wiring, port, accepted)
    _size_encoder(wiring, port, accepted)
    encoding = _encode(wiring)
    if draft.written is None or wiring.argument("backbone"):
        return encoding
    if _anchors_features(wiring, encoding):
        _wrap(wiring, _describe_head(wiring, encoding, port, accepted, INNER), INNER)
        return _encode(wiring)
    is_pretrained = wiring.argument("encoder.weights") not in (None, "random")
    is_backbone = is_pretrained and wiring.argument("encoder.frozen") and not _has_heatmaps(wiring)
    if is_backbone and port.layout == "map" and port.blank is None:
        _wrap(wiring, {"type": PRETRAINED_HEAD, "num_landmarks": draft.num_landmarks})
        features = min(wiring.argument("encoder.features"), count_channels(encoding.maps))
        draft.set(wiring.key("encoder.features"), features)
        encoding = _encode(wiring)
    elif _fits(encoding, port, accepted, needs, wiring.image.shape[-1]):
        return encoding
    _wrap(wiring, _describe_head(wiring, encoding, port, accepted))
    return _encode(wiring)


def _resize_head(wiring: Wiring, port: Port, accepted: Sequence[int]) -> Encoding:
    """Work out the sizes of a head that the config has already."""
    if wiring.get_class(INNER):
        given = as_encoding(wiring.run(INNER, wiring.image))
        for name, value in _describe_head(wiring, given, port, accepted, INNER).items():
            wiring.draft.set(wiring.key(f"encoder.{name}"), value)
    return _encode(wiring)


def _size_encoder(wiring: Wiring, port: Port, accepted: Sequence[int]) -> None:
    """Let a new encoder give the right number of maps itself, if one of its arguments sets that."""
    draft = wiring.draft
    count = draft.num_landmarks
    if accepted and not port.initial and port.blank is None:
        count = accepted[0]
    path = wiring.key("encoder")
    for key in find_parts(wiring.argument("encoder"), path):
        given = get_ports(draft.get_class(key), "fills").get("maps")
        if given is None or not isinstance(given.channels, str):
            continue  # it may hold the encoder that does
        is_open = accepted or draft.get_arguments(key)[given.channels] in (REQUIRED, None)
        if is_open and count and draft.is_new(key):
            draft.set(f"{key}.{given.channels}", count)
        break
    if port.initial:
        wiring.wanted.add("further_maps")


def _encode(wiring: Wiring) -> Encoding:
    encoding = as_encoding(wiring.run("encoder", wiring.image))
    if wiring.argument("backbone") and wiring.draft.model is None:
        parts = [wiring.draft.build(wiring.key(s)) for s in ("encoder", "bottleneck", "backbone")]
        return as_encoding(on_backbone(*parts).eval()(wiring.image))
    return encoding


def _anchors_features(wiring: Wiring, encoding: Encoding) -> bool:
    """Return whether ``encoders/anchored`` gets a backbone's channels in place of heatmaps."""
    if wiring.argument("encoder.type") != ANCHORED or _has_heatmaps(wiring, INNER):
        return False
    is_new = wiring.draft.is_new(wiring.key(INNER))
    return is_new and count_channels(encoding.maps) != wiring.argument("encoder.num_landmarks")


def _has_heatmaps(wiring: Wiring, slot: str = "encoder") -> bool:
    return bool(wiring.argument(f"{slot}.num_landmarks"))


def _fits(
    encoding: Encoding, port: Port, accepted: Sequence[int], needs: Sequence[str], width: int
) -> bool:
    maps = need(encoding, "maps")
    if accepted and maps.shape[1] not in accepted:
        return False
    if port.stride is not None and maps.shape[-1] != width // port.stride:
        return False
    if port.layout == "map" and maps.shape[-1] < min(MIN_MAP_SIDE, width // MIN_MAP_SIDE):
        return False
    return "features" not in needs or encoding.features is not None


def _describe_head(
    wiring: Wiring, encoding: Encoding, port: Port, accepted: Sequence[int], slot: str = "encoder"
) -> dict[str, Any]:
    """Return the config of the head between an encoder with this output and the bottleneck."""
    maps = need(encoding, "maps")
    num_landmarks = wiring.draft.num_landmarks
    width = wiring.image.shape[-1]
    channels = accepted[0] if accepted else maps.shape[1]
    stride = port.stride or max(width // max(HEAD_MAP_SIDE, maps.shape[-1]), 1)
    keeps_heatmaps = _has_heatmaps(wiring, slot) and min(channels, maps.shape[1]) >= num_landmarks
    node = {
        "type": HEAD,
        "map_channels": maps.shape[1],
        "feature_channels": 0 if encoding.features is maps else count_channels(encoding.features),
        "out_channels": channels,
        "stride": stride,
        "upsamplings": max(round(math.log2(width / stride / maps.shape[-1])), 0),
        "num_heatmaps": num_landmarks if keeps_heatmaps else 0,
        "initial": [],
    }
    if port.initial and channels > num_landmarks:
        further = islice(cycle(port.initial), channels - num_landmarks)
        node["initial"] = [0.0] * num_landmarks + list(further)
    return node


def _wrap(wiring: Wiring, head: dict[str, Any], slot: str = "encoder") -> None:
    """Put the encoder in a slot into a head."""
    draft = wiring.draft
    key = wiring.key(slot)
    owner = get_node(draft.cfg, key.removesuffix(".encoder"))
    inner = owner["encoder"]
    owner["encoder"] = {**head, "encoder": inner}

    def moved(text: str) -> str:
        return text.replace(key, f"{key}.encoder", 1) if text.startswith(key) else text

    draft.written = set(map(moved, draft.written or ()))
    draft.new = set(map(moved, draft.new))
    draft.inferences = [{**row, "key": moved(row["key"])} for row in draft.inferences]
    sizes = [f"{name}={value}" for name, value in head.items() if isinstance(value, int)]
    added = inference("head", key, head=head["type"], part=inner["type"], settings=sizes)
    draft.inferences.append(added)
