"""Faster inference: a light U-Net in ONNX Runtime, and batches side by side in threads.

Without that runtime, it runs in torch without batch norm. It is narrow, so torch spends much of its
time between the convolutions.
"""

from __future__ import annotations

import copy
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from importlib.util import find_spec
from itertools import chain, islice
from typing import Any, TypeVar

import torch
from torch import Tensor, nn
from torch.nn.utils import fuse_conv_bn_eval

from components.layers.networks.light_unet import LightUNet
from registry.runtime.onnx_runtime import import_onnxruntime
from registry.runtime.precision import replace_modules, with_forward
from registry.runtime.progress import write_line
from zoo.inference.chain.onnx_graph import to_onnx

Module = TypeVar("Module", bound=nn.Module)
Item = TypeVar("Item")
Result = TypeVar("Result")
Forward = Callable[[Tensor], tuple[Tensor, Tensor]]

MIN_PASSES = 1500  # through a light U-Net; fewer do not repay its conversion
MAX_PARALLEL_BATCHES = 4  # bounds the memory; a single decoding thread cannot feed more
TOLERANCE = 1e-3  # relative to the largest output; rounding causes about 1e-6


def accelerate(model: Module) -> Module:
    """Return a model that computes the same, up to rounding, in less time; for inference only.

    It shares the tensors of ``model``, which is not changed, and has the same state dict; later
    changes of the weights do not reach its U-Nets. ``model`` itself is returned if it has no light
    U-Net in evaluation mode, in float32 and on the CPU. If ONNX Runtime is installed but fails,
    torch is used, and a line on stderr says so.
    """
    use_onnx = all(map(find_spec, ("onnx", "onnxruntime")))

    def fast_forward(net: nn.Module) -> Forward:
        nonlocal use_onnx
        folded: Forward = _fold_batch_norm(net)
        try:
            return OnnxUNet(folded) if use_onnx else folded
        except Exception as error:  # the runtime raises all kinds, also while it is imported
            use_onnx, reason = False, str(error).strip().partition("\n")[0]
            write_line(f"ONNX Runtime failed, so torch is used, which is slower: {reason}")
            return folded

    def convert(module: nn.Module) -> nn.Module | None:
        if "forward" in vars(module):  # it is converted already
            return module
        return with_forward(module, fast_forward(module)) if _is_supported(module) else None

    return replace_modules(model, convert)


def thread_map(function: Callable[[Item], Result], items: Iterable[Item]) -> Iterator[Result]:
    """Yield ``function(item)`` in order, computed ahead by threads that divide torch's cores.

    Networks of this size run faster with one core per batch than with all cores on one batch.
    A single item is computed in the calling thread, with all cores.
    """
    items = iter(items)
    if len(first_two := list(islice(items, 2))) < 2:
        yield from map(function, first_two)
        return
    num_cores = torch.get_num_threads()
    num_workers = min(num_cores, MAX_PARALLEL_BATCHES)
    cores_per_worker = max(num_cores // num_workers, 1)
    pending = deque[Future[Result]]()
    pool = ThreadPoolExecutor(num_workers, "predict", torch.set_num_threads, (cores_per_worker,))
    try:
        for item in chain(first_two, items):
            pending.append(pool.submit(function, item))
            if len(pending) > num_workers:
                yield pending.popleft().result()
        while pending:
            yield pending.popleft().result()
    finally:
        pool.shutdown(cancel_futures=True)
        torch.set_num_threads(num_cores)  # the workers' setting would apply to later threads


class OnnxUNet:
    """The forward pass of a light U-Net in ONNX Runtime, for any batch size, height and width.

    Threads may call it at the same time; each call uses as many cores as torch would.

    Args:
        net: with its batch norms folded into the convolutions.

    Raises:
        ValueError: the graph does not compute what ``net`` does.
    """

    def __init__(self, net: Any) -> None:
        self.graph = to_onnx(net)
        # by number of threads; calls that shared a session would share its threads too
        self._idle_sessions = defaultdict[int, deque[Any]](deque)
        side = 2 * net.first[0].stride[0] * 2 ** len(net.down)
        generator = torch.Generator().manual_seed(0)
        images = torch.randn(1, net.first[0].in_channels, side, side, generator=generator)
        with torch.no_grad():
            for actual, expected in zip(self(images), net(images), strict=True):
                if (actual - expected).abs().max() > TOLERANCE * expected.abs().max():
                    raise ValueError("its results differ from torch's.")

    def __call__(self, images: Tensor) -> tuple[Tensor, Tensor]:
        """Return logits and features, as :class:`LightUNet` does."""
        num_threads = torch.get_num_threads()
        idle = self._idle_sessions[num_threads]
        try:
            session = idle.pop()
        except IndexError:
            session = self._start_session(num_threads)
        logits, features = session.run(None, {"images": images.detach().contiguous().numpy()})
        idle.append(session)
        return torch.from_numpy(logits), torch.from_numpy(features)

    def _start_session(self, num_threads: int) -> Any:
        onnxruntime = import_onnxruntime()
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = num_threads
        # waiting threads would take the cores from torch and from the video's decoder
        options.add_session_config_entry("session.intra_op.allow_spinning", "0")
        return onnxruntime.InferenceSession(self.graph, options, ["CPUExecutionProvider"])


def _is_supported(module: nn.Module) -> bool:
    return (
        type(module) is LightUNet
        and not any(layer.training for layer in module.modules())
        and all(p.is_cpu and p.dtype == torch.float32 for p in module.parameters())
    )


def _fold_batch_norm(net: Any) -> Any:
    """Return a copy in which each convolution also does the work of the batch norm after it."""
    net = copy.deepcopy(net)
    for block in [module for module in net.modules() if isinstance(module, nn.Sequential)]:
        for i in reversed(range(1, len(block))):
            conv, norm = block[i - 1], block[i]
            if isinstance(conv, nn.Conv2d) and isinstance(norm, nn.BatchNorm2d):
                block[i - 1] = fuse_conv_bn_eval(conv, norm)
                del block[i]
    return net.requires_grad_(False).to(memory_format=torch.channels_last)
