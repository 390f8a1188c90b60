"""Faster inference: accelerated light U-Nets, and batches side by side in threads."""

from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import chain, islice
from typing import Any

import torch
from torch import nn

from components.layers.acceleration import Accelerator, can_accelerate
from components.layers.networks.light_unet import LightUNet
from registry.runtime.precision import replace_modules, with_forward

Mapper = Callable[[Callable[[Any], Any], Iterable[Any]], Iterator[Any]]

MIN_PASSES = 1500  # through a light U-Net; fewer do not repay its conversion
MAX_PARALLEL_BATCHES = 4  # bounds the memory; a single decoding thread cannot feed more


def accelerate[Module: nn.Module](model: Module) -> Module:
    """Return a model that computes the same, up to rounding, in less time; for inference only.

    It shares the tensors of ``model``, which is not changed, and has the same state dict; later
    changes of the weights do not reach its U-Nets. ``model`` itself is returned if it has no light
    U-Net in evaluation mode, in float32 and on the CPU. If ONNX Runtime fails,
    torch is used, and a line on stderr says so.
    """
    speed_up = Accelerator()

    def convert(module: nn.Module) -> nn.Module | None:
        if "forward" in vars(module):  # it is converted already
            return module
        if type(module) is not LightUNet or not can_accelerate(module):
            return None
        net: Any = module
        side = 2 * net.first[0].stride[0] * 2 ** len(net.down)
        return with_forward(module, speed_up(net, (net.first[0].in_channels, side, side)))

    return replace_modules(model, convert)


@contextmanager
def share_cores(is_allowed: bool = True) -> Iterator[Mapper]:
    """Provide a ``map`` whose results are computed ahead, by threads that divide torch's cores.

    Networks of this size run faster with one core per batch than with all cores on one batch.
    A single item is computed in the calling thread, with all cores.
    """
    num_cores = torch.get_num_threads()
    num_workers = min(num_cores, MAX_PARALLEL_BATCHES)
    cores_per_worker = max(num_cores // num_workers, 1)
    pool = ThreadPoolExecutor(num_workers, "predict", torch.set_num_threads, (cores_per_worker,))

    def map_in_threads(function: Callable[[Any], Any], items: Iterable[Any]) -> Iterator[Any]:
        items = iter(items)
        if len(first_two := list(islice(items, 2))) < 2:
            return map(function, first_two)
        # One more than this is in flight while a result is awaited.
        return pool.map(function, chain(first_two, items), buffersize=num_workers)

    try:
        yield map_in_threads if is_allowed else map
    finally:
        pool.shutdown(cancel_futures=True)
        torch.set_num_threads(num_cores)  # the workers' setting would apply to later threads
