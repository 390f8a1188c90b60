"""The thin-plate spline motion model against numbers of its official code."""

from functools import cache

import pytest
import torch
from torch import Tensor, nn

from components.layers.motion_dropout import MotionDropout
from components.layers.networks.avgpool_hourglass import Down, Residual, Up, make_norm
from components.layers.pretrained.vgg import CONVS
from components.ops import gaussians, grid, tps
from components.ops.affine import affine
from components.ops.gaussians import circular, draw_gaussians
from components.ops.grid import plane
from components.ops.image import rescale
from components.ops.image.rescale import antialias_downsample
from components.ops.tps import Spline, control_grid, fit
from components.ops.warp import warp
from components.rendering.relative_motion import relative_motion, resize_visibility
from registry import build
from registry.config.sections import Train
from registry.contract import Batch, Landmarks, Motion, Outputs
from registry.training.optim.optimizer import build_optimizer
from registry.training.step import ClippingOptimWrapper
from tests.support.official.factorized import outputs_of
from tests.support.official.golden_file import Golden, official_names, require_all_read
from tests.support.official.tpsm import model_of, states
from zoo.convert import tpsm


def official_of(golden: Golden) -> dict[str, tuple[str, str]]:
    """Return our names -> (network, official name); the count of steps has none."""
    found = official_names(tpsm.convert, states(golden))
    return {ours: theirs for ours, theirs in found.items() if ours != "motion.share.done"}


def make(name: str) -> tuple[Golden, nn.Module]:
    """Build the pipeline of a file and fill it with its weights."""
    golden = Golden(name)
    pipeline = build(model_of(name))
    pipeline.load_state_dict(tpsm.convert(states(golden)))
    return golden, pipeline


@cache
def evaluated(name: str) -> tuple[Golden, nn.Module]:
    golden, pipeline = make(name)
    return golden, pipeline.eval()


def fix_dropout(monkeypatch: pytest.MonkeyPatch, uniform: Tensor) -> None:
    """Let the next random numbers be those of the file."""
    monkeypatch.setattr(torch, "rand", lambda *shape, device=None: uniform)


@pytest.mark.parametrize(
    "name",
    [
        "tpsm_forward",
        "tpsm_single_mask",
        pytest.param("tpsm_published_width", marks=pytest.mark.slow),
    ],
)
def test_every_stage(name):
    golden, pipeline = evaluated(name)
    source, driving = golden.image("source"), golden.image("driving")
    motion, decoder = pipeline.motion, pipeline.decoder
    seen: list[Tensor] = []
    levels = motion.hourglass.levels

    def kept(skips: list[Tensor]) -> list[Tensor]:
        seen.extend([skips[0], *levels(skips)])
        return seen[1:]

    motion.hourglass.levels = kept
    with torch.no_grad(), outputs_of(maps=motion.mask) as found:
        out = pipeline.infer(Batch(source=source, driving=driving))
        del motion.hourglass.levels
        pairs = out.landmarks, out.source_landmarks
        small = antialias_downsample(source, motion.stride)
        size = small.shape[-2:]
        behind = pipeline._background_motion(source, driving)
        count = motion.mask.out_channels
        drawn, moved = seen[0].split((5 * (count - 1) + 1, 3 * count), dim=1)
        values = {
            "keypoints_source": out.source_landmarks.xy,
            "keypoints_driving": out.landmarks.xy,
            "motion/source_reduced": small,
            "motion/heatmaps": drawn,
            "motion/transformations": motion.motions(*pairs, *size, *behind),
            "motion/maps_logits": found["maps"][0],
            "motion/deformed_source": moved.unflatten(1, (count, 3)),
            "motion/contribution_maps": out.motion.weights,
            "motion/deformation": out.motion.grid,
            "deformed": out.deformed[:1],
            "prediction": out.render,
        }
        for i, level in enumerate(seen[1:]):
            values[f"motion/hourglass_{i}_first4ch"] = level[:1, :4]
        for i, mask in enumerate(out.motion.visibilities):
            values[f"motion/occlusion_map_{i}"] = mask
        if behind:
            last = torch.tensor((0.0, 0.0, 1.0)).expand(len(source), 1, 3)
            values["background_matrix"] = torch.cat((*behind, last), dim=1)
            still = motion(source, *pairs)
            values["without_background/deformation"] = still.grid
        for kind, image in (("warped", source), ("driving", driving)):
            features = decoder.encode(image)[1:]
            for i, level in enumerate(features):
                shown = level if kind == "driving" else decoder.deform(level, out.motion)
                shown = shown * resize_visibility(out.motion, level, align_corners=True)
                at = i if kind == "driving" else len(features) - 1 - i
                values[f"{kind}_encoder_map_{at}_first2ch"] = shown[:1, :2]
    wanted = {k.removeprefix("output/") for k in golden.tensors if k.startswith("output/")}
    wanted = {key for key in wanted if not key.startswith(("train/", "dropout/", "perceptual/"))}
    assert len(wanted) >= 8
    for key in sorted(wanted):
        golden.check(key, values[key])


