"""The data that components exchange: frozen dataclasses that check their tensors' shapes.

Dimensions, here and in every docstring: B batch, T time, K landmarks, J annotated keypoints, D
appearance channels, C feature channels, H W image size, h w map size.

Images are (B, 3, H, W) RGB in [0, 1]. Points are (x, y) in [-1, 1]; the centre of pixel i of a side
with S pixels is at (2 i + 1) / S - 1 (``align_corners=False``).

Each field is declared once, with its shape, description and producer as metadata. The classes'
docstrings and error messages are generated from these. ``extra`` holds plugins' tensors.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, fields, is_dataclass
from typing import Any

import numpy as np
import torch
from torch import Tensor

FROM_DATASET = "the dataset (data.train, data.test)"
FROM_SECOND_VIEW = "transforms/second_view"
FROM_PRIOR = "a pipeline given data.prior"
FROM_FINDER = "a set of prepare video whose finder is not motion (data.train)"
FROM_FORECAST = "pipelines/forecast"
FROM_FEATURES = "pipelines/feature_reconstruction"
FROM_STOCHASTIC_PREDICTOR = "a stochastic predictor, such as predictors/learned_prior"


class MissingFieldError(AttributeError):
    """A component needs a field that no earlier component produced."""


def tensor(shape: str, about: str, by: str = "", *, required: bool = False) -> Any:
    """Declare a field of a contract class.

    Args:
        shape: letters for its dimensions; equal letters in one object mean equal sizes, and digits
            are sizes.
        about: description of the field.
        by: the component that produces it, for error messages.
        required: the field has no default.
    """
    metadata = {"shape": shape, "about": about, "by": by}
    return field(metadata=metadata) if required else field(default=None, metadata=metadata)


def described(about: str, by: str = "", *, required: bool = False) -> Any:
    """Declare a field that is no single tensor, and so has no shape; see :func:`tensor`."""
    return tensor("", about, by, required=required)


def extras(about: str) -> Any:
    """Declare the field ``extra``: a dict of tensors that plugins pass to each other."""
    return field(default_factory=dict, metadata={"about": about})


def summarize_fields(obj: Any) -> str:
    """Return one line per field: shape, dtype, range and device of tensors, never their values.

    Fields that are None are left out.

    Args:
        obj: a dataclass of tensors, arrays, and such dataclasses.

    Example:
        >>> Landmarks(xy=torch.tensor([[[0.0, 0.5], [-1.0, 0.25]]]))
        Landmarks
          xy: (1, 2, 2) float32, -1 to 0.5, cpu
    """
    lines = [type(obj).__name__]
    for spec in fields(obj):
        value = getattr(obj, spec.name)
        if value is not None and not (isinstance(value, (Mapping, tuple)) and not value):
            separator = "" if isinstance(value, Mapping) else " "
            lines.append(f"{spec.name}:{separator}{_format_value(value)}".replace("\n", "\n  "))
    return "\n  ".join(lines)


def _format_value(value: Any) -> str:
    if isinstance(value, (Tensor, np.ndarray)):
        return _format_array(value)
    if isinstance(value, Mapping):
        return "".join(f"\n  {key}: {_format_value(item)}" for key, item in value.items())
    if isinstance(value, (list, tuple)):
        text = ", ".join(map(_format_value, value[:3]))
        return f"{text}, ... {len(value)} in all" if len(value) > 3 else text
    has_short_repr = isinstance(value, str) or hasattr(value, "__dataclass_fields__")
    return repr(value) if has_short_repr else type(value).__name__


def _format_array(value: Any) -> str:
    """Return shape, dtype, range and device of a tensor or an array."""
    text = f"{tuple(value.shape)} {str(value.dtype).removeprefix('torch.')}"
    device = f", {value.device}" if isinstance(value, Tensor) else ""
    if device == ", meta" or 0 in value.shape:
        return text + device
    values = torch.as_tensor(value).detach()
    values = values.byte() if values.dtype == torch.bool else values
    finite = values[values.isfinite()]
    if len(finite):
        low, high = (bound.item() for bound in finite.aminmax())
        text += f", {low:.3g} to {high:.3g}"
    if num_nonfinite := values.numel() - len(finite):
        text += f", {num_nonfinite} not finite"
    return text + device


def _document_fields[T](cls: type[T]) -> type[T]:
    """Append the fields to the class's docstring, and give it a compact ``repr``."""
    cls.__repr__ = summarize_fields  # type: ignore[method-assign]
    lines = []
    for spec in fields(cls):  # type: ignore[arg-type]
        shape, description = spec.metadata.get("shape"), spec.metadata.get("about", "")
        prefix = f"({', '.join(shape.split())}) " if shape else ""
        lines.append(f"    {spec.name}: {prefix}{description}")
    cls.__doc__ = f"{cls.__doc__ or ''}\n\nAttributes:\n" + "\n".join(lines)
    return cls


