"""A process with simulated NVIDIA GPUs, for machines that have none.

Tensors are on ``cuda:N`` for torch's C++ too, so its own rules for autocast and autograd apply, but
the CPU computes them. The simulation shows where tensors are, their dtypes, and where the host
would wait. It does not show the kernels' own limits, rounding or speed, nor cuDNN, NCCL, Triton
or ``torch.compile``. It rests on private parts of torch, and on ``driver.cpp``.
"""

import gc
import multiprocessing
import os
import shutil
import subprocess
import sys
from concurrent.futures import ProcessPoolExecutor
from functools import cache
from pathlib import Path

import tests.support.bytecode  # noqa: F401  a new process begins with this file

# isort: split
import pytest
import torch

from tests.support.simulated_gpu import machine, tensors


class Refused(AssertionError):
    """A real GPU would have raised an error; the text says where and why."""


class SimulatedGpus(ProcessPoolExecutor):
    """One process with simulated GPUs. Skips the calling test where it cannot be built."""

    def __init__(self, folder):
        context = multiprocessing.get_context("spawn")
        super().__init__(1, context, machine.install, (_compile_driver(folder),))

    def run(self, function, *args, gpus=1, like_mps=False):
        """Call a function there; return the ``Record`` of the call.

        Args:
            function: of a module; it gets a ``MonkeyPatch``, then ``args``.
            gpus: how many are visible.
            like_mps: also refuse what MPS does: float64, and two threads at a time.

        Raises:
            Refused: also if the function has caught the error.
        """
        return self.submit(_call, function, args, gpus, like_mps).result()


def _call(function, args, gpus, like_mps):
    _freeze_imports()
    os.environ["CUDA_VISIBLE_DEVICES"] = ",".join(map(str, range(gpus)))
    record = tensors.record = tensors.Record(like_mps)
    try:
        with pytest.MonkeyPatch.context() as patch:
            record.result = function(patch, *args)
    finally:
        if record.refused:
            raise Refused("\n".join(dict.fromkeys(record.refused)))
    return record


@cache
def _freeze_imports():
    """Spare the garbage collector the modules that the first function has brought with it."""
    gc.freeze()


def _compile_driver(folder):
    compiler, root = shutil.which(os.environ.get("CXX", "g++")), Path(torch.__file__).parent
    if sys.platform != "linux" or compiler is None or torch.version.cuda is None:
        pytest.skip("the simulated GPU needs Linux, g++ and a CUDA build of torch")
    library = str(folder / "driver.so")
    words = [compiler, "-std=c++20", "-shared", "-fPIC", Path(__file__).with_name("driver.cpp")]
    words += [f"-D_GLIBCXX_USE_CXX11_ABI={int(torch.compiled_with_cxx11_abi())}"]
    words += [f"-I{root / 'include'}", f"-L{root / 'lib'}", "-lc10", "-ltorch_cpu", "-o", library]
    compiled = subprocess.run(words, capture_output=True, text=True)
    if compiled.returncode:
        pytest.skip(f"the simulated GPU does not compile here: {compiled.stderr[-300:]}")
    return library
