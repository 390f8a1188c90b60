"""A server without libGL, where OpenCV cannot be imported."""

import json
import os
import subprocess
import sys

import pytest

from registry.errors import as_library_error
from tests.support.paths import ROOT

# as the dynamic loader reports it
MESSAGE = "libGL.so.1: cannot open shared object file: No such file or directory"
PROGRAM = """
import json, zoo, registry
from zoo.cli.app import main

for call in (
    lambda: zoo.load("factorized-puppets"),
    lambda: zoo.predict,
    lambda: zoo.fit,
    lambda: registry.train("keypointgan_puppets"),
    lambda: registry.build({"type": "datasets/puppets"}, "data"),
):
    try:
        call()
    except ImportError as error:
        print(json.dumps(str(error)))
for words in ("train keypointgan_puppets", "predict factorized-puppets a.png --out o"):
    print(main(words.split()))
"""


@pytest.mark.exhaustive
def test_python_and_the_commands_name_the_cure(tmp_path):
    (tmp_path / "cv2.py").write_text(f"raise ImportError({MESSAGE!r}, name='cv2')")
    env = {**os.environ, "PYTHONPATH": os.pathsep.join(map(str, (tmp_path, ROOT)))}
    result = subprocess.run(
        [sys.executable, "-c", PROGRAM], env=env, cwd=tmp_path, capture_output=True, text=True
    )
    assert result.returncode == 0, result.stderr
    *messages, train, predict = map(json.loads, result.stdout.splitlines())
    assert (len(messages), len(set(messages)), train, predict) == (5, 1, 1, 1)
    assert result.stderr.count(f"error: {messages[0]}\n") == 2


def test_only_the_libraries_of_opencv_are_explained():
    text = str(as_library_error(ImportError(MESSAGE, name="cv2")))
    assert all(word in text for word in ("libGL.so.1", "opencv-python-headless", "libgl1"))
    assert as_library_error(ImportError(MESSAGE, name="_other")) is None
    assert as_library_error(ImportError("No module named 'cv2'", name="cv2")) is None
