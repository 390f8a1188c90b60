"""Which operations a GPU refuses, and for which the host waits until the GPU is idle."""

from functools import cache

import torch
from torch import Tensor

COPIES = {"copy_", "_to_copy"}
INDEXING = {"index", "_unsafe_index", "index_put", "index_put_", "_index_put_impl_"}
PRODUCTS = {"mm", "bmm", "addmm", "baddbmm", "mv", "dot", "convolution", "convolution_backward"}
# beside pointwise operations, these take a CPU tensor without axes as a number
TAKE_NUMBERS = {"fill_", "masked_fill", "masked_fill_", "index_fill_", "where", "linspace"}
# beside those that torch tags as depending on values, these read a status or a range
READ_BACK = {"_linalg_check_errors", "_linalg_eigh", "_linalg_svd", "histc", "linalg_lstsq"}
VALUE_TAGS = {torch.Tag.data_dependent_output, torch.Tag.dynamic_output_shape}


@cache
def name_of(op):
    return op.overloadpacket.__name__


def refusal(op, args, kwargs, tensors):
    """Return why CUDA would refuse an operation on these tensors; None if it would not."""
    name = name_of(op)
    if name in COPIES:
        return None
    if not _has_cuda_kernel(op):
        return "has no CUDA kernel"
    if kwargs.get("generator") is not None:
        return "has a generator of the CPU"
    on_gpu = [x for x in tensors if x.is_cuda]
    if len({x.device for x in on_gpu}) > 1:
        return "mixes two GPUs"
    if on_gpu and len(on_gpu) < len(tensors) and not _takes_cpu_tensors(op, args, tensors):
        return "mixes the CPU and a GPU"
    if name in PRODUCTS:
        if len({x.dtype for x in on_gpu}) > 1:
            return "mixes dtypes"
        if not on_gpu[0].is_floating_point():
            return "multiplies integers"
    if name == "_fused_adam_" and any(len({*map(_layout, same)}) > 1 for same in zip(*args[:4])):
        return "mixes memory layouts"
    return None


def synchronizes(op, args, kwargs):
    """Return whether the host waits for the GPU in an operation that involves one."""
    name = name_of(op)
    if name == "copy_":
        return args[0].is_cuda != args[1].is_cuda and not any(args[2:])
    if name == "_to_copy":
        target = kwargs.get("device") or args[0].device
        return target.type != args[0].device.type and not kwargs.get("non_blocking")
    if name in INDEXING:
        indices = [index for index in args[1] if index is not None]
        masks = [index.dtype == torch.bool for index in indices]
        values = args[2] if len(args) > 2 else None
        if values is not None and values.is_cpu:  # one mask and a number become masked_fill_
            return masks != [True]
        return any(masks) or any(index.is_cpu for index in indices)
    if name == "repeat_interleave":
        return kwargs.get("output_size") is None
    return _reads_values(op)


@cache
def _has_cuda_kernel(op):
    return torch._C._dispatch_has_computed_kernel_for_dispatch_key(op.name(), "CUDA")


@cache
def _reads_values(op):
    return name_of(op) in READ_BACK or not VALUE_TAGS.isdisjoint(op.tags)


def _takes_cpu_tensors(op, args, tensors):
    name = name_of(op)
    if name in INDEXING:  # the indices may be anywhere
        values = [x for x in args[2:] if isinstance(x, Tensor)]
        return args[0].is_cuda and all(x.is_cuda or not x.ndim for x in values)
    if op._schema.is_mutable and isinstance(args[0], Tensor) and args[0].is_cpu:
        return False
    on_cpu = [x for x in tensors if x.is_cpu]
    if name == "cat":
        return all(x.shape == (0,) for x in on_cpu)
    takes_numbers = torch.Tag.pointwise in op.tags or name in TAKE_NUMBERS or "foreach" in name
    return takes_numbers and not any(x.ndim for x in on_cpu)


def _layout(tensor):
    return tuple(stride for stride, size in zip(tensor.stride(), tensor.shape) if size > 1)
