"""Recorded poses and motion for the configs of factorized-people, and its networks in small."""

import numpy as np

from components.data.synthetic.figures.skeleton import read_skeleton
from zoo.tracking.people.anatomy import JOINTS

TINY_FEATURES = 128  # of two layers of test_vit


def write_poses(file):
    """Write one pose of a person who stands."""
    person = read_skeleton("person")
    np.savez(file, joints=person.rest[None], names=person.names)


def write_motion(file, speed=1.5):
    """Write a person who stands in the clip "still", and rises at `speed` m/s in "test_lift"."""
    person = read_skeleton("person")
    pose = 1000 * person.rest[[person.names.index(name) for name in JOINTS[:-1]]]
    pelvis = np.zeros((120, 3))
    pelvis[60:, 1] = 1000 * speed * np.arange(60) / 30
    np.savez(
        file,
        names=JOINTS[:-1],
        clip=["still"] * 60 + ["test_lift"] * 60,
        pelvis_mm=pelvis,
        offsets_mm=np.tile(pose, (120, 1, 1)),
    )


def shrink_people(node):
    """Fit a node of a config to test_vit and to few items, if it is one of those for people."""
    if node["type"] == "encoders/body_parts":
        node |= {"features": TINY_FEATURES, "width": 12}
    if node["type"] == "predictors/pose_mlp":
        node["width"] = 16
    if node["type"] == "datasets/motions":
        node["windows"] = 8
