"""The factorized model on puppets, with a backbone of timm as its pose encoder."""

from registry import load_config

BACKBONE = {"type": "encoders/timm_features", "name": "mobilenetv3_small_050", "weights": "random"}


def timm_config(options=None):
    """Return its resolved config; options reach the backbone as ``model.encoder.encoder.KEY``."""
    options = options or {}
    width = options.get("width", 16)  # which the appearance encoder reads
    backbone = {"model.encoder.encoder": {**BACKBONE, "width": width}, "width": width}
    return load_config("factorized_puppets", backbone | options)
