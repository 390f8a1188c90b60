"""The protocols of each role, and their required and optional members."""

from collections.abc import Mapping
from functools import cache
from typing import Any

from registry.protocols import data, instances, metrics, networks, training

PROTOCOLS: dict[str, tuple[type, ...]] = {
    "encoders": (networks.Encoder, networks.AppearanceEncoder),
    "bottlenecks": (networks.Bottleneck,),
    "rasterizers": (networks.Rasterizer,),
    "decoders": (networks.Decoder, networks.MotionDecoder),
    "compositors": (networks.Compositor,),
    "motions": (networks.MotionNetwork, networks.BackgroundMotion, networks.FlowEstimator),
    "losses": (training.Loss,),
    "priors": (networks.Prior, networks.HeatmapPrior, networks.ShapePrior),
    "critics": (networks.Critic,),
    "predictors": (networks.Predictor, networks.FramePredictor),
    "detectors": (instances.InstanceDetector, instances.FaceFinder, instances.SubjectFinder),
    "trackers": (instances.Tracker, instances.OnlineTracker),
    "pipelines": (training.Pipeline,),
    "datasets": (data.Dataset, data.ImageDataset, data.ClipDataset),
    "readers": (data.Reader,),
    "transforms": (data.Transform,),
    "warps": (data.Warp,),
    "metrics": (metrics.Metric,),
    "hooks": (training.Hook,),
}
_ROLE_OF = {protocol: role for role, protocols in PROTOCOLS.items() for protocol in protocols}


def role_defaults(role: str) -> dict[str, Any]:
    """Return the optional attributes and methods of a role, with their defaults."""
    defaults: dict[str, Any] = {}
    for protocol in reversed(PROTOCOLS[role]):  # the first one has priority
        for base in reversed(protocol.__mro__):
            if base is networks.Network:
                defaults |= {"example": None, "fetches_weights": False, "differentiable": True}
            elif base.__module__.startswith(f"{__package__}."):
                members = {k: v for k, v in vars(base).items() if not k.startswith("_")}
                defaults |= {k: v for k, v in members.items() if not _is_abstract(v)}
    return defaults


def with_defaults[Part](part: Part, protocol: type) -> Part:
    """Give an object those optional attributes of a protocol that it lacks, and return it.

    Registering does this for the class of a component. This function serves objects that were never
    registered, and attributes that may be submodules, which a default in the class would hide.
    """
    for name in protocol.__annotations__:
        if not hasattr(part, name):
            owner = part if hasattr(part, "__dict__") else type(part)  # a class with slots
            setter = type.__setattr__ if isinstance(owner, type) else object.__setattr__
            setter(owner, name, getattr(protocol, name))
    return part


def _is_abstract(value: Any) -> bool:
    return bool(getattr(value, "__isabstractmethod__", False))


@cache
def required_methods(protocol: type) -> Mapping[str, Any]:
    """Return the methods that a component of a protocol must have, by name."""
    members = {name: value for base in protocol.__mro__ for name, value in vars(base).items()}
    return {name: value for name, value in members.items() if _is_abstract(value)}


def get_role(protocol: Any) -> str | None:
    """Return the role of a protocol; None for anything else."""
    return _ROLE_OF.get(protocol) if isinstance(protocol, type) else None
