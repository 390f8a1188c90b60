"""Photographs of a generated object, and options that make discovery on them take seconds."""

import cv2
import numpy as np

SIZE = 64
COLOURS = ((250, 140, 140), (140, 250, 140), (140, 140, 250))
BACKBONE = dict(
    type="encoders/pretrained", name="test_vit", weights="random", layers=(0,), input_size=128
)


def photograph(index):
    """Return a row of three bright discs on a dark ground, and their centres (3, 2) in pixels."""
    rng = np.random.default_rng(index)
    image = (rng.uniform(20, 50) + rng.normal(0, 3, (SIZE, SIZE, 3))).astype(np.uint8)
    angle = rng.uniform(-0.6, 0.6)
    step = 12 * np.array([np.cos(angle), np.sin(angle)])
    centres = (rng.uniform(24, 40, 2) + np.outer([-1, 0, 1], step)).round()
    for centre, colour in zip(centres.astype(int).tolist(), COLOURS):
        cv2.circle(image, centre, 7, colour, -1)
    return image, centres


def write_photographs(root, indices):
    """Write images and their points.csv into a new folder."""
    root.mkdir(parents=True)
    rows = ["file,red_x,red_y,green_x,green_y,blue_x,blue_y"]
    for index in indices:
        image, centres = photograph(index)
        cv2.imwrite(str(root / f"{index:03d}.png"), image[..., ::-1])
        rows.append(f"{index:03d}.png," + ",".join(map(str, centres.ravel())))
    (root / "points.csv").write_text("\n".join(rows))
    return root


def dataset(root):
    annotations = str(root / "points.csv")
    return dict(
        type="datasets/frames",
        root=str(root),
        image_size=SIZE,
        pair="same",
        annotations=annotations,
    )


def options(train, test=None, **more):
    """Return options of discovery_frames for a backbone of 8 x 8 patches without weights."""
    return {
        "image_size": SIZE,
        "num_landmarks": 3,
        "model.encoder.encoder": BACKBONE,
        "model.encoder.features": 8,
        "model.decoder.appearance_channels": 8,
        "model.rasterizer.map_size": 8,
        "data.train": dataset(train),
        "data.fit": dataset(train),
        "data.test": test and dataset(test),
        "train.iterations": 40,
        "train.batch_size": 8,
        "train.log_every": 0,
        **more,
    }
