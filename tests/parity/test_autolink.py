"""AutoLink against numbers of the official implementation (tests/golden/excerpt.py).

The official keypoints are (row, column), its images [-1, 1].
"""

from types import SimpleNamespace

import pytest
import torch
from torch import Tensor, nn
from torch.nn import functional as F

import zoo
from components.layers.pretrained.vgg import CONVS
from components.ops.gaussians import spatial_softmax
from components.ops.segments import squared_distances, strongest_line
from components.ops.soft_argmax import soft_argmax
from registry import build, load_config
from registry.contract import Batch, Landmarks
from tests.support.official.autolink import model_of
from tests.support.official.golden_file import Golden, official_names, require_all_read
from zoo.convert.autolink import convert

TAPS = ("conv1_2", "conv2_2", "conv3_3", "conv4_3")


def make(golden: Golden, num_landmarks: int, width: int = 4) -> nn.Module:
    """Build the pipeline and fill it with the file's weights."""
    pipeline = build(model_of(num_landmarks, width))
    pipeline.load_state_dict(convert({"model": golden.weights("model")}))
    return pipeline


def perceptual_of(golden: Golden) -> nn.Module:
    """Build the loss with the small random network of the file."""
    sizes = dict(weights="random", backbone="vgg16", width=4, taps=TAPS, tap_weights=(1.0,) * 4)
    loss = build(dict(type="losses/perceptual", relu=True, distance="l1", input_size=224, **sizes))
    stored = golden.weights("model/vgg_loss", ".")
    assert torch.allclose(stored["mean"], loss.mean)
    assert torch.allclose(stored["std"], loss.std)
    for name in loss.convs:
        place = f"blocks.{int(name[4]) - 1}.{CONVS['vgg16'][name][0]}"
        getattr(loss, f"{name}_kernel").copy_(stored[f"{place}.weight"])
        getattr(loss, f"{name}_bias").copy_(stored[f"{place}.bias"])
    return loss


def masked(
    monkeypatch: pytest.MonkeyPatch, image: Tensor, uniform: Tensor, missing: float = 0.8
) -> Batch:
    """Return the batch after the block mask that these uniform numbers make."""
    draws = SimpleNamespace(uniform=lambda *_: uniform)
    monkeypatch.setattr("components.transforms.mask_patches.ItemRandom", lambda *_: draws)
    cells = uniform.shape[-1]
    transform = build(dict(type="transforms/mask_patches", cells=cells, mask_ratio=missing), "t")
    batch = Batch(source=image, driving=image, target=image)
    return transform(batch, torch.zeros(len(image), dtype=torch.long))


def yx(landmarks: Landmarks) -> Tensor:
    return landmarks.xy.flip(-1)


@pytest.fixture(scope="module")
def forward() -> Golden:
    return Golden("autolink_forward")


def test_every_stage(forward, monkeypatch):
    pipeline = make(forward, 7).eval()
    encoder, decoder = pipeline.encoder, pipeline.decoder
    seen: dict[str, Tensor] = {}
    places = {
        **{f"detector/down{64 >> i}": encoder.downs[i] for i in range(4)},
        **{f"detector/up{16 << i}": encoder.ups[i] for i in range(2)},
        "detector/logits": encoder.head,
        **{f"decoder/down{64 >> i}": decoder.downs[i] for i in range(4)},
        **{f"decoder/up{16 << i}": decoder.ups[i] for i in range(3)},
    }
    for name, module in places.items():
        module.register_forward_hook(lambda _, __, out, name=name: seen.update({name: out}))
    batch = masked(monkeypatch, forward.image("image"), forward["input/mask_uniform"])
    with torch.no_grad():
        out = pipeline(batch)
    for key in [key for key in forward.tensors if key.startswith(("output/det", "output/dec"))]:
        name, _, channels = key.removeprefix("output/").partition("_first")
        found = seen[name]
        forward.check(
            key.removeprefix("output/"),
            found[:1, : int(channels.removesuffix("ch"))] if channels else found,
        )
    forward.check("prob_map", out.landmarks.prob)
    forward.check("keypoints", yx(out.landmarks))
    forward.check("damaged_image_last_sample_blue", 2 * batch.source[-1, 2] - 1)
    forward.check("edge_weights", out.edges)
    forward.check("edge_map_first", out.drawn[:1])
    forward.check("reconstruction_first", 2 * out.render[:1] - 1)
    perceptual = perceptual_of(forward)
    forward.check("loss", perceptual(out, batch))
    resized = (F.interpolate(x, size=224, mode="bilinear") for x in (out.render, batch.target))
    forward.check("perceptual_terms", perceptual.errors(*resized))
    graph = pipeline.rasterizer
    for name, graph.thickness in (("edge_map_64", 2.5e-3), ("edge_map_thin", 5e-4)):
        graph.image_size = 64
        forward.check(name, graph(out.landmarks))
    other = F.interpolate(forward.image("other_image"), size=128, mode="bilinear")
    forward.check("keypoints_other_size", yx(pipeline.predict(other).landmarks))


