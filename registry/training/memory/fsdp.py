"""``train.fsdp``: each process keeps only its shard of weights, gradients and Adam's moments.

Checkpoints hold full tensors, so a run resumes with any number of processes, sharded or not.
"""

from typing import Any

from torch import Tensor, nn
from torch import distributed as dist
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from torch.distributed.tensor import DTensor, distribute_tensor
from torch.utils._pytree import tree_map_only

from registry.runtime.distributed import timed_collectives
from registry.training.memory.activation_checkpoint import iter_blocks
from registry.training.step import TrainModule


def shard(module: TrainModule) -> None:
    """Shard all parameters across the processes, in place.

    Each block of the pipeline's encoder is gathered only while it runs. All other parameters stay
    gathered for the whole step, since a critic, for example, is called with copies of its own.
    """
    mesh = init_device_mesh(next(module.parameters()).device.type, (dist.get_world_size(),))
    for parameter in module.parameters():  # torch cannot shard channels-last tensors
        parameter.data = parameter.data.contiguous()
    encoder = set(getattr(module.pipeline, "encoder", nn.Module()).modules())
    for block in iter_blocks(module.pipeline):  # the same blocks as for train.checkpointing
        if block in encoder:
            fully_shard(block, mesh=mesh)
    fully_shard(module, mesh=mesh)


@timed_collectives()
def gather_state_dict(state: Any) -> Any:
    """Return a state dict with full tensors on the CPU; all processes must call this.

    Only the first process keeps them; the others get None in their place.
    """

    def gather(sharded: DTensor) -> Tensor | None:
        tensor = sharded.full_tensor()
        return tensor.cpu() if dist.get_rank() == 0 else None

    return tree_map_only(DTensor, gather, state)


def shard_like(tensor: Tensor, reference: Tensor) -> Tensor:
    """Return this process's shard of a tensor if ``reference`` is sharded; a collective call."""
    if not isinstance(reference, DTensor):
        return tensor
    return distribute_tensor(
        tensor.to(reference.dtype).contiguous(), reference.device_mesh, reference.placements
    )
