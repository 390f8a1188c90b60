"""Mistakes that would train wrongly, or fail only after the training: each is mended or named."""

import random
from dataclasses import replace

import numpy as np
import pytest
import torch
from torch import nn

import registry
import zoo
from components.datasets.puppets import Puppets
from components.transforms.both_ways import BothWays
from registry import ConfigError, load_config
from registry.contract import Batch, Landmarks, Outputs, need
from registry.io import checkpoint
from registry.training.runner import train
from registry.training.trial.dry_run import dry_run
from tests.support.cases import for_each
from tests.support.runs import FEW_LAYERS, read_losses, start_two_ranks, train_command

LR = 0.01


class Points(nn.Module):
    fills = infers = frozenset({"landmarks", "render"})

    def __init__(self):
        super().__init__()
        self.find = nn.Conv2d(3, 4, 16)

    def predict(self, images):
        return Outputs(landmarks=Landmarks(xy=self.find(images).tanh().reshape(-1, 2, 2)))

    def forward(self, batch):
        outputs = self.predict(batch.driving)
        return replace(outputs, render=need(batch, "source") * outputs.landmarks.xy.mean())

    def infer(self, batch):
        return self(batch)

    def parameter_groups(self):
        return {"all": list(self.find.parameters())}


class Offset(nn.Module):
    def __init__(self):
        super().__init__()
        self.offset = nn.Parameter(torch.ones(1))

    def forward(self, outputs, batch):
        return self.offset.sum()


def puppets(**arguments):
    return dict(type="datasets/puppets", image_size=16, clips=2, frames_per_clip=4) | arguments


@pytest.fixture
def cfg(register):
    return dict(
        model=register("pipelines", Points),
        losses=dict(pixel=dict(type="losses/pixel")),
        data=dict(train=puppets(), fit=puppets(), test=puppets(split="test")),
        train=dict(iterations=2, batch_size=4, lr=LR, panels_every=0, log_every=1),
    )


def test_a_parameter_of_a_loss_is_optimized_saved_and_resumed(cfg, register, tmp_path):
    cfg["losses"]["own"] = register("losses", Offset)
    train(cfg, tmp_path)
    cfg["train"]["iterations"] = 5
    job = train(cfg, tmp_path, resume="auto")
    # under a constant gradient, each step of Adam is the learning rate
    assert job.module.losses["own"].offset.item() == pytest.approx(1 - 5 * LR)
    assert "losses.own: its 1 parameters are trained" in (tmp_path / "log.txt").read_text()


@pytest.mark.parametrize("keys", [{}, {"optim_wrapper": {"optimizer": {"type": "SGD"}}}])
def test_a_run_whose_optimizer_lacked_the_loss_resumes(cfg, register, tmp_path, keys):
    cfg["losses"]["own"] = register("losses", Offset)
    train(cfg | keys, tmp_path)
    state = checkpoint.load(tmp_path / "last.pth")
    [index] = state["optimizer"]["param_groups"].pop()["params"]
    state["optimizer"]["state"].pop(index, None)
    checkpoint.save(state, tmp_path / "last.pth")
    cfg["train"]["iterations"] = 3
    job = train(cfg | keys, tmp_path, resume="auto")
    assert job.module.losses["own"].offset.item() == pytest.approx(1 - 3 * LR)


RANK_LOSS = """
import os, torch, registry

@registry.LOSSES.register_module("losses/faults/rank")
class Rank(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.offset = torch.nn.Parameter(torch.ones(1))

    def forward(self, outputs, batch):
        return self.offset.sum() * (1, -3)[int(os.environ["RANK"])]
"""


@pytest.mark.slow
def test_a_parameter_of_a_loss_follows_the_mean_gradient_of_all_processes(tmp_path):
    (tmp_path / "rank_loss.py").write_text(RANK_LOSS)
    (tmp_path / "mine.py").write_text(
        f'{FEW_LAYERS}plugins = ["rank_loss"]\ndata = dict(train={puppets(image_size=32)})\n'
        'losses["own"] = dict(type="losses/faults/rank")\n'
        f"train = dict(iterations=1, batch_size=2, lr={LR}, measure_images=False)"
    )
    words = train_command(tmp_path / "mine.py", tmp_path / "run", "--launcher", "pytorch")
    for process in start_two_ranks(words, PYTHONPATH=str(tmp_path)):
        output = process.communicate()
        assert process.returncode == 0, output
    offset = checkpoint.load(tmp_path / "run/last.pth")["model"]["losses.own.offset"]
    assert offset.item() == pytest.approx(1 + LR)  # the first process alone would lower it


