"""Map a trained model's landmarks to named keypoints by ridge regression on a few labels.

Legend: F labelled frames, K landmarks, J keypoints.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import numpy as np
import torch

from components.data.store.reader import FrameStore
from components.ops.stats.ridge import cross_validation_groups, fit_by_visibility, ridge_on_points
from registry.build import build_model
from registry.data import out_of_distribution
from registry.errors import ConfigError
from registry.framing import FRAMING_KEY
from registry.io.run_record import RunRecord, read_framing
from registry.type_aliases import Array
from zoo.models.architecture import describe_as_part
from zoo.models.load import best_device, load
from zoo.models.model import Model
from zoo.training.assembly import write_run
from zoo.training.labels.label_table import locate_frames


def load_landmark_model(ref: str | Path) -> Model:
    """Load a model for a probe.

    Raises:
        ConfigError: it finds no landmarks of its own in images.
    """
    model = load(ref, device=best_device())
    size = model.preprocess and model.preprocess.image_size
    if not size or not hasattr(model, "predict") or hasattr(model, "image_pipeline"):
        raise ConfigError(
            f"'{ref}' has no landmarks of its own in images. Give a model such as "
            "discovery_frames, or leave out --model."
        )
    return model


class LinearProbe:
    """A ridge regression from a frozen model's landmarks to the labelled keypoints.

    Args:
        ref: the model, as for ``zoo.load``.
        labelled: the config of a ``datasets/frames``, with ``root`` and ``annotations``.

    Attributes:
        landmarks, keypoints: (F, K, 2), (F, J, 2) in [-1, 1]; NaN where there is no label.
        frame_names: (F,), in temporal order.

    Raises:
        ConfigError: the model does not find landmarks in single images.
    """

    def __init__(self, ref: str | Path, labelled: Mapping[str, Any]) -> None:
        self.ref, self.model = ref, load_landmark_model(ref)
        assert self.model.preprocess is not None
        size = self.model.preprocess.image_size
        self.dataset_cfg = {**labelled, "image_size": size}
        store = FrameStore(labelled["root"], size, annotations=labelled["annotations"])
        self.names = store.keypoint_names
        frames = locate_frames(store, store.labelled)
        self.frame_names = np.array(
            [f"{store.name(c)}/{store.frame_name(c, t)}" for c, t in frames]
        )
        self.keypoints = np.stack([store.points(*frame)[0] for frame in frames]).astype(np.float64)
        pixels = np.stack([store.image(*frame) for frame in frames])
        images = torch.from_numpy(pixels).permute(0, 3, 1, 2)
        batches = (batch.to(best_device()) / 255 for batch in torch.split(images, 16))
        outputs: list[Any] = [self.model.predict(batch).landmarks for batch in batches]
        landmarks = [output.xy.cpu() for output in outputs]
        self.landmarks = torch.cat(landmarks).double().numpy()

    def predict(self, landmarks: Array, train_rows: Array | slice = slice(None)) -> Array:
        """Return keypoints (N, J, 2) for landmarks (N, K, 2), fitted on ``train_rows``."""
        x, frame_names = self.landmarks[train_rows], self.frame_names[train_rows]

        def fit_rows(rows: Array, y: Array) -> Array:
            return ridge_on_points(
                x[rows], y, landmarks, cross_validation_groups(frame_names[rows].tolist())
            )

        return fit_by_visibility(self.keypoints[train_rows], len(landmarks), fit_rows)

    def cross_predict(self, folds: Array) -> Array:
        """Predict the keypoints (F, J, 2) of each fold from the others; ``folds`` is (F,)."""
        predicted = np.empty_like(self.keypoints)
        for fold in np.unique(folds):
            held_out = folds == fold
            predicted[held_out] = self.predict(self.landmarks[held_out], ~held_out)
        return predicted

    def save(self, folder: Path) -> None:
        """Save the model and the regression, fitted on all frames, as a finished run."""
        cfg, num_landmarks = self._build_config(), self.landmarks.shape[1]
        # an affine function is determined by its values at zero and at the unit vectors
        basis = np.eye(2 * num_landmarks + 1, 2 * num_landmarks, -1).reshape(-1, num_landmarks, 2)
        values = torch.from_numpy(self.predict(basis)).flatten(1)
        pipeline: Any = build_model(cfg, to_fill=True)
        pipeline.image_pipeline.load_state_dict(self.model.state_dict())
        pipeline.linear.load_state_dict({"weight": (values[1:] - values[0]).T, "bias": values[0]})
        weights = {f"pipeline.{key}": value for key, value in pipeline.state_dict().items()}
        text = json.dumps(cfg, indent=2)
        folder.mkdir(parents=True, exist_ok=True)
        out_of_distribution.save_ood_detector(
            out_of_distribution.fit_ood_detector(pipeline, cfg), folder
        )
        state = {"iteration": 1, "config": text, "model": weights}
        write_run(state | {FRAMING_KEY: read_framing(cfg, {})}, folder, RunRecord())

    def _build_config(self) -> dict[str, Any]:
        node, outer = describe_as_part(self.ref, self.model.package, "image_pipeline")
        return {
            **outer,
            "keypoint_names": self.names,
            "model": {
                "type": "pipelines/regression",
                "image_pipeline": node,
                "num_landmarks": self.landmarks.shape[1],
                "num_keypoints": len(self.names),
            },
            "data": {"train": self.dataset_cfg, "annotated": True},
            "train": {"iterations": 1, "batch_size": len(self.frame_names), "lr": 1.0},  # one solve
            "evaluate": {"metrics": {"error": {"type": "metrics/keypoint_error"}}},
        }
