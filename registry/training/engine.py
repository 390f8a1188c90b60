"""What training uses of mmengine, imported without what it does not use.

mmengine also imports torch's sharded training (FSDP), which took 1 s of the 4 s in which training
starts. While mmengine is imported, empty modules stand in for that; its own sharded wrappers do not
work afterwards. Whatever else imports FSDP gets the real one.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from types import ModuleType
from typing import Any

import torch.distributed.rpc  # noqa: F401  what mmengine needs of torch must be there before

_SHARDED = (
    "torch.distributed.optim",
    "torch.distributed.fsdp",
    "torch.distributed.fsdp.api",
    "torch.distributed.fsdp.fully_sharded_data_parallel",
)


class _Empty(ModuleType):
    """A module in which every public name is an empty class."""

    __path__: list[str] = []  # noqa: RUF012

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return type(name, (), {})


@contextmanager
def _without_sharding() -> Iterator[None]:
    empty = {name: _Empty(name) for name in _SHARDED if name not in sys.modules}
    sys.modules.update(empty)
    try:
        yield
    finally:
        for name in empty:
            del sys.modules[name]


with _without_sharding():
    from mmengine.hooks import Hook
    from mmengine.model import BaseModel
    from mmengine.optim import OptimWrapper
    from mmengine.runner import Runner
    from mmengine.runner.base_loop import BaseLoop

__all__ = ["BaseLoop", "BaseModel", "Hook", "OptimWrapper", "Runner"]