class _Shaped:
    """Checks the ranks of a dataclass's tensors, and that equal letters have equal sizes."""

    __slots__ = ()

    def __post_init__(self: Any) -> None:
        sizes: dict[str, int] = {}
        for spec in fields(self):
            value, shape = getattr(self, spec.name), spec.metadata.get("shape")
            if value is None or not shape:
                continue
            dims = shape.split()
            requirement = f"{type(self).__name__}.{spec.name} must be ({', '.join(dims)})"
            if value.ndim != len(dims):
                raise ValueError(f"{requirement}, got {tuple(value.shape)}.")
            for letter, size in zip(dims, value.shape):
                expected = int(letter) if letter.isdigit() else sizes.setdefault(letter, size)
                if size != expected:
                    binding = "" if letter.isdigit() else f" with {letter} = {expected}"
                    raise ValueError(f"{requirement}{binding}, got {tuple(value.shape)}.")


def need(obj: Any, name: str, produced_by: str = "") -> Any:
    """Return the field ``name`` of ``obj``, which must not be None.

    Args:
        obj: one of the dataclasses below, or None if that is missing too.
        name: its field, dotted if nested, as in ``extra.label`` or ``landmarks.extra.parts``.
        produced_by: what fills that field, if the caller knows more than its metadata.

    Raises:
        MissingFieldError: the field is None.
    """
    field_name, _, key = name.partition(".")
    value = None if obj is None else getattr(obj, field_name)
    if key and is_dataclass(value):
        return need(value, key, produced_by)
    if key:
        value = (value or {}).get(key)
    if value is None:
        prefix = "" if obj is None else f"{type(obj).__name__}."
        known = "" if obj is None else get_producer(type(obj), field_name)
        source = produced_by or known or "a part of the pipeline"
        raise MissingFieldError(
            f"{prefix}{name} is missing; it is produced by {source}. "
            "Add that component to the config, or remove what needs it."
        )
    return value


def has_field(obj: Any, name: str) -> bool:
    """Return whether :func:`need` would find a field, and it is no empty tuple."""
    try:
        value = need(obj, name)
    except AttributeError:
        return False
    return not isinstance(value, tuple) or len(value) > 0


def get_producer(cls: Any, name: str) -> str:
    """Return which component produces a field of a contract class; '' if unknown."""
    producers = {spec.name: spec.metadata.get("by", "") for spec in fields(cls)}
    return str(producers.get(name, ""))


