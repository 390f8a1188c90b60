"""BBC Pose: twenty videos with a few frames."""

from tests.components.datasets.test_bbc_pose import bbc_pose


def write(root):
    """Write all videos."""
    root.mkdir(parents=True)
    bbc_pose(root, range(1, 21))
