"""CelebA and MAFL: twenty faces."""

from tests.components.datasets.test_celeba import celeba


def write(root):
    """Write the faces and lists."""
    celeba(root, 20)
