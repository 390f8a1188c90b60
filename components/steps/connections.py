"""The ``connect_parts`` of the built-in pipelines: what each part is offered, in order."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from torch import Tensor

from components._compat.decoder_sizes import may_have_own_strides
from components.ops.image.rescale import resize, shrink
from components.steps.conform import conform_appearance, conform_drawing
from components.steps.connect_encoder import connect_encoder
from registry.composition.misfit import MisfitError
from registry.composition.wiring import Wiring
from registry.contract import (
    Appearance,
    Encoding,
    Landmarks,
    Pose,
    as_appearance,
    as_encoding,
    need,
)
from registry.image_size import as_size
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


def connect_reconstruction(wiring: Wiring) -> None:
    """Connect the parts of ``pipelines/reconstruction``."""
    image = wiring.image
    _check_reads_pose_image(wiring)
    needs: Sequence[str] = ()
    if "encoding.features" in wiring.reads("appearance_encoder"):
        needs = () if wiring.argument("appearance_encoder.features") == 0 else FEATURES[:1]
    if wiring.argument("feature_decoder") or wiring.argument("compositor.hole") == "foreground":
        needs = FEATURES
    encoding, landmarks = connect_detector(wiring, needs)
    drawn, blank = _connect_rasterizer(wiring, landmarks)
    pose = Pose(encoding=encoding, landmarks=landmarks, drawn=drawn)
    if wiring.argument("prior") or wiring.argument("isolate_bottleneck"):
        _check_draws_pose_image(wiring, need(encoding, "maps"), drawn, blank)

    appearance = None
    if appearance_encoder := wiring.get_class("appearance_encoder"):
        own_pose = replace(pose, drawn=conform_drawing(appearance_encoder, drawn, image, blank))
        inputs = (image, own_pose) if appearance_encoder.needs_pose else (image,)
        found = as_encoding(wiring.run("appearance_encoder", *inputs))
        appearance = as_appearance(found, drawn)
    decoder = wiring.get_class("decoder")
    conformed = conform_appearance(decoder, appearance, drawn, pose, image, blank)
    wiring.offer("appearance", conformed, "appearance_encoder")
    wiring.offer("drawn", drawn, "rasterizer")
    choices = [(conform_drawing(decoder, drawn, image, blank), conformed)]
    if may_have_own_strides(decoder):
        choices.append((drawn, appearance))
    foreground = _connect_decoder_to_any(wiring, choices)
    _connect_compositor(wiring, foreground, drawn, blank)
    if wiring.argument("feature_decoder"):
        _connect_feature_decoder(wiring, "feature_decoder", drawn, encoding)

    _connect_critic(wiring, "prior.critic", drawn, "rasterizer")
    _connect_critic(wiring, "image_critic", image, "decoder")
    _connect_critic(wiring, "prior_image_critic", image, "decoder", image)
    _connect_critic(wiring, "scene_critic", drawn, "rasterizer", drawn)


def connect_motion_transfer(wiring: Wiring) -> None:
    """Connect the parts of ``pipelines/motion_transfer``."""
    image = wiring.image
    _, landmarks = connect_detector(wiring)
    wiring.wanted.update(wiring.reads("decoder"))
    motion = wiring.run("motion", wiring.image, landmarks, landmarks)
    wiring.offer("motion", motion, "motion")
    wiring.image = image
    foreground = _connect_decoder(wiring, image, motion)
    condition = None
    if wiring.argument("rasterizer"):
        drawn, blank = _connect_rasterizer(wiring, landmarks)
        _connect_compositor(wiring, foreground, drawn, blank)
        condition = resize(drawn, image.shape[-2:])
    _connect_critic(wiring, "image_critic", image, "decoder", condition)


def connect_feature_reconstruction(wiring: Wiring) -> None:
    """Connect the parts of ``pipelines/feature_reconstruction``."""
    encoding, landmarks = connect_detector(wiring, FEATURES)
    map_size = as_size(need(encoding, "features").shape[-2:])
    wiring.draft.set(wiring.key("rasterizer.map_size"), map_size)
    drawn, _ = _connect_rasterizer(wiring, landmarks)
    _connect_feature_decoder(wiring, "decoder", drawn, encoding)
    if wiring.argument("prior_rasterizer"):
        skeleton = wiring.run("prior_rasterizer", landmarks)
        _connect_critic(wiring, "prior.critic", skeleton, "prior_rasterizer")


def connect_forecast(wiring: Wiring) -> None:
    """Connect the parts of ``pipelines/forecast``; its states hold what the landmarks have."""
    offered = Wiring(wiring.draft, wiring.key("image_pipeline")).connect().fields
    wiring.size("predictor")
    field = "affine" if wiring.argument("predictor.state") == "affine" else "cov"
    if "landmarks" in offered and f"landmarks.{field}" not in offered:
        wiring.draft.set(wiring.key("predictor.state"), "points")


def _connect_rasterizer(wiring: Wiring, landmarks: Landmarks) -> tuple[Tensor, float]:
    drawn = wiring.run("rasterizer", landmarks)
    wiring.offer("drawn", drawn, "rasterizer")
    return drawn, wiring.draft.build(wiring.key("rasterizer")).blank


def _connect_decoder(wiring: Wiring, *inputs: object) -> Tensor:
    compositor = wiring.get_class("compositor")
    channels = wiring.argument("compositor.in_channels") or getattr(compositor, "in_channels", RGB)
    foreground: Tensor = wiring.run("decoder", *inputs, out_channels=channels)
    wiring.offer("decoded", foreground, "decoder")
    needed = (channels, *wiring.image.shape[2:])
    if foreground.shape[1:] != needed:
        reason = f"it takes images of the shape {needed}, and gets {tuple(foreground.shape[1:])}"
        raise wiring.misfit("compositor" if compositor else "", "decoded", reason)
    return foreground


def _connect_decoder_to_any(wiring: Wiring, choices: Sequence[Sequence[object]]) -> Tensor:
    """Connect the decoder to the first inputs that fit; otherwise raise the first misfit."""
    misfits = []
    for inputs in choices:
        try:
            return _connect_decoder(wiring, *inputs)
        except MisfitError as misfit:
            misfits.append(misfit)
    raise misfits[0]


def _connect_compositor(wiring: Wiring, foreground: Tensor, drawn: Tensor, blank: float) -> None:
    if compositor := wiring.get_class("compositor"):
        drawn = conform_drawing(compositor, drawn, wiring.image, blank)
        _, layers = wiring.run("compositor", foreground, drawn, wiring.image, drawn)
        wiring.offer("layers", layers, "compositor")


def _connect_feature_decoder(wiring: Wiring, slot: str, drawn: Tensor, encoding: Encoding) -> None:
    features = need(encoding, "features")
    appearance = Appearance(image=features.mean(dim=(2, 3), keepdim=True))
    wiring.offer("appearance", appearance, "encoder")
    if "image" in get_ports(wiring.get_class(slot), "fills"):
        wiring.size(slot)
        raise wiring.misfit(slot, "encoding", "it draws images, and cannot rebuild features")
    wiring.run(slot, resize(drawn, features.shape[-2:]), appearance)


def _connect_critic(
    wiring: Wiring, slot: str, sample: Tensor, giver: str, condition: Tensor | None = None
) -> None:
    if wiring.get_class(slot):
        wiring.offer("condition", condition)
        wiring.offer("sample", sample, giver)
        wiring.size(slot)
        ports = wiring.reads(slot)
        if condition is not None and ports and "condition" not in ports:
            raise wiring.misfit(slot, "condition", "it takes no condition, and is given one")
        wiring.run(slot, sample, *(() if condition is None else (condition,)))


def _check_reads_pose_image(wiring: Wiring) -> None:
    """Check that the bottleneck reads the one image that a prior compares with its drawings."""
    port = wiring.reads("bottleneck").get("maps")
    if port is None or port.channels == 1 or not wiring.argument("prior"):
        return
    if "pose_image" in wiring.draft.wanted:
        wiring.size("bottleneck")
        wiring.offer("prior", None, "prior")
        reason = "it reads several maps, but with this prior the encoder draws one pose image"
        raise wiring.misfit("bottleneck", "prior", reason)


def _check_draws_pose_image(wiring: Wiring, maps: Tensor, drawn: Tensor, blank: float) -> None:
    """Check that a drawing can stand for the encoder's maps, as it does for the prior's poses."""
    if drawn.shape != maps.shape:
        reason = (
            f"it reads pose images of the shape {tuple(maps.shape[1:])}, but the prior's poses "
            f"are drawn as {tuple(drawn.shape[1:])}"
        )
        raise wiring.misfit("bottleneck", "drawn", reason)
    port = wiring.reads("bottleneck").get("maps")
    if port is None or port.blank is None or abs(drawn.min() - port.blank) < BLANK_TOLERANCE:
        return
    # a plugin may train in another range throughout, unless a loss assumes this one
    losses = [wiring.draft.get_class(f"losses.{name}") for name in wiring.draft.cfg["losses"]]
    is_assumed = any("pose_image" in get_ports(loss) for loss in losses)
    if blank != port.blank and (is_assumed or is_shipped(wiring.get_class("rasterizer"))):
        reason = f"the empty pixels of a pose image are {port.blank:g}, but are drawn as {blank:g}"
        raise wiring.misfit("bottleneck", "drawn", reason, is_silent=True)
