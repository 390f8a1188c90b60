"""Name the landmarks of a trained model by ridge regression onto a few labelled frames.

Legend: F labelled frames, K landmarks, J keypoints.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import numpy as np
import torch
from numpy.typing import NDArray

from components.data.store.reader import FrameStore
from components.ops.stats.ridge import cross_validation_groups, fit_by_visibility, ridge_on_points
from registry.build import build_model
from registry.data import out_of_distribution
from registry.errors import ConfigError
from registry.io import checkpoint
from registry.io.atomic import atomic_write
from zoo.fewshot.annotate import locate_frames
from zoo.models.load import best_device, get_architecture, load, open_run

Array = NDArray[Any]


class LinearProbe:
    """The landmarks that a model finds in labelled frames, beside the labels.

    Args:
        ref: the model, as for ``zoo.load``.
        labelled: a ``datasets/frames`` of a config, with ``root`` and ``annotations``.

    Attributes:
        landmarks, keypoints: (F, K, 2), (F, J, 2) in [-1, 1]; NaN where there is no label.
        frames: their names (F,), in the order of time.

    Raises:
        ConfigError: the model does not find landmarks in single images.
    """

    def __init__(self, ref: str | Path, labelled: Mapping[str, Any]) -> None:
        self.ref, self.model = ref, load(ref, device=best_device())
        size = self.model.preprocess and self.model.preprocess.image_size
        if not size or not hasattr(self.model, "predict") or hasattr(self.model, "image_pipeline"):
            raise ConfigError(
                f"'{ref}' has no landmarks of its own in images. Give a model such as "
                "factorized_video, or leave out --model."
            )
        self.labelled = {**labelled, "image_size": size}
        data = FrameStore(labelled["root"], size, annotations=labelled["annotations"])
        self.names, where = data.keypoint_names, locate_frames(data, data.labelled)
        self.frames = np.array([f"{data.name(c)}/{data.frame_name(c, t)}" for c, t in where])
        self.keypoints = np.stack([data.points(*at)[0] for at in where]).astype(np.float64)
        images = torch.from_numpy(np.stack([data.image(*at) for at in where])).permute(0, 3, 1, 2)
        batches = (batch.to(best_device()) / 255 for batch in torch.split(images, 16))
        found = [self.model.predict(batch).landmarks.xy.cpu() for batch in batches]
        self.landmarks = torch.cat(found).double().numpy()

    def predict(self, landmarks: Array, known: Array | slice = slice(None)) -> Array:
        """Return keypoints (N, J, 2) for landmarks (N, K, 2), fitted on the ``known`` frames."""
        x, frames = self.landmarks[known], self.frames[known]

        def fitted(rows: Array, y: Array) -> Array:
            return ridge_on_points(
                x[rows], y, landmarks, cross_validation_groups(frames[rows].tolist())
            )

        return fit_by_visibility(self.keypoints[known], len(landmarks), fitted)

    def left_out(self, part: Array) -> Array:
        """Return the keypoints (F, J, 2) of each part, numbered in (F,), fitted on the others."""
        found = np.empty_like(self.keypoints)
        for number in np.unique(part):
            own = part == number
            found[own] = self.predict(self.landmarks[own], ~own)
        return found

    def save(self, folder: Path) -> None:
        """Write the model, followed by the regression on all frames, as a finished run."""
        cfg, count = self._config(), self.landmarks.shape[1]
        # an affine function is known by its values at zero and at the unit vectors
        probes = np.eye(2 * count + 1, 2 * count, -1).reshape(-1, count, 2)
        values = torch.from_numpy(self.predict(probes)).flatten(1)
        named: Any = build_model(cfg, to_fill=True)
        named.image_pipeline.load_state_dict(self.model.state_dict())
        named.linear.load_state_dict({"weight": (values[1:] - values[0]).T, "bias": values[0]})
        weights = {f"pipeline.{key}": value for key, value in named.state_dict().items()}
        text = json.dumps(cfg, indent=2)
        folder.mkdir(parents=True, exist_ok=True)
        checkpoint.save({"iteration": 1, "config": text, "model": weights}, folder / "last.pth")
        out_of_distribution.save_ood_detector(
            out_of_distribution.fit_ood_detector(named, cfg), folder
        )
        with atomic_write(folder / "config.json") as temporary:
            temporary.write_text(text + "\n", encoding="utf-8")

    def _config(self) -> dict[str, Any]:
        package = self.model.package
        trained = {} if package else open_run(str(self.ref).removeprefix("dir:")).config
        inner = package.config["architecture"] if package else get_architecture(trained)
        return {
            "plugins": trained.get("plugins", []),
            "keypoint_names": self.names,
            "model": {
                "type": "pipelines/regression",
                "image_pipeline": {"type": inner["type"], **inner["args"]},
                "num_landmarks": self.landmarks.shape[1],
                "num_keypoints": len(self.names),
            },
            "data": {"train": self.labelled, "annotated": True},
            "train": {"iterations": 1, "batch_size": len(self.frames), "lr": 1.0},  # one solve
            "evaluate": {"metrics": {"error": {"type": "metrics/keypoint_error"}}},
        }
