"""Checks of components that are networks: outputs, gradients, saving and precision."""

import io
from collections.abc import Callable, Mapping
from dataclasses import fields, replace
from typing import Any, NamedTuple

import torch
from torch import Tensor, nn

from registry.build import build, protocol_mismatch
from registry.composition.wiring import count_channels
from registry.contract import (
    Batch,
    CriticScores,
    Encoding,
    Judgement,
    Landmarks,
    Layers,
    MissingFieldError,
    Motion,
    Outputs,
    as_encoding,
    as_judgement,
    has_field,
    need,
)
from registry.ports import get_ports
from registry.protocols import (
    BackgroundMotion,
    FlowEstimator,
    HeatmapPrior,
    MotionDecoder,
    ShapePrior,
)
from registry.runtime.device import fast_bfloat16
from registry.testing.assertions import (
    check_step,
    float_tensors,
    map_floats,
    require,
    tensors_equal,
)
from registry.testing.example_inputs import BATCH_SIZE, Example
from registry.testing.pipeline_checks import check_pipeline


class _OutputSpec(NamedTuple):
    """What the networks of a role must return: in words, and as a predicate."""

    description: str
    matches: Callable[[Any, Example, Any], bool]


def _is_map(output: Any, *_: Any) -> bool:
    return isinstance(output, Tensor) and output.ndim == 4


def _is_image(output: Any, example: Example, component: Any) -> bool:
    channels = getattr(component, "out_channels", 3)  # a motion decoder has none
    return _is_map(output) and output.shape[1:] == (channels, example.height, example.width)


def _is_forecast(output: Any, example: Example, component: Any) -> bool:
    past = example.of("predictors")[0]
    return isinstance(output, Tensor) and output.shape[1:] == (4, *past.shape[2:])


def _is_composite(output: Any, example: Example, component: Any) -> bool:
    is_pair = isinstance(output, tuple) and len(output) == 2
    return is_pair and _is_image(output[0], example, None) and isinstance(output[1], Layers)


def _is_instance_with_fills(cls: type) -> Callable[..., bool]:
    """Return a check that the output is of this class and has the fields named in ``fills``."""

    def matches(output: Any, example: Example, component: Any) -> bool:
        declared = component.fills if cls in (Encoding, Landmarks, Motion, Judgement) else ()
        return isinstance(output, cls) and all(has_field(output, name) for name in declared)

    return matches


def _is_motion(output: Any, example: Example, component: Any) -> bool:
    if all(protocol_mismatch(type(component), kind) for kind in (BackgroundMotion, FlowEstimator)):
        return _is_instance_with_fills(Motion)(output, example, component)
    shapes = (2, 3), (2, example.height, example.width)  # of an affine map, and of optical flow
    return isinstance(output, Tensor) and output.shape[1:] in shapes


def _is_prior_output(output: Any, example: Example, component: Any) -> bool:
    if not protocol_mismatch(type(component), ShapePrior):
        return isinstance(output, Tensor) and output.ndim == 3 and output.shape[-1] == 2
    if protocol_mismatch(type(component), HeatmapPrior):
        return isinstance(output, CriticScores)
    return _is_map(output)


NETWORK_OUTPUTS: dict[str, _OutputSpec] = {
    "encoders": _OutputSpec("Encoding with what 'fills' names", _is_instance_with_fills(Encoding)),
    "bottlenecks": _OutputSpec(
        "Landmarks with what 'fills' names", _is_instance_with_fills(Landmarks)
    ),
    "rasterizers": _OutputSpec("a (B, C, H, W) drawing", _is_map),
    "decoders": _OutputSpec("(B, 3, H, W) images", _is_image),
    "motions": _OutputSpec("Motion with what 'fills' names, (B, 2, 3) maps or flow", _is_motion),
    "compositors": _OutputSpec("(B, 3, H, W) images and Layers", _is_composite),
    "critics": _OutputSpec("Judgement with what 'fills' names", _is_instance_with_fills(Judgement)),
    "priors": _OutputSpec("CriticScores, logits (B, K, h, w) or points", _is_prior_output),
    "losses": _OutputSpec("a scalar", lambda o, e, p: isinstance(o, Tensor) and o.ndim == 0),
    "predictors": _OutputSpec("(B, T + 1, ...) states or frames, two more steps", _is_forecast),
    "detectors": _OutputSpec("Outputs", _is_instance_with_fills(Outputs)),
    "pipelines": _OutputSpec("Outputs", _is_instance_with_fills(Outputs)),
}


