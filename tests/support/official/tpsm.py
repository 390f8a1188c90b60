"""TPSM with the weights of the golden files."""

from torch import Tensor

from tests.support.official.golden_file import Golden
from zoo.convert import tpsm

# sizes of each file: sets, width of the ResNets, and of the two networks
SIZES = {
    "tpsm_forward": (4, 4, dict(width=8, max_width=32, depth=3), dict(width=8, max_width=32)),
    "tpsm_single_mask": (
        *(3, 4, dict(width=8, max_width=16, depth=3, stride=2, masks=1)),
        dict(width=8, max_width=16, num_down_blocks=2),
    ),
    "tpsm_published_width": (10, 64, {}, {}),
    "tpsm_train": (3, 2, dict(width=8, max_width=24, depth=3), dict(width=8, max_width=24)),
}


def model_of(name: str) -> dict:
    """Return the model of a file, as in a config."""
    sets, width, motion, decoder = SIZES[name]
    k = 5 * sets
    model = dict(
        type="pipelines/motion_transfer",
        encoder=dict(type="encoders/resnet", width=width),
        bottleneck=dict(type="bottlenecks/coordinates", num_landmarks=k, in_channels=8 * width),
        motion=dict(
            type="motions/thin_plate", num_landmarks=k, grid="corners", align_corners=True, **motion
        ),
        decoder=dict(type="decoders/inpainting", align_corners=True, **decoder),
        match_features=True,
    )
    if name != "tpsm_single_mask":
        encoder = dict(type="encoders/resnet", width=width, in_channels=6)
        model["background"] = dict(type="motions/background", encoder=encoder)
    return model


def states(golden: Golden) -> dict[str, dict[str, Tensor]]:
    """Return the state dicts of the official networks."""
    found = {network: golden.weights(network) for network in tpsm.RULES}
    return {network: state for network, state in found.items() if state}
