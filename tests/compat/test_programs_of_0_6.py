"""Classes that were written for 0.6.0 train, draw and pass their checks as they did then."""

import copy
import pickle
import shutil
import warnings
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
import torch
from mmengine.model import BaseModule
from registry.training.dry_run import dry_run
from torch import nn

import registry
from registry._compat import tables
from registry.contract import Appearance, Batch, Encoding, Landmarks, Outputs, need
from registry.data.loader import collate, to_batch
from registry.field_checks import check_losses
from registry.io import checkpoint
from registry.protocols import Bottleneck, Encoder
from registry.testing.example_inputs import Example
from registry.training.runner import train
from tests.compat import classes_of_0_6 as classes
from tests.compat.classes_of_0_6 import NETWORK_FILE, make_network
from tests.compat.freeze_own_classes import RESUMED_ITERATIONS
from tests.support.cases import for_each
from tests.support.tiny.component_arguments import EXAMPLES

RELEASES = Path(__file__).parent / "releases"
IMAGES = torch.rand(2, 3, 32, 32, generator=torch.Generator().manual_seed(0))
LR = classes.TRAIN["lr"]


@pytest.fixture(autouse=True)
def network_file(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    torch.manual_seed(0)
    torch.save(make_network().state_dict(), NETWORK_FILE)


@pytest.fixture
def configs():
    yield classes.make_configs(classes.register_class)
    for role in (registry.PIPELINES, registry.LOSSES):
        for name in [name for name in role.module_dict if "/acme/" in name]:
            if role.module_dict[name].__module__ == classes.__name__:
                del role.module_dict[name]


def get(name):
    return registry.ROLES[name.partition("/")[0]].get(name)


def load_network(**options):
    network = make_network()
    network.load_state_dict(torch.load(NETWORK_FILE), **options)
    return network


def assign_network():
    network, weights = make_network(), torch.load(NETWORK_FILE)
    for name, parameter in network.named_parameters():
        parameter.data = weights[name]
    return network


class Initialized(BaseModule):
    def __init__(self):
        super().__init__(dict(type="Pretrained", checkpoint=NETWORK_FILE))
        for name, layer in make_network().named_children():
            self.add_module(name, layer)

    def forward(self, images):
        return nn.Sequential(*self.children())(images)


def loss_around(make, **attributes):
    """Return the class of a loss with the network that ``make`` gives, and a head to learn."""

    class Compare(nn.Module):
        reads = ("render", "batch.target")

        def __init__(self):
            super().__init__()
            self.network = make()
            self.head = nn.Conv2d(2, 1, 1, bias=False)
            self.norm = nn.GroupNorm(1, 1)

        def forward(self, outputs, batch):
            return self.norm(self.head(self.network(outputs.render + batch.target))).exp().mean()

    return type("Compare", (Compare,), attributes)


def trained_names(module):
    return [name for name, parameter in module.named_parameters() if parameter.requires_grad]


LOADERS = {
    "load_state_dict": load_network,
    "assign": lambda: load_network(assign=True),
    "data": assign_network,
    "copy": lambda: copy.deepcopy(load_network()).double().float(),
    "pickle": lambda: pickle.loads(pickle.dumps(load_network())),
    "init_cfg": Initialized,
}


@pytest.mark.slow
@for_each("way", LOADERS)
def test_a_pretrained_network_of_a_loss_stays_fixed_while_the_rest_learns(configs, register, way):
    cfg = configs["perceptual"] | {"losses": {"own": register("losses", loss_around(LOADERS[way]))}}
    with pytest.warns(UserWarning, match="losses.own: the network 'network' has pretrained"):
        loss = train(cfg, way).module.losses["own"]
    weights = torch.load(NETWORK_FILE)
    torch.testing.assert_close(loss.network.state_dict(), weights, rtol=0, atol=0)
    assert trained_names(loss) == ["head.weight", "norm.weight", "norm.bias"]
    assert loss.norm.bias.item() == pytest.approx(-2 * LR, rel=0.01)  # two steps of Adam


@pytest.mark.slow
def test_a_run_resumes_without_the_file_of_its_loss(configs, register):
    inner = register("losses", loss_around(Initialized))
    cfg = configs["perceptual"]
    cfg["losses"] = {"own": dict(type="losses/delayed", start=1, loss=inner)}
    with pytest.warns(UserWarning, match="the network 'loss.network' has pretrained"):
        train(cfg, "run")
    weights = torch.load(NETWORK_FILE)
    Path(NETWORK_FILE).unlink()
    cfg["train"]["iterations"] = 3
    loss = train(cfg, "run", resume="auto").module.losses["own"].loss
    torch.testing.assert_close(loss.network.state_dict(), weights, rtol=0, atol=0)
    assert loss.norm.bias.item() == pytest.approx(-3 * LR, rel=0.01)


def identity():
    layer = nn.Conv2d(3, 2, 1, bias=False)
    nn.init.dirac_(layer.weight)
    return layer


@pytest.mark.slow
@for_each(
    ("make", "attributes"),
    [(make_network, {}), (identity, {}), (load_network, {"trained_parts": ("network",)})],
)
def test_a_new_network_of_a_loss_learns_and_so_does_a_named_one(
    configs, register, make, attributes
):
    node = register("losses", loss_around(make, **attributes))
    cfg = configs["perceptual"] | {"losses": {"own": node}}
    loss = train(cfg, make.__name__).module.losses["own"]
    assert trained_names(loss) == [name for name, _ in loss.named_parameters()]


def resume_stored(version, name, configs):
    """Resume a stored run; return its checkpoint, its module, and the release's own weights."""
    shutil.unpack_archive(RELEASES / version / "own_classes.zip")
    stored, expected = checkpoint.load(Path(name, "last.pth")), torch.load(f"{name}/resumed.pth")
    configs[name]["train"]["iterations"] = RESUMED_ITERATIONS
    module = train(configs[name], name, resume="auto").module
    sizes = [parameter.numel() for parameter in module.parameters()]
    names = [name for name, _ in module.named_parameters()]
    return stored["model"], module, dict(zip(names, expected.split(sizes)))


def assert_weights(module, expected, leave_out=()):
    for name, parameter in module.named_parameters():
        # The gradient of such a bias is a rounding error, whose sign Adam follows.
        if name not in leave_out and not name.endswith("bias"):
            torch.testing.assert_close(parameter.flatten(), expected[name], rtol=0, atol=LR / 5)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("version", "name"),
    [
        ("0.6.0", "grouped"),
        ("0.7.0", "perceptual"),
        ("0.7.0", "tinted"),
        ("0.7.0", "shifted"),
        ("0.8.0", "grouped"),
        ("0.8.0", "perceptual"),
        ("0.9.0", "grouped"),
        ("0.9.0", "perceptual"),
    ],
)
def test_a_stored_run_goes_on_as_in_its_release(configs, version, name):
    _, module, expected = resume_stored(version, name, configs)
    assert_weights(module, expected)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "added"),
    [
        ("perceptual", "losses.own.offset"),
        ("tinted", "pipeline.offset"),
        ("shifted", "pipeline.offset"),
    ],
)
def test_a_parameter_that_0_6_left_out_begins_to_learn_in_a_resumed_run(configs, name, added):
    stored, module, expected = resume_stored("0.6.0", name, configs)
    assert_weights(module, expected, leave_out=[added])
    assert (module.get_parameter(added) - stored[added]).abs().max().item() == pytest.approx(
        LR, rel=0.01
    )


