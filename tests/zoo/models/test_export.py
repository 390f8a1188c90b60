"""zoo/models/export.py: files that need none of this library, run by the libraries they are for.

Expected outputs are those of the model itself in eager mode, on images and batch sizes that
``export`` did not compare.
"""

import copy
import errno
import json
import os
import zipfile
from functools import cache
from types import SimpleNamespace

import numpy as np
import onnx
import onnxruntime
import pytest
import torch
from torch import nn

from components.datasets.puppets import Puppets
from registry import load_config
from registry.build import build_model
from registry.contract import Batch, Landmarks, Outputs
from tests.support.cases import sweep
from tests.support.paths import ROOT
from tests.support.platforms import posix_only
from zoo.errors import INCOMPATIBLE, IntegrityError
from zoo.models import export as module
from zoo.models.export import ExportError, export

SIZE = 32
SUFFIX = {"onnx": "onnx", "torch_export": "pt2"}
# fewer limbs, levels and channels: an exporter's time grows with the number of operations
SMALL = {
    "keypointgan_puppets": {
        "num_landmarks": 3,
        "edges": ((0, 1), (1, 2)),
        "flip_pairs": ((0, 1),),
        "width": 4,
        "regressor_width": 4,
        "critic_width": 4,
    },
    "factorized_puppets": {"width": 4, "model.encoder.encoder.levels": 1},
    "fomm_puppets_flow": {
        "width": 4,
        "model.encoder.depth": 2,
        "model.motion.depth": 2,
        "model.decoder.blocks": 1,
    },
    "monkeynet_puppets": {
        "width": 4,
        "model.encoder.depth": 2,
        "model.motion.depth": 2,
        "model.decoder.depth": 2,
    },
    "imm_puppets": {"width": 4},
    "imm_puppets+shallow": {
        "width": 4,
        "model.encoder": dict(type="encoders/light_unet", num_landmarks=16, width=4, levels=1),
    },
    "hourglass_puppets": {"width": 8, "model.encoder.depth": 1},
    "dve_puppets": {"num_landmarks": 8},
    "lorenz_puppets": {"width": 8},
    "factorized_puppets+timm": {
        "width": 4,
        "model.encoder.encoder": dict(
            type="encoders/timm_features", name="mobilenetv3_small_050", weights="random"
        ),
    },
    "i2v_puppets": {
        "width": 4,
        "motion_width": 4,
        "model.image_pipeline.encoder.encoder.levels": 1,
    },
}
CONFIGS = ROOT / "configs"


@cache
def small(name):
    config = name.partition("+")[0]
    cfg = load_config(CONFIGS / f"{config}.py", {"image_size": SIZE, **SMALL[name]})
    torch.manual_seed(0)
    model = build_model(cfg, to_fill=True)
    inner = getattr(model, "image_pipeline", model).train()
    for part in inner.modules():
        if isinstance(part, nn.BatchNorm2d):
            part.momentum = 1.0
    # the batch statistics of an image: else a network that was never trained hardly looks at it
    inner.infer(Batch(source=puppets(2), driving=puppets(2)))
    return model.eval()


def puppets(count):
    frames = Puppets(split="train", seed=3, clips=count, image_size=SIZE)
    images = np.stack([frames.image(32 * i) for i in range(count)])
    return torch.from_numpy(images).permute(0, 3, 1, 2).float() / 255


@pytest.fixture(scope="module")
def exported(tmp_path_factory):
    """Exports each once: what was asked for, and what export returned."""

    @cache
    def once(name, format, part="detector"):
        path = tmp_path_factory.mktemp(name) / f"model.{SUFFIX[format]}"
        return path, export(small(name), path, format, part=part, images=puppets(2))

    return once


load_program = cache(torch.export.load)  # no test changes an exported file


def run(path, *batch):
    """What the library of a file's format makes of it."""
    if path.suffix == ".onnx":
        session = onnxruntime.InferenceSession(str(path), providers=["CPUExecutionProvider"])
        names = [node.name for node in session.get_inputs()]
        arrays = dict(zip(names, (images.numpy() for images in batch)))
        return [torch.from_numpy(array) for array in session.run(None, arrays)]
    return load_program(path).module()(*batch)


def note(path):
    if path.suffix == ".onnx":
        actual = {entry.key: entry.value for entry in onnx.load(path).metadata_props}
        return json.loads(actual["keypoint-zoo.json"])
    with zipfile.ZipFile(path) as archive:
        name = next(name for name in archive.namelist() if name.endswith("keypoint-zoo.json"))
        return json.loads(archive.read(name))