def official_values(golden: Golden, values: dict[str, Tensor]) -> dict[str, Tensor]:
    """Return our values under the official names."""
    table = official_names(convert, {"model": golden.weights("model")})
    return {table[name][1]: value for name, value in values.items()}


def check_rows(golden: Golden, prefix: str, values: dict[str, Tensor]) -> int:
    """Compare all values that the file has; of large ones it keeps the first rows."""
    stored = {k for k in golden.tensors if k.startswith(f"output/{prefix}")}
    for key in stored:
        value = values[key.removeprefix(f"output/{prefix}")]
        golden.check(key.removeprefix("output/"), value.flatten()[: golden.size[key]])
    return len(stored)


def gradients(pipeline: nn.Module) -> dict[str, Tensor]:
    return {name: parameter.grad for name, parameter in pipeline.named_parameters()}


@pytest.mark.slow
def test_a_training_pass(forward, monkeypatch):
    """Loss, gradients and batch statistics; in float64, so only the file's own noise is left."""
    pipeline = make(forward, 7).double().train()
    image = forward.image("image", torch.float64)
    batch = masked(monkeypatch, image, forward["input/mask_uniform"].double())
    out = pipeline(batch)
    perceptual = perceptual_of(forward).double()
    loss = perceptual(out, batch)
    loss.backward()
    forward.check("train/loss", loss)
    forward.check("train/keypoints", yx(out.landmarks))
    forward.check("train/reconstruction_first", 2 * out.render[:1, :, ::2, ::2] - 1)
    resized = (F.interpolate(x, size=224, mode="bilinear") for x in (out.render, image))
    forward.check("train/perceptual_terms", perceptual.errors(*resized))
    assert check_rows(forward, "train/grad/", official_values(forward, gradients(pipeline))) == 128
    after = official_values(forward, pipeline.state_dict())
    assert check_rows(forward, "train/after_forward/", after) == 60


@pytest.mark.slow
def test_three_training_steps(monkeypatch):
    # here the official grid of the lines has the precision of the rest, float64
    precise = torch.linspace(-1, 1, 128, dtype=torch.float64)
    monkeypatch.setattr("components.ops.segments.axis", lambda *_: precise)
    golden = Golden("autolink_train")
    pipeline = make(golden, 5).double().train()
    perceptual = perceptual_of(golden).double()
    optimizer = torch.optim.AdamW(pipeline.parameters(), lr=1e-4, weight_decay=1e-3)
    image = golden.image("image", torch.float64)
    for step in (1, 2, 3):
        uniform = golden[f"input/mask_uniform_step{step}"].double()
        batch = masked(monkeypatch, image, uniform)
        loss = perceptual(pipeline(batch), batch)
        optimizer.zero_grad()
        loss.backward()
        golden.check(f"step{step}/loss", loss)
        if step == 1:
            found = official_values(golden, gradients(pipeline))
            assert check_rows(golden, "step1/grad/", found) == 128
        optimizer.step()
        golden.check(f"step{step}/alpha", pipeline.appearance_encoder.alpha)
        golden.check(f"step{step}/skeleton_scalar", pipeline.rasterizer.raw)
    after = official_values(golden, pipeline.state_dict())
    assert check_rows(golden, "after_step3/", after) == 188


@pytest.mark.slow
def test_published_width(monkeypatch):
    golden = Golden("autolink_published_width")
    pipeline = make(golden, 8, width=64).eval()
    batch = masked(monkeypatch, golden.image("image"), golden["input/mask_uniform"])
    seen: list[Tensor] = []
    pipeline.encoder.head.register_forward_hook(lambda _, __, out: seen.append(out))
    with torch.no_grad():
        out = pipeline(batch)
    golden.check("detector/logits", seen[0])
    golden.check("prob_map", out.landmarks.prob)
    golden.check("keypoints", yx(out.landmarks))
    golden.check("damaged_image_last_sample_blue", 2 * batch.source[-1, 2] - 1)
    golden.check("edge_weights", out.edges)
    golden.check("edge_map_first", out.drawn[:1])
    golden.check("reconstruction_first", 2 * out.render[:1, :, ::2, ::2] - 1)
    perceptual = perceptual_of(golden)
    golden.check("loss", perceptual(out, batch))
    resized = (F.interpolate(x, size=224, mode="bilinear") for x in (out.render, batch.target))
    golden.check("perceptual_terms", perceptual.errors(*resized))


