"""Multi-PIE: landmark files in folders of cameras; profile views have 39 points."""

import scipy.io

from tests.support.readers.ibug_300w import points


def write(root):
    """Write a frontal and a profile view of three persons."""
    for person in (1, 2, 10):
        for camera, count in (("051", 68), ("110", 39)):
            folder = root / f"labels/{camera}"
            folder.mkdir(parents=True, exist_ok=True)
            name = f"{person:03d}_01_01_{camera}_07_lm.mat"
            scipy.io.savemat(folder / name, {"pts": points(person)[:count] + 1})
