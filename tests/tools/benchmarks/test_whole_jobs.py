"""`benchmark.py jobs`: its calls are the library's, and each version has its own files."""

import ast
import inspect

import zoo
from tests.support.paths import ROOT
from tools.benchmark import main
from tools.benchmarks.processes import Checkout, Finished
from tools.benchmarks.whole_jobs import JOBS


def test_each_call_fits_its_function():
    for name, job in JOBS.items():
        calls = (node for node in ast.walk(ast.parse(job.call)) if isinstance(node, ast.Call))
        [call] = (each for each in calls if each.func.attr == name)
        keywords = {each.arg: None for each in call.keywords}
        assert inspect.signature(getattr(zoo, name)).bind(*call.args, **keywords)


def test_the_versions_run_in_turns_on_their_own_results(monkeypatch, capsys):
    commands = []

    def run(_, *words):
        commands.extend([words[2:]] * (words[0] == "-m"))
        seconds = 6.0 if "baseline" in " ".join(map(str, words)) else 2.0
        return Finished(f"[{seconds / 2}, {seconds / 2}]", seconds, seconds, 300)

    monkeypatch.setattr(Checkout, "run", run)
    assert main(["jobs", "--baseline", str(ROOT)]) == 0
    assert [words[0] for words in commands] == 2 * [name for name in JOBS for _ in range(2)]
    assert commands[0][-1] == commands[4][1] != commands[5][1]  # the set that `fit` reads
    text = " ".join(capsys.readouterr().out.split())
    assert "fit, 1500 frames, command 2.0 s 2.0 s 300 MiB 3.00 x 3.00 x baseline 6.0 s" in text
    assert "fit, 150 frames, Python 1.0 s" in text
