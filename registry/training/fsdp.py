"""``train.fsdp``: each process keeps only its share of weights, gradients and Adam's moments.

Checkpoints hold whole tensors, so a run goes on with any number of processes, sharded or not.
"""

from __future__ import annotations

from typing import Any

from torch import Tensor, nn
from torch import distributed as dist
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from torch.distributed.tensor import DTensor, distribute_tensor
from torch.utils._pytree import tree_map_only

from registry.training.activation_checkpoint import iter_blocks
from registry.training.step import TrainModule


def shard(trainee: TrainModule) -> None:
    """Divide all parameters between the processes, in place.

    The blocks of the pipeline's encoder are put together only while they run, everything else for
    the length of a step: a critic, for one, is called with copies of its parameters.
    """
    mesh = init_device_mesh(next(trainee.parameters()).device.type, (dist.get_world_size(),))
    for parameter in trainee.parameters():  # torch shards none with its channels last
        parameter.data = parameter.data.contiguous()
    encoder = set(getattr(trainee.pipeline, "encoder", nn.Module()).modules())
    for block in iter_blocks(trainee.pipeline):  # those that train.checkpointing runs again
        if block in encoder:
            fully_shard(block, mesh=mesh)
    fully_shard(trainee, mesh=mesh)


def gather_state_dict(state: Any) -> Any:
    """Return a state dict with whole tensors on the CPU; all processes must call this.

    Only the first process keeps them; the others get None in their place.
    """

    def whole(share: DTensor) -> Tensor | None:
        tensor = share.full_tensor()
        return tensor.cpu() if dist.get_rank() == 0 else None

    return tree_map_only(DTensor, whole, state)


def shard_like(whole: Tensor, like: Tensor) -> Tensor:
    """Return this process's share of a tensor if ``like`` is sharded; all must call this."""
    if not isinstance(like, DTensor):
        return whole
    return distribute_tensor(whole.to(like.dtype).contiguous(), like.device_mesh, like.placements)
