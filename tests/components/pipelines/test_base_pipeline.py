"""What a new paper gets from the library: the base class, extra, conditions and loss weights."""

import inspect
from dataclasses import replace

import numpy as np
import pytest
import torch
from torch import nn

import registry
import zoo
from components.base_pipeline import BasePipeline, critic_scores
from components.data.landmark_sequences import StateClips
from components.datasets.clips import Clips
from components.datasets.puppets import Puppets
from components.layers.condition import Condition
from registry import ConfigError, load_config
from registry.contract import Encoding, Landmarks, Outputs, need
from registry.protocols import Critic
from registry.testing.example_inputs import Example
from registry.training.runner import train
from registry.training.trial.dry_run import dry_run
from tests.support.cases import for_each
from tests.support.tiny.component_arguments import EXAMPLES

CRITIC = dict(type="critics/pix2pix", width=2, scales=1)
PUPPETS = dict(type="datasets/puppets", image_size=16, clips=2, frames_per_clip=4)


class Tinted(BasePipeline):
    frozen_parts = ("norm",)

    def __init__(self, *, critic: Critic):
        super().__init__()
        self.norm = nn.BatchNorm2d(3)
        self.find = nn.Linear(3, 4)
        self.critic = critic

    def find_landmarks(self, images):
        return Landmarks(xy=self.find(self.norm(images).mean(dim=(2, 3))).unflatten(1, (2, 2)))

    def forward(self, batch):
        landmarks = self.find_landmarks(batch.driving)
        render = batch.source * landmarks.xy.sum(dim=(1, 2)).sigmoid()[:, None, None, None]
        extra = {"judged": critic_scores(self.critic, render, batch.target)}
        return Outputs(landmarks=landmarks, render=render, extra=extra)


@pytest.fixture
def cfg(register):
    return dict(
        model=register("pipelines", Tinted) | {"critic": CRITIC},
        losses={
            n: dict(type=f"losses/{n}", scores="extra.judged") for n in ("adversarial", "critic")
        },
        data=dict(train=PUPPETS, test=PUPPETS | {"split": "test"}),
        train=dict(iterations=1, batch_size=2, lr=0.01),
        evaluate=dict(metrics=dict(psnr=dict(type="metrics/psnr"))),
    )


@pytest.mark.slow
def test_a_constructor_and_forward_are_trained_scored_saved_and_exported(cfg, tmp_path):
    job = registry.train(cfg, tmp_path / "run")
    pipeline = job.module.pipeline
    assert list(pipeline.parameter_groups()) == ["generator", "critic"]
    assert pipeline.norm.num_batches_tracked == 0
    assert job.rows[0]["protocol"] == "psnr"
    assert (tmp_path / "run/panels/0000001.png").is_file()
    zoo.save(zoo.load(tmp_path / "run"), tmp_path / "package", name="own", license="apache-2.0")
    model = zoo.load(tmp_path / "package")
    assert model.critic is None
    assert torch.equal(model.find.weight, pipeline.find.weight)
    assert zoo.export(model, tmp_path / "own.pt2", "torch_export").outputs == ("xy",)


def test_a_field_that_an_undeclared_pipeline_lacks_is_named(cfg):
    cfg["losses"]["sharp"] = dict(type="losses/concentration")
    with pytest.raises(ConfigError, match=r"losses.sharp: .* reads Outputs.landmarks.prob"):
        dry_run(cfg)


class Noisy(Tinted):
    def infer(self, batch):
        return replace(super().infer(batch), render=torch.rand_like(batch.source))


class NeedsCritic(Tinted):
    def infer(self, batch):
        self.critic(batch.source)
        return super().infer(batch)


def test_check_finds_what_would_fail_in_a_package(register):
    assert (
        "as a loaded model"
        in registry.check(register("pipelines", Tinted)["type"], critic=CRITIC).checks
    )
    with pytest.raises(AssertionError, match="infer is random"):
        registry.check(register("pipelines", Noisy)["type"], critic=CRITIC)
    with pytest.raises(AssertionError, match="as a loaded model: TypeError"):
        registry.check(register("pipelines", NeedsCritic)["type"], critic=CRITIC)


@pytest.mark.slow
@for_each(("method", "view"), [("thewlis", "warped"), ("factorized", "source"), ("fomm", "source")])
def test_the_extra_of_an_encoder_reaches_a_loss(register, monkeypatch, method, view):
    class Marks(nn.Conv2d):
        fills = ("maps", "extra.brightness")

        def __init__(self):
            super().__init__(3, 16, 2, stride=2)

        def forward(self, image):
            return Encoding(
                maps=super().forward(image), extra={"brightness": image.mean((1, 2, 3))}
            )

    class Watch(nn.Module):
        reads = (f"{view}_landmarks.extra.brightness", f"{view}_landmarks.prob")

        def forward(self, outputs, batch):
            seen.append((need(outputs, self.reads[0]), need(batch, view).mean((1, 2, 3))))
            return torch.zeros(())

    seen = []
    options = {
        "model.encoder": register("encoders", Marks),
        "losses.own": register("losses", Watch),
    }
    monkeypatch.setattr("registry.testing.fitting.SLOTS", {})  # the run below tries it in a config
    registry.check(options["model.encoder"]["type"])
    dry_run(load_config(f"{method}_puppets", options | {"train.init": {}, "evaluate": {}}))
    torch.testing.assert_close(*seen[0])


