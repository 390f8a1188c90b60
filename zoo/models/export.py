"""Exporting models to files that work without this library, and comparing them with the model."""

import copy
import json
import math
import os
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from importlib.util import find_spec
from io import BytesIO
from pathlib import Path
from typing import Any, Literal

import numpy as np
import torch
from torch import Tensor, nn

from registry.errors import did_you_mean, prefix_errors
from registry.framing import has_same_geometry, summarize
from registry.image_size import ImageSize, as_pair, as_size
from registry.io.atomic import atomic_write
from registry.io.folders import FileKind, check_output
from registry.runtime.modules import unwrap_model
from registry.runtime.onnx_runtime import import_onnxruntime
from registry.runtime.progress import write_line
from registry.signatures import call_optional
from zoo.errors import INCOMPATIBLE, IntegrityError, ZooError
from zoo.models.load import load
from zoo.models.model import Model
from zoo.models.privacy import without_local_finder
from zoo.package.writer import staging_folder

Format = Literal["onnx", "torch_export"]
Part = Literal["detector", "renderer"]
Batch = tuple[Tensor, ...]  # the inputs of a part, or its outputs

PART_METHODS = {"detector": "predict", "renderer": "reconstruct"}  # part -> its method
LANDMARK_FIELDS = ("xy", "cov", "affine", "score")  # what an exported detector may return
METADATA_KEY = "keypoint-zoo.json"  # the description inside the file
CHECK_BATCH_SIZES = (1, 3)
TRACE_BATCH_SIZE = 2  # not in CHECK_BATCH_SIZES, so that a hard-coded batch size is detected
# Landmarks: 1/2000 of the image's side, far below what the papers' metrics resolve. Images: 2.5 of
# 255 grey levels, which such a shift causes on a textured background. Correct exports differ at
# least 30 times less; wrong exports differ by as much as the values themselves.
TOLERANCE = {"detector": 1e-3, "renderer": 1e-2}


class ExportError(ZooError, ValueError):
    """The model or this installation cannot do what was requested."""

    exit_code = INCOMPATIBLE


@dataclass(frozen=True, slots=True)
class ExportResult:
    """An exported file."""

    path: Path
    differences: dict[str, float]  # output -> maximum absolute difference on any image compared
    inputs: tuple[str, ...]  # names, in order
    outputs: tuple[str, ...]
    takes_crops: bool = False  # whether each image must be a square crop around one subject


class Detector(nn.Module):
    """Images (B, 3, H, W) in [0, 1] -> fields of their landmarks: xy (B, K, 2), cov, affine ..."""

    inputs = ("images",)

    def __init__(self, pipeline: Any, outputs: Sequence[str]) -> None:
        super().__init__()
        self.pipeline = pipeline
        self.outputs = tuple(outputs)

    def forward(self, images: Tensor) -> Batch:
        landmarks = self.pipeline.predict(images).landmarks
        fields = {name: getattr(landmarks, name) for name in LANDMARK_FIELDS}
        return tuple({**landmarks.extra, **fields}[name] for name in self.outputs)


class Renderer(nn.Module):
    """The appearance of one image in the pose of another, all (B, 3, S, S) in [0, 1]."""

    inputs = ("source", "driving")
    outputs = ("render",)

    def __init__(self, pipeline: Any) -> None:
        super().__init__()
        self.pipeline = pipeline

    def forward(self, source: Tensor, driving: Tensor) -> Batch:
        return (self.pipeline.reconstruct(source, driving),)


