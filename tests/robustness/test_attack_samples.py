"""A seeded sample of each attack, so that the scripts in ``attacks`` keep up with the code."""

import json
import subprocess
import sys

import pytest

from tests.support.paths import ROOT

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.skipif(sys.platform != "linux", reason="the attacks fork and read /proc"),
]


@pytest.mark.parametrize(
    "command",
    [
        "checkpoints --cases 8",
        "configs --cases 15",
        "inputs --cases 15",
        "packages --cases 15",
        "plugins --cases 15",
        "plugins --only right",  # if a sound plugin were refused, any refusal would pass
    ],
)
def test_a_sample_of_the_attack_passes(tmp_path, command):
    name, *options = command.split()
    script, report = ROOT / f"tests/robustness/attacks/{name}.py", tmp_path / "report.json"
    words = [sys.executable, script, "--seed", "21", "--out", report, "--scratch", tmp_path]
    result = subprocess.run([*words, *options], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    assert json.loads(report.read_text())["cases"]
