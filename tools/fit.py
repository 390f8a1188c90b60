#!/usr/bin/env python
"""Learn keypoints from a few labelled frames: ``tools/fit.py data/mouse``.

The same as ``keypoint-zoo fit``.
"""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from zoo.cli import main

if __name__ == "__main__":
    sys.argv.insert(1, "fit")
    sys.exit(main())
