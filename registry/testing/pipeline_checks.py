"""Checks of a pipeline: what its training, its scores and the commands will ask of it."""

from dataclasses import fields
from typing import Any

import torch

from registry.composition.pipeline_checks import has_default_infer
from registry.composition.published import build_as_published
from registry.contract import Batch, CriticScores, Outputs, has_field
from registry.field_checks import UNDECLARED
from registry.signatures import find_method
from registry.testing.assertions import check_step, map_floats, require, tensors_equal


def _filled_fields(outputs: Outputs) -> set[str]:
    """Return the names of the fields that are set, such as ``landmarks`` and ``landmarks.prob``."""
    names = set()
    for field in fields(outputs):
        value = getattr(outputs, field.name)
        if value is None or field.name == "extra":
            continue
        names.add(field.name)
        if field.name in ("landmarks", "layers", "motion"):
            optional = [f.name for f in fields(value) if f.default is None]
            names |= {
                f"{field.name}.{subfield}" for subfield in optional if has_field(value, subfield)
            }
        if isinstance(value, CriticScores) and value.generator_features:
            names.add(f"{field.name}.features")
    return names


def check_pipeline(node: Any, pipeline: Any, batch: Batch) -> None:
    """Check the pipeline of a config node on an example batch."""
    name = node["type"]
    outputs, declared = pipeline(batch), set(pipeline.fills)
    # entries of extra need not be declared
    filled = _filled_fields(outputs) | {
        f for f in declared if "extra." in f and has_field(outputs, f)
    }
    require(
        filled == declared or pipeline.fills is UNDECLARED,
        f"{name}: 'fills' must name what forward fills; "
        f"missing from it: {sorted(filled - declared)}, "
        f"not filled: {sorted(declared - filled)}",
    )
    with check_step(name, "parameter_groups"):
        groups = pipeline.parameter_groups()
        grouped = [id(parameter) for group in groups.values() for parameter in group]
        for key, parameter in pipeline.named_parameters():
            expected, count = int(parameter.requires_grad), grouped.count(id(parameter))
            require(
                expected == count,
                f"{name}: '{key}' is in {count} parameter groups, not in {expected}",
            )
    if hasattr(pipeline, "predict"):
        with check_step(name, "predict"):
            outputs = pipeline.eval().predict(batch.driving)
            has_landmarks = isinstance(outputs, Outputs) and outputs.landmarks is not None
            require(has_landmarks, f"{name}: predict must return Outputs with landmarks")
            single = pipeline.predict(map_floats(batch.driving, lambda images: images[:1]))
            close = torch.allclose(outputs.landmarks.xy[:1], single.landmarks.xy, atol=1e-4)
            require(close, f"{name}: a prediction depends on the other images of the batch")
        with check_step(name, "as a loaded model"), torch.no_grad():
            _check_loaded(build_as_published(node, pipeline), batch)


def _check_loaded(pipeline: Any, batch: Batch) -> None:
    """Check the calls of a package and of the commands, which have only images to give."""
    images: Any = batch.driving
    if hasattr(pipeline, "forecast"):
        frames = images[:, None].expand(-1, max(pipeline.frames, 1), -1, -1, -1)
        shape = pipeline.forecast(frames, 2).shape
        require(shape[:3] == (len(images), 2, 3), f"forecast must give 2 frames, not {shape}")
    elif pipeline.infers:
        require(hasattr(pipeline, "infer"), "'infers' names fields, but it has no infer(batch)")
        plain = Batch(source=batch.source, driving=images, target=images)
        outputs = pipeline.infer(plain)
        lacking = [
            f for f in sorted(pipeline.infers) if not has_field(outputs, f.partition(".")[0])
        ]
        require(not lacking, f"infer does not fill {lacking}, which 'infers' names")
        if has_default_infer(pipeline):  # its forward may draw noise, which verify seeds
            is_repeatable = tensors_equal(pipeline.predict(images), pipeline.predict(images))
        else:
            is_repeatable = tensors_equal(outputs, pipeline.infer(plain))
        require(is_repeatable, "infer is random in evaluation mode, so no package can be verified")
    if (renderer := find_method(pipeline, "renderer")) and not getattr(pipeline, "driver", None):
        render = renderer(images[:1])(pipeline.predict(images).landmarks).render
        require(len(render) == len(images), "renderer must draw one source in any number of poses")
