#!/usr/bin/env python
"""Prepare a dataset for training: ``tools/prepare.py video clip.mp4``.

The same as ``keypoint-zoo prepare``.
"""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from zoo.cli import main

if __name__ == "__main__":
    sys.argv.insert(1, "prepare")
    sys.exit(main())
