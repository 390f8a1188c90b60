"""The steps that the ``connect_parts`` of several pipelines share."""

from collections.abc import Sequence
from dataclasses import replace

from torch import Tensor

from components.ops.image.rescale import resize, shrink
from components.wiring.conform import conform_drawing
from components.wiring.connect_encoder import connect_encoder
from registry.composition.misfit import MisfitError
from registry.composition.wiring import Wiring
from registry.contract import Appearance, Encoding, Landmarks, need
from registry.ports import get_ports
from registry.typecheck import is_shipped

RGB = 3
FEATURES = ("features", "foreground")
BLANK_TOLERANCE = 0.5  # half way between the two usual values of an empty pixel


def connect_detector(wiring: Wiring, needs: Sequence[str] = ()) -> tuple[Encoding, Landmarks]:
    """Connect ``encoder`` and ``bottleneck``; ``needs`` are further fields of the Encoding."""
    if size := wiring.argument("working_size") or wiring.argument("input_size"):
        wiring.image = shrink(wiring.image, size)
    if "image" in wiring.reads("bottleneck"):
        raise wiring.misfit("bottleneck", "", "it reads whole images, not the maps of an encoder")
    encoding = connect_encoder(wiring, needs)
    wiring.offer("encoding", encoding, "encoder")
    wiring.offer("maps", encoding.maps, "encoder")
    for name in needs:
        if getattr(encoding, name) is None:
            raise wiring.misfit("", "encoding", wiring.describe_missing(f"encoding.{name}"))
    landmarks = wiring.run("bottleneck", encoding.maps)
    landmarks = replace(landmarks, extra={**encoding.extra, **landmarks.extra})
    wiring.draft.num_landmarks = landmarks.xy.shape[1]
    wiring.offer("landmarks", landmarks, "bottleneck")
    return encoding, landmarks


def connect_rasterizer(wiring: Wiring, landmarks: Landmarks) -> tuple[Tensor, float]:
    """Connect ``rasterizer``; return its drawing (1, C, h, w) and the value of an empty pixel."""
    heatmaps = wiring.run("rasterizer", landmarks)
    wiring.offer("drawn", heatmaps, "rasterizer")
    return heatmaps, wiring.draft.build(wiring.key("rasterizer")).blank


def connect_decoder(wiring: Wiring, *inputs: object) -> Tensor:
    """Connect ``decoder``, with the channels that the compositor takes; return its image."""
    compositor = wiring.get_class("compositor")
    channels = wiring.argument("compositor.in_channels") or getattr(compositor, "in_channels", RGB)
    foreground: Tensor = wiring.run("decoder", *inputs, out_channels=channels)
    wiring.offer("decoded", foreground, "decoder")
    needed = (channels, *wiring.image.shape[2:])
    if foreground.shape[1:] != needed:
        reason = f"it takes images of the shape {needed}, and gets {tuple(foreground.shape[1:])}"
        raise wiring.misfit("compositor" if compositor else "", "decoded", reason)
    return foreground


def connect_decoder_to_any(wiring: Wiring, choices: Sequence[Sequence[object]]) -> Tensor:
    """Connect the decoder to the first inputs that fit; otherwise raise the first misfit."""
    misfits = []
    for inputs in choices:
        try:
            return connect_decoder(wiring, *inputs)
        except MisfitError as misfit:
            misfits.append(misfit)
    raise misfits[0]


def connect_compositor(wiring: Wiring, foreground: Tensor, heatmaps: Tensor, blank: float) -> None:
    """Connect ``compositor``, if there is one."""
    if compositor := wiring.get_class("compositor"):
        heatmaps = conform_drawing(compositor, heatmaps, wiring.image, blank)
        _, layers = wiring.run("compositor", foreground, heatmaps, wiring.image, heatmaps)
        wiring.offer("layers", layers, "compositor")


def connect_feature_decoder(
    wiring: Wiring, slot: str, heatmaps: Tensor, encoding: Encoding
) -> None:
    """Connect the decoder in a slot, which rebuilds the encoder's features from a drawing."""
    features = need(encoding, "features")
    appearance = Appearance(image=features.mean(dim=(2, 3), keepdim=True))
    wiring.offer("appearance", appearance, "encoder")
    if "image" in get_ports(wiring.get_class(slot), "fills"):
        wiring.size(slot)
        raise wiring.misfit(slot, "encoding", "it draws images, and cannot rebuild features")
    wiring.run(slot, resize(heatmaps, features.shape[-2:]), appearance)


def connect_critic(
    wiring: Wiring, slot: str, sample: Tensor, giver: str, condition: Tensor | None = None
) -> None:
    """Connect the critic in a slot, if there is one; its sample comes from the slot ``giver``."""
    if wiring.get_class(slot):
        wiring.offer("condition", condition)
        wiring.offer("sample", sample, giver)
        wiring.size(slot)
        ports = wiring.reads(slot)
        if condition is not None and ports and "condition" not in ports:
            raise wiring.misfit(slot, "condition", "it takes no condition, and is given one")
        wiring.run(slot, sample, *(() if condition is None else (condition,)))


def check_reads_pose_image(wiring: Wiring) -> None:
    """Check that the bottleneck reads the one image that a prior compares with its drawings."""
    port = wiring.reads("bottleneck").get("maps")
    if port is None or port.channels == 1 or not wiring.argument("prior"):
        return
    if "pose_image" in wiring.draft.wanted:
        wiring.size("bottleneck")
        wiring.offer("prior", None, "prior")
        reason = "it reads several maps, but with this prior the encoder draws one pose image"
        raise wiring.misfit("bottleneck", "prior", reason)


def check_draws_pose_image(wiring: Wiring, maps: Tensor, heatmaps: Tensor, blank: float) -> None:
    """Check that a drawing can stand for the encoder's maps, as it does for the prior's poses."""
    if heatmaps.shape != maps.shape:
        reason = (
            f"it reads pose images of the shape {tuple(maps.shape[1:])}, but the prior's poses "
            f"are drawn as {tuple(heatmaps.shape[1:])}"
        )
        raise wiring.misfit("bottleneck", "drawn", reason)
    port = wiring.reads("bottleneck").get("maps")
    if port is None or port.blank is None or abs(heatmaps.min() - port.blank) < BLANK_TOLERANCE:
        return
    # a plugin may train in another range throughout, unless a loss assumes this one
    losses = [wiring.draft.get_class(f"losses.{name}") for name in wiring.draft.cfg["losses"]]
    is_assumed = any("pose_image" in get_ports(loss) for loss in losses)
    if blank != port.blank and (is_assumed or is_shipped(wiring.get_class("rasterizer"))):
        reason = f"the empty pixels of a pose image are {port.blank:g}, but are drawn as {blank:g}"
        raise wiring.misfit("bottleneck", "drawn", reason, is_silent=True)