def export(
    model: nn.Module | str | os.PathLike[str],
    out: str | Path,
    format: Format,
    *,
    part: Part = "detector",
    images: Tensor | None = None,
) -> ExportResult:
    """Write a model to one file, read the file back and compare it with the model.

    The file takes batches of any size, of images of the model's size, and computes on the
    CPU in float32 (``torch.export.passes.move_to_device_pass`` moves a .pt2). It describes its
    inputs and outputs in the metadata or extra file ``keypoint-zoo.json``, whose ``preprocess``
    says how to crop and pad a frame for it.

    The file holds only the network that finds the landmarks, without the model's detector of
    animals and its tracker. If it therefore takes crops, a line on stderr says so.

    Args:
        model: a :class:`zoo.Model`, a plain pipeline, or a reference. The model is not modified.
        out: the file, ``.onnx`` or ``.pt2``. An earlier export is replaced only if the new file
            passes the comparison.
        format: ``onnx`` or ``torch_export``.
        part: ``detector``: images -> xy, and cov, affine and score if the landmarks have them,
            and the pipeline's ``exported_extras``, such as a student's mask and presence;
            ``renderer``: source, driving -> render.
        images: (N, 3, H, W) in [0, 1] to compare on, besides random ones; None for generated
            puppets. They also set the size for a model without ``preprocess``.

    Raises:
        ExportError: the model has no such part, the format lacks its operations, the images have
            another size, or an optional dependency is missing.
        IntegrityError: the file does not compute what the model does.
    """
    out = Path(out)
    write, read = _get_backend(format, out)
    model = unwrap_model(model)
    if isinstance(model, (str, os.PathLike)):
        model = load(model)
    method = PART_METHODS.get(part)
    if method is None:
        raise ExportError(f"there is no part '{part}'.{did_you_mean(part, PART_METHODS)}")
    if not hasattr(model, method):
        raise ExportError(f"{type(model).__name__} has no {part}: it lacks a method {method}().")
    _check_exportable(model, part)
    size = _get_image_size(model, images)
    test_images = _generate_images(size) if images is None else images.detach().float().cpu()
    generator = torch.Generator().manual_seed(0)
    has_detector = getattr(model, "instance_detector", None) is not None  # also a plain pipeline
    takes_crops = has_detector or (isinstance(model, Model) and model.takes_crops)
    framing = (
        model.preprocess.to_record() if isinstance(model, Model) and model.preprocess else None
    )
    with torch.no_grad():
        net, facts = _wrap_for_export(model, part, test_images)
        description = {
            "part": part,
            "inputs": net.inputs,
            "outputs": net.outputs,
            "image_size": size,
            **({"preprocess": without_local_finder(framing)} if framing else {}),
            "range": [0, 1],
            "takes_crops": takes_crops,
            **facts,
            "keypoints": getattr(model, "keypoints", None),
        }
        batches = _make_test_batches(net.inputs, test_images, generator)
        expected = _run_and_prune(net, batches)
        shape = (TRACE_BATCH_SIZE, 3, *as_pair(size))
        # separate tensors: one used twice is traced as one input
        example = tuple(torch.rand(shape, generator=generator) for _ in net.inputs)
        # a temporary folder beside it: whatever an exporter leaves there is removed
        with staging_folder(out) as folder, atomic_write(out) as target:
            draft = folder / out.name
            try:
                write(net, example, draft, json.dumps(description))
            except Exception as error:  # exporters raise all kinds of errors
                raise ExportError(
                    f"{type(model).__name__}'s {part} cannot be exported as {format} by torch "
                    f"{torch.__version__}: {_first_line(error)}"
                ) from error
            differences = _max_differences(net.outputs, read(draft), batches, expected)
            worst = net.outputs[np.argmax(list(differences.values()))]  # NaN counts as the largest
            if not differences[worst] <= TOLERANCE[part]:
                raise IntegrityError(
                    f"{out.name} does not compute what the model does: {worst} differs by "
                    f"{differences[worst]:.2g}, more than {TOLERANCE[part]:g}. Nothing was written."
                )
            draft.replace(target)
    if takes_crops:
        reason = " The model's detector, which finds these crops, is not exported." * has_detector
        result = (
            "draws such a crop" if part == "renderer" else "gives points in [-1, 1] of the crop"
        )
        write_line(
            f"{out} takes square crops around one subject each, not whole frames, and "
            f"{result}.{reason}"
        )
    elif framing and not has_same_geometry(framing, {}):
        write_line(f"{out} takes frames as the model has learned them: {summarize(framing)}.")
    return ExportResult(out, differences, net.inputs, net.outputs, takes_crops)


