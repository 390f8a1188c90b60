"""Projects beyond those of the journey: papers' configs, cropped sets and a user's datasets."""

from dataclasses import replace
from pathlib import Path

import cv2
import numpy as np

import registry
from tests.support.journey.commands import command
from tests.support.journey.methods import RANDOM_FILTERS, SHORT_TRAINING
from tests.support.journey.project import Project
from tests.support.journey.recordings import NUM_FRAMES, make_frames, write_images
from tests.support.readers import celeba, simple_h36m
from tests.support.releases.stages import RAW_CLIP

SMALL = {"image_size": 32, "num_landmarks": 4}
NARROW = {"width": 4}
THIN_THEWLIS = {"model.encoder.widths": [4] * 5}
SHALLOW_MOTION = {"model.encoder.depth": 2, "model.motion.depth": 2, "model.decoder.blocks": 1}
THIN_SANCHEZ = {
    "model.encoder.core.stacks": 1,
    "model.encoder.core.depth": 1,
    "model.appearance_encoder.width": 2,
    "model.decoder.width": 2,
}
ONE_SCALE = {**RANDOM_FILTERS, "losses.perceptual.scales": (1,)}
# config -> the options that make it tiny
PAPERS = {
    "autolink_h36m": NARROW | RANDOM_FILTERS | {"losses.perceptual.input_size": 32},
    "autolink_puppets": NARROW | RANDOM_FILTERS,
    "dve_celeba": THIN_THEWLIS,
    "dve_puppets": THIN_THEWLIS,
    "factorized_puppets": NARROW,
    "lorenz_puppets": NARROW,
    "mraa_taichi": {"width": 2, "image_size": 64} | SHALLOW_MOTION | ONE_SCALE,
    "sanchez_celeba": {"width": 8, "train.init": {}} | THIN_SANCHEZ | RANDOM_FILTERS,
    "thewlis_celeba": THIN_THEWLIS,
    "zhang_puppets": NARROW,
}
OFFICIAL_LAYOUTS = {"datasets/celeba": celeba.write, "datasets/simple_h36m": simple_h36m.write}
FEW_PUPPETS = {"clips": 2, "frames_per_clip": 10, "pair_range": (1, 2)}
FEW_SCORED_ITEMS = {"evaluate.max_items": 4, "evaluate.fit_items": 12}

# name -> a dataset of plugin.py, without its image_size
OWN_DATASETS = {
    "plain": {"type": "datasets/own/discs"},
    "two margins as crop": {"type": "datasets/own/trimmed", "crop": (4, 6)},
    "four margins as crop": {"type": "datasets/own/trimmed", "crop": (2, 4, 12, 16)},
    "a flag as fit": {"type": "datasets/own/halved", "fit": True},
    "twice the image_size": {"type": "datasets/own/doubled"},
}

CLIP_WIDTH, CLIP_HEIGHT = 144, 108  # smaller frames never reach the finder for moving cameras
CAMERA_SPEEDS = {"static": 0, "moving": 4}  # pixels per frame


def with_options(project, options):
    return replace(project, options=project.options | options)


def iter_parts(node, key):
    """Yield the dotted key and the config of every component in a node."""
    if isinstance(node, dict):
        if "/" in str(node.get("type")):
            yield key, node
        for name, child in node.items():
            yield from iter_parts(child, f"{key}.{name}")
    elif isinstance(node, (list, tuple)):
        for index, child in enumerate(node):
            yield from iter_parts(child, f"{key}.{index}")


def write_paper_project(config):
    """Write generated data for a config of ``PAPERS``, which keeps its datasets' classes."""
    images = write_images(make_frames(seed=0), "images")
    options = SHORT_TRAINING | SMALL | FEW_SCORED_ITEMS | PAPERS[config] | {"data.workers": 0}
    for key, dataset in iter_parts(registry.load_config(config)["data"], "data"):
        arguments = _write_dataset(dataset["type"])
        options |= {f"{key}.{name}": value for name, value in arguments.items()}
    return Project(config, options, [Path("images")], images)


def _write_dataset(name):
    """Write the files that a dataset reads, and return its arguments."""
    if name == "datasets/puppets":
        return FEW_PUPPETS
    if name == "datasets/frames":
        return {"root": "images", "split": None, "pair": "clip", "id_sampling": False}
    if name not in OFFICIAL_LAYOUTS:
        return {}
    root = Path("official")
    if not root.exists():
        OFFICIAL_LAYOUTS[name](root)
    return {"root": str(root)}


def with_own_dataset(project, name):
    """Return a project that trains on one of ``OWN_DATASETS``, and is scored on the plain one."""
    data = registry.load_config(project.config, project.options)["data"]
    replaced = ("data.train.", "data.test.")
    options = {key: value for key, value in project.options.items() if not key.startswith(replaced)}
    size = {"image_size": options["image_size"]}
    options["data.train"] = OWN_DATASETS[name] | size
    options["data.test"] = OWN_DATASETS["plain"] | size
    if name == "twice the image_size":
        shrink = {"type": "transforms/own/shrink"}
        options["data.transforms"] = [shrink, *data.get("transforms", ())]
    return replace(project, options=options)


def with_cropped_set(project, key, camera, flags=""):
    """Return a project whose dataset ``key`` is a set that ``prepare`` crops to its subject."""
    write_images(_film_disc(CAMERA_SPEEDS[camera]), RAW_CLIP)
    command(f"prepare video {RAW_CLIP} --out cropped --size 32 --workers 0 {flags}")
    project = replace(project, recordings=[Path("cropped")])
    return with_options(project, {f"{key}.root": "cropped"})


def _film_disc(speed):
    """Return frames of a white disc that crosses a dark mosaic, while the camera pans."""
    tiles = np.random.default_rng(0).integers(0, 180, (18, 48, 3), np.uint8)
    scene = cv2.resize(tiles, (2 * CLIP_WIDTH, CLIP_HEIGHT), interpolation=cv2.INTER_NEAREST)
    frames = [scene[:, speed * t :][:, :CLIP_WIDTH].copy() for t in range(NUM_FRAMES)]
    for t, frame in enumerate(frames):
        cv2.circle(frame, (36 + 10 * t, 44 + 3 * t), 10, (255, 255, 255), cv2.FILLED)
    return frames
