"""DeepFashion, in-shop: six items."""

from tests.components.datasets.test_deepfashion import deepfashion


def write(root):
    """Write the pictures."""
    deepfashion(root)