def add_last(groups, own):
    return {**groups, "own": own}


def add_first(groups, own):
    return {"own": own, **groups}


def extend_first(groups, own):
    first = next(iter(groups))
    return {**groups, first: groups[first] + own}


@pytest.mark.slow
@for_each(
    ("base", "regroup"),
    [
        (f"pipelines/{base}", regroup)
        for base in ("motion_transfer", "forecast", "next_frames", "regression", "pose_autoencoder")
        for regroup in (add_last, add_first, extend_first)
    ],
)
def test_a_subclass_chooses_the_group_of_what_it_adds(register, base, regroup):
    class Own(get(base)):
        def parameter_groups(self):
            return regroup(super().parameter_groups(), list(self.added.parameters()))

    arguments = EXAMPLES[base]
    pipeline = registry.build(register("pipelines", Own) | arguments)
    before = get(base).parameter_groups(pipeline)
    pipeline.added = registry.build(dict(type="critics/clip", width=1))
    expected = regroup(before, list(pipeline.added.parameters()))
    ids = [
        [(name, list(map(id, group))) for name, group in groups.items()]
        for groups in (pipeline.parameter_groups(), expected)
    ]
    assert ids[0] == ids[1]


def test_a_subclass_for_0_7_still_finds_its_parameters_in_the_group_other(register):
    class Renamed(classes.Tinted):
        def parameter_groups(self):
            groups = super().parameter_groups()
            groups["tint"] = groups.pop("other")
            return groups

    pipeline = registry.build(register("pipelines", Renamed) | classes.WARPING)
    [parameter] = pipeline.parameter_groups()["tint"]
    assert parameter is pipeline.offset