@_document_fields
@dataclass(frozen=True, slots=True, kw_only=True)
class Batch(_Shaped):
    """One batch of data."""

    source: Tensor | None = tensor("B 3 H W", "image that provides the appearance.", FROM_DATASET)
    driving: Tensor | None = tensor("B 3 H W", "image that provides the pose.", FROM_DATASET)
    target: Tensor | None = tensor(
        "B 3 H W",
        "image to reconstruct; same as ``driving`` unless that was perturbed.",
        FROM_DATASET,
    )
    warped: Tensor | None = tensor(
        "B 3 H W", "another view of ``driving``: the image under a known warp.", FROM_SECOND_VIEW
    )
    warp: Any = described(
        "that warp: maps points (B, P, 2) of ``warped`` to their positions in "
        "``driving``; see ``components.ops.tps.Spline`` for its other methods.",
        FROM_SECOND_VIEW,
    )
    weight: Tensor | None = tensor(
        "B 1 H W",
        "weight of each pixel of ``target`` in the reconstruction; None: all 1.",
        FROM_DATASET,
    )
    scene: Tensor | None = tensor(
        "B 3 H W",
        "the static background of ``target``, as far as its clip reveals it.",
        "a dataset of clips with scene=True (data.train)",
    )
    source_scene: Tensor | None = tensor(
        "B 3 H W", "the same for ``source``.", "a dataset of clips with scene=True (data.train)"
    )
    frames: Tensor | None = tensor(
        "B T 3 H W", "a clip instead of single images.", "a dataset of clips (data.train)"
    )
    states: Tensor | None = tensor(
        "B T K S",
        "landmarks of a clip, S values each: 5 for mean and Cholesky factor (l11, l21, l22) of "
        "the covariance; or 6 for these and the score, or for mean and affine map (or covariance) "
        "row by row; or 3 for the mean and a confidence.",
        FROM_FORECAST,
    )
    poses: Tensor | None = tensor(
        "B K 2", "unpaired sample of the pose prior.", "the pose prior (data.prior)"
    )
    keypoints: Tensor | None = tensor(
        "B J 2",
        "annotation of ``driving``, NaN if missing; in training, only with data.annotated.",
        "a dataset with annotations",
    )
    visible: Tensor | None = tensor(
        "B J", "1 where ``keypoints`` is annotated and visible.", "a dataset with annotations"
    )
    mask: Tensor | None = tensor(
        "B 1 H W",
        "1 = foreground of ``driving``; in training, also what moves in it.",
        "a dataset with foreground masks (data.test), or transforms/flow_mask",
    )
    flow: Tensor | None = tensor(
        "B 2 h w",
        "displacement from each pixel of ``driving`` to the same point in ``source``, (x, y) in "
        "normalized coordinates.",
        "datasets/flow_pairs (data.train)",
    )
    size: Tensor | None = tensor(
        "B 2",
        "width and height of the crop that ``driving`` shows, in original pixels.",
        FROM_DATASET,
    )
    name: tuple[str, ...] | None = described("B names ``<clip>/<frame>``.", FROM_DATASET)
    extra: Mapping[str, Tensor] = extras("anything else that a dataset or a transform passes on.")
    both_ways: tuple[Tensor, Tensor] | None = described(
        "``source`` and ``driving`` as they were when the second half of the batch "
        "became the first with the two exchanged.",
        "transforms/both_ways",
    )
    finder_mask: Tensor | None = tensor(
        "B 1 H W",
        "1 = the subject in ``target``, as a finder drew it; negative in an item that has no mask. "
        "Unlike ``mask``, it is no label, so training keeps it.",
        FROM_FINDER,
    )
    source_finder_mask: Tensor | None = tensor("B 1 H W", "the same for ``source``.", FROM_FINDER)


@_document_fields
@dataclass(frozen=True, slots=True, kw_only=True)
class Landmarks(_Shaped):
    """Discovered or predicted points."""

    xy: Tensor = tensor("B K 2", "positions.", required=True)
    cov: Tensor | None = tensor(
        "B K 2 2", "covariances, (x, y) order.", "bottlenecks/gaussian or bottlenecks/monkeynet"
    )
    affine: Tensor | None = tensor(
        "B K 2 2", "local affine maps.", "a bottleneck with local maps, such as bottlenecks/affine"
    )
    score: Tensor | None = tensor(
        "B K",
        "confidence in (0, 1]; its producer documents what it measures.",
        "a bottleneck with scores, or a pipeline that predicts",
    )
    prob: Tensor | None = tensor(
        "B K h w",
        "the heatmaps that they were extracted from, each summing to 1.",
        "a bottleneck that reads probability maps",
    )
    descriptors: Tensor | None = tensor(
        "B C h w", "dense descriptors of the image.", "bottlenecks/references"
    )
    references: Tensor | None = tensor(
        "B K C", "one reference descriptor per landmark.", "bottlenecks/references"
    )
    extra: Mapping[str, Tensor] = extras("anything else that a bottleneck passes on, batch first.")


