"""Pipelines on the base classes: how they are sized, tried, scored, continued and published."""

import gc
import random
import weakref
from dataclasses import replace

import numpy as np
import pytest
import torch
from torch import nn

import registry
import zoo
from components.base_pipeline import BasePipeline, RenderingPipeline
from components.wiring.connections import connect_detector
from registry import ConfigError, load_config
from registry.config.sections import parse_section
from registry.contract import Batch, Landmarks, Outputs, need
from registry.data.loader import LazyDatasets, sample_fixed
from registry.ports import Port
from registry.protocols import Bottleneck, Encoder
from registry.training.runner import train
from registry.training.trial.dry_run import dry_run, has_unused_parameters

SIZE = 32
NUM_LANDMARKS = 3
PUPPETS = dict(type="datasets/puppets", image_size=SIZE, clips=2, frames_per_clip=4)
ENCODER = dict(type="encoders/light_unet", num_landmarks=NUM_LANDMARKS, width=2, levels=1)
PARTS = dict(encoder=ENCODER, bottleneck=dict(type="bottlenecks/gaussian"))
RASTERIZER = dict(type="rasterizers/gaussian", image_size=SIZE)
PIXEL_LOSS = dict(pixel=dict(type="losses/pixel"))
IMAGES = torch.rand(2, 3, SIZE, SIZE, generator=torch.Generator().manual_seed(0))


class Plain(BasePipeline):
    def __init__(self, *, encoder: Encoder, bottleneck: Bottleneck):
        super().__init__()
        self.encoder = encoder
        self.bottleneck = bottleneck

    def forward(self, batch):
        return Outputs(landmarks=self.find_landmarks(need(batch, "driving")))


@pytest.fixture
def configure(register):
    """Return a function that gives the config of a pipeline class with further arguments."""

    def configure(cls, parts=PARTS, **arguments):
        return dict(
            num_landmarks=NUM_LANDMARKS,
            model=register("pipelines", cls) | parts | arguments,
            losses=dict(apart=dict(type="losses/separation")),
            data=dict(train=PUPPETS, workers=0),
            train=dict(iterations=1, batch_size=2, lr=0.01),
        )

    return configure


def load_file(cfg, folder):
    file = folder / "mine.py"
    file.write_text("\n".join(f"{key} = {value!r}" for key, value in cfg.items()))
    return load_config(file)


def publish(run, folder):
    zoo.save(zoo.load(run), folder, name="own", license="mit")
    return zoo.load(folder)


class Grey(Plain):
    """Copies whole clips in training, and forecasts grey frames."""

    frames = 2

    def forward(self, batch):
        clip = need(batch, "frames")
        xy = self.find_landmarks(clip[:, 0]).xy
        states = xy[:, None].expand(-1, clip.shape[1], -1, -1)
        return Outputs(frames=clip + 1e-3 * xy.mean(), states=states, true_states=states + 0.1)

    def forecast(self, frames, steps):
        assert frames.shape[1] == self.frames
        return torch.full_like(frames[:, :1], 0.5).repeat(1, steps, 1, 1, 1)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:evaluate.metrics.states scores the states of forward")
def test_a_forecaster_is_scored_on_its_forecast_beside_the_last_frame(configure, tmp_path):
    cfg = configure(Grey)
    clips = dict(type="datasets/clips", length=4, frame_dataset=PUPPETS)
    cfg["data"] |= dict(train=clips, test=clips | {"frame_dataset": PUPPETS | {"split": "test"}})
    cfg["losses"] = dict(frames=dict(type="losses/frames"))
    metrics = dict(psnr=dict(type="metrics/psnr"), states=dict(type="metrics/state_error"))
    job = registry.train(cfg | {"evaluate": dict(metrics=metrics)}, tmp_path)

    test_set = job.datasets("test")
    frames = np.stack([sample_fixed(test_set, i)["frames"] for i in range(len(test_set))]) / 255

    def psnr(forecast):
        errors = np.square(frames[:, 2:] - forecast).mean(axis=(2, 3, 4))
        return np.mean(-10 * np.log10(errors))

    of_frames, of_states = job.rows
    assert of_frames["value"] == pytest.approx(psnr(0.5), abs=1e-3)
    assert of_frames["baselines"]["copy_last"] == pytest.approx(psnr(frames[:, 1:2]), abs=1e-3)
    assert list(of_states["baselines"]) == ["untrained", "start"]