def reconstruction(decoder, stride):
    """Return the config of a run whose pose is drawn at a stride, with an appearance at 8."""
    model = dict(
        type="pipelines/reconstruction",
        encoder=dict(type="encoders/imm", num_landmarks=2, width=1),
        bottleneck=dict(type="bottlenecks/separable"),
        rasterizer=dict(type="rasterizers/gaussian", image_size=32, stride=stride),
        appearance_encoder=dict(type="encoders/imm", width=1),
        decoder=decoder,
    )
    losses = dict(pixel=dict(type="losses/pixel"))
    return dict(model=model, losses=losses, data=dict(train=classes.PUPPETS), train=classes.TRAIN)


def conditional(register, stride):
    class Strided(nn.Conv2d):
        def __init__(self):
            super().__init__(2, 4, stride, stride)

    pose_encoder = register("encoders", Strided)
    Strided.out_channels = 4
    return dict(
        type="decoders/conditional", pose_encoder=pose_encoder, appearance_channels=8, width=1
    )


@pytest.mark.slow
@for_each(
    ("drawn_stride", "encoder_stride", "side"), [(8, 1, 4), (2, 4, 16), (1, 8, 32), (4, 8, 32)]
)
def test_a_pose_encoder_gets_the_size_that_suits_it(register, drawn_stride, encoder_stride, side):
    cfg = reconstruction(conditional(register, encoder_stride), drawn_stride)
    assert dry_run(registry.load_config(cfg)) == []
    model = registry.build(cfg["model"])
    with torch.autocast("cpu", torch.bfloat16):
        render = model(Batch(source=IMAGES, driving=IMAGES)).render
    render.float().mean().backward()
    assert all(p.grad is not None for p in model.decoder.parameters())
    norms = [each for each in model.decoder.modules() if isinstance(each, nn.BatchNorm2d)]
    assert {(norm.training, norm.num_batches_tracked.item()) for norm in norms} == {(True, 1)}
    sides = []
    model.decoder.pose_encoder.register_forward_pre_hook(lambda _, x: sides.append(x[0].shape[-1]))
    assert model.eval().reconstruct(IMAGES, IMAGES).shape == IMAGES.shape
    assert sides == [side]


def test_a_subclass_of_a_decoder_with_other_layers_gets_the_maps_as_they_are(register):
    class Shallow(get("decoders/imm")):
        def __init__(self):
            super().__init__(num_landmarks=2, appearance_channels=8, width=1, white_level=1.0)
            self.climb = nn.Sequential(nn.Conv2d(10, 3, 1), nn.Upsample(scale_factor=2))

    cfg = reconstruction(register("decoders", Shallow), stride=2)
    cfg["model"]["appearance_encoder"] = dict(
        type="encoders/light_unet", num_landmarks=8, width=2, levels=1
    )
    assert dry_run(registry.load_config(cfg)) == []
    model = registry.build(cfg["model"]).eval()
    drawn = model.rasterizer(model.predict(IMAGES).landmarks)
    expected = model.decoder.climb(torch.cat((model.appearance_encoder(IMAGES).maps, drawn), dim=1))
    torch.testing.assert_close(model.reconstruct(IMAGES, IMAGES), expected)


def test_a_subclass_may_pass_other_sizes_to_its_base(register):
    class WithBackground(get("decoders/imm")):
        def __init__(self, *, num_landmarks: int):
            super().__init__(num_landmarks=2 * num_landmarks, appearance_channels=8, width=1)

    class TwoScales(get("rasterizers/gaussian")):
        def forward(self, landmarks):
            drawn = super().forward(landmarks)
            return torch.cat((drawn, drawn.sqrt()), dim=1)

    cfg = reconstruction(register("decoders", WithBackground) | {"num_landmarks": 2}, stride=8)
    cfg["model"]["rasterizer"] |= register("rasterizers", TwoScales)
    loaded = registry.load_config(cfg)
    assert loaded["model"] == cfg["model"]
    assert dry_run(loaded) == []


