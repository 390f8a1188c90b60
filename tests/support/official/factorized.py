"""The factorized model with the weights of the golden files."""

from collections.abc import Iterator
from contextlib import contextmanager

from torch import Tensor, nn

from tests.support.official.golden_file import Golden

State = dict[str, Tensor]


def model_of(
    *, k: int, d: int, divide: int = 1, critic: bool = False, **sizes: object
) -> dict[str, object]:
    """Return the model of a file, as in a config.

    ``divide`` is the file's divisor of the widths of the mask and the background net.
    """
    first, size = sizes.get("first", 2), sizes.get("size", 64)
    return dict(
        type="pipelines/reconstruction",
        encoder=dict(type="encoders/unet", num_landmarks=k, stem_width=first, widths=sizes["pose"]),
        bottleneck=dict(
            type="bottlenecks/gaussian", grid="left_edge", **sizes.get("covariance", {})
        ),
        rasterizer=dict(type="rasterizers/gaussian", image_size=size, grid="left_edge"),
        appearance_encoder=dict(
            type="encoders/part_appearance",
            num_landmarks=k,
            features=4 * first,
            out_channels=d,
            stem_width=sizes.get("appearance_first", 0),
            widths=(sizes.get("appearance", 16),),
        ),
        decoder=dict(
            type="decoders/spade", num_landmarks=k, appearance_channels=d, width=sizes["width"]
        ),
        compositor=dict(
            type="compositors/mask_blend",
            num_landmarks=k,
            stem_width=32 // divide,
            mask_widths=[32 // divide] * sizes.get("mask_stages", 3),
            background_widths=[w // divide for w in (32, 64, 128)],
        ),
        image_critic=dict(type="critics/pix2pix", width=4) if critic else None,
    )


def official_states(golden: Golden) -> dict[str, State]:
    """Return the state dicts of the official model, and of its critic if there is one."""
    found = {network: golden.weights(network) for network in ("model", "discriminator")}
    return {network: state for network, state in found.items() if state}


@contextmanager
def outputs_of(**modules: nn.Module) -> Iterator[dict[str, list[Tensor]]]:
    """Collect what modules return, one entry per call."""
    found: dict[str, list[Tensor]] = {name: [] for name in modules}

    def keep(name: str) -> object:
        return lambda module, given, output: found[name].append(output)

    handles = [m.register_forward_hook(keep(name)) for name, m in modules.items()]
    yield found
    for handle in handles:
        handle.remove()


# what make() needs to build the network of a file
FORWARD = {
    "factorized_forward": dict(k=6, d=8, width=3, pose=(32, 16, 8), divide=8),
    "factorized_forward_fixed": dict(
        **dict(k=5, d=10, width=2, pose=(32, 16, 8), divide=8, appearance_first=4, mask_stages=1),
        covariance=dict(covariance="fixed", variance=0.008),
    ),
}