def _check_exportable(model: nn.Module, part: str) -> None:
    """Raise ExportError if a pipeline's ``exported_parts`` lack this one."""
    parts = getattr(model, "exported_parts", PART_METHODS)
    if part == "renderer" and "renderer" not in parts and "detector" in parts:
        raise ExportError(
            f"{type(model).__name__} searches a picture for its subject before it draws, which "
            "an exported graph cannot hold. Draw from Python, or export only the detector."
        )
    if part not in parts:
        raise ExportError(
            f"{type(model).__name__} searches each image step by step, which an exported graph "
            "cannot hold. Use it from Python."
        )


def _wrap_for_export(
    model: nn.Module, part: str, test_images: Tensor
) -> tuple[Detector | Renderer, dict[str, Any]]:
    """Return a tensor-to-tensor copy of the model, and the metadata from ``prepare_export``."""
    pipeline: Any = copy.deepcopy(model).float().cpu().requires_grad_(False)
    # Only the pipeline's own predict can be traced: Model.predict checks the values of its input.
    if isinstance(pipeline, Model):
        pipeline.__class__ = pipeline.pipeline_class  # type: ignore[assignment]
    vars(pipeline).pop("predict", None)  # a wrapper set on the instance
    pipeline.to(memory_format=torch.contiguous_format)  # the only one torch.export.save supports
    facts = call_optional(pipeline, "prepare_export") or {}
    if part == "renderer":
        return Renderer(pipeline).eval(), facts
    landmarks = pipeline.eval().predict(test_images[:1]).landmarks
    if not landmarks.xy.shape[1]:
        raise ExportError(f"{type(model).__name__} has no {part}: it finds no landmarks.")
    fields = [name for name in LANDMARK_FIELDS if getattr(landmarks, name) is not None]
    fields += getattr(pipeline, "exported_extras", ())
    return Detector(pipeline, fields).eval(), facts


def _get_image_size(model: nn.Module, images: Tensor | None) -> ImageSize:
    """Return the model's image size; ``images``, if any, must have it."""
    size = getattr(getattr(model, "preprocess", None), "image_size", None)
    if images is not None:
        shape = tuple(images.shape)
        size = size or ((shape[2], shape[3]) if images.ndim == 4 else shape[-1])
        height, width = as_pair(size)
        if not shape[0] or shape[1:] != (3, height, width) or not images.is_floating_point():
            raise ExportError(
                f"images must be (N, 3, {height}, {width}) in [0, 1], not {shape} {images.dtype}. "
                "Pass them through model.preprocess."
            )
    if size is None:
        raise ExportError("the model does not state the size of its images. Give images=.")
    return as_size(size)


def _generate_images(size: ImageSize) -> Tensor:
    from components.datasets.puppets import Puppets

    count = max(CHECK_BATCH_SIZES)
    dataset = Puppets(split="test", clips=count, frames_per_clip=2, image_size=size)
    images = np.stack([dataset.image(2 * i) for i in range(count)])
    return torch.from_numpy(images).permute(0, 3, 1, 2).float() / 255


def _make_test_batches(
    names: Sequence[str], test_images: Tensor, generator: torch.Generator
) -> list[Batch]:
    """Return inputs of each batch size: noise, and the images, each driven by the next one."""
    batches: list[Batch] = []
    for batch_size in CHECK_BATCH_SIZES:
        shape = (len(names), batch_size, *test_images.shape[1:])
        batches.append(tuple(torch.rand(shape, generator=generator)))
        for start in range(0, len(test_images), batch_size):
            indices = range(start, start + batch_size)
            shifted = ([(k + i) % len(test_images) for k in indices] for i in range(len(names)))
            batches.append(tuple(test_images[order] for order in shifted))
    return batches


def _run_and_prune(net: Detector | Renderer, batches: Sequence[Batch]) -> list[Batch]:
    """Return the outputs, and remove every part of ``net`` that was not called for them."""
    called: set[nn.Module] = set()
    hooks = [m.register_forward_hook(lambda m, *_: called.add(m)) for m in net.modules()]
    outputs = [net(*batch) for batch in batches]
    for handle in hooks:
        handle.remove()

    def prune(module: nn.Module) -> None:
        for name, child in module.named_children():
            if not called.intersection(child.modules()):
                setattr(module, name, None)
            elif child not in called:  # a pipeline whose method was called
                prune(child)

    prune(net.pipeline)
    return outputs


