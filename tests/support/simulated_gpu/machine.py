"""Turns this process into one on a machine with GPUs; it cannot be turned back."""

import ctypes
import os
import sys
import threading
import warnings
from multiprocessing import spawn
from pathlib import Path
from types import SimpleNamespace

import torch

from tests.support.simulated_gpu import tensors

GPU_NAME = "Simulated GPU, 16GB"
MEMORY_BYTES = 16 * 2**30

_kernels = []  # they are registered for as long as their library lives


def install(driver_file):
    """Simulate the GPUs in ``CUDA_VISIBLE_DEVICES``, also in threads and spawned processes."""
    sys.modules["triton"] = None  # its kernels would bypass the dispatcher
    import torch._dynamo  # noqa: F401  it would ask the driver if it found CUDA while imported

    driver = ctypes.CDLL(driver_file)
    driver.replace_driver()
    _answer_queries(driver)
    _replace_fused_kernels()
    _accept_as_plain_tensors()
    _enter_thread()
    _follow_threads_and_processes(driver_file)


def _answer_queries(driver):
    def set_device(device):
        driver.set_current_gpu(torch.cuda._get_device_index(device))

    def exchange_device(index):
        if index < 0:
            return -1
        previous = driver.current_gpu()
        driver.set_current_gpu(index)
        return previous

    def synchronize(device=None):
        tensors.record.synchronizations[tensors.find_place()] += 1

    cuda = torch.cuda
    cuda.device_count = lambda: len(os.environ["CUDA_VISIBLE_DEVICES"].split(","))
    cuda.current_device, cuda.set_device = lambda: driver.current_gpu(), set_device
    cuda._exchange_device = cuda._maybe_exchange_device = exchange_device
    cuda.synchronize = synchronize
    properties = SimpleNamespace(name=GPU_NAME, major=8, minor=0, total_memory=MEMORY_BYTES)
    properties.uuid = "GPU-0"  # all are alike, so processes never get as far as NCCL
    answers = {
        "_lazy_init": None,
        "is_available": True,
        "is_bf16_supported": True,
        "is_current_stream_capturing": False,
        "get_device_properties": properties,
        "mem_get_info": (MEMORY_BYTES, MEMORY_BYTES),
        "max_memory_allocated": 0,
        "memory_reserved": 0,
        # random numbers come from the CPU's generator
        "get_rng_state": torch.zeros(16, dtype=torch.uint8),
        "get_rng_state_all": [torch.zeros(16, dtype=torch.uint8)],
        "set_rng_state": None,
    }
    for name, answer in answers.items():
        setattr(cuda, name, lambda *_, answer=answer, **__: answer)
    # memory cannot be pinned without the driver
    torch.accelerator.is_available = lambda: False
    torch.accelerator.current_accelerator = lambda check_available=False: None
    torch.backends.cudnn.enabled = False


def _replace_fused_kernels():
    """Express kernels that only CUDA has in other operations, which autograd differentiates."""

    def lstm_cell(x, hidden, cell, x_bias=None, hidden_bias=None):
        gates = _add(x, x_bias) + _add(hidden, hidden_bias)
        enter, keep, new, leave = gates.chunk(4, dim=1)
        cell = keep.sigmoid() * cell + enter.sigmoid() * new.tanh()
        return leave.sigmoid() * cell.tanh(), cell, gates

    def gru_cell(x, hidden, state, x_bias=None, hidden_bias=None):
        x, hidden = _add(x, x_bias).chunk(3, dim=1), _add(hidden, hidden_bias).chunk(3, dim=1)
        reset, keep = (x[0] + hidden[0]).sigmoid(), (x[1] + hidden[1]).sigmoid()
        new = (x[2] + reset * hidden[2]).tanh()
        return new + keep * (state - new), new

    def attention(*args, **kwargs):
        return torch.ops.aten._scaled_dot_product_attention_math(*args, **kwargs)[0]

    _kernels.append(library := torch.library.Library("aten", "IMPL"))
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # that kernels are overridden
        library.impl("_thnn_fused_lstm_cell", lstm_cell, "AutogradCUDA")
        library.impl("_thnn_fused_gru_cell", gru_cell, "AutogradCUDA")
        library.impl("scaled_dot_product_attention", attention, "AutogradCUDA")


def _add(gates, bias):
    return gates if bias is None else gates + bias.to(gates.dtype)


def _accept_as_plain_tensors():
    """Let optimizers and ``Module.to`` treat the subclass as they treat a real GPU's tensors."""
    from torch.optim.optimizer import _foreach_supported_types as of_optimizers
    from torch.utils._foreach_utils import _foreach_supported_types as of_clipping

    of_optimizers.append(tensors.GpuTensor)
    of_clipping.append(tensors.GpuTensor)
    apply, future = torch.nn.Module._apply, torch.__future__

    def apply_to_same_parameters(*args, **kwargs):
        previous = future.get_swap_module_params_on_conversion()
        future.set_swap_module_params_on_conversion(True)
        try:
            return apply(*args, **kwargs)
        finally:
            future.set_swap_module_params_on_conversion(previous)

    torch.nn.Module._apply = apply_to_same_parameters


def _enter_thread():
    torch._C._set_only_lift_cpu_tensors(True)  # torch.tensor(device=) then copies visibly
    torch.autograd.set_multithreading_enabled(False)
    tensors.Allocation().__enter__()


def _follow_threads_and_processes(driver_file):
    bootstrap, prepare = threading.Thread._bootstrap_inner, spawn.get_preparation_data

    def bootstrap_on_gpu(thread):
        _enter_thread()
        bootstrap(thread)

    class InstallWhenUnpickled:
        def __reduce__(self):
            return install, (driver_file,)

    # A child unpickles that before it gets our sys.path, and a library may install its own `tests`.
    paths = [str(Path(__file__).parents[3]), os.environ.get("PYTHONPATH")]
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, paths))
    threading.Thread._bootstrap_inner = bootstrap_on_gpu
    spawn.get_preparation_data = lambda name: {**prepare(name), "gpus": InstallWhenUnpickled()}
    os.register_at_fork(after_in_child=lambda: setattr(tensors.record, "forked", True))
