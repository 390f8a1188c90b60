"""A model of named points as the judge of pictures, for ``metrics/keypoint_distance``."""

import hashlib
import os
import warnings
from collections import OrderedDict
from functools import cached_property
from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import Tensor

from components.data.lru import lru_get
from components.data.media.frame import Frame
from components.visualization.images import to_uint8
from registry.contract import Landmarks
from registry.errors import ConfigError
from registry.findings import KeypointZooWarning
from registry.runtime.precision import choose_precision
from registry.runtime.progress import log_to
from registry.type_aliases import Array
from zoo.models.load import best_device, load
from zoo.tracking.inference.chain.loop import Chain
from zoo.tracking.inference.chain.outside import clear_beyond
from zoo.tracking.inference.predict import predict
from zoo.tracking.inference.predictor import Predictor
from zoo.tracking.inference.search import choose_pose_search

MIN_CONFIDENCE = 0.3  # of a point that counts as found
KEPT_IMAGES = 4096  # a true frame is compared with the result and with each baseline


class Judge:
    """Finds the points of one subject in each picture, with the locator of ``zoo.predict``.

    A model of people looks first where it has last seen the person, since it gets the frames of
    a clip in turn with their renders.

    Args:
        ref: as for ``zoo.load``. It is loaded when the first picture is judged.

    Shapes:
        (B, 3, H, W) in [0, 1] -> Landmarks whose score is 1 for a point that is found, and else 0
    """

    def __init__(self, ref: str) -> None:
        self._ref = ref
        self._points: OrderedDict[int, Array] = OrderedDict()

    def __call__(self, images: Tensor) -> Landmarks:
        pixels = np.stack([self._find(to_uint8(image)) for image in images])
        xy = (2 * torch.from_numpy(pixels).to(images) + 1) / images.new_tensor(images.shape[:-3:-1])
        return Landmarks(xy=xy.nan_to_num() - 1, score=xy.isfinite().all(dim=-1).to(xy))

    def __deepcopy__(self, memo: dict[int, Any]) -> Judge:
        """Return itself: a metric is copied for each baseline, and all judge the same frames."""
        return self

    @cached_property
    def _model(self) -> Any:
        model = load(self._ref, device=best_device())
        if model.keypoints["semantics"] != "annotated":
            raise ConfigError(
                f"{self._ref} cannot judge, since its landmarks have no names. Give a model such "
                "as named-person-v2, or keypointgan-faces for faces."
            )
        return model

    def _find(self, image: Array) -> Array:
        key = hashlib.sha256(f"{image.shape}".encode() + image.tobytes()).digest()
        return lru_get(
            self._points, int.from_bytes(key, "big"), lambda _: self._predict(image), KEPT_IMAGES
        )

    @cached_property
    def _search(self) -> Chain | None:
        """The model's search, if it has one, which is set up only once for all pictures."""
        model = self._model
        if choose_pose_search(model) is None or model.instance_detector is None:
            return None
        plan = choose_precision(model, next(model.parameters()).device)
        chain = Predictor(model, num_individuals=1).make_chain(plan=plan)
        return chain.start_online()

    def _predict(self, image: Array) -> Array:
        """Return the points (K, 2) in pixels, with NaN for those that are not found."""
        if self._search is not None:
            [found] = self._search.step([Frame(image)]).estimates
            poses, sizes = found.peaks[None, :, :, 0], np.array([image.shape[1::-1]])
            clear_beyond(poses, sizes)
            points = np.where(poses[0, ..., 2:] >= MIN_CONFIDENCE, poses[0, ..., :2], np.nan)
        else:
            count = None if self._model.instance_detector is None else 1
            # A picture that it cannot read is a result here, and no mistake to be warned of.
            with warnings.catch_warnings(), log_to(Path(os.devnull)):
                warnings.simplefilter("ignore", KeypointZooWarning)
                tracks = predict(
                    self._model, image, crop=False, min_score=MIN_CONFIDENCE, num_individuals=count
                )
            points = tracks.xy[0]
        nowhere = np.full((self._model.keypoints["count"], 2), np.nan, np.float32)
        return np.asarray(points[0]) if len(points) else nowhere