def test_motions_left_out(monkeypatch):
    golden, pipeline = evaluated("tpsm_forward")
    source, driving = golden.image("source"), golden.image("driving")
    share = pipeline.motion.share
    share.first = share.last = 0.5
    fix_dropout(monkeypatch, golden["input/dropout_uniform"])
    try:
        share.train()
        with torch.no_grad():
            found = pipeline.infer(Batch(source=source, driving=driving)).motion
    finally:
        share.eval()
        share.first = share.last = 0.0
    golden.check("dropout/contribution_maps", found.weights)
    golden.check("dropout/deformation", found.grid)


def perceptual_of(golden: Golden, scales: tuple[float, ...] = (1, 0.5, 0.25)) -> nn.Module:
    loss = build(
        dict(
            type="losses/perceptual",
            weights="random",
            width=4,
            relu=True,
            distance="l1",
            taps=tuple(f"conv{i}_1" for i in range(1, 6)),
            tap_weights=(10.0,) * 5,
            scales=scales,
        )
    )
    vgg = {k.split(".", 1)[-1]: v for k, v in golden.weights("perceptual").items()}
    for name in loss.convs:
        index = CONVS["vgg19"][name][0]
        getattr(loss, f"{name}_kernel").copy_(vgg[f"{index}.weight"])
        getattr(loss, f"{name}_bias").copy_(vgg[f"{index}.bias"])
    loss.mean.copy_(vgg["mean"])
    loss.std.copy_(vgg["std"])
    return loss


def test_perceptual_taps():
    golden, _ = evaluated("tpsm_single_mask")
    prediction = evaluated("tpsm_single_mask")[1].infer(
        Batch(source=golden.image("source"), driving=golden.image("driving"))
    )
    errors = perceptual_of(golden).errors(prediction.render, golden.image("driving"))
    for i, error in enumerate(errors):
        golden.check(f"perceptual/tap{i}", error)


def spline(golden: Golden, step: str = "", dtype: torch.dtype = torch.float32) -> Spline:
    """The transform of the equivariance loss: one coefficient for x and y alike."""
    weight = golden[f"input/tps_noise{step}"].to(dtype).transpose(1, 2).expand(-1, -1, 2)
    theta = torch.eye(2, 3, dtype=dtype) + golden[f"input/affine_noise{step}"].to(dtype)
    return Spline(control_grid(5).to(dtype).expand_as(weight), weight, theta)


LOSSES = dict(
    equivariance_value=dict(type="losses/equivariance_points", weight=10.0),
    warp_loss=dict(type="losses/moved_features", weight=10.0),
    bg=dict(type="losses/background_cycle", weight=10.0),
)


def train(
    golden: Golden, pipeline: nn.Module, perceptual: nn.Module, step: str = ""
) -> tuple[dict[str, Tensor], Outputs, Batch]:
    """Return the losses of a training pass, in float64, its outputs and its batch."""
    wide = torch.float64
    source, driving = (golden.image(name, wide) for name in ("source", "driving"))
    carry = spline(golden, step, wide)
    warped = warp(driving, carry.grid(64, 64, "corners"), "reflection", align_corners=True)
    batch = Batch(source=source, driving=driving, target=driving, warped=warped, warp=carry)
    out = pipeline(batch)
    losses = {**build(LOSSES, "losses", "losses"), "perceptual": perceptual}
    return {name: loss(out, batch) for name, loss in losses.items()}, out, batch


