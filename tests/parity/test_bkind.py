"""BKinD against numbers of the official implementation (tests/golden/excerpt.py)."""

import re
from dataclasses import replace

import pytest
import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.losses.balanced_features import balance_error
from components.losses.perceptual import mean_error
from components.ops import gaussians
from components.ops.gaussians import (
    circular,
    draw_gaussians,
    moments,
    normalise,
    spatial_softmax,
)
from components.ops.image.quality import gaussian_blur, ssim_terms
from components.ops.tps import affine_matrix
from components.ops.warp import warp
from components.warps.quarter_turn import quarter_turn_spline
from registry import build
from registry.contract import Batch, Landmarks, Outputs
from tests.support.official.bkind import model_of
from tests.support.official.golden_file import (
    Golden,
    list_tensors,
    official_names,
    require_all_read,
)
from zoo.convert.bkind import convert

TURNS = {"90": 1, "180": 2, "-90": 3}  # quarters, counter-clockwise


def make(golden: Golden, divisor: int = 1) -> nn.Module:
    """Build the pipeline and fill it with the file's weights."""
    weights = golden.weights("model")
    pipeline = build(model_of(len(weights["kptNet.predict.3.5.weight"]), divisor))
    pipeline.load_state_dict(convert({"model": weights}))
    return pipeline


def losses_of(golden: Golden, count: int) -> dict[str, nn.Module]:
    """Return the official terms, with the file's small VGG."""
    found = build(
        dict(
            features=dict(type="losses/balanced_features", weights="random", width=4),
            turned=dict(type="losses/equivariance_maps", size=32, grid="corners"),
            apart=dict(type="losses/separation", weight=0.05 / count**2, bandwidth=0.08),
        ),
        "losses",
        "losses",
    )
    vgg = found["features"].vgg
    state = golden.weights("perceptual")
    kernels = sorted((k for k in state if k.endswith("weight")), key=lambda k: int(k.split(".")[1]))
    for name, key in zip(vgg.convs, kernels):
        getattr(vgg, f"{name}_kernel").copy_(state[key])
        getattr(vgg, f"{name}_bias").copy_(state[key.replace("weight", "bias")])
    return found


def pair(golden: Golden, dtype: torch.dtype = torch.float32) -> Batch:
    first, later = golden.image("frame", dtype), golden.image("later_frame", dtype)
    batch = Batch(source=first, driving=later)
    return build(dict(type="transforms/difference_target"))(batch, torch.arange(len(first)))


def views(pipeline: nn.Module, batch: Batch) -> list[Landmarks]:
    """Return the landmarks of the later frame turned by 90, 180 and -90 degrees."""
    turned = [batch.driving.rot90(quarters, (2, 3)) for quarters in TURNS.values()]
    return [pipeline.bottleneck(pipeline.encoder(image).maps) for image in turned]


def terms(losses: dict, out: Outputs, batch: Batch, turned: list[Landmarks]) -> dict[str, Tensor]:
    """Return the terms of the official loss; those of the curriculum if there are views."""
    found = {"features": losses["features"](out, batch)[None]}
    if turned:
        rotation, apart = [], []
        for view, quarters in zip(turned, TURNS.values()):
            spline = quarter_turn_spline(batch.driving.new_full((len(batch.driving),), quarters))
            seen = replace(out, warped_landmarks=view)
            rotation.append(losses["turned"](seen, replace(batch, warp=spline)))
            apart.append(losses["apart"](replace(out, landmarks=view), batch))
        found["rotation"] = torch.stack(rotation)
        found["separation"] = torch.stack([*apart, losses["apart"](out, batch)])
    return found


def total(found: dict[str, Tensor]) -> Tensor:
    return sum(v.mean() if name == "rotation" else v.sum() for name, v in found.items())


def spread(cov: Tensor) -> Tensor:
    """Return covariances as the official code does: of x, of y, of both."""
    return torch.stack((cov[..., 0, 0], cov[..., 1, 1], cov[..., 0, 1]), dim=-1)