DECODERS_OF_A_POSE = (
    *("conditional", "imm", "inpainting_unet", "multiscale_parts", "pose_pyramid", "spade"),
    *("spade_modules", "zhang"),
)


@pytest.mark.slow
@for_each(
    ("name", "four"),
    [*((name, 4) for name in DECODERS_OF_A_POSE), ("spade", property(lambda self: 4))],
)
def test_a_subclass_of_a_decoder_adds_an_opacity(register, name, four):
    class Cutout(get(f"decoders/{name}")):
        out_channels = four

        def forward(self, drawn, appearance):
            image = super().forward(drawn, appearance)
            return torch.cat((image, image[:, :1].sigmoid()), dim=1)

    node, arguments = register("decoders", Cutout), EXAMPLES[f"decoders/{name}"]
    decoder = registry.build(node | arguments)
    assert decoder.out_channels == 4
    assert decoder(*Example(arguments, decoder).of("decoders")).shape[1] == 4


def test_a_fourth_channel_that_a_subclass_has_built_keeps_its_scale():
    arguments = dict(num_landmarks=2, appearance_channels=2, width=2, hidden=2)
    inputs = torch.ones(1, 2, 32, 32), Appearance(codes=torch.ones(1, 2, 2))
    own = get("decoders/spade")(**arguments)
    own.last, own.out_channels = nn.Conv2d(1, 4, 1), 4
    built_in = get("decoders/spade")(**arguments, out_channels=4)
    old_pickle = copy.deepcopy(built_in)
    del old_pickle._num_channels
    for decoder, opacity in ((own, 1.5), (built_in, 0.880797), (old_pickle, 0.880797)):
        nn.init.zeros_(decoder.last.weight)
        nn.init.constant_(decoder.last.bias, 2)
        assert decoder(*inputs)[0, 3, 0, 0].item() == pytest.approx(opacity)


def test_each_later_field_is_one_that_its_component_gives():
    assert [
        name for name, field in tables.LATER_FILLS.items() if field not in get(name).fills
    ] == []


@pytest.mark.slow
@for_each("name", ["imm", "monkeynet"])
def test_a_subclass_of_an_encoder_may_give_only_maps(register, name):
    class Sharper(get(f"encoders/{name}")):
        def forward(self, image):
            return Encoding(maps=2 * super().forward(image).maps)

    registry.check(register("encoders", Sharper)["type"], **EXAMPLES[f"encoders/{name}"])


def test_a_subclass_of_an_encoder_may_have_another_stride(register):
    class Finer(get("encoders/monkeynet")):
        def __init__(self, *, num_landmarks: int):
            super().__init__(**classes.HOURGLASS)
            self.head = nn.Sequential(self.head, nn.Conv2d(2, num_landmarks + 1, 1))

    registry.check(register("encoders", Finer)["type"], num_landmarks=2)


def test_a_pipeline_need_not_state_the_later_fields_of_its_parts(register):
    class Plain(nn.Module):
        fills = frozenset({"landmarks", "landmarks.score"})

        def __init__(self, *, encoder: Encoder, bottleneck: Bottleneck):
            super().__init__()
            self.encoder, self.bottleneck = encoder, bottleneck

        def forward(self, batch):
            return Outputs(landmarks=self.bottleneck(self.encoder(batch.driving).maps))

        def parameter_groups(self):
            return {"all": list(self.parameters())}

    name, encoder = register("pipelines", Plain)["type"], classes.DETECTOR["encoder"]
    registry.check(name, encoder=encoder, bottleneck=dict(type="bottlenecks/separable"))
    with pytest.raises(AssertionError, match=r"missing from it: \['landmarks.cov', 'landmarks.pr"):
        registry.check(name, encoder=encoder, bottleneck=dict(type="bottlenecks/gaussian"))


def test_a_bottleneck_around_a_built_in_one_need_not_pass_on_its_heatmaps(register):
    class Mirrored(nn.Module):
        def __init__(self):
            super().__init__()
            self.inner = get("bottlenecks/separable")()
            self.fills = self.inner.fills

        def forward(self, maps):
            found = self.inner(maps)
            return Landmarks(xy=-found.xy, score=found.score)

    node = register("bottlenecks", Mirrored)
    registry.check(node["type"])
    registry.check("pipelines/detector", encoder=classes.DETECTOR["encoder"], bottleneck=node)


