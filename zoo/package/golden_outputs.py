"""Golden outputs: a stored input and the output of every stage of a model, to verify it later."""

import math
from collections.abc import Callable, Mapping
from typing import Any

import numpy as np
import torch
from torch import Tensor

from registry.composition.published import infer_as_published
from registry.contract import Batch, iter_fields
from registry.image_size import ImageSize, as_pair
from registry.runtime.modules import eval_mode
from zoo.package.safetensors_io import read_header, read_tensors

TOLERANCE = 1e-3  # other CPUs and thread counts round differently
MIN_FLOPS = 100  # with fewer, the model has passed over the blank image on which they are counted
MAX_SAMPLES = 1024  # evenly spaced values stored per stage


def compute_golden(
    model: Any, preprocess: Mapping[str, Any], prepare: Callable[[Any], Any] | None = None
) -> tuple[dict[str, Tensor], Any, int | None]:
    """Return the golden tensors, the landmarks, and the FLOPs of one prediction.

    The input is two frames of a generated puppet, plus a non-square image that exercises
    the preprocessing. Each stage's output is subsampled.

    Args:
        model: the pipeline.
        preprocess: the section of that name in config.json.
        prepare: the ``Preprocess`` that this section describes; None leaves that stage out.
    """
    image_size = preprocess["image_size"]
    inputs = _make_inputs(model, image_size or 64)
    outputs = {f"output.{k}": v for k, v in _run_stages(model, inputs).items()}
    if hasattr(model, "predict"):
        landmarks, flops = _probe_with_flops(model, image_size)
    else:
        landmarks, flops = probe_landmarks(model, image_size), None
    golden = {**{f"input.{k}": v for k, v in inputs.items()}, **outputs}
    if prepare is not None and preprocess.get("crop") is None and "poses" not in inputs:
        photo = next(iter(inputs.values())).flatten(0, -4)[0, :, :21, :29].permute(1, 2, 0)
        golden["photo"] = photo.contiguous()
        golden["output.preprocess"] = _subsample(prepare(golden["photo"].numpy()).images)
    return golden, landmarks, flops


def _probe_with_flops(model: Any, image_size: ImageSize | None) -> tuple[Any, int | None]:
    """Return the landmarks of a grey image, and their FLOPs unless these are next to none."""
    from torch.utils.flop_counter import FlopCounterMode

    # The counter fails if a module takes or returns a view of a trainable parameter, such as an
    # expanded token: without gradients, that view asks for one but has no gradient function.
    trainable = [parameter for parameter in model.parameters() if parameter.requires_grad]
    for parameter in trainable:
        parameter.requires_grad_(False)
    try:
        with FlopCounterMode(display=False) as counter:
            landmarks = probe_landmarks(model, image_size)
    finally:
        for parameter in trainable:
            parameter.requires_grad_(True)
    flops = int(counter.get_total_flops())
    return landmarks, flops if flops >= MIN_FLOPS else None


def _subsample(value: Tensor) -> Tensor:
    """Return at most ``MAX_SAMPLES`` evenly spaced values of a tensor, on the CPU."""
    flat = value.detach().float().cpu().flatten()
    return flat[:: math.ceil(len(flat) / MAX_SAMPLES)].clone()


def _make_poses(model: Any) -> Tensor:
    """Return poses (1, K, 2) in [-0.8, 0.8], for a model whose input is poses, not images."""
    num_points = len(model.rasterizer.edges())
    angles = 2.4 * np.arange(2 * num_points, dtype=np.float32).reshape(1, num_points, 2)
    return torch.from_numpy(0.8 * np.sin(angles))


def _make_inputs(model: Any, size: ImageSize) -> dict[str, Tensor]:
    if not hasattr(model, "predict"):
        return {"poses": _make_poses(model)}
    from components.datasets.puppets import Puppets

    length = max(model.frames, 2)
    puppets = Puppets(split="test", seed=5, clips=1, frames_per_clip=16 * length, image_size=size)
    frames = [puppets.image(16 * t) for t in range(length)]
    images = torch.from_numpy(np.stack(frames)).permute(0, 3, 1, 2).contiguous()
    if hasattr(model, "forecast"):
        return {"frames": images[None, : model.frames]}
    return {"source": images[:1], "driving": images[1:2]}


def _run_stages(model: Any, inputs: Mapping[str, Tensor]) -> dict[str, Tensor]:
    """Run the model on stored inputs; return each output tensor, subsampled, by dotted name."""
    device = next(model.parameters()).device
    scaled = {
        key: value.to(device).float() / (255 if value.dtype == torch.uint8 else 1)
        for key, value in inputs.items()
    }
    with torch.no_grad():
        if "poses" in scaled:
            outputs = {"": model(Batch(poses=scaled["poses"]))}
        elif "frames" in scaled:
            outputs = {"": model.predict(scaled["frames"][:, 0])}
            if _is_verified(model, "forecast"):
                outputs["forecast"] = model.forecast(scaled["frames"], 2)
        elif not hasattr(model, "infer"):
            outputs = {"": model.predict(scaled["driving"])}
        else:
            batch = Batch(
                source=scaled["source"], driving=scaled["driving"], target=scaled["driving"]
            )
            outputs = {"": infer_as_published(model, batch)}
    stages = (stage for name, value in outputs.items() for stage in iter_fields(name, value))
    # skips the empty landmarks of a model that has none
    tensors = ((key, x) for key, x in stages if isinstance(x, Tensor) and x.numel())
    return {key: _subsample(x) for key, x in tensors if _is_verified(model, key)}


def _is_verified(model: Any, stage: str) -> bool:
    """Return whether a stage must stay as it is; a pipeline may name ``unverified_stages``."""
    return stage.partition(".")[0] not in getattr(model, "unverified_stages", ())


def compare_golden(model: Any, golden: Mapping[str, Tensor]) -> dict[str, float]:
    """Return the maximum absolute difference from the golden output, per stage.

    Preprocessing is a stage of models that have ``preprocess``.
    """
    inputs = {k.removeprefix("input."): v for k, v in golden.items() if k.startswith("input.")}
    actual = _run_stages(model, inputs)
    differences = {}
    preprocess = getattr(model, "preprocess", None)
    if "photo" in golden and preprocess is not None:
        actual["preprocess"] = _subsample(preprocess(golden["photo"].numpy()).images)
    for key, expected in golden.items():
        stage = key.removeprefix("output.")
        is_stage = stage != key and _is_verified(model, stage)
        if is_stage and (stage != "preprocess" or preprocess is not None):
            comparable = stage in actual and actual[stage].shape == expected.shape
            differences[stage] = (
                (actual[stage] - expected).abs().max().item() if comparable else math.inf
            )
    return differences


def read_golden(data: bytes) -> tuple[dict[str, Tensor], float]:
    """Return the tensors of ``golden.safetensors`` and its tolerance, at most 0.1."""
    _, metadata = read_header(data, "golden.safetensors")
    tolerance = min(float(metadata.get("tolerance", TOLERANCE)), 0.1)
    return read_tensors(data), tolerance


def probe_landmarks(model: Any, image_size: ImageSize | None) -> Any:
    """Return the landmarks of a grey image, or of fixed poses if the model takes poses."""
    device = next(model.parameters()).device
    with eval_mode(model), torch.no_grad():
        if not hasattr(model, "predict"):
            return model(Batch(poses=_make_poses(model).to(device))).prior_landmarks
        size = as_pair(image_size or 64)
        return model.predict(torch.full((1, 3, *size), 0.5, device=device)).landmarks