def check_pose(golden: Golden, pipeline: nn.Module, batch: Batch) -> Outputs:
    """Compare what both files of forward passes have; return the outputs."""
    logits = pipeline.encoder(batch.driving).maps
    golden.check("later_frame/logits", logits)
    out = pipeline(batch)
    found = out.landmarks
    golden.check("later_frame/x", found.xy[..., 0])
    golden.check("later_frame/y", found.xy[..., 1])
    golden.check("later_frame/confidence", found.prob.amax(dim=(2, 3)))
    golden.check("later_frame/covariance", spread(found.cov))
    golden.check("frame/x", out.source_landmarks.xy[..., 0])
    golden.check("frame/y", out.source_landmarks.xy[..., 1])
    golden.check("reconstruction_first", 2 * out.render[:1])
    golden.check("losses/target_first_channel", 2 * batch.target[:, :1])
    return out


def check_losses(golden: Golden, pipeline: nn.Module, batch: Batch, out: Outputs) -> None:
    losses = losses_of(golden, out.landmarks.xy.shape[1])
    errors = losses["features"].vgg.errors(out.render, batch.target)
    golden.check("losses/terms_masked_mse", errors)
    golden.check("losses/terms_normalised", balance_error(errors, losses["features"].usual))
    golden.check(
        "losses/terms_normaliser", errors / balance_error(errors, losses["features"].usual)
    )
    found = terms(losses, out, batch, views(pipeline, batch))
    golden.check("losses/rotation_terms", found["rotation"])
    golden.check("losses/separation_terms", found["separation"])
    golden.check("losses/loss", total(found))
    own = pipeline.rasterizer(out.landmarks)[:1].unflatten(1, (5, -1))[:, -1]
    height = (2 * torch.pi * 0.001) ** -0.5
    label = height * warp(own, quarter_turn_spline(torch.ones(1)).grid(32, 32))
    golden.check("losses/rotation_label_90_first_sample", label)


@pytest.fixture(scope="module")
def forward() -> Golden:
    return Golden("bkind_forward")


