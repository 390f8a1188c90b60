"""Let one bottleneck give the positions of the landmarks, and another what that leaves out."""

from dataclasses import fields, replace

from torch import Tensor

from registry.contract import Landmarks
from registry.protocols import Bottleneck


def apply_readout(derived: Landmarks, readout: Bottleneck | None, logits: Tensor) -> Landmarks:
    """Return the landmarks that ``readout`` finds, with the fields that it lacks from ``derived``.

    Shapes:
        Landmarks with xy (B, K, 2), logits (B, K, h, w) -> Landmarks with xy (B, K, 2)

    Raises:
        ValueError: it finds another number of landmarks.
    """
    if readout is None:
        return derived
    found = readout(logits)
    if found.xy.shape != derived.xy.shape:
        raise ValueError(
            f"the readout finds {found.xy.shape[1]} landmarks in {logits.shape[1]} heatmaps. It "
            "must find one in each."
        )
    given = {field.name: getattr(found, field.name) for field in fields(found)}
    return replace(derived, **{name: value for name, value in given.items() if value is not None})
