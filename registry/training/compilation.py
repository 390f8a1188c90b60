"""``torch.compile`` for a training step, with workarounds for two bugs in torch 2.16."""

from collections.abc import Callable
from typing import Any

import torch
from torch._inductor.custom_graph_pass import CustomGraphPass, get_hash_for_files
from torch.utils.checkpoint import CheckpointPolicy


def compile_step[**P, T](
    function: Callable[P, T], *, cuda_graphs: bool, **arguments: Any
) -> Callable[P, T]:
    """Return a compiled function, whose forward pass may update buffers in place.

    Args:
        function: computes losses.
        cuda_graphs: replay the forward and backward passes as CUDA graphs.
        arguments: passed to ``torch.compile``.
    """
    options: dict[str, Any] = {
        "triton.cudagraphs": cuda_graphs,
        "joint_custom_post_pass": _SaveUpdatedBuffers(),
        # Use scalar CPU kernels. A vectorized reduction that is tiled in two dimensions stores
        # whole vectors, and so writes out of bounds if its output is shorter than one vector.
        "cpp.simdlen": 1,
    }
    return torch.compile(function, options=options, **arguments)


class _SaveUpdatedBuffers(CustomGraphPass):
    """Give the backward pass a copy of each buffer that the forward pass overwrites.

    Otherwise Inductor may keep the buffer itself, and recompute activations from its new value.
    The gradient of a spectrally normalised weight is then wrong, without any error.
    """

    def __call__(self, graph: torch.fx.Graph) -> None:
        updates = graph.find_nodes(op="call_function", target=torch.ops.aten.copy_.default)
        inputs = graph.find_nodes(op="placeholder")
        for update in updates:
            buffer = update.args[0]
            if buffer not in inputs:
                continue
            readers = [node for node in buffer.users if node is not update]
            with graph.inserting_after(inputs[-1]):
                copy = graph.call_function(torch.ops.aten.clone.default, (buffer,))
            copy.meta["val"] = buffer.meta["val"].clone()
            copy.meta["recompute"] = CheckpointPolicy.MUST_SAVE
            for node in readers:
                node.replace_input_with(buffer, copy)

    def uuid(self) -> bytes:
        """Return the key of this pass in Inductor's cache."""
        return get_hash_for_files((__file__,))