@torch.no_grad()
def test_every_stage(forward):
    pipeline, batch = make(forward, 16).eval(), pair(forward)
    levels = pipeline.encoder.backbone(
        (batch.source - pipeline.encoder.mean) / pipeline.encoder.std
    )
    forward.check("encoder/layer4", levels[4])
    for i, name in enumerate(("stem", "layer1", "layer2", "layer3")):
        forward.check(f"encoder/{name}_first4ch", levels[i][:1, :4])
    out = check_pose(forward, pipeline, batch)
    forward.check("later_frame/heatmap", out.landmarks.prob)
    turned = torch.stack([view.xy for view in views(pipeline, batch)], dim=1)
    forward.check("rotated_frames/xy", turned)
    height = (2 * torch.pi * 0.001) ** -0.5
    both = [pipeline.rasterizer(x) for x in (out.landmarks, out.source_landmarks)]
    both = torch.stack(
        [height * x.unflatten(1, (5, -1)) for x in both], dim=2
    )  # (B, 5, 2, K, h, w)
    for i, variance in enumerate((0.1, 0.1, 0.01, 0.01, 0.001)):
        side = 2 ** (i + 1)
        key = f"condition/side{side}_variance{variance}"
        maps = both[:, i, ..., :: 32 // side, :: 32 // side].flatten(1, 2)
        forward.check(key, maps[: forward.size[f"output/{key}"] // maps[0].numel()])
    check_losses(forward, pipeline, batch, out)


@pytest.mark.slow
@torch.no_grad()
def test_published_width():
    golden = Golden("bkind_published_width")
    pipeline, batch = make(golden).eval(), pair(golden)
    sizes = {
        name: sum(p.numel() for p in part.parameters()) for name, part in pipeline.named_children()
    }
    backbone = sum(p.numel() for p in pipeline.encoder.backbone.parameters())
    assert round(backbone / 1e6, 2) == 23.51
    heads = 3 * sum(p.numel() for p in pipeline.encoder.head.parameters())  # those left out
    assert round((sizes["encoder"] - backbone + heads) / 1e6, 2) == 1.54
    assert round(sizes["decoder"] / 1e6, 2) == 38.08
    check_losses(golden, pipeline, batch, check_pose(golden, pipeline, batch))


def by_official_name(golden: Golden, tensors: dict[str, Tensor]) -> dict[str, Tensor]:
    names = official_names(convert, {"model": golden.weights("model")})
    return {names[ours][1]: value for ours, value in tensors.items()}


def check_all(golden: Golden, group: str, found: dict[str, Tensor]) -> int:
    """Compare those that the file has, of large ones the first rows; return their number."""
    keys = {key: f"{group}/{key}" for key in found}
    keys = {key: name for key, name in keys.items() if f"output/{name}" in golden.tensors}
    for key, name in keys.items():
        golden.check(name, found[key].flatten()[: golden.size[f"output/{name}"]])
    return len(keys)


def gradients(golden: Golden, pipeline: nn.Module) -> dict[str, Tensor]:
    return by_official_name(golden, {name: p.grad for name, p in pipeline.named_parameters()})


@pytest.mark.slow
@pytest.mark.parametrize("curriculum", [False, True])
def test_a_training_pass(forward, curriculum):
    pipeline, batch = make(forward, 16).train(), pair(forward)
    out = pipeline(batch)
    found = terms(losses_of(forward, 6), out, batch, views(pipeline, batch) if curriculum else [])
    total(found).backward()
    case = f"train/{'after' if curriculum else 'before'}_curriculum"
    forward.check(f"{case}/xy_later", out.landmarks.xy)
    forward.check(f"{case}/loss", total(found))
    grads = gradients(forward, pipeline)
    if not curriculum:  # the norms are in the order of the official parameters, so sort them
        unused = torch.zeros(236 - len(grads))
        norms = torch.cat((torch.stack([grad.norm() for grad in grads.values()]), unused))
        key = f"output/{case}/grad_l2"
        error = (norms.sort().values - forward[key].sort().values).abs().max()
        assert error < forward.atol[key]
        return
    forward.check(f"{case}/reconstruction_first", 2 * out.render[:1])
    assert check_all(forward, f"{case}/grad", grads) == 65
    state = by_official_name(forward, pipeline.state_dict())
    state = {key: value for key, value in state.items() if not of_backbone(key)}
    assert check_all(forward, f"{case}/after_forward", state) == 38


@pytest.mark.slow
def test_three_steps(monkeypatch):
    """The official optimiser, which our configs replace by Adam; the curriculum begins with 2."""
    golden = Golden("bkind_train")
    pipeline, batch = make(golden, 32).double().train(), pair(golden, torch.float64)
    # constants in float64, too: batch norm over few pixels magnifies what float32 rounds off
    monkeypatch.setattr(
        gaussians, "axis", lambda n, *_: torch.linspace(-1, 1, n, dtype=torch.float64)
    )
    for name, values in (("mean", (0.485, 0.456, 0.406)), ("std", (0.229, 0.224, 0.225))):
        setattr(pipeline.encoder, name, torch.tensor(values, dtype=torch.float64).view(1, 3, 1, 1))
    losses = {name: loss.double() for name, loss in losses_of(golden, 5).items()}
    losses["features"].usual = torch.tensor([100, 1.6, 2.3, 1.8, 2.8, 100], dtype=torch.float64)
    optimizer = torch.optim.SGD(pipeline.parameters(), lr=1e-3, momentum=0.9, weight_decay=1e-4)
    for step in (1, 2, 3):
        out = pipeline(batch)
        loss = total(terms(losses, out, batch, views(pipeline, batch) if step > 1 else []))
        golden.check(f"step{step}/loss", loss)
        golden.check(f"step{step}/xy_later", out.landmarks.xy)
        optimizer.zero_grad()
        loss.backward()
        if step == 1:
            assert check_all(golden, "step1/grad", gradients(golden, pipeline)) == 75
        optimizer.step()
    state = by_official_name(golden, pipeline.state_dict())
    state = {key: value for key, value in state.items() if not of_backbone(key)}
    assert check_all(golden, "after_step3", state) == 121


def of_backbone(key: str) -> bool:
    """Return whether this is a running statistic of the backbone.

    It officially sees the first frame before the later one, the pyramid after it; ours both after.
    """
    return "encoder." in key and "running" in key


@pytest.fixture(scope="module")
def operators() -> Golden:
    return Golden("bkind_operators")


def test_difference_target(operators):
    operators.check("difference/target", 2 * pair(operators).target[:, :1])


def test_moments(operators):
    logits = operators["input/logits"].requires_grad_()
    xy, cov = moments(spatial_softmax(logits), "corners")
    operators.check("soft_argmax/x", xy[..., 0])
    operators.check("soft_argmax/y", xy[..., 1])
    operators.check("soft_argmax/covariance", spread(cov))
    (xy * operators["input/cotangent"]).sum().backward()
    operators.check("soft_argmax/grad_logits", logits.grad)


def test_drawing(operators):
    xy = operators["input/points"]
    for variance, height, width in ((0.1, 8, 12), (0.01, 16, 16), (0.001, 32, 24)):
        cov = circular(xy, 2 * variance)
        maps = draw_gaussians(xy, cov, height, width, "exponential", "corners")
        name = f"variance{variance}_{height}x{width}"
        operators.check(f"gaussian/{name}", maps / (2 * torch.pi * variance) ** 0.5)
        if variance == 0.1:
            operators.check(f"gaussian/normalised_{name}", normalise(maps, "sum"))


def test_similarity(operators):
    images = [operators.image(name, torch.float64) for name in ("frame", "later_frame")]
    luminance, structure = ssim_terms(*(F.pad(x, (10,) * 4, mode="replicate") for x in images))
    operators.check("difference/contrast_structure", structure.mean(dim=1))
    operators.check("difference/ssim", (luminance * structure).mean(dim=(1, 2, 3)))
    dot = F.pad(torch.ones(1, 1, 1, 1), (10,) * 4)
    operators.check("difference/window_sigma1.5", gaussian_blur(dot, 1.5))
    operators.check("difference/window_sigma1", gaussian_blur(dot, 1.0))


def test_separation(operators):
    xy = operators["input/points"].requires_grad_()
    loss = build(dict(type="losses/separation", weight=0.05 / 7**2, bandwidth=0.08))
    found = loss(Outputs(landmarks=Landmarks(xy=xy)), Batch())
    operators.check("separation/loss", found)
    found.backward()
    operators.check("separation/grad_points", xy.grad)


@pytest.mark.parametrize("degrees", [90, 180, -90, 30])
def test_turned_maps(operators, degrees):
    angle, same = torch.full((2,), degrees * torch.pi / 180), torch.ones(2, 2)
    spline = replace(
        quarter_turn_spline(torch.ones(2)), affine=affine_matrix(angle, same, 0 * same)
    )
    label = warp(operators["input/maps_a"], spline.grid(16, 16))
    operators.check(f"rotation/{degrees}/label", label)
    second = operators["input/maps_b"].clone().requires_grad_()
    loss = F.mse_loss(second, label)
    operators.check(f"rotation/{degrees}/loss", loss)
    loss.backward()
    operators.check(f"rotation/{degrees}/grad_second", second.grad)


def test_balanced_error(operators):
    second = operators["input/maps_b"].clone().requires_grad_()
    error = mean_error(operators["input/maps_a"], second, operators["input/map_mask"], "l2")
    found = balance_error(error, 1.6)
    operators.check("normalised_term/value", found)
    found.backward()
    operators.check("normalised_term/grad", second.grad)


@pytest.mark.slow
def test_every_tensor_is_read(request):
    unread = {"bkind_operators/output/masked_mse": "its mean is part of normalised_term"}
    for name in ("bkind_forward", "bkind_train"):
        for key in list_tensors(name):
            if re.search(r"(after_curriculum|step1)/grad_l2", key):
                unread[f"{name}/{key}"] = "norm of gradients that are there themselves"
            elif "_map" in key or re.search(r"^output.*predict\.[012]\.", key):
                unread[f"{name}/{key}"] = "of heads that nothing uses"
            elif key.startswith("output") and of_backbone(key):
                unread[f"{name}/{key}"] = "see of_backbone"
    every = [f"bkind_{name}" for name in ("forward", "operators", "published_width", "train")]
    require_all_read(request, *every, unread=unread)