@pytest.mark.parametrize(("epoch", "probability"), [(3, 0.19), (40, 0.0)])
def test_a_training_pass(monkeypatch, epoch, probability):
    golden, pipeline = make("tpsm_forward")
    pipeline.double().train()
    pipeline.motion.share.first = pipeline.motion.share.last = probability
    fix_dropout(monkeypatch, golden["input/dropout_uniform"])
    losses, out, batch = train(golden, pipeline, perceptual_of(golden).double())
    under = f"train/epoch{epoch}"
    for name, value in losses.items():
        golden.check(f"{under}/loss/{name}", value)
    total = sum(losses.values())
    golden.check(f"{under}/loss/total", total)
    golden.check(f"{under}/prediction_first", out.render[:1])
    golden.check(f"{under}/keypoints_transformed", out.warped_landmarks.xy)
    if epoch == 40:
        return
    golden.check(f"{under}/transformed_frame_first", batch.warped[:1])
    total.backward()
    official = official_of(golden)
    parameters = {official[name]: p for name, p in pipeline.named_parameters()}
    checked = 0
    for network in tpsm.RULES:
        norms = []
        for key in golden.weights(network):  # in the order of the official parameters
            stored = f"output/{under}/{network}/grad/{key}"
            if stored in golden.tensors:
                gradient = parameters[network, key].grad
                norms.append(gradient.norm())
                golden.check(
                    stored.removeprefix("output/"), gradient.flatten()[: golden.size[stored]]
                )
                checked += 1
        found = torch.stack(norms).sort().values
        stored_norms = golden[f"output/{under}/{network}/grad_l2"].double().sort().values
        atol = golden.atol[f"output/{under}/{network}/grad_l2"]
        torch.testing.assert_close(found, stored_norms, atol=atol, rtol=0)
    assert checked == 11 + 11 + 42 + 78
    after = {official.get(name): value for name, value in pipeline.named_buffers()}
    for key in [k for k in golden.tensors if k.startswith(f"output/{under}/after_forward/")]:
        network, name = key.split("/")[-2:]
        golden.check(key.removeprefix("output/"), after[network, name])


def exact_axis(size: int, grid: str = "corners", like: Tensor | None = None) -> Tensor:
    """Return coordinates in float64: ours have float32 numbers, as FOMM's official code needs."""
    assert grid == "corners"
    line = 2 * torch.arange(size, dtype=torch.float64) / (size - 1) - 1
    return line if like is None else line.to(like.dtype)


@pytest.mark.slow
def test_three_steps_of_both_optimizers(monkeypatch):
    for module in (rescale, gaussians, grid, tps):
        monkeypatch.setattr(module, "axis", exact_axis)
    golden, pipeline = make("tpsm_train")
    pipeline.double().train()
    perceptual = perceptual_of(golden).double()
    groups = {"generator": {"clip": None}}
    settings = Train(
        iterations=3, batch_size=2, lr=2e-4, betas=(0.5, 0.999), weight_decay=1e-4, clip=10.0,
        clip_largest=True, groups=groups,
    )  # fmt: skip
    optimizer = build_optimizer(pipeline, settings)
    stepper = ClippingOptimWrapper(optimizer, settings.clip, amp=False, clip_largest=True)
    networks = {
        "kp_detector": (pipeline.encoder, pipeline.bottleneck),
        "dense_motion_network": (pipeline.motion,),
        "bg_predictor": (pipeline.background,),
    }
    for step, probability in ((1, 0.1), (2, 0.19), (3, 0.0)):
        pipeline.motion.share.first = pipeline.motion.share.last = probability
        fix_dropout(monkeypatch, golden[f"input/dropout_uniform_step{step}"])
        losses, *_ = train(golden, pipeline, perceptual, f"_step{step}")
        for name, value in losses.items():
            golden.check(f"step{step}/loss/{name}", value)
        optimizer.zero_grad()
        sum(losses.values()).backward()
        for network, parts in networks.items():
            gradients = [p.grad.abs().max() for part in parts for p in part.parameters()]
            key = f"step{step}/largest_gradient/{network}"
            golden.check(key, torch.stack(gradients).max())
        stepper.step()
    official = official_of(golden)
    after = {official.get(name): value for name, value in pipeline.state_dict().items()}
    stored = [key for key in golden.tensors if key.startswith("output/after_step3/")]
    assert len(stored) > 100
    for key in stored:
        network, name = key.split("/")[-2:]
        golden.check(
            key.removeprefix("output/"), after[network, name].flatten()[: golden.size[key]]
        )


