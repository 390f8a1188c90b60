#!/usr/bin/env python
"""Check prepared data: ``tools/check.py data/kth``.

The same as ``keypoint-zoo check-data``.
"""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from zoo.cli import main

if __name__ == "__main__":
    sys.argv.insert(1, "check-data")
    sys.exit(main())
