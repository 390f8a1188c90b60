"""Give a bundled model the poses with which it can be tuned, without copying any of its prior's."""

import csv
import io
from pathlib import Path
from typing import Any

import numpy as np
from scipy.cluster.vq import kmeans2

from registry.type_aliases import Array
from zoo.package.reader import POSES_FILE, open_package
from zoo.package.writer import write_package

NUM_POSES, NUM_CLUSTERS = 600, 12
MIN_CLUSTER_SIZE = 20  # the Gaussian of fewer poses would give them away


def draw_similar_poses(poses: Array) -> Array:
    """Return poses (600, K, 2) drawn from a mixture of Gaussians that is fitted to (N, K, 2)."""
    rng, rows = np.random.default_rng(0), poses.reshape(len(poses), -1).astype(float)
    labels = kmeans2(rows, NUM_CLUSTERS, minit="++", rng=rng)[1]
    common = labels[np.bincount(labels)[labels] >= MIN_CLUSTER_SIZE]
    drawn = []
    for label in rng.choice(common, NUM_POSES):
        members = rows[labels == label]
        mean = members.mean(axis=0)
        drawn.append(mean + rng.normal(size=len(members)) @ (members - mean) / len(members) ** 0.5)
    return np.reshape(drawn, (NUM_POSES, *poses.shape[1:]))


def add_poses(folder: Path, prior: Any) -> None:
    """Add poses like those of a dataset to a package, in fractions of the side of a crop."""
    poses = np.stack([prior.keypoints(index) for index in range(len(prior))])
    text = io.StringIO()
    table = csv.writer(text, lineterminator="\n")
    table.writerow(["file", *(f"{name}_{axis}" for name in prior.keypoint_names for axis in "xy")])
    fractions = (draw_similar_poses(poses) + 1) / 2
    table.writerows([f"{n}.png", *xy.round(3).flat] for n, xy in enumerate(fractions))
    files = {name: (folder / name).read_bytes() for name in open_package(folder).manifest["files"]}
    write_package(folder, files | {POSES_FILE: text.getvalue().encode()}, overwrite=True)
