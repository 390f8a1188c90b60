"""ONNX Runtime starts without its telemetry, unless the user has decided otherwise."""

import os
import re
import sys

import pytest

from registry.runtime.onnx_runtime import import_onnxruntime
from tests.support.paths import ROOT


@pytest.mark.parametrize(("given", "expected"), [(None, "1"), ("0", "0")])
def test_the_variable_is_set_before_the_import(tmp_path, monkeypatch, given, expected):
    (tmp_path / "onnxruntime.py").write_text("import os\nseen = os.getenv('ORT_DISABLE_TELEMETRY')")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(os, "environ", {} if given is None else {"ORT_DISABLE_TELEMETRY": given})
    monkeypatch.setitem(sys.modules, "onnxruntime", None)  # so that the stand-in is removed again
    del sys.modules["onnxruntime"]
    assert import_onnxruntime().seen == expected


def test_nothing_else_imports_the_runtime():
    statement = re.compile(rb"^\s*(import|from) onnxruntime\b", re.MULTILINE)
    folders = ("registry", "components", "zoo", "tools", "examples")
    files = (file for folder in folders for file in (ROOT / folder).rglob("*.py"))
    assert [file.name for file in files if statement.search(file.read_bytes())] == [
        "onnx_runtime.py"
    ]