@pytest.fixture(scope="module")
def operators() -> Golden:
    return Golden("tpsm_operators")


def test_thin_plates(operators):
    driving, source = (
        operators[f"input/points_{name}"].clone().requires_grad_() for name in ("driving", "source")
    )
    found = fit(driving.flatten(0, 1), source.flatten(0, 1), 0.01)
    grid = found.grid(12, 18, "corners").unflatten(0, (2, 4))
    (grid * operators["input/grid_cotangent"]).sum().backward()
    operators.check("tps/theta", found.affine)
    operators.check("tps/control_params", found.weight)
    operators.check("tps/grid", grid)
    operators.check("tps/grad_points_driving", driving.grad)
    operators.check("tps/grad_points_source", source.grad)
    operators.check("tps/points_mapped", found(operators["input/probe"]))


def test_the_random_transform(operators):
    found = spline(operators)
    operators.check("random/theta", found.affine)
    grid = found.grid(12, 18, "corners")
    operators.check("random/grid", grid)
    moved = warp(operators["input/image"], grid, "reflection", align_corners=True)
    operators.check("random/image", moved)
    operators.check("random/points", found(operators["input/points_flat"]))
    sampler = build(dict(type="warps/tps_l1", kernel="r2_log_r2"), "warp", "warps")
    assert sampler(torch.zeros(2), 0, torch.device("cpu")).kernel == found.kernel


def test_maps_and_background(operators):
    points = operators["input/points_flat"]
    drawn = draw_gaussians(points, circular(points, 0.02), 12, 18, "exponential", "corners")
    operators.check("gaussian", drawn)
    operators.check("coordinate_grid", plane(12, 18, "corners"))
    matrix = operators["input/background_matrix"]
    assert torch.equal(matrix[:, 2], torch.tensor((0.0, 0.0, 1.0)).expand(2, 3))
    operators.check("background/transformations", affine(matrix[:, :2], plane(12, 18, "corners")))


@pytest.mark.parametrize("probability", [0.0, 0.3, 0.8])
def test_shares_of_the_motions_that_are_left(operators, monkeypatch, probability):
    fix_dropout(monkeypatch, operators["input/dropout_uniform"])
    logits = operators["input/mask_logits"].clone().requires_grad_()
    found = MotionDropout(first=probability, last=probability)(logits)
    (found * operators["input/mask_cotangent"]).sum().backward()
    name = f"dropout_softmax/p{probability:g}"
    operators.check(name, found)
    operators.check(f"{name}_grad", logits.grad)


def test_features_are_moved_and_masked(operators):
    features, flow = operators["input/features"], operators["input/flow"]
    motion = Motion(grid=flow)
    small = Motion(grid=flow[:, ::2, ::2], visibility=operators["input/mask_small"])
    decoder = build(dict(type="decoders/inpainting", width=1, align_corners=True))
    operators.check("deform_input", decoder.deform(features, motion))
    masked = features * resize_visibility(small, features, align_corners=True)
    operators.check("occlude_input_single_mask", masked)


def test_relative_motion(operators):
    source, driving, initial = (
        Landmarks(xy=operators[f"input/points_flat{n}"][:1]) for n in ("", "2", "3")
    )
    found = relative_motion(source, driving, initial, adapt_scale=True)
    operators.check("relative_keypoints", found.xy)


def test_blocks(operators):
    first = nn.Sequential()
    first.conv, first.norm, first.relu = (
        nn.Conv2d(5, 7, 7, 1, 3),
        make_norm("instance", 7),
        nn.ReLU(),
    )
    blocks = {
        "same_block": first,
        "down_block": Down(5, 6, "instance"),
        "up_block": Up(5, 6, "instance"),
        "residual_block": Residual(5, "instance"),
    }
    for name, block in blocks.items():
        block.load_state_dict(operators.weights(name))
        with torch.no_grad():
            operators.check(name, block(operators["input/features"]))


@pytest.mark.slow
def test_every_tensor_is_read(request):
    names = ("forward", "single_mask", "operators", "published_width", "train")
    noise = ("affine_noise", "dropout_uniform", "tps_noise")
    unread = {f"tpsm_single_mask/input/{name}": "of a training pass, not stored" for name in noise}
    require_all_read(request, *(f"tpsm_{name}" for name in names), unread=unread)
