"""A baseline for discovered landmarks that neither trains a network nor follows anything in time.

The subject's patches of all frames are clustered by their DINOv2 features and their place on the
subject, with more weight on thin parts. In each frame, a landmark is the mean place of its cluster.

Legend: T frames, P patches, K landmarks.
"""

import numpy as np
import torch
from davis import distance_to
from PIL import Image
from scipy.ndimage import maximum_filter
from scipy.spatial.distance import cdist
from scipy.special import softmax
from sklearn.cluster import KMeans
from sklearn.decomposition import PCA
from sklearn.preprocessing import normalize
from torch.nn import functional as F

from components.encoders.pretrained import Pretrained
from registry.contract import as_encoding, need
from registry.type_aliases import Array

INPUT_SIZE = 336
GRID_SIZE = 48
CROP_SCALE = 1.3  # of the longer side of the mask's box
NUM_COMPONENTS = 96
THICKNESS_WINDOW = 7  # cells
PLACE_WEIGHT = 6.0  # of a patch's place in its crop, against features of unit length
SHARPNESS = 6.0  # of a patch's choice among the clusters
OUTLIER_DECAY = 2.0  # of its weight, by its squared distance from the cluster
NUM_REFINEMENTS = 4


def find_cluster_landmarks(frames: Array, masks: Array, num_landmarks: int) -> Array:
    """Return landmarks (T, K, 2) in pixels of frames (T, H, W, 3) with subject masks (T, H, W)."""
    backbone = Pretrained(input_size=INPUT_SIZE).eval()
    patches = [_describe_patches(backbone, *pair) for pair in zip(frames, masks)]
    features, places, weights, pixels = zip(*patches)
    pca = PCA(NUM_COMPONENTS, random_state=0).fit(np.concatenate(features))
    descriptors = [
        np.hstack([normalize(pca.transform(looks)), PLACE_WEIGHT * place])
        for looks, place in zip(features, places)
    ]
    clusters = KMeans(num_landmarks, random_state=0)
    clusters.fit(np.concatenate(descriptors), sample_weight=np.concatenate(weights))

    landmarks = []
    for descriptor, weight, xy in zip(descriptors, weights, pixels):
        centers = clusters.cluster_centers_.copy()
        for _ in range(NUM_REFINEMENTS):  # limbs move, so the clusters' places adapt to the frame
            distances = cdist(centers, descriptor, "sqeuclidean")
            shares = softmax(-SHARPNESS * distances, axis=0) * np.exp(-OUTLIER_DECAY * distances)
            shares *= weight
            shares /= shares.sum(axis=1, keepdims=True)
            centers[:, -2:] = shares @ descriptor[:, -2:]
        landmarks.append(shares @ xy)
    return np.stack(landmarks)


@torch.no_grad()
def _describe_patches(backbone: Pretrained, frame: Array, mask: Array) -> tuple[Array, ...]:
    """Return features (P, C), places (P, 2), weights (P,) and pixels (P, 2) of a mask's patches."""
    left, top, right, bottom = Image.fromarray(mask).getbbox()
    side = round(CROP_SCALE * max(right - left, bottom - top))
    corner = np.array([left + right - side, top + bottom - side]) // 2
    box = (*corner.tolist(), *(corner + side).tolist())  # Pillow refuses NumPy's integers
    crop = np.array(Image.fromarray(frame).crop(box).resize((INPUT_SIZE, INPUT_SIZE)))
    coverage = Image.fromarray(mask).convert("L").crop(box).resize((GRID_SIZE, GRID_SIZE))
    is_inside = np.asarray(coverage) > 255 / 2

    images = torch.from_numpy(crop).movedim(-1, 0)[None] / 255
    maps = F.interpolate(need(as_encoding(backbone(images)), "maps"), GRID_SIZE, mode="bicubic")
    features = maps[0].movedim(0, -1).numpy()[is_inside]
    weights = 1 / maximum_filter(distance_to(~is_inside), THICKNESS_WINDOW)[is_inside]
    places = (np.argwhere(is_inside)[:, ::-1] + 0.5) / GRID_SIZE
    pixels = corner + side * places - 0.5
    return features, places - np.average(places, axis=0, weights=weights), weights, pixels