@for_each("name", registry.LOSSES.built_in())
def test_every_loss_takes_a_weight(name):
    assert "weight" in inspect.signature(registry.LOSSES.get(name)).parameters


@for_each(
    "name",
    [
        "balanced_features",
        "feature_matching",
        "layers",
        "part_window",
        "regions",
        "scored_state",
        "state",
    ],
)
def test_a_weight_multiplies_a_loss_of_several_terms(name):
    values = []
    for weight in (1.0, 3.0):
        torch.manual_seed(0)
        node = {"type": f"losses/{name}", **EXAMPLES[f"losses/{name}"], "weight": weight}
        loss = registry.build(node)
        values.append(loss(*Example(node, loss).of("losses")).item())
    assert values[1] == pytest.approx(3 * values[0])
    assert values[0] != 0


class Named(Puppets):
    def clip_ranges(self):
        return [("a_running", range(4)), ("b_run", range(4, 8))]

    def sample(self, index, rng):
        return super().sample(index, rng) | {"frame": np.int64(index)}


def test_clips_and_their_states_carry_the_class_and_the_extra_of_their_first_frame():
    frames = Named(image_size=16, clips=2, frames_per_clip=4)
    clips = Clips(frame_dataset=frames, length=4, classes=("run", "running"))
    states = StateClips(np.zeros((8, 1, 2), np.float32), [("a", 4), ("b", 4)], 4, source=clips)
    for dataset in (clips, states):
        items = [dataset.sample(index, np.random.default_rng(0)) for index in (0, 1)]
        assert [(item["label"], item["frame"]) for item in items] == [(1, 0), (0, 4)]
    with pytest.raises(ValueError, match="'b_run' must contain exactly one"):
        Clips(frame_dataset=frames, length=4, classes=("running",))


@pytest.mark.slow
@for_each("name", ["lstm", "gru", "learned_prior", "relative_lstm"])
def test_a_predictor_learns_to_go_where_its_condition_says(name):
    torch.manual_seed(0)
    condition = dict(condition_key="label", condition_values=("left", "right"))
    predictor = registry.build(
        dict(type=f"predictors/{name}", num_landmarks=1, width=16, **condition)
    )
    states = torch.full((2, 2, 1, 6 if predictor.state == "scored" else 5), 0.2)
    states[:, 1, :, 1] += 0.1
    goal = torch.tensor([0.0, 0.4])
    optimizer = torch.optim.Adam(predictor.eval().parameters(), 0.01)
    for _ in range(80):
        error = predictor(states, 2, condition=torch.arange(2))[:, -1, 0, 0] - goal
        optimizer.zero_grad()
        error.square().sum().backward()
        optimizer.step()
    assert error.abs().max() < 0.05


def test_a_condition_is_chosen_by_name_number_or_values():
    classes = Condition("label", ("walk", "run"), 2)
    assert classes.parse("run", 2).tolist() == classes.parse(1, 2).tolist() == [1, 1]
    with pytest.raises(ValueError, match="Did you mean 'run'"):
        classes.parse("runs", 1)
    vector = Condition("push", 2, 2)
    assert vector.parse("0.5, -1", 1).tolist() == [[0.5, -1]]
    for text in ("1", "a,b", "nan,1"):
        with pytest.raises(ValueError, match="2 numbers"):
            vector.parse(text, 1)


@pytest.mark.slow
def test_the_forecast_trains_on_a_dataset_of_ones_own_with_its_condition(register, tmp_path):
    class Episodes:
        def __len__(self):
            return 2

        def keypoints(self, index):
            return None

        def sample(self, index, rng):
            frames = rng.integers(256, size=(3, 32, 32, 3), dtype=np.uint8)
            return {"frames": frames, "push": np.float32([index, 1])}

    options = {"width": 4, "image_size": 32, "model.train_context": 2, "model.steps": 1}
    options |= {"data.train": register("datasets", Episodes), "evaluate": {}}
    options |= {"model.predictor.condition_key": "push", "model.predictor.condition_values": 2}
    options |= {"train": dict(iterations=1, batch_size=2, lr=0.01, measure_images=False)}
    model = train(load_config("forecast_puppets", options), tmp_path).evaluated()
    frames = torch.rand(1, 2, 3, 32, 32)
    assert not torch.equal(model.forecast(frames, 1, (9, 0)), model.forecast(frames, 1, (0, 9)))