@pytest.fixture(scope="module")
def operators() -> Golden:
    return Golden("autolink_operators")


def test_soft_argmax(operators):
    logits = operators["input/logits"].clone().requires_grad_()
    found = soft_argmax(logits, "corners").flip(-1)
    operators.check("soft_argmax/keypoints", found)
    operators.check("soft_argmax/prob_map", spatial_softmax(logits))
    (found * operators["input/keypoint_cotangent"]).sum().backward()
    operators.check("soft_argmax/grad_logits", logits.grad)


@pytest.mark.parametrize(("size", "thickness"), [(16, 0.01), (40, 0.0025), (33, 0.05)])
def test_lines(operators, size, thickness):
    """One by one, and as the brightest of one line."""
    segments = operators["input/segments"].flip(-1)
    edges = [(2 * i, 2 * i + 1) for i in range(7)]
    points = segments.flatten(1, 2)
    lines = torch.exp(-squared_distances(points, edges, size, size, "corners") / thickness)
    key = f"lines/size{size}_thick{thickness}"
    operators.check(key, lines)
    one = torch.ones(1)
    single = [strongest_line(points, [e], one, thickness, size, size, "corners") for e in edges]
    operators.check(key, torch.stack(single, dim=1))


def test_lines_of_no_length(operators):
    points = operators["input/degenerate_segments"].flip(-1).flatten(1, 2)
    edges = [(2 * i, 2 * i + 1) for i in range(4)]
    lines = torch.exp(-squared_distances(points, edges, 16, 16, "corners") / 0.01)
    operators.check("lines/degenerate_size16_thick0.01", lines)


@pytest.mark.parametrize("rate", [512.0, 1.0])
def test_edge_graph(operators, rate):
    sizes = dict(num_landmarks=6, image_size=48, thickness=2.5e-3, rate=rate, grid="corners")
    graph = build(dict(type="rasterizers/edge_graph", **sizes))
    with torch.no_grad():
        graph.raw.copy_(operators["input/edge_parameter"] / rate)
    points = operators["input/keypoints"].clone().requires_grad_()
    drawn = graph(Landmarks(xy=points.flip(-1)))
    (drawn * operators["input/map_cotangent"]).sum().backward()
    key = f"edges_sklr{rate:.0f}"
    operators.check(f"{key}/weight_matrix", graph.edges())
    operators.check(f"{key}/map_48", drawn)
    operators.check(f"{key}/grad_keypoints", points.grad)
    operators.check(f"{key}/grad_parameter", graph.raw.grad)


@pytest.mark.parametrize(("cells", "missing", "size"), [(16, 0.8, 128), (8, 0.5, 64)])
def test_mask(operators, monkeypatch, cells, missing, size):
    uniform = operators[f"input/mask_uniform_{cells}"]
    batch = masked(monkeypatch, torch.ones(2, 3, size, size), uniform, missing)
    kept = 2 * batch.source[:1, :1] - 1
    operators.check(f"mask/block{cells}_missing{missing}_size{size}", kept)


@pytest.mark.slow
def test_every_tensor_is_read(request):
    names = ("forward", "operators", "published_width", "train")
    reason = "every line of a graph is equally thick"
    unread = {
        f"autolink_operators/{key}": reason
        for key in ("input/thick_per_segment", "output/lines/size16_thick_tensor")
    }
    unread["autolink_operators/output/grid_9"] = "tests/components/ops/test_ops.py has grids"
    require_all_read(request, *(f"autolink_{name}" for name in names), unread=unread)


@pytest.mark.slow
def test_learned_edges_are_the_limbs_of_the_model_and_its_package(tmp_path):
    model = zoo.build("autolink-puppets")
    raw = model.rasterizer.raw
    with torch.no_grad():
        raw.fill_(-5 / model.rasterizer.rate)
        raw[0, 3] = raw[2, 5] = 2 / model.rasterizer.rate
    assert model.limbs() == [(0, 3), (2, 5)]
    cfg = load_config("autolink_puppets")
    zoo.save(model, tmp_path / "kept", name="kept", license="apache-2.0", cfg=cfg)
    assert zoo.load(f"dir:{tmp_path}/kept").keypoints["edges"] == [[0, 3], [2, 5]]
    assert "0-3, 2-5" in (tmp_path / "kept/README.md").read_text()