def test_a_clip_must_leave_a_frame_to_forecast(configure):
    model = registry.build(configure(Grey)["model"])
    with pytest.raises(ValueError, match="clips of 2 frames, of which 2 are given"):
        model.infer(Batch(frames=IMAGES[None]))


class Restless(Plain):
    """Draws from all three generators whenever it sees an image."""

    def find_landmarks(self, images):
        noise = torch.randn_like(images) + random.random() + np.random.rand()  # noqa: NPY002
        return super().find_landmarks(images + 0.1 * noise)


@pytest.mark.slow
def test_panels_and_validation_leave_the_weights_as_they_would_be_without(configure, tmp_path):
    cfg = configure(Restless)
    cfg["data"] |= dict(val=PUPPETS, fit=PUPPETS)
    cfg["evaluate"] = dict(metrics=dict(error=dict(type="metrics/regression")))
    weights = []
    for every in (0, 1):
        cfg["train"] |= dict(iterations=3, panels_every=every, evaluate_every=every)
        weights.append(train(cfg, tmp_path / str(every)).module.state_dict())
    assert (tmp_path / "1/panels/0000001.png").is_file()
    assert (tmp_path / "1/best.pth").is_file()
    torch.testing.assert_close(*weights, rtol=0, atol=0)


class Taught(Plain):
    training_only = ("teacher",)

    def __init__(self, *, encoder: Encoder, bottleneck: Bottleneck, teacher: Encoder | None):
        super().__init__(encoder=encoder, bottleneck=bottleneck)
        self.teacher = teacher

    def forward(self, batch):
        assert self.teacher is not None
        maps = self.encoder(batch.driving).maps + self.teacher(batch.driving).maps
        return Outputs(landmarks=self.bottleneck(maps))


class InfersWithTeacher(Taught):
    def infer(self, batch):
        return self(batch)


class PredictsWithTeacher(Taught):
    def find_landmarks(self, images):
        return self.bottleneck(self.teacher(images).maps)


class BuildsWithTeacher(Taught):
    def __init__(self, *, encoder: Encoder, bottleneck: Bottleneck, teacher: Encoder | None):
        super().__init__(encoder=encoder, bottleneck=bottleneck, teacher=teacher.train())


@pytest.mark.slow
@pytest.mark.parametrize("cls", [Taught, InfersWithTeacher])
def test_a_model_is_published_without_its_teacher(configure, tmp_path, cls):
    job = train(configure(cls, teacher=ENCODER), tmp_path / "run")
    assert not [finding for finding in job.findings if finding.severity == "warning"]
    model = publish(tmp_path / "run", tmp_path / "package")
    assert model.teacher is None
    expected = job.evaluated().eval().predict(IMAGES).landmarks.xy
    torch.testing.assert_close(model.predict(IMAGES).landmarks.xy, expected)


@pytest.mark.parametrize("cls", [PredictsWithTeacher, BuildsWithTeacher])
def test_the_trial_warns_of_a_model_that_cannot_do_without_its_teacher(configure, cls):
    with pytest.warns(UserWarning, match="once it is loaded: without model.teacher, it fails"):
        dry_run(configure(cls, teacher=ENCODER))


class Painter(RenderingPipeline):
    """Its forward also needs the field of the batch that ``needs`` names."""

    def __init__(self, *, encoder: Encoder, bottleneck: Bottleneck, needs: str):
        super().__init__()
        self.encoder = encoder
        self.bottleneck = bottleneck
        self.needs = needs

    def renderer(self, source):
        return lambda pose: Outputs(render=source * pose.xy[:, :, :1, None].sigmoid())

    def forward(self, batch):
        return Outputs(landmarks=self.find_landmarks(getattr(batch, self.needs)))


@pytest.mark.slow
@pytest.mark.parametrize("needs", ["warped", "driving"])
def test_the_renderer_is_exported_if_forward_cannot_draw(configure, tmp_path, needs):
    model = registry.build(configure(Painter, needs=needs)["model"]).eval()
    file = tmp_path / "renderer.pt2"
    zoo.export(model, file, "torch_export", part="renderer", images=IMAGES)
    driving = IMAGES.flip(0)
    gains = model.predict(driving).landmarks.xy[:, :, :1, None].sigmoid()
    (render,) = torch.export.load(file).module()(IMAGES, driving)
    torch.testing.assert_close(render, IMAGES * gains)