def check_network(node: Mapping[str, Any], role: str) -> None:
    """Build a network from a config node, and check outputs, gradients, saving and dtypes."""
    name = node["type"]
    torch.manual_seed(0)
    network: nn.Module = build(node, name, role)
    description, matches = NETWORK_OUTPUTS[role]
    example = Example(node, network)
    inputs = example.of(role)

    def run(module: nn.Module, args: Any) -> Any:
        torch.manual_seed(1)
        output = module(*args)
        if role == "encoders" and not (isinstance(output, Tensor) and output.ndim != 4):
            output = as_encoding(output)
        elif role == "critics":
            output = as_judgement(output)
        batched = replace(output, edges=None) if isinstance(output, Outputs) else output
        shapes = [tuple(tensor.shape) for tensor in float_tensors(batched)]
        is_batched = role == "losses" or all(size and size[0] == BATCH_SIZE for size in shapes)
        require(
            matches(output, example, network) and is_batched and bool(shapes),
            f"{name}: it must return {description} of {BATCH_SIZE}, "
            f"not {type(output).__name__} of {shapes}",
        )
        finite = all(bool(tensor.isfinite().all()) for tensor in float_tensors(output))
        require(finite, f"{name}: the output is not finite")
        return output

    original = map_floats(inputs, Tensor.clone)
    with check_step(name, "forward"), torch.no_grad():
        _check_ports(network, run(network, inputs), node, example)
    if role == "decoders" and not protocol_mismatch(type(network), MotionDecoder):
        with check_step(name, "encode, decode and deform"), torch.no_grad():
            _check_motion_decoder(network.eval(), *inputs)
            network.train()
    require(tensors_equal(original, inputs), f"{name}: forward changes its inputs in place")
    if getattr(network, "differentiable", True):
        with check_step(name, "backward"):
            _check_gradients(name, network, inputs, run)
    with check_step(name, "saving and loading"), torch.no_grad():
        file = io.BytesIO()
        torch.save(network.state_dict(), file)
        file.seek(0)
        torch.manual_seed(2)
        reloaded: nn.Module = build(node, name, role)
        reloaded.load_state_dict(torch.load(file, weights_only=True))
        equal = tensors_equal(run(network.eval(), inputs), run(reloaded.eval(), inputs))
        require(equal, f"{name}: a saved and loaded copy returns a different output")
    if fast_bfloat16("cpu"):  # other CPUs never use it, and lack some of its kernels
        with check_step(name, "bfloat16 autocast"), torch.no_grad():
            # most losses are computed outside autocast, from what networks returned inside it
            amp = role != "losses" or getattr(network, "autocasts", False)
            amp_inputs = inputs if amp else map_floats(inputs, lambda tensor: tensor.bfloat16())
            with torch.autocast("cpu", torch.bfloat16, enabled=amp):
                run(network.train(), amp_inputs)
    with check_step(name, "float64"), torch.no_grad():
        output = run(network.double(), map_floats(inputs, lambda tensor: tensor.double()))
        types = {tensor.dtype for tensor in float_tensors(output)} - {torch.float64}
        require(not types, f"{name}: float64 in, {types} out")
    if role == "losses":
        _check_reads(name, network.float(), *inputs)
    if role == "pipelines":
        check_pipeline(node, network.float(), inputs[0])


def _check_ports(network: Any, output: Any, node: Mapping[str, Any], example: Example) -> None:
    """Check the channels, stride and range that a network states for what it gives."""
    for name, port in get_ports(network, "fills").items():
        value = output if isinstance(output, Tensor) else need(output, name)
        channels = node.get(port.channels) if isinstance(port.channels, str) else port.channels
        stated = f"'fills' states that {name}, of the shape {tuple(value.shape)}, has"
        if isinstance(channels, int):
            require(count_channels(value) == channels, f"{stated} {channels} channels")
        if port.stride:
            require(
                value.shape[-1] == example.width // port.stride, f"{stated} stride {port.stride}"
            )
        if port.blank is not None and hasattr(network, "blank"):
            require(network.blank == port.blank, f"{stated} another blank than the attribute")


