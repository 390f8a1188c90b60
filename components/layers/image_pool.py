"""A replay buffer of generated images for training a critic."""

import torch
from torch import Tensor, nn

from components.ops.backend.transfer import upload


class ImagePool(nn.Module):
    """A pool of earlier fakes; once it is full, half of the critic's fakes come from it.

    The pool is part of the state dict, so a resumed run continues with it.

    Args:
        size: number of images kept, at least the batch size; 50 in CycleGAN and KeypointGAN.
        shape: (C, H, W) of one image.

    Shapes:
        (B, C, H, W) -> (B, C, H, W)
    Source: keypointgan sec F.1
    Differs: the images of a batch are exchanged together, with distinct slots, not one after
        another
    """

    pool: Tensor
    filled: Tensor

    def __init__(self, *, size: int, shape: tuple[int, int, int]) -> None:
        super().__init__()
        self.register_buffer("pool", torch.zeros(size, *shape))
        self.register_buffer("filled", torch.zeros((), dtype=torch.long))
        self._host_copy: tuple[Tensor | None, int, int] = None, 0, 0  # buffer, version, value

    def _num_filled(self) -> int:
        """Return ``filled`` without waiting for a GPU, unless others have changed the buffer.

        Loading a checkpoint writes to it, and activation checkpointing swaps in an earlier one.
        """
        buffer, version, value = self._host_copy
        return value if buffer is self.filled and version == buffer._version else int(self.filled)

    def forward(self, fake: Tensor) -> Tensor:
        exchange = self._exchange
        # Each fill level would be compiled anew. A decorator would make every import slow.
        if torch.compiler.is_compiling():
            exchange = torch.compiler.disable(exchange)
        return exchange(fake)

    @torch.no_grad()
    def _exchange(self, fake: Tensor) -> Tensor:
        batch, size = len(fake), len(self.pool)
        filled = self._num_filled()
        if batch > size:
            raise ValueError(
                f"a history of {size} images needs batches of at most {size}, got {batch}."
            )
        num_new = min(batch, size - filled)
        self.pool[filled : filled + num_new] = fake[:num_new].to(self.pool.dtype)
        self.filled += num_new
        self._host_copy = self.filled, self.filled._version, filled + num_new
        # drawn on the CPU: the checkpoint restores that generator on every device
        slots = torch.randperm(filled or 1)[: batch - num_new]
        swap = torch.rand(batch - num_new) < 0.5
        slots, swap = upload(slots, fake.device), upload(swap, fake.device)[:, None, None, None]
        remaining, stored = fake[num_new:], self.pool[slots]
        replayed = torch.where(swap, stored.to(fake.dtype), remaining)
        self.pool[slots] = torch.where(swap, remaining.to(stored.dtype), stored)
        return torch.cat((fake[:num_new], replayed))
