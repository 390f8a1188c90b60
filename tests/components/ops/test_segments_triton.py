"""The GPU kernel for skeletons: run by Triton's interpreter, and compiled for real cards."""

import os
import sys

import pytest
import torch

from components.ops import segments
from tests.support import processes
from tests.support.paths import ROOT

triton = pytest.importorskip("triton", reason="torch comes with Triton on Linux only")

EDGES = [(0, 1), (1, 2), (2, 3), (4, 4), (3, 0)]  # one is a point


def compare_with_all_distances(device):
    """A map of two blocks, the second one incomplete; an edge of strength 0 never wins."""
    xy = (2 * torch.rand(3, 5, 2, generator=torch.Generator().manual_seed(0)) - 1).to(device)
    each = segments.squared_distances(xy, EDGES, 13, 23)
    nearest = segments.nearest_squared_distance(xy, EDGES, 13, 23)
    torch.testing.assert_close(nearest, each.amin(dim=1))
    strengths = xy.new_tensor([0.0, 1.0, 0.3, 0.7, 0.1])
    lines = strengths[:, None, None] * torch.exp(-each / 0.1)
    strongest = segments.strongest_line(xy, EDGES, strengths, 0.1, 13, 23)
    torch.testing.assert_close(strongest, lines.amax(dim=1))


@pytest.mark.slow
def test_the_kernel_in_the_interpreter():
    script = """
from unittest.mock import Mock
from components.ops.backend.segments_triton import nearest_segment as least
from tests.components.ops.test_segments_triton import compare_with_all_distances, segments
watched = Mock(wraps=least)
segments._kernel = lambda device: watched
compare_with_all_distances("cpu")
print(watched.call_count)
"""
    env = {**os.environ, "TRITON_INTERPRET": "1"}  # read when Triton is imported
    done = processes.run([sys.executable, "-c", script], env=env, cwd=ROOT)
    assert done.stdout.split() == ["2"], done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("capability", [80, 90], ids=["A100", "H100"])
def test_the_kernel_compiles(capability, tmp_path, monkeypatch):
    from triton.backends.compiler import GPUTarget

    from components.ops.backend.segments_triton import BLOCK_SIZE, COMPILE_OPTIONS, kernel

    monkeypatch.setenv("TRITON_CACHE_DIR", str(tmp_path))
    types = ["*fp32", "*fp32", "*fp32", "*i64", "i32", "i32", "constexpr", "constexpr"]
    signature, constants = dict(zip(kernel.arg_names, types)), {"count": 30, "block": BLOCK_SIZE}
    source = triton.compiler.ASTSource(kernel, signature, constants)
    compiled = triton.compile(
        source, target=GPUTarget("cuda", capability, 32), options=COMPILE_OPTIONS
    )
    assert compiled.asm["cubin"].startswith(b"\x7fELF")


def test_a_kernel_that_cannot_run_is_left_out_with_a_warning():
    with pytest.warns(UserWarning, match="drawn without Triton"):
        assert segments._kernel(torch.device("cuda", 99)) is None


if torch.cuda.is_available():

    @pytest.mark.gpu
    def test_the_kernel_on_a_gpu():
        compare_with_all_distances("cuda")
        assert segments._kernel(torch.device("cuda", 0)) is not None
