"""`pytest -m gpu`: what only a GPU can show. test_simulated_gpu.py runs it in the simulation."""

import pytest
import torch

from tests.support.simulated_gpu.machine import GPU_NAME


@pytest.fixture(autouse=True, scope="session")
def gpu():
    if not torch.cuda.is_available():
        pytest.skip("there is no CUDA device")


@pytest.fixture
def real_gpu():
    if torch.cuda.get_device_name() == GPU_NAME:
        pytest.skip("the simulation has neither Triton nor NCCL")