class Generator(BasePipeline):
    def __init__(self):
        super().__init__()
        self.draw = nn.Linear(2 * NUM_LANDMARKS, 3)

    def forward(self, batch):
        xy = 2 * torch.rand(len(batch.driving), NUM_LANDMARKS, 2) - 1
        colours = self.draw(xy.flatten(1)).sigmoid()[..., None, None]
        return Outputs(landmarks=Landmarks(xy=xy), render=colours.expand_as(batch.driving))


class LearnsFromGenerated(Plain):
    def forward(self, batch):
        generated = torch.rand_like(batch.driving)
        return Outputs(landmarks=self.find_landmarks(generated), render=generated)


@pytest.mark.slow
def test_a_generator_without_a_detector_is_trained_and_published(configure, tmp_path):
    cfg = configure(Generator, {}) | {"losses": PIXEL_LOSS}
    with pytest.warns(UserWarning, match="finds no landmarks in images"):
        job = registry.train(cfg, tmp_path / "run")
    model = publish(tmp_path / "run", tmp_path / "package")
    assert torch.equal(model.draw.weight, job.evaluated().draw.weight)
    assert model.predict(IMAGES).landmarks.xy.shape == (2, 0, 2)


def test_the_landmarks_of_a_generator_cannot_be_scored(configure):
    cfg = configure(Generator, {}) | {"losses": PIXEL_LOSS}
    cfg["data"] |= dict(fit=PUPPETS, test=PUPPETS)
    cfg["evaluate"] = dict(metrics=dict(error=dict(type="metrics/regression")))
    with pytest.raises(ConfigError, match=r"metrics.error .* finds no landmarks"):
        dry_run(cfg)


def test_a_detector_may_learn_from_generated_images(register):
    report = registry.check(register("pipelines", LearnsFromGenerated)["type"], **PARTS)
    assert "as a loaded model" in report.checks


class Prepared(Plain):
    shift = None

    def prepare(self, dataset, cache):
        self.shift = 0.5
        return dataset


class PreparedInfer(Prepared):
    def infer(self, batch):
        return self.predict(batch.driving - self.shift)


class PreparedForward(Prepared):
    def forward(self, batch):
        return super().forward(replace(batch, driving=batch.driving - self.shift))


def test_the_trial_accepts_what_depends_on_prepare(configure):
    assert dry_run(configure(PreparedInfer), draws=True) == []
    with pytest.warns(UserWarning, match="perhaps only since that leaves out prepare: TypeError"):
        dry_run(configure(PreparedForward))


def test_the_model_of_the_trial_is_freed(configure):
    references = []

    class Watched(Plain):
        def forward(self, batch):
            references.extend(map(weakref.ref, (self, *self.parameters())))
            return super().forward(batch)

    dry_run(configure(Watched))
    gc.collect()
    assert references
    assert [reference for reference in references if reference() is not None] == []


def test_unused_parameters_are_found_for_distributed_training(configure):
    class Idle(Taught):
        forward = Plain.forward

    for cls, expected in ((Taught, False), (Idle, True)):
        cfg = configure(cls, teacher=ENCODER)
        assert has_unused_parameters(cfg, LazyDatasets(parse_section(cfg, "data"))) is expected


def test_find_landmarks_works_at_the_size_that_predict_uses():
    model = registry.build(load_config("fomm_video_warp")["model"]).eval()
    images = torch.rand(1, 3, 2 * model.working_size, 2 * model.working_size)
    assert torch.equal(model.find_landmarks(images).xy, model.predict(images).landmarks.xy)


class Refining(Plain):
    reads = (Port("encoding.features", channels="features"),)

    def __init__(self, *, encoder: Encoder, bottleneck: Bottleneck, features: int):
        super().__init__(encoder=encoder, bottleneck=bottleneck)
        self.refine = nn.Conv2d(features, 3, 1)


class Connected(Refining):
    @staticmethod
    def connect_parts(wiring):
        connect_detector(wiring)


@pytest.mark.parametrize("cls", [Refining, Connected])
def test_an_argument_of_the_pipeline_follows_its_encoder(configure, tmp_path, cls):
    cfg = configure(cls, encoder=ENCODER | {"width": 6})
    assert load_file(cfg, tmp_path)["model"]["features"] == 6


def test_a_lazy_layer_is_refused_with_the_way_to_size_it(configure):
    class Lazy(Plain):
        def __init__(self, *, encoder: Encoder, bottleneck: Bottleneck):
            super().__init__(encoder=encoder, bottleneck=bottleneck)
            self.refine = nn.LazyConv2d(3, 1)

    with pytest.raises(ConfigError, match=r"model.refine.weight is lazy.*Port\("):
        dry_run(configure(Lazy))