def test_a_network_that_a_loss_keeps_in_evaluation_mode_stays_fixed(cfg, register, tmp_path):
    class Fixed(Offset):
        def __init__(self):
            super().__init__()
            self.eval()

    cfg["losses"]["own"] = register("losses", Fixed)
    with pytest.warns(UserWarning, match="losses.own has a network in evaluation mode"):
        assert train(cfg, tmp_path).module.losses["own"].offset.item() == 1


@for_each(
    ("holder", "is_used", "message"),
    [
        (nn.ModuleList, False, "no gradient reaches layers.0.weight, layers.0.bias"),
        (nn.ModuleList, True, "the optimizer lacks layers.0.weight, layers.0.bias"),
        (list, True, "'layers' holds parameters that are not trained, saved or synchronised"),
    ],
)
def test_parameters_that_would_not_learn_are_named(cfg, register, holder, is_used, message):
    class Further(Points):
        def __init__(self):
            super().__init__()
            self.layers = holder([nn.Conv2d(3, 3, 1)])

        def predict(self, images):
            return super().predict(self.layers[0](images) if is_used else images)

    with pytest.warns(UserWarning, match=message):
        assert len(dry_run(cfg | {"model": register("pipelines", Further)})) == 1


def test_a_loss_of_weight_zero_is_noticed_but_a_late_one_is_no_fault(cfg):
    late = dict(type="losses/delayed", start=90, loss=dict(type="losses/pixel"))
    cfg["train"]["iterations"] = 100
    assert dry_run(cfg | {"losses": {"late": late}}) == []
    with pytest.warns(UserWarning, match="no gradient reaches find.weight"):
        dry_run(cfg | {"losses": {"none": dict(type="losses/pixel", weight=0.0)}})


def test_landmarks_that_nothing_can_move_are_refused(cfg, register):
    class Stuck(Points):
        def predict(self, images):
            return Outputs(landmarks=Landmarks(xy=0 * super().predict(images).landmarks.xy))

    with pytest.raises(ConfigError, match="gets no gradient, and all landmarks"):
        dry_run(cfg | {"model": register("pipelines", Stuck)})


def test_a_fault_of_the_backward_pass_is_found(cfg, register):
    class InPlace(Points):
        def predict(self, images):
            return Outputs(landmarks=Landmarks(xy=super().predict(images).landmarks.xy.add_(1)))

    with pytest.raises(ConfigError, match="changes a tensor that the backward pass needs"):
        dry_run(cfg | {"model": register("pipelines", InPlace)})


def test_the_trial_leaves_every_random_generator_as_it_was(cfg, register):
    def draw():
        return random.random(), np.random.rand(), torch.rand(()).item()  # noqa: NPY002

    class Noisy(Offset):
        def forward(self, outputs, batch):
            return sum(draw()) * self.offset.sum()

    cfg["losses"]["own"] = register("losses", Noisy)
    state = checkpoint.get_rng_state()
    dry_run(cfg)
    after_trial = draw()
    checkpoint.set_rng_state(state)
    assert after_trial == draw()


@pytest.mark.slow
def test_an_infer_with_gradients_that_needs_its_source_is_scored_and_drawn(cfg, tmp_path):
    names = ("psnr", "regression", "equivariance")
    cfg["evaluate"] = dict(metrics={name: dict(type=f"metrics/{name}") for name in names})
    cfg["train"]["panels_every"] = 1
    job = registry.train(cfg, tmp_path)
    assert tuple(row["protocol"] for row in job.rows) == names
    assert (tmp_path / "held_out.gif").is_file()


@for_each(
    ("method", "message"),
    [
        ("infer", r"scoring on data.test would fail in the model's infer\(\)"),
        ("baselines", r"scoring on data.test would fail in the model's baselines\(\)"),
        ("limbs", r"drawing the results would fail in the model's limbs\(\)"),
    ],
)
def test_what_would_fail_after_the_training_fails_before(cfg, register, tmp_path, method, message):
    def infer(self, *_):
        raise KeyError("mine")

    infer.__code__ = infer.__code__.replace(co_name=method)
    cfg["model"] = register("pipelines", type("Broken", (Points,), {method: infer}))
    cfg["evaluate"] = dict(metrics=dict(psnr=dict(type="metrics/psnr")))
    with pytest.raises(ConfigError, match=message):
        registry.train(cfg, tmp_path / "run")
    assert not (tmp_path / "run").exists()


def test_weights_that_will_not_fit_are_refused_before_they_are_trained(cfg, register, tmp_path):
    class Unbiased(Points):
        def __init__(self):
            super().__init__()
            self.find.bias = None

    child = cfg | {"origins": {"first": cfg}, "model": register("pipelines", Unbiased)}
    child["train"] = cfg["train"] | {"init": {"find": "first"}}
    with pytest.raises(ConfigError, match=r"train.init.find: first: .*bias"):
        train(child, tmp_path / "run")
    assert not list(tmp_path.iterdir())


