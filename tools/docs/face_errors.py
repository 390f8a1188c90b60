"""Score five points of a face, and predict them from HOG features as a baseline.

Labels have the shape (N, 5, 2), and the first two points are the eyes.
"""

from typing import Any

import numpy as np
from skimage.feature import hog
from sklearn.linear_model import RidgeCV

from registry.type_aliases import Array

HOG_BASELINE = "ridge on HOG features"
HOG_CELLS = 8  # along each side of the image
PENALTIES = np.logspace(-1, 3, 9)


def read_faces(dataset: Any) -> tuple[Array, Array]:
    """Return the images (N, H, W, 3) uint8 and the labels of a dataset."""
    items = [dataset[index] for index in range(len(dataset))]
    images, labels = (np.stack([item[key] for item in items]) for key in ("target", "keypoints"))
    return images, labels.astype(float)


def face_errors(found: Array, labels: Array) -> Array:
    """Return the mean error (N,) of each face, in % of its eye distance."""
    distances = np.linalg.norm(found.reshape(labels.shape) - labels, axis=-1)
    eye_distances = np.linalg.norm(labels[:, 0] - labels[:, 1], axis=-1)
    return 100 * distances.mean(axis=1) / eye_distances


def score_hog(fit: Any, test: Any) -> float:
    """Return the mean error on one dataset of a ridge regression that was fitted on another."""
    fit_images, fit_labels = read_faces(fit)
    test_images, test_labels = read_faces(test)
    ridge = RidgeCV(PENALTIES).fit(_describe(fit_images), fit_labels.reshape(len(fit_labels), -1))
    return float(face_errors(ridge.predict(_describe(test_images)), test_labels).mean())


def _describe(images: Array) -> Array:
    cell = (len(images[0]) // HOG_CELLS,) * 2
    options = {"pixels_per_cell": cell, "cells_per_block": (2, 2), "channel_axis": -1}
    return np.stack([hog(image, **options) for image in images])