# every encoder and every bottleneck; each format at least twice
@pytest.mark.parametrize(
    ("name", "format", "outputs"),
    sweep(
        [
            ("keypointgan_puppets", "torch_export", ("xy", "score")),
            ("factorized_puppets", "onnx", ("xy", "cov", "score")),
            ("fomm_puppets_flow", "torch_export", ("xy", "affine", "score")),
            ("monkeynet_puppets", "onnx", ("xy", "cov", "score")),
            ("imm_puppets", "onnx", ("xy", "score")),
            ("hourglass_puppets", "onnx", ("xy", "score")),
            ("dve_puppets", "torch_export", ("xy",)),
            ("lorenz_puppets", "torch_export", ("xy", "cov", "score")),
            ("factorized_puppets+timm", "torch_export", ("xy", "cov", "score")),
            ("i2v_puppets", "torch_export", ("xy", "cov", "score")),
        ],
        slow=["keypointgan_puppets", "imm_puppets"],
        name=lambda case: case[0],
    ),
)
def test_a_detector_gives_the_same_landmarks_elsewhere(name, format, outputs, exported):
    path, actual = exported(name, format)
    assert actual.path == path
    assert list(path.parent.iterdir()) == [path]  # no second file, nothing left over
    assert (actual.inputs, actual.outputs) == (("images",), outputs)
    assert set(actual.differences) == set(outputs)
    assert max(actual.differences.values()) < 1e-4
    images = torch.cat((puppets(4), torch.rand(1, 3, SIZE, SIZE)))
    expected = small(name).predict(images).landmarks
    assert expected.xy.std(dim=0).max() > 1e-3  # the images matter
    values = run(path, images)
    assert len(values) == len(outputs)
    for output, value in zip(outputs, values):
        torch.testing.assert_close(value, getattr(expected, output), rtol=0, atol=1e-4)
    if "score" in outputs:
        assert values[-1].min() > 0
        assert values[-1].max() <= 1
    assert note(path) == {
        "part": "detector",
        "inputs": ["images"],
        "outputs": list(outputs),
        "image_size": SIZE,
        "range": [0, 1],
        "takes_crops": False,
        "keypoints": None,
    }


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("name", "format"), [("imm_puppets", "onnx"), ("fomm_puppets_flow", "torch_export")]
)
def test_a_renderer_draws_the_source_in_the_driving_pose(name, format, exported):
    path, actual = exported(name, format, "renderer")
    model = small(name)
    assert (actual.inputs, actual.outputs) == (("source", "driving"), ("render",))
    source, driving = puppets(4), puppets(4).flip(0)
    expected = model.reconstruct(source, driving)
    assert (expected - model.reconstruct(driving, source)).abs().max() > 0.01
    (render,) = run(path, source, driving)
    torch.testing.assert_close(render, expected, rtol=0, atol=1e-3)


@pytest.mark.slow
def test_an_onnx_file_names_its_tensors_and_its_batch(exported):
    path, _ = exported("imm_puppets", "onnx")
    session = onnxruntime.InferenceSession(str(path), providers=["CPUExecutionProvider"])
    (images,), (xy, score) = session.get_inputs(), session.get_outputs()
    assert (images.name, images.shape) == ("images", ["batch", 3, SIZE, SIZE])
    assert (xy.name, xy.shape) == ("xy", ["batch", 16, 2])
    assert (score.name, score.shape) == ("score", ["batch", 16])


@pytest.mark.slow
def test_a_detector_holds_no_more_than_it_needs(exported):
    path, _ = exported("keypointgan_puppets", "torch_export")
    held = sum(value.numel() for value in load_program(path).state_dict.values())
    model = small("keypointgan_puppets")
    parts = (model.encoder, model.bottleneck)
    assert held == sum(v.numel() for part in parts for v in part.state_dict().values())


@pytest.mark.slow
def test_the_model_stays_as_it_was(tmp_path):
    model = copy.deepcopy(small("imm_puppets+shallow")).half().train()
    before = {key: value.clone() for key, value in model.state_dict().items()}
    model.preprocess, model.keypoints = SimpleNamespace(image_size=SIZE), {"names": ["nose"]}
    actual = export(model, tmp_path / "new" / "model.pt2", "torch_export")  # compared on puppets
    assert note(actual.path)["keypoints"] == {"names": ["nose"]}
    assert model.training
    assert model.decoder is not None
    assert all(p.requires_grad and p.dtype == torch.float16 for p in model.parameters())
    assert all(torch.equal(value, before[key]) for key, value in model.state_dict().items())
    assert not any(part._forward_hooks for part in model.modules())


