"""Bring a drawn pose and an appearance into the form that a part reads; nothing here is learned."""

from dataclasses import replace
from typing import Any

import torch
from torch import Tensor, nn

from components.ops.image.rescale import resize
from components.ops.part_pooling import average_parts, spread_parts
from registry.build import get_slots
from registry.contract import Appearance, Pose, map_tensors, need
from registry.image_size import as_pair
from registry.ports import Port, get_ports
from registry.typecheck import is_shipped

Inputs = tuple[Tensor, Appearance | None]  # the drawn pose, and the appearance


def conform_drawing(part: Any, heatmaps: Tensor, image: Tensor, blank: float) -> Tensor:
    """Return a drawing, whose empty pixels are ``blank``, at the stride and range of a part.

    Shapes:
        (B, C, h, w), image (B, 3, H, W) -> (B, C, H / stride, W / stride)
    """
    port = get_ports(part).get("drawn")
    if port is None or heatmaps.shape[2:].numel() == 1:  # a vector is no picture to be resized
        return heatmaps
    if port.blank is not None:
        heatmaps = _with_blank(heatmaps, blank, port.blank)
    return _at_stride(heatmaps, port, image)


def reads_source_pose(decoder: Any) -> bool:
    """Return whether a decoder's appearance may have to be derived from the source's pose."""
    ports = get_ports(decoder)
    return "appearance.codes" in ports or "appearance.drawn" in ports


def conform_appearance(
    decoder: Any,
    appearance: Appearance | None,
    heatmaps: Tensor,
    source_pose: Pose | None,
    image: Tensor,
    blank: float,
) -> Appearance | None:
    """Return the appearance that a decoder reads: one vector per drawn map, or a feature map.

    Vectors become a map by being spread over the driving ``heatmaps``. A map becomes vectors by
    being averaged under the source's pose.

    Shapes:
        Appearance, (B, C, h, w), Pose, image (B, 3, H, W) -> Appearance
    """
    if appearance is None or not (ports := get_ports(decoder)):
        return appearance
    maps = appearance.image
    codes = appearance.codes
    if source_pose is not None:
        weights = _with_blank(source_pose.drawn, blank, 0)
        if codes is not None and heatmaps.shape[1] % codes.shape[1]:  # not a map for each landmark
            prob = need(source_pose.landmarks, "prob")
            peaks = prob / prob.amax(dim=(2, 3), keepdim=True)
            codes = average_parts(weights, spread_parts(codes[:, : prob.shape[1]], peaks))
        if codes is None and maps is not None and "appearance.codes" in ports:
            codes = average_parts(weights, maps)
        if "appearance.drawn" in ports:
            source_heatmaps = conform_drawing(decoder, source_pose.drawn, image, blank)
            appearance = replace(appearance, drawn=source_heatmaps)
    if port := ports.get("appearance.image"):
        if maps is None and codes is not None:
            maps = spread_parts(codes, _with_blank(heatmaps, blank, 0))
        maps = None if maps is None else _at_stride(maps, port, image)
    return replace(appearance, image=maps, codes=codes)


def check_colour_channels(decoder: Any, compositor: Any) -> None:
    """Raise ValueError unless a decoder draws what its compositor takes, or RGB without one."""
    needed = 3 if compositor is None else compositor.in_channels
    if decoder.out_channels != needed:
        taker = "an RGB image has" if compositor is None else "the compositor takes"
        raise ValueError(
            f"the decoder gives {decoder.out_channels} channels, but {taker} {needed}. Use a "
            f"decoder with out_channels={needed}."
        )


def _with_blank(heatmaps: Tensor, blank: float, new_blank: float) -> Tensor:
    if blank == new_blank:
        return heatmaps
    return (heatmaps - blank) * ((1 - new_blank) / (1 - blank)) + new_blank


def _at_stride(maps: Tensor, port: Port, image: Tensor) -> Tensor:
    if port.stride is None:
        return maps
    return resize(maps, as_pair((image.shape[-2], image.shape[-1]), port.stride))


def may_have_own_strides(decoder_class: type) -> bool:
    """Return whether the strides of a decoder depend on more than the library's own layers.

    A decoder around a replaceable part, or a user's subclass with other layers, cannot state its
    strides. It may have learned to draw from the very maps that it is offered.
    """
    return not is_shipped(decoder_class) or bool(get_slots(decoder_class))


def select_inputs(decoder: Any, conformed: Inputs, offered: Inputs, image: Tensor) -> Inputs:
    """Return the conformed inputs, unless a decoder draws the image's size only from the others.

    The decoder is tried once for each size of its inputs.
    """
    sizes = _get_sizes(offered)
    if sizes == _get_sizes(conformed):
        return conformed
    takes_offered = vars(decoder).setdefault("_takes_offered_sizes", {})
    if sizes not in takes_offered:
        takes_offered[sizes] = (
            may_have_own_strides(type(decoder))
            and not _draws_size_of(image, decoder, conformed)
            and _draws_size_of(image, decoder, offered)
        )
    return offered if takes_offered[sizes] else conformed


def _get_sizes(inputs: Inputs) -> tuple[tuple[int, ...], ...]:
    drawn, appearance = inputs
    maps = (drawn, None if appearance is None else appearance.image)
    return tuple(tuple(map(int, each.shape[2:])) for each in maps if each is not None)


def _draws_size_of(image: Tensor, decoder: nn.Module, inputs: Inputs) -> bool:
    """Run a decoder on one item, without a trace in its state or in the random numbers."""
    modes = {module: module.training for module in decoder.modules()}
    item = map_tensors(inputs, lambda tensor: tensor[:1])
    try:
        with torch.no_grad(), torch.random.fork_rng([image.device] if image.is_cuda else []):
            return bool(decoder.eval()(*item).shape[2:] == image.shape[2:])
    except AssertionError, RuntimeError, ValueError:
        return False
    finally:
        torch.clear_autocast_cache()  # it now holds weights that were cast without gradients
        for module, mode in modes.items():
            module.training = mode
