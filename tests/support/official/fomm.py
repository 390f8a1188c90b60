"""FOMM with the weights of the golden files."""

from torch import Tensor

from tests.support.official.golden_file import Golden
from zoo.convert import fomm

State = dict[str, Tensor]
# what make() needs to build the network of a file; the defaults are the published sizes
SIZES = {
    "fomm_forward": dict(
        detector=dict(stride=2, width=8, max_width=32, depth=3),
        motion=dict(width=8, max_width=32, depth=3),
        decoder=dict(width=8, max_width=32, blocks=2),
        critic=dict(),
    ),
    "fomm_forward_single_jacobian": dict(
        detector=dict(stride=1, width=4, max_width=32, depth=3, padding=3, jacobian="single"),
        motion=dict(width=4, max_width=32, depth=3, occlusion=False),
        decoder=dict(width=4, max_width=32, blocks=2),
        critic=dict(num_landmarks=5, spectral=True),
    ),
    "fomm_published_width": dict(k=10),
}


def model_of(name: str, align_corners: bool = False) -> dict:
    """Return the model of a file, as in a config."""
    sizes = SIZES[name]
    k, critic = sizes.get("k", 5), sizes.get("critic")
    model = dict(
        type="pipelines/motion_transfer",
        encoder=dict(
            type="encoders/keypoint_hourglass", num_landmarks=k, **sizes.get("detector", {})
        ),
        bottleneck=dict(type="bottlenecks/affine", num_landmarks=k, grid="corners"),
        motion=dict(
            type="motions/dense_motion",
            num_landmarks=k,
            grid="corners",
            align_corners=align_corners,
            **sizes.get("motion", {}),
        ),
        decoder=dict(
            type="decoders/occlusion_aware",
            align_corners=align_corners,
            **sizes.get("decoder", {}),
        ),
    )
    if critic is not None:
        model["image_critic"] = dict(type="critics/feature_patch", widths=(8, 16, 32, 32), **critic)
    if critic:  # it sees the landmarks
        model["rasterizer"] = dict(
            type="rasterizers/gaussian",
            image_size=64,
            kernel="exponential",
            variance=0.02,
            grid="corners",
        )
    return model


def states(golden: Golden) -> dict[str, State]:
    """Return the state dicts of the official networks."""
    found = {network: golden.weights(network) for network in fomm.RULES}
    return {network: state for network, state in found.items() if state}
