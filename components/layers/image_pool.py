"""A replay buffer of generated images for training a critic."""

import torch
from torch import Tensor, nn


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

    @torch.no_grad()
    def forward(self, fake: Tensor) -> Tensor:
        """Store the fakes while there is room; after that, exchange each with probability 1/2.

        No shape and no branch depends on the fill level, so the host never waits for it, and one
        compiled graph serves every step.

        Raises:
            ValueError: the batch is larger than the pool.
        """
        batch, size, device = len(fake), len(self.pool), self.pool.device
        if batch > size:
            raise ValueError(
                f"a history of {size} images needs batches of at most {size}, got {batch}."
            )
        positions = self.filled + torch.arange(batch, device=device)
        has_room = positions < size
        # the slots that earlier batches have filled come first, in a random order
        is_empty = torch.arange(size, device=device) >= self.filled
        shuffled = (torch.rand(size, device=device) + 2 * is_empty).argsort()
        slots = torch.where(has_room, positions, shuffled[(positions - size).clamp_min(0)])
        is_exchanged = (torch.rand(batch, device=device) < 0.5) & ~has_room
        is_stored = is_exchanged | has_room

        stored = self.pool[slots]
        self.pool[slots] = torch.where(is_stored.view(-1, 1, 1, 1), fake.to(stored.dtype), stored)
        self.filled.add_(batch).clamp_(max=size)
        return torch.where(is_exchanged.view(-1, 1, 1, 1), stored.to(fake.dtype), fake)