@_document_fields
@dataclass(frozen=True, slots=True, kw_only=True)
class Encoding(_Shaped):
    """The output of an encoder; the encoder's ``fills`` names the fields that are set."""

    maps: Tensor | None = tensor(
        "B C h w", "logits of landmarks, a pose image, or an appearance.", "an encoder of maps"
    )
    features: Tensor | None = tensor(
        "B D i j",
        "features for the appearance encoder.",
        "encoders/unet, encoders/residual_hourglass or encoders/timm_features",
    )
    foreground: Tensor | None = tensor(
        "B 1 i j", "probability that a feature shows the object.", "encoders/feature_head"
    )
    codes: Tensor | None = tensor("B K D", "one appearance vector per part.", "an encoder of parts")
    earlier: tuple[Tensor, ...] | None = described(
        "the maps of earlier stages, for intermediate supervision."
    )
    levels: tuple[Tensor, ...] | None = described(
        "intermediate feature maps, largest first, for skip connections.", "encoders/embedding"
    )
    extra: Mapping[str, Tensor] = extras(
        "anything else, batch first; it joins that of the landmarks or the appearance."
    )


@_document_fields
@dataclass(frozen=True, slots=True, kw_only=True)
class Pose(_Shaped):
    """The pose of one image: its encoding, its landmarks and their rasterization."""

    encoding: Encoding = described("from the encoder.", required=True)
    landmarks: Landmarks = described("from the bottleneck.", required=True)
    drawn: Tensor = tensor("B C H W", "from the rasterizer.", required=True)


@_document_fields
@dataclass(frozen=True, slots=True, kw_only=True)
class Appearance(_Shaped):
    """The encoded appearance of the source image."""

    codes: Tensor | None = tensor("B K D", "one vector per part.", "an encoder of parts")
    image: Tensor | None = tensor("B D h w", "one feature map.", "an encoder of maps")
    levels: tuple[Tensor, ...] | None = described(
        "skip features, largest first.", "encoders/embedding"
    )
    drawn: Tensor | None = tensor(
        "B C H W", "the source's rasterized pose.", "an appearance encoder that needs the pose"
    )
    extra: Mapping[str, Tensor] = extras("anything else that its encoder passes on, batch first.")


@_document_fields
@dataclass(frozen=True, slots=True, kw_only=True)
class Layers(_Shaped):
    """The layers of a composited image."""

    foreground: Tensor = tensor("B 3 H W", "the decoder's output.", required=True)
    background: Tensor = tensor("B 3 H W", "the image behind the foreground.", required=True)
    mask: Tensor | None = tensor("B 1 H W", "1 = foreground.", "compositors/mask_blend")
    extra: Mapping[str, Tensor] = extras("anything else that a compositor passes on.")


@_document_fields
@dataclass(frozen=True, slots=True, kw_only=True)
class Motion(_Shaped):
    """The dense motion that warps the source image into the driving image."""

    grid: Tensor = tensor(
        "B h w 2", "sampling grid: the source position of each driving pixel.", required=True
    )
    weights: Tensor | None = tensor(
        "B M h w",
        "weight of each landmark's motion, M = K + 1, background first; they sum to 1.",
        "motions/dense_motion",
    )
    visibility: Tensor | None = tensor(
        "B 1 h w",
        "1 where the source shows the pixel, 0 where it must be inpainted.",
        "motions/dense_motion with occlusion=True",
    )
    visibilities: tuple[Tensor, ...] | None = described(
        "``visibility`` at several sizes, smallest first, each predicted separately.",
        "motions/thin_plate",
    )
    drawn: Tensor | None = tensor(
        "B K h w",
        "maps of the driving landmarks minus those of the source's; in layers, the former alone.",
        "motions/monkeynet or motions/dense_motion",
    )
    grids: Tensor | None = tensor(
        "B L h w 2", "one sampling grid per layer, from back to front.", "motions/layered"
    )
    opacities: Tensor | None = tensor(
        "B L h w", "logit of the opacity of each layer.", "motions/layered"
    )
    extra: Mapping[str, Tensor] = extras("anything else that a motion passes to its decoder.")


@dataclass(frozen=True, slots=True, kw_only=True)
class Judgement:
    """The output of a critic (discriminator) for one sample.

    Attributes:
        scores: one tensor per scale.
        features: the outputs of its layers, in order; empty if it does not expose them.
    """

    scores: tuple[Tensor, ...]
    features: tuple[Tensor, ...] = ()

    __repr__ = summarize_fields