def test_a_subclass_of_both_ways_may_make_a_batch_of_its_own(register):
    class ImagesOnly(get("transforms/both_ways")):
        def __call__(self, batch, seeds):
            both = super().__call__(batch, seeds)
            return Batch(source=both.source, driving=both.driving, target=both.target)

    registry.check(register("transforms", ImagesOnly)["type"])


def test_a_subclass_of_the_regressor_gives_a_score_without_stating_it(register):
    class Scored(get("bottlenecks/skeleton_regressor")):
        def forward(self, maps):
            xy = super().forward(maps).xy
            return Landmarks(xy=xy, score=xy[..., 0].sigmoid())

    class Confident(nn.Module):
        reads = ("landmarks.score",)

    bottleneck = register("bottlenecks", Scored) | EXAMPLES["bottlenecks/skeleton_regressor"]
    encoder = dict(type="encoders/image_to_skeleton", width=1)
    pipeline = registry.build(
        dict(type="pipelines/detector", encoder=encoder, bottleneck=bottleneck)
    )
    check_losses(pipeline, {"own": Confident()}, {"driving"})
    assert pipeline.eval().predict(IMAGES).landmarks.score.shape[0] == len(IMAGES)


@for_each(
    ("name", "read"),
    [
        ("flow_points", lambda outputs, batch: need(batch, "flow")),
        ("layers", lambda outputs, batch: need(outputs, "layers").mask),
    ],
)
def test_a_subclass_of_a_loss_reads_what_its_base_once_did(register, name, read):
    class Weighted(get(f"losses/{name}")):
        def forward(self, outputs, batch):
            return super().forward(outputs, batch) * read(outputs, batch).abs().mean()

    registry.check(register("losses", Weighted)["type"])


def test_an_older_pipeline_is_told_of_a_fault_that_only_a_package_would_have(register, caplog):
    class Noisy(get("pipelines/detector")):
        def infer(self, batch):
            outputs = super().infer(batch)
            xy = outputs.landmarks.xy
            return replace(outputs, landmarks=replace(outputs.landmarks, xy=torch.rand_like(xy)))

    report = registry.check(register("pipelines", Noisy)["type"], **classes.DETECTOR)
    assert "as a loaded model" not in report.checks
    assert "infer is random" in caplog.text


class Boxes(get("datasets/puppets")):
    """Its items have entries that cannot be stacked."""

    def sample(self, index, rng):
        item = super().sample(index, rng) | {"number": index, "boxes": np.ones((index, 4))}
        return item | {"remark": "late"} if index else item


def test_clips_pass_on_entries_of_unequal_size():
    frames = Boxes(image_size=32, clips=2, frames_per_clip=2)
    clips = get("datasets/clips")(frame_dataset=frames, length=2)
    items = [clips.sample(index, np.random.default_rng(0)) for index in range(2)]
    for order, remarks in ((1, (None, "late")), (-1, ("late", None))):
        batch = to_batch(collate(items[::order]), torch.device("cpu"))
        assert batch.frames.shape == (2, 2, 3, 32, 32)
        assert batch.extra["number"].tolist() == [0, 2][::order]
        assert [len(boxes) for boxes in batch.extra["boxes"]] == [0, 2][::order]
        assert batch.extra["remark"] == remarks


@pytest.mark.slow
@for_each("name", ["forecast", "next_frames"])
def test_a_forecast_trains_on_frames_with_entries_of_unequal_size(register, name):
    frames = classes.PUPPETS | register("datasets", Boxes) | {"frames_per_clip": 8}
    cfg = dict(
        model=dict(type=f"pipelines/{name}", **EXAMPLES[f"pipelines/{name}"]),
        losses=dict(own=dict(type="losses/state" if name == "forecast" else "losses/frames")),
        data=dict(train=dict(type="datasets/clips", frame_dataset=frames, length=3)),
        train=classes.TRAIN | {"batch_size": 4, "micro_batches": 2},
    )
    cfg["model"].pop("clip_critic", None)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # of the untrained parts
        assert train(cfg, name).iteration == 2


@pytest.mark.slow
@for_each(("name", "lengths"), [("forecast", {"steps": 3}), ("next_frames", {"context": 4})])
def test_the_check_gives_a_forecast_the_frames_that_it_needs(name, lengths):
    report = registry.check(f"pipelines/{name}", **EXAMPLES[f"pipelines/{name}"] | lengths)
    assert "backward" in report.checks