def _check_reads(name: str, loss: Any, outputs: Outputs, batch: Batch) -> None:
    """Check that a loss needs exactly the fields that ``reads`` names."""
    reads = loss.reads
    paths = [field.partition(".") for field in reads]
    output_fields: dict[str, Any] = {"batch": {}}
    for field, (owner, _, subfield) in zip(reads, paths):
        require(
            hasattr(batch, subfield.partition(".")[0])
            if owner == "batch"
            else hasattr(outputs, owner),
            f"{name}: 'reads' names {field}, which is no field of Outputs or Batch. Write, for "
            "example, 'landmarks' or 'batch.target'",
        )
        if owner == "batch":
            key = subfield.partition(".")[0]
            output_fields["batch"][key] = getattr(batch, key)
        elif subfield and owner in ("landmarks", "layers", "motion"):
            container = output_fields.get(owner) or getattr(outputs, owner)
            read = {path[2] for path in paths if path[0] == owner}
            unread = [f.name for f in fields(container) if f.default is None and f.name not in read]
            output_fields[owner] = replace(container, **dict.fromkeys(unread))
        else:
            output_fields[owner] = getattr(outputs, owner)
    batch_fields = output_fields.pop("batch")
    with check_step(name, "what it reads (all of 'reads')"):
        try:
            loss(Outputs(**output_fields), Batch(**batch_fields))
        except MissingFieldError as error:  # whose advice is for a config, not for the class
            raise AssertionError(
                f"{str(error).partition(';')[0]}, because 'reads' does not name it. List every "
                "field that the loss needs, as in reads = ('landmarks', 'batch.target')."
            ) from error
    for field in reads:
        if field == "batch.both_ways":  # it asks for an order of the items, not for a tensor
            continue
        owner, _, subfield = field.partition(".")
        fewer_outputs, fewer_batch = dict(output_fields), dict(batch_fields)
        if owner == "batch":
            del fewer_batch[subfield.partition(".")[0]]
        else:
            del fewer_outputs[owner]
        try:
            loss(Outputs(**fewer_outputs), Batch(**fewer_batch))
        except MissingFieldError:
            continue
        except (AttributeError, TypeError) as error:
            raise AssertionError(
                f"{name}: it fails with a {type(error).__name__} if {field} is missing. Get that "
                "field with registry.contract.need."
            ) from error
        raise AssertionError(f"{name}: 'reads' names {field}, but it works without that field.")


def _check_motion_decoder(decoder: Any, source: Tensor, motion: Motion) -> None:
    """Check the three steps that animation calls separately."""
    same = tensors_equal(decoder.decode(decoder.encode(source), motion), decoder(source, motion))
    require(same, "decode(encode(source), motion) is not forward(source, motion)")
    shape = decoder.deform(source, motion).shape
    require(shape == source.shape, f"deform(source, motion) must keep its shape, not {shape}")


def _check_gradients(
    name: str, network: nn.Module, inputs: Any, run: Callable[[nn.Module, Any], Any]
) -> None:
    leaves = map_floats(inputs, lambda tensor: tensor.clone().requires_grad_())
    outputs = [tensor for tensor in float_tensors(run(network, leaves)) if tensor.requires_grad]
    require(bool(outputs), f"{name}: the output has no gradient")
    # a random projection: plain sums vanish behind a normalisation
    generator = torch.Generator().manual_seed(3)
    sums = [(out * torch.randn(out.shape, generator=generator)).sum() for out in outputs]
    torch.autograd.backward(sums)
    input_grads = [tensor.grad for tensor in float_tensors(leaves) if tensor.grad is not None]
    # a pipeline may pass its images only to frozen parts, or generate its own
    if input_grads or not hasattr(network, "parameter_groups"):
        require(any(bool(g.any()) for g in input_grads), f"{name}: no gradient reaches the inputs")
    for grad in input_grads:
        require(bool(grad.isfinite().all()), f"{name}: a gradient of the inputs is not finite")
    for key, parameter in network.named_parameters():
        if parameter.requires_grad:
            require(parameter.grad is not None, f"{name}: no gradient reaches '{key}'")
            assert parameter.grad is not None
            finite = bool(parameter.grad.isfinite().all())
            require(finite, f"{name}: the gradient of '{key}' is not finite")