def as_encoding(output: Encoding | Appearance | Tensor | Sequence[Tensor]) -> Encoding:
    """Return an encoder's output as an Encoding.

    A plain tensor (B, C, h, w) is its ``maps``, and so is the last of a tuple or list of them, as
    the backbones of mmpose return.
    """
    if isinstance(output, Sequence):
        output = output[-1]
    if isinstance(output, Tensor):
        return Encoding(maps=output)
    if isinstance(output, Appearance):
        return Encoding(
            maps=output.image, codes=output.codes, levels=output.levels, extra=output.extra
        )
    return output


def as_appearance(encoding: Encoding, drawn: Tensor | None) -> Appearance:
    """Return an appearance encoder's output, and the source's drawn pose, as an Appearance."""
    return Appearance(
        codes=encoding.codes,
        image=encoding.maps,
        levels=encoding.levels,
        drawn=drawn,
        extra=encoding.extra,
    )


def nested(name: str, part: Any) -> tuple[str, ...]:
    """Return a field of Outputs, and those within it that a part fills; none without the part."""
    return () if part is None else (name, *(f"{name}.{inner}" for inner in part.fills))


def as_judgement(output: Judgement | tuple[Tensor, ...] | Tensor) -> Judgement:
    """Return a critic's output as a Judgement; a plain tuple or tensor is its ``scores``."""
    if isinstance(output, Tensor):
        return Judgement(scores=(output,))
    return Judgement(scores=tuple(output)) if type(output) in (tuple, list) else output  # type: ignore[arg-type, return-value]


@dataclass(frozen=True, slots=True, kw_only=True)
class CriticScores:
    """A critic's scores of generated and real samples; each tuple has one tensor per scale.

    Attributes:
        generator: scores of the generated sample, with gradients for the sample, not the critic.
        fake: scores of the generated (or replayed) sample, with gradients for the critic only.
        real: scores of the real sample, with gradients for the critic only.
        generator_features, real_features: of the generated and the real sample, one tensor per
            layer, with gradients for the sample (and a condition), not the critic.
    """

    generator: tuple[Tensor, ...]
    fake: tuple[Tensor, ...]
    real: tuple[Tensor, ...]
    generator_features: tuple[Tensor, ...] = ()
    real_features: tuple[Tensor, ...] = ()

    __repr__ = summarize_fields


