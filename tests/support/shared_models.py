"""Bundled models that the tests of a module share, also with the commands that they run.

Nearly all the time of such a model goes into its frozen backbones, and tests show them the same
few pictures again and again.
"""

from contextlib import contextmanager
from functools import cache
from weakref import WeakKeyDictionary

import pytest
import torch

import zoo
from components.layers.pretrained.backbone import _Intermediates
from zoo.models.load import as_model

CALLERS = ("zoo.drawing.drawing.as_model", "zoo.tracking.inference.predict.as_model")
_memories = WeakKeyDictionary()


class _Remembering(_Intermediates):
    """A backbone that sees each image once. Its copy in int8 has a memory of its own."""

    def forward(self, image):
        memory, by_image = _memories.setdefault(self, {}), []
        for each in image.split(1):
            key = (each.shape, each.numpy().tobytes())
            if key not in memory:
                memory[key] = super().forward(each)
            by_image.append(memory[key])
        return [torch.cat(maps) for maps in zip(*by_image)]


def load_remembering(name):
    """Return a bundled model whose backbones see each image once; its weights must not change."""
    model = zoo.load(name)
    for module in model.modules():
        if type(module) is _Intermediates:
            module.__class__ = _Remembering
    return model


@contextmanager
def share_models(*names):
    """Yield a cached `load_remembering`, which also serves prediction and drawing for the names."""
    load = cache(load_remembering)

    def as_shared_model(model, device):
        return (load(model), model) if model in names else as_model(model, device)

    with pytest.MonkeyPatch.context() as patch:
        for caller in CALLERS:
            patch.setattr(caller, as_shared_model)
        yield load