def test_a_schedule_counts_steps_and_not_micro_batches(cfg, tmp_path):
    cfg["losses"] = dict(late=dict(type="losses/delayed", start=3, loss=dict(type="losses/pixel")))
    cfg["train"] |= dict(iterations=4, micro_batches=4)
    train(cfg, tmp_path)
    assert [loss > 0 for loss in read_losses(tmp_path)] == [False, False, True, True]


@for_each("split", ["train", "val"])
@for_each(("scale", "shift"), [(1 / 255, 0), (2 / 255, -1), (257, 0), (1, 0)])
def test_images_must_run_from_0_to_255(cfg, register, split, scale, shift):
    class Scaled(Puppets):
        def sample(self, index, rng):
            item = super().sample(index, rng)
            return item | {"target": item["target"].astype("float32") * scale + shift}

    changed = cfg | {"data": cfg["data"] | {split: puppets(**register("datasets", Scaled))}}
    if scale == 1:
        assert dry_run(changed) == []
        return
    with pytest.raises(ConfigError, match=f"data.{split}: .* 'target' .* uint8"):
        dry_run(changed)


def test_a_prior_in_pixels_gets_a_warning(cfg, register):
    class Pixels(Puppets):
        def keypoints(self, index):
            return 32 * (super().keypoints(index) + 1)

    cfg["data"]["prior"] = puppets(**register("datasets", Pixels))
    with pytest.warns(UserWarning, match="data.prior: its keypoints reach"):
        dry_run(cfg)


@for_each("kind", ["plain", "both ways", "mirrored afterwards"])
def test_each_source_gets_its_own_landmarks(kind):
    torch.manual_seed(0)
    model = registry.build(load_config("factorized_puppets", {"width": 4})["model"]).train()
    model.encoder.eval()
    source, driving = torch.rand(2, 2, 3, 64, 64)
    batch = Batch(source=source, driving=driving, target=driving)
    if kind != "plain":
        batch = BothWays()(batch, torch.arange(2))
    if kind == "mirrored afterwards":
        batch = replace(batch, source=batch.source.flip(-1))
    expected = model.predict(batch.source).landmarks.prob
    torch.testing.assert_close(model(batch).source_landmarks.prob, expected, rtol=1e-5, atol=0)


def test_losses_on_the_halves_of_a_batch_need_their_transform():
    with pytest.raises(ConfigError, match="transforms/both_ways"):
        dry_run(load_config("drnet_puppets", {"data.transforms": []}))


def test_a_forecast_of_points_keeps_the_shapes_of_its_last_frame():
    options = {"width": 4, "model.predictor.state": "points"}
    model = registry.build(load_config("forecast_puppets", options)["model"]).eval()
    images = torch.rand(2, 3, 64, 64, generator=torch.Generator().manual_seed(0))
    [drawn] = model._iter_renders(images[:, None], model.read(images[:, None]))
    assert torch.equal(drawn.render, model.image_pipeline.reconstruct(images, images))


def test_a_stochastic_predictor_also_predicts_beyond_its_context():
    predictor = dict(type="predictors/learned_prior", num_landmarks=16, width=4)
    model = registry.build(load_config("forecast_puppets", {"model.predictor": predictor})["model"])
    outputs = model(Batch(states=torch.zeros(2, 20, 16, 5)))
    assert outputs.states.shape == (2, 19, 16, 5)
    assert outputs.divergence.shape == (2, 9)


def test_a_learned_rasterizer_is_in_a_parameter_group():
    rasterizer = dict(type="rasterizers/edge_graph", num_landmarks=15, image_size=64)
    node = load_config("keypointgan_puppets_regressor")["model"] | {"rasterizer": rasterizer}
    model = registry.build(node)
    assert model.parameter_groups()["other"] == [model.rasterizer.raw]


@pytest.mark.slow
def test_a_pipeline_without_infer_is_saved(cfg, register, tmp_path):
    members = {
        k: v
        for k, v in vars(Points).items()
        if k in ("predict", "forward", "fills", "parameter_groups")
    }

    def construct(self):
        nn.Module.__init__(self)
        self.find = nn.Conv2d(3, 4, 16)

    cfg["model"] = register(
        "pipelines", type("Bare", (nn.Module,), {**members, "__init__": construct})
    )
    trained = train(cfg, tmp_path / "run").evaluated()
    zoo.save(zoo.load(tmp_path / "run"), tmp_path / "package", name="own", license="apache-2.0")
    assert torch.equal(zoo.load(tmp_path / "package").find.weight, trained.find.weight)
