"""COCO keypoints: two persons in one image, one in each of the others."""

import json

import cv2
import numpy as np


def write(root):
    """Write 12 images and their annotations; person k has its points at 10 k."""
    root.mkdir(parents=True, exist_ok=True)
    images, objects = [], []
    for number in range(12):
        name = f"{number:012d}.jpg"
        cv2.imwrite(str(root / name), np.full((100, 150, 3), 20 * number, np.uint8))
        images.append({"id": number, "file_name": name, "width": 150, "height": 100})
        for person in range(2 if number == 0 else 1):
            points = [20 + 50 * person, 20, 2, 40 + 50 * person, 60, 1, 0, 0, 0]
            objects.append({"id": len(objects), "image_id": number, "keypoints": points})
    category = {
        "id": 1,
        "name": "person",
        "keypoints": ["nose", "hip", "knee"],
        "skeleton": [[1, 2]],
    }
    text = json.dumps({"images": images, "annotations": objects, "categories": [category]})
    (root / "person_keypoints.json").write_text(text)
