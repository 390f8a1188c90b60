"""Fresh processes on the code of a checkout, and what they cost."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.runs import ROOT
from tools.benchmarks.processes import Checkout
from zoo.errors import ZooError


def test_a_checkout_runs_its_own_code_and_leaves_no_files(tmp_path):
    (tmp_path / "zoo").mkdir()
    (tmp_path / "zoo" / "__init__.py").touch()
    (tmp_path / "zoo" / "__main__.py").write_text(
        "import os; open('result', 'w').close()\n"
        "print(input(), os.environ['OMP_NUM_THREADS'], os.getcwd(), sep='\\n')"
    )
    word, threads, folder = Checkout(tmp_path, 3).run("-m", "zoo", stdin="hi").stdout.splitlines()
    assert (word, threads) == ("hi", "3")
    assert not Path(folder).exists()


@pytest.mark.parametrize(
    ("code", "reason"),
    [("raise SystemExit('loading\\nerror: no disk')", "no disk"), ("exit(3)", "exit status 3")],
)
def test_a_failure_is_not_taken_for_a_fast_run(tmp_path, code, reason):
    with pytest.raises(ZooError) as caught:
        Checkout(tmp_path).run("-c", code)
    assert str(caught.value).endswith(f"failed with the code in {tmp_path}: {reason}")


@pytest.mark.skipif(sys.platform == "win32", reason="reports neither")
def test_children_count_and_earlier_processes_do_not():
    child = "import time; data = b'x' * 200 * 2**20; print(time.process_time())"
    parent = f"import subprocess, sys; subprocess.run([sys.executable, '-c', {child!r}])"
    program = (  # not in this process, whose own memory would be the floor
        "import json, pathlib; from tools.benchmarks.processes import Checkout; "
        f"print(json.dumps([Checkout(pathlib.Path.cwd()).run('-c', c) for c in ({parent!r}, '')]))"
    )
    large, small = json.loads(subprocess.check_output([sys.executable, "-c", program], cwd=ROOT))
    reported, _, processor, mib = large
    assert processor >= float(reported)
    assert 200 < mib < 300
    assert small[3] < 100