def _max_differences(
    names: Sequence[str],
    exported: Callable[..., Sequence[Tensor]],
    batches: Sequence[Batch],
    expected: Sequence[Batch],
) -> dict[str, float]:
    """Return the maximum difference of each output; infinite if the shapes differ."""
    differences = dict.fromkeys(names, 0.0)
    for batch, outputs in zip(batches, expected, strict=True):
        # runtimes raise all kinds, mostly for a hard-coded batch size
        problem = f"the exported file fails on a batch of {len(batch[0])}"
        with prefix_errors(problem, Exception, raises=IntegrityError, describe=_first_line):
            actual = list(exported(*batch))
        for name, found, wanted in zip(names, actual, outputs, strict=True):
            difference = (found - wanted).abs().max() if found.shape == wanted.shape else math.inf
            differences[name] = float(np.maximum(differences[name], float(difference)))
    return differences


def _first_line(error: Exception) -> str:
    """Return the first line of an error, without colours; its cause has the rest."""
    first = str(error).strip().partition("\n")[0]
    return f"{type(error).__name__}: " + re.sub(r"\x1b\[\d*m", "", first)


def _get_backend(format: str, out: Path) -> tuple[Callable[..., None], Callable[..., Any]]:
    """Check ``out`` and the dependencies, and return the format's write and read functions."""
    backends: dict[str, Any] = {
        "onnx": (".onnx", _write_onnx, _read_onnx),
        "torch_export": (".pt2", _write_torch_export, lambda f: torch.export.load(f).module()),
    }
    if format not in backends:
        raise ValueError(f"there is no format '{format}'.{did_you_mean(format, backends)}")
    suffix, write, read = backends[format]
    check_output(out, FileKind("export", (suffix,), re.escape(METADATA_KEY.encode())))
    missing = [m for m in ("onnx", "onnxscript", "onnxruntime") if find_spec(m) is None]
    if format == "onnx" and missing:
        raise ExportError(
            f"the format onnx needs {', '.join(missing)}. Run pip install {' '.join(missing)}."
        )
    return write, read


def _export_program(
    net: Detector | Renderer, example: Batch
) -> tuple[torch.export.ExportedProgram, Any]:
    """Return the network as one graph, and the dynamic axes of its inputs."""
    batch = torch.export.Dim("batch")
    dynamic_shapes = tuple({0: batch} for _ in example)
    program = torch.export.export(net, example, dynamic_shapes=dynamic_shapes, strict=False)
    for module in program.graph_module.modules():
        for node in module.graph.nodes if isinstance(module, torch.fx.GraphModule) else ():
            node.meta.pop("stack_trace", None)  # it holds the paths and lines of the source files
    return program, dynamic_shapes


def _write_torch_export(
    net: Detector | Renderer, example: Batch, file: Path, description: str
) -> None:
    buffer = BytesIO()  # not the file: torch ends the process if the disk is full
    torch.export.save(
        _export_program(net, example)[0], buffer, extra_files={METADATA_KEY: description}
    )
    file.write_bytes(buffer.getvalue())


def _write_onnx(net: Detector | Renderer, example: Batch, file: Path, description: str) -> None:
    import_onnxruntime()  # before the exporter's libraries import it
    program, dynamic_shapes = _export_program(net, example)
    onnx_program = torch.onnx.export(
        program,
        dynamo=True,
        verbose=False,
        input_names=net.inputs,
        output_names=net.outputs,
        dynamic_shapes=dynamic_shapes,  # for the name of the axis
    )
    assert onnx_program is not None
    for node in onnx_program.model.graph.all_nodes():  # the exporter has traced it again
        node.metadata_props.clear()
    onnx_program.model.metadata_props[METADATA_KEY] = description
    onnx_program.save(file, external_data=False)


def _read_onnx(file: Path) -> Any:
    onnxruntime = import_onnxruntime()
    session = onnxruntime.InferenceSession(os.fspath(file), providers=["CPUExecutionProvider"])
    names = [node.name for node in session.get_inputs()]

    def run(*batch: Tensor) -> list[Tensor]:
        arrays = dict(zip(names, (images.numpy() for images in batch), strict=True))
        return [torch.from_numpy(array) for array in session.run(None, arrays)]

    return run
