"""Which layers a pipeline draws, and whether it finds its subject by itself."""

from typing import Any

from registry.signatures import find_method


def compositor_layers(pipeline: Any) -> tuple[str, ...]:
    """Return the layers that the compositor of a pipeline gives."""
    compositor = getattr(pipeline, "compositor", None)
    if compositor is None:
        return ()
    fills = tuple(getattr(compositor, "fills", ("mask",)))
    return (*fills, "foreground", "background")


def finds_subject(pipeline: Any) -> bool:
    """Return whether a pipeline that draws looks for its subject in whole pictures by itself."""
    return all(find_method(pipeline, name) for name in ("find_subject", "retarget"))


def find_layer_names(pipeline: Any) -> tuple[str, ...]:
    """Return the ``layer_names`` of a pipeline; none if it does not draw."""
    return tuple(getattr(pipeline, "layer_names", ()))