class Toy(nn.Module):
    """A detector of one landmark, by a rule that some exporters cannot follow."""

    def __init__(self, rule):
        super().__init__()
        self.rule = rule

    def predict(self, images):
        return Outputs(landmarks=Landmarks(xy=self.rule(images)))


def mean(images):
    return images.mean(dim=(2, 3))[:, None, :2]


def by_brightness(images):
    return mean(images) if images.mean() > 0.4 else -mean(images)


def another(images):
    """Differ in the exported file."""
    return mean(images) + 0.4 * torch.compiler.is_compiling()


def broken(images):
    """Fail in the exported file."""
    if torch.compiler.is_compiling():
        return mean(images) + torch.linalg.inv(0 * images[:, 0, :2, :2])
    return mean(images)


RULES = {
    "differs by 0.4": (another, "torch_export", IntegrityError),
    "fails on a batch of 1: .*LinAlgError: ": (broken, "torch_export", IntegrityError),
    "differs by nan": (lambda images: mean(images) / 0 * 0, "torch_export", IntegrityError),
    "Toy's detector cannot be exported as torch_export by torch ": (
        *(by_brightness, "torch_export"),
        ExportError,
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("message", RULES)
def test_what_does_not_compute_the_same_is_not_written(message, tmp_path):
    rule, format, error = RULES[message]
    path = tmp_path / f"model.{SUFFIX[format]}"
    path.write_text("the old keypoint-zoo.json")
    dark = torch.full((2, 3, 16, 16), 0.2)
    with pytest.raises(error, match=message) as raised:
        export(Toy(rule), path, format, images=dark)
    assert "\n" not in str(raised.value)
    assert list(tmp_path.iterdir()) == [path]
    assert path.read_text() == "the old keypoint-zoo.json"


def test_mistakes_are_named(tmp_path):
    images, toy, pt2 = puppets(1), Toy(mean), tmp_path / "model.pt2"

    def message(model, out=pt2, format="torch_export", **options):
        with pytest.raises((ExportError, ValueError)) as raised:
            export(model, out, format, **options)
        assert getattr(raised.value, "exit_code", INCOMPATIBLE) == INCOMPATIBLE
        return str(raised.value)

    assert message(toy, format="onxx") == "there is no format 'onxx'. Did you mean 'onnx'?"
    assert message(toy, format="onnx").endswith("must end in .onnx.")
    assert message(toy, part="render") == "there is no part 'render'. Did you mean 'renderer'?"
    assert message(toy, part="renderer") == "Toy has no renderer: it lacks a method reconstruct()."
    assert message(nn.Identity()) == "Identity has no detector: it lacks a method predict()."
    blind = Toy(lambda images: mean(images)[:, :0])
    assert message(blind, images=images) == "Toy has no detector: it finds no landmarks."
    assert message(toy) == "the model does not state the size of its images. Give images=."
    with_alpha = message(toy, images=torch.rand(1, 4, 16, 20))
    assert with_alpha.startswith("images must be (N, 3, 16, 20) in [0, 1], not (1, 4, 16, 20)")
    assert "torch.uint8" in message(toy, images=(255 * images).byte())
    toy.preprocess = SimpleNamespace(image_size=64)
    assert message(toy, images=images).startswith("images must be (N, 3, 64, 64) in [0, 1]")
    assert not list(tmp_path.iterdir())


def test_a_missing_runtime_is_named_before_anything_is_done(tmp_path, monkeypatch):
    monkeypatch.setattr(module, "find_spec", lambda name: None if name == "onnxruntime" else name)
    with pytest.raises(ExportError) as raised:
        export(Toy(mean), tmp_path / "model.onnx", "onnx", images=puppets(1))
    expected = "the format onnx needs onnxruntime. Run pip install onnxruntime."
    assert str(raised.value) == expected


@pytest.mark.slow
@posix_only
@pytest.mark.filterwarnings("ignore:.*multi-threaded.*fork:DeprecationWarning")
def test_a_full_disk_does_not_end_the_process(tmp_path):
    """As it does if torch writes to the file itself."""
    child = os.fork()
    if child == 0:
        import resource

        resource.setrlimit(resource.RLIMIT_FSIZE, (10_000, 10_000))
        try:
            module._write_torch_export(
                torch.nn.Linear(100, 100), (torch.zeros(2, 100),), tmp_path / "net", "note"
            )
        except OSError as error:
            os._exit(error.errno)
        finally:
            os._exit(0)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == errno.EFBIG