@_document_fields
@dataclass(frozen=True, slots=True, kw_only=True)
class Outputs(_Shaped):
    """The outputs of a pipeline, which losses and metrics read."""

    landmarks: Landmarks | None = described("of ``driving``.", "a pipeline with a bottleneck")
    source_landmarks: Landmarks | None = described(
        "of ``source``, if its pose is needed.",
        "pipelines/motion_transfer, or a reconstruction that reads the source's pose",
    )
    warped_landmarks: Landmarks | None = described("of ``warped``.", FROM_SECOND_VIEW)
    earlier_landmarks: tuple[Landmarks, ...] | None = described(
        "of ``driving``, by earlier stages of the encoder.",
        "pipelines/detector with encoders/stacked_hourglass",
    )
    appearance: Appearance | None = described(
        "of ``source``.", "a reconstruction pipeline with an appearance encoder"
    )
    layers: Layers | None = described(
        "foreground, background and mask of the render.", "a pipeline with a compositor"
    )
    pose_image: Tensor | None = tensor(
        "B 1 H W",
        "the pose image that the encoder predicts, range [-1, 1].",
        "a pipeline whose encoder returns one map, such as encoders/image_to_skeleton",
    )
    drawn: Tensor | None = tensor(
        "B C h w",
        "the rasterized ``landmarks``, usually at image size.",
        "a pipeline with a rasterizer",
    )
    edges: Tensor | None = tensor(
        "N N",
        "strength of the limb between two landmarks, at least 0, fixed or learned.",
        "a rasterizer with edges, such as rasterizers/skeleton",
    )
    render: Tensor | None = tensor(
        "B 3 H W",
        "the reconstruction of ``target``, approximately in [0, 1].",
        "a pipeline with a decoder",
    )
    motion: Motion | None = described(
        "from the source to the driving image.", "pipelines/motion_transfer"
    )
    background: Tensor | None = tensor(
        "B 2 2 3",
        "affine maps of the background, from ``driving`` to ``source`` and back.",
        "pipelines/motion_transfer with a background",
    )
    deformed: Tensor | None = tensor(
        "B 3 H W",
        "the source warped by ``motion``, without inpainting.",
        "pipelines/motion_transfer",
    )
    moved_features: tuple[Tensor, ...] | None = described(
        "the decoder's features of the source, warped, where it is visible; "
        "with gradients for the motion only.",
        "pipelines/motion_transfer with match_features=True",
    )
    driving_features: tuple[Tensor, ...] | None = described(
        "the same features of ``driving``, without gradients.",
        "pipelines/motion_transfer with match_features=True",
    )
    features: Tensor | None = tensor(
        "B D i j", "pretrained features of ``driving``, to be reconstructed.", FROM_FEATURES
    )
    decoded_features: Tensor | None = tensor("B D i j", "their reconstruction.", FROM_FEATURES)
    foreground: Tensor | None = tensor(
        "B 1 i j", "probability that a feature shows the object.", FROM_FEATURES
    )
    teacher_landmarks: Landmarks | None = described(
        "where a teacher puts ``landmarks``, in the same view.", "pipelines/distillation"
    )
    prior_landmarks: Landmarks | None = described(
        "extracted by the bottleneck from ``prior_drawn``.", FROM_PRIOR
    )
    prior_drawn: Tensor | None = tensor("B C h w", "the rasterized prior poses.", FROM_PRIOR)
    redrawn: Tensor | None = tensor(
        "B C h w",
        "rasterized from landmarks whose gradients reach only the bottleneck's weights.",
        "a reconstruction pipeline with isolate_bottleneck=True",
    )
    prior_cycle: Tensor | None = tensor(
        "B 1 H W",
        "the pose image that the encoder predicts from a render of the prior poses.",
        "a reconstruction pipeline with prior_cycle=True",
    )
    pose_critic: CriticScores | None = described(
        "scores of the predicted poses against those of the prior.",
        "a pipeline with a prior, given data.prior",
    )
    image_critic: CriticScores | None = described(
        "scores of rendered against real images.", "a pipeline with an image critic"
    )
    scene_critic: CriticScores | None = described(
        "scores of poses of two clips (real) and of one clip (fake).",
        "a reconstruction pipeline with a scene critic, given transforms/both_ways",
    )
    states: Tensor | None = tensor(
        "B T K S", "predicted landmarks, as ``Batch.states``.", FROM_FORECAST
    )
    true_states: Tensor | None = tensor(
        "B T K S", "the same, detected in the true frames.", FROM_FORECAST
    )
    frames: Tensor | None = tensor("B T 3 H W", "predicted frames.", FROM_FORECAST)
    divergence: Tensor | None = tensor(
        "B U",
        "KL divergence between posterior and prior of a predictor's latent, for each of its draws.",
        FROM_STOCHASTIC_PREDICTOR,
    )
    extra: Mapping[str, Any] = extras("anything else for the losses, such as CriticScores.")


for _class in (Landmarks, Encoding, Appearance, Layers, Motion, Outputs):  # so that parts export
    torch.export.register_dataclass(_class, serialized_type_name=f"{__name__}.{_class.__name__}")


def iter_fields(name: str, value: Any) -> Iterator[tuple[str, Any]]:
    """Yield a field and those within it that are set, under their dotted names."""
    if value is None or (isinstance(value, tuple) and not value):
        return
    yield name, value
    if is_dataclass(value):
        for each in fields(value):
            yield from iter_fields(f"{name}.{each.name}".lstrip("."), getattr(value, each.name))
    elif isinstance(value, Mapping):
        for key, inner in value.items():
            yield from iter_fields(f"{name}.{key}", inner)


def map_tensors(container: Any, function: Callable[[Tensor], Tensor]) -> Any:
    """Apply a function to each tensor of a container: list, tuple, mapping or dataclass."""
    if isinstance(container, Tensor):
        return function(container)
    if isinstance(container, (list, tuple)):
        return type(container)(map_tensors(item, function) for item in container)
    if isinstance(container, Mapping):
        return {name: map_tensors(item, function) for name, item in container.items()}
    if is_dataclass(container) and not isinstance(container, type):
        values = {
            f.name: map_tensors(getattr(container, f.name), function) for f in fields(container)
        }
        return type(container)(**values)
    return container
