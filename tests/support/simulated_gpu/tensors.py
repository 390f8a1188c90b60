"""Tensors that are on a GPU for torch, its C++ included, and keep their values on the CPU."""

import sys
import threading
from collections import Counter
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field

import torch
from torch import Tensor
from torch.utils._mode_utils import no_dispatch
from torch.utils._python_dispatch import TorchDispatchMode

from tests.support.simulated_gpu import rules

CPU = torch.device("cpu")
PLAIN = {int, float, bool, type(None)}  # most arguments, which need no closer look
PACKAGES = ("registry", "components", "zoo", "tests")


@dataclass
class Record:
    """What has happened on the GPUs; a place is ``module:line`` of the innermost call of ours.

    Attributes:
        like_mps: whether tensors claim ``is_mps``, and what MPS cannot do is refused.
        refused: the errors that were raised, since the code under test may have caught them.
        synchronizations: how often the host would have waited, by place.
        operations: their number, by the index of the GPU.
        dtypes: of their results.
        threads: the names of those that ran them.
        forked: whether this process is a fork, in which CUDA does not work.
        result: what the recorded function returned.
    """

    like_mps: bool = False
    refused: list[str] = field(default_factory=list)
    synchronizations: Counter = field(default_factory=Counter)
    operations: Counter = field(default_factory=Counter)
    dtypes: set = field(default_factory=set)
    threads: set = field(default_factory=set)
    forked: bool = False
    result: object = None


record = Record()
_busy = threading.Lock()  # held during an operation on MPS


class GpuTensor(Tensor):
    """Has the shape and strides of ``host``, the CPU tensor with its values."""

    __torch_function__ = torch._C._disabled_torch_function_impl

    def __new__(cls, host, device):
        self = Tensor._make_wrapper_subclass(
            cls, host.shape, host.stride(), host.storage_offset(), dtype=host.dtype, device=device
        )
        self.host = host
        return self

    @classmethod
    def __torch_dispatch__(cls, op, types, args=(), kwargs=None):
        return dispatch(op, args, kwargs or {})

    # The rest reads a tensor's memory without the dispatcher.

    @property
    def is_mps(self):
        return record.like_mps

    @property
    def data(self):
        return GpuTensor(self.host, self.device)

    @data.setter
    def data(self, other):
        Tensor.data.__set__(self, other)
        self.host = other.host

    def numpy(self, *, force=False):
        if not force:
            refuse("numpy() needs a tensor on the CPU", TypeError)
        return self.detach().cpu().numpy()

    def tolist(self):
        return self.detach().cpu().tolist()

    def __format__(self, spec):
        return format(self.detach().cpu(), spec)

    def __repr__(self):
        return f"{self.host!r} on {self.device}"

    def __reduce_ex__(self, protocol):
        return self.detach().cpu().__reduce_ex__(protocol)

    def __deepcopy__(self, memo):
        clone = self.detach().clone().requires_grad_(self.requires_grad)
        vars(clone).update(vars(self), host=clone.host)
        return clone


class Allocation(TorchDispatchMode):
    """Catches the operations that put a tensor on a GPU without taking one from there."""

    def __torch_dispatch__(self, op, types, args=(), kwargs=None):
        return dispatch(op, args, kwargs or {})


def dispatch(op, args, kwargs):
    """Check an operation as a GPU would, compute it on the CPU, and return it on its device."""
    tensors, devices = [], []

    def to_host(tensor):
        tensors.append(tensor)
        if not isinstance(tensor, GpuTensor):
            return tensor
        devices.append(tensor.device)
        return tensor.host

    host_args = _map(to_host, args)
    host_kwargs = {key: _map(to_host, value) for key, value in kwargs.items()}
    source = devices[0] if devices else None
    target = _find_gpu(kwargs["device"]) if kwargs.get("device") else source
    if not source and not target:
        return op(*args, **kwargs)
    if "device" in kwargs:
        host_kwargs["device"] = CPU
    _check(op, args, kwargs, tensors, target or source)
    with no_dispatch(), _alone() if record.like_mps else nullcontext():
        result = _compute(op, host_args, host_kwargs, tensors)
    if rules.name_of(op) == "copy_":
        return args[0]
    if not target:
        return result
    written = {id(x.host): x for x in tensors if x.is_cuda} if op._schema.is_mutable else {}

    def to_gpu(host):
        record.dtypes.add(host.dtype)
        if record.like_mps and host.dtype == torch.float64:
            refuse(f"{rules.name_of(op)} makes float64, which MPS lacks", TypeError)
        if (tensor := written.get(id(host))) is None:
            return GpuTensor(host, target)
        if (tensor.shape, tensor.stride()) != (host.shape, host.stride()):  # as by squeeze_
            with no_dispatch():
                tensor.data = GpuTensor(host, target)
        return tensor

    return _map(to_gpu, result)


def refuse(reason, error=RuntimeError):
    record.refused.append(f"{find_place()}: {reason}")
    raise error(f"simulated GPU: {reason}")


def _find_gpu(device):
    """Return a device with its index; None if it is no GPU."""
    if device.type != "cuda":
        return None
    if device.index is None:
        device = torch.device("cuda", torch.cuda.current_device())
    if device.index >= torch.cuda.device_count():
        refuse(f"there is no {device}")
    return device


def _check(op, args, kwargs, tensors, device):
    record.operations[device.index] += 1
    record.threads.add(threading.current_thread().name)
    if record.forked:
        refuse("CUDA cannot be used in a forked process")
    if reason := rules.refusal(op, args, kwargs, tensors):
        refuse(f"{rules.name_of(op)} {reason}")
    if rules.synchronizes(op, args, kwargs):
        record.synchronizations[find_place()] += 1


@contextmanager
def _alone():
    if not _busy.acquire(blocking=False):
        refuse("two threads compute at once, which kills the process on MPS")
    try:
        yield
    finally:
        _busy.release()


def _compute(op, args, kwargs, tensors):
    if rules.name_of(op) in rules.PRODUCTS and tensors[0].dtype == torch.bfloat16:
        # most CPUs only emulate it; a GPU, too, sums in float32
        return _map(Tensor.bfloat16, op(*_map(Tensor.float, args), **kwargs))
    return op(*args, **kwargs)


def _map(function, value):
    """Apply a function to the tensors in nested lists and tuples; torch's pytree is slower."""
    if isinstance(value, Tensor):
        return function(value)
    if not isinstance(value, (list, tuple)):
        return value
    mapped = [each if type(each) in PLAIN else _map(function, each) for each in value]
    return mapped if isinstance(value, list) else tuple(mapped)


def find_place():
    frame = sys._getframe()
    while frame:
        module = frame.f_globals.get("__name__", "")
        if module.partition(".")[0] in PACKAGES and not module.startswith(__package__):
            return f"{module}:{frame.f_lineno}"
        frame = frame.f_back
    return "torch"
