"""Every file below components/<role>/ registers its own name and passes registry.check."""

import importlib
import json
import pickle
from dataclasses import replace
from pathlib import Path

import cv2
import numpy as np
import pytest
import scipy.io
import torch
from torch import nn
from torch.utils.data import DataLoader
from torchvision.models.detection import faster_rcnn, keypoint_rcnn
from torchvision.models.resnet import Bottleneck, ResNet

import registry
from registry import ROLES, ConfigError
from registry.contract import Encoding, need
from registry.testing.checks import find_style_problems
from registry.testing.instance_checks import NUM_FINDER_FRAMES
from tests.project.test_configs import own_data
from tests.support import processes
from tests.support.cases import for_each
from tests.support.paths import PART_FILES, ROOT
from tests.support.readers.bbc_pose import bbc_pose
from tests.support.readers.celeba import celeba
from tests.support.readers.deepfashion import deepfashion
from tests.support.tiny.component_arguments import (
    EXAMPLES,
    RELEASES,
)
from tests.support.tiny.people import write_motion
from tests.support.tiny.students import write_examples

NAMES = sorted(PART_FILES)


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """A folder with what the examples of datasets read."""
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(tmp_path_factory.mktemp("examples"))
        write_files()
        return Path.cwd()


@pytest.fixture
def files(folder, tmp_path, monkeypatch):
    """Those files, in an otherwise empty current folder."""
    monkeypatch.chdir(tmp_path)
    for path in folder.iterdir():
        Path(path.name).symlink_to(path)


def write_files():
    Path("masks").mkdir()
    for n in range(NUM_FINDER_FRAMES):
        cv2.imwrite(f"masks/{n}.png", np.eye(48, 96, dtype=np.uint8))
    Path("frames/walk").mkdir(parents=True)
    for n in range(3):
        cv2.imwrite(f"frames/walk/{n}.png", np.full((20, 24, 3), 40 * n, np.uint8))
    rows = "".join(f"walk/{n}.png,3,4,{10 + n},11\n" for n in range(3))
    Path("points.csv").write_text(f"file,head_x,head_y,tail_x,tail_y\n{rows}")
    write_examples("examples.npz")
    write_motion("motion.npz")
    own_data("video", Path("walk"), None)
    box = {"image_id": 0, "bbox": [3, 4, 8, 7], "keypoints": [3, 4, 2, 10, 11, 2]}
    coco = {"images": [{"id": 0, "file_name": "frames/walk/1.png"}], "annotations": [box]}
    Path("boxes.json").write_text(json.dumps(coco))
    for subject in ("S1", "S5", "S6", "S7", "S8", "S9"):
        for kind in ("WithBackground", "BackgroudMask", "Landmarks"):
            Path(f"human_images/{subject}/{kind}/Walking").mkdir(parents=True)
        for n in range(4):
            folder = f"human_images/{subject}"
            cv2.imwrite(f"{folder}/WithBackground/Walking/{n}.jpg", np.full((32, 32), 9 * n))
            cv2.imwrite(f"{folder}/BackgroudMask/Walking/{n}.png", np.full((32, 32), 255))
            points = np.full((32, 2), n / 10)
            scipy.io.savemat(f"{folder}/Landmarks/Walking/{n}.mat", {"keypoints_2d": points})
    judge = registry.build(EXAMPLES["metrics/keypoint_distance"]["encoder"])
    weights = {f"pipeline.encoder.{key}": value for key, value in judge.state_dict().items()}
    torch.save({"model": weights}, "judge.pth")
    bbc_pose("bbc_pose", range(11, 16), frames=(1,))
    celeba("celeba", 14)
    deepfashion("deepfashion")


@for_each("name", NAMES)
def test_the_file_registers_its_path_and_nothing_else(name):
    module = importlib.import_module(
        ".".join(PART_FILES[name].relative_to(ROOT).with_suffix("").parts)
    )
    registered = {
        key
        for role in ROLES.values()
        for key, cls in role.module_dict.items()
        if cls.__module__ == module.__name__
    }
    assert registered == {name}


@pytest.fixture
def small_forms(monkeypatch):
    """Shrink what no argument can: searches, torchvision's R-CNN, and the network of FVD."""
    monkeypatch.setattr("zoo.drawing.portrait.feature_matching.NUM_STEPS", 2)
    monkeypatch.setattr("zoo.drawing.patterns.SEARCH_SIDE", 16)
    head, box_head = keypoint_rcnn.KeypointRCNNHeads, faster_rcnn.TwoMLPHead
    monkeypatch.setattr(keypoint_rcnn, "KeypointRCNNHeads", lambda x, ys: head(x, (4, ys[-1])))

    def resnet(*, weights, progress, norm_layer):
        return ResNet(Bottleneck, [1] * 4, 1, width_per_group=1, norm_layer=norm_layer)

    def pool_and_embed(_, width):
        return nn.Sequential(nn.AdaptiveAvgPool2d(1), box_head(256, width))

    monkeypatch.setattr(keypoint_rcnn, "resnet50", resnet)
    monkeypatch.setattr(faster_rcnn, "TwoMLPHead", pool_and_embed)
    # test_metrics.py runs the real I3D.
    embed = nn.Sequential(nn.AdaptiveAvgPool3d(1), nn.Flatten())
    monkeypatch.setattr("components.metrics.fvd.i3d", lambda weights: embed)


@pytest.mark.slow
@pytest.mark.usefixtures("small_forms")
@pytest.mark.parametrize("name", NAMES)
def test_component(name, files, release):
    assert name in EXAMPLES, (
        f"{name} is new: give it a row of small constructor arguments in EXAMPLES of "
        "tests/components/test_registered.py."
    )
    if name.removeprefix("readers/") in RELEASES:
        Path("release").symlink_to(release(name.removeprefix("readers/")))
    registry.check(name, **EXAMPLES[name])


@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name in NAMES if name.startswith("datasets/")])
def test_a_dataset_goes_into_a_plain_loader(name, files):
    dataset = registry.build({"type": name, **EXAMPLES[name]})
    first = dataset[-1]
    copy = pickle.loads(pickle.dumps(dataset))  # as a spawned worker gets it
    worker = {"num_workers": 1, "multiprocessing_context": processes.get_context(), "timeout": 60}
    batch = next(iter(DataLoader(copy, batch_size=8, shuffle=True, **worker)))
    for key, value in first.items():
        assert np.shape(batch[key]) == (min(8, len(dataset)), *np.shape(value))
    with pytest.raises(IndexError):
        dataset[len(dataset)]


def test_the_pairs_of_a_loader_change_with_the_epoch_and_follow_the_seed(files):
    frames = registry.build({"type": "datasets/frames", "root": "frames", "image_size": 8})
    loader = DataLoader(frames, batch_size=20, sampler=[0] * 20)

    def sources():
        return next(iter(loader))["source"][:, 0, 0, 0].tolist()

    torch.manual_seed(0)
    first = sources()
    assert set(first) == {40, 80}
    assert sources() != first
    torch.manual_seed(0)
    assert sources() == first


def test_every_example_has_its_component():
    assert sorted(EXAMPLES) == NAMES


# registry.check itself: each of these parts has one fault

DOC = """Turn an image into a map.

Shapes:
    (B, 3, H, W) -> (B, 4, h, w)
"""


class Fault(nn.Module):
    """The sound part that the faulty ones are made of."""

    def __init__(self, *, width: int = 4) -> None:
        super().__init__()
        self.conv = nn.Conv2d(3, width, 3, 2, 1)

    def forward(self, image):
        return Encoding(maps=self.conv(image))


class Sound(Fault):
    pass


class ConfigInside(Fault):
    def __init__(self, *, head: dict = (), width: int = 4) -> None:
        super().__init__(width=width)


class Positional(Fault):
    def __init__(self, width: int = 4) -> None:
        super().__init__(width=width)


class AnyKeyword(Fault):
    def __init__(self, **kwargs: int) -> None:
        super().__init__()


class InPlace(Fault):
    def forward(self, image):
        return Encoding(maps=self.conv(image.detach().mul_(2)))


class NoInputGradient(Fault):
    def forward(self, image):
        return Encoding(maps=self.conv(image.detach()))


class UnusedParameter(Fault):
    def __init__(self) -> None:
        super().__init__()
        self.spare = nn.Linear(1, 1)


class InfiniteGradient(Fault):
    def forward(self, image):
        return Encoding(maps=self.conv(image) + (image * 0).sqrt().sum())


class NotFinite(Fault):
    def forward(self, image):
        return Encoding(maps=self.conv(image) / 0)


class OneImage(Fault):
    def forward(self, image):
        return Encoding(maps=self.conv(image)[:1])


class NoMap(Fault):
    def forward(self, image):
        return self.conv(image).flatten(1)


class Square(Fault):
    def forward(self, image):
        small = image.mean(1, keepdim=True)[..., ::2, : image.shape[-2] : 2]
        return Encoding(maps=self.conv(image) + small)


class Forgets(Fault):
    def __init__(self) -> None:
        super().__init__()
        self.scale = torch.rand(())

    def forward(self, image):
        return Encoding(maps=self.conv(image) * self.scale)


class OnlySingle(Fault):
    def forward(self, image):
        return Encoding(maps=self.conv(image) + self.conv(image.float()))


class ForcesSingle(Fault):
    def forward(self, image):
        return Encoding(maps=self.conv(image).float())


class OverflowsInHalf(Fault):
    def forward(self, image):
        found = self.conv(image)
        fine = found.dtype == torch.float32 or found.dtype == torch.float64
        return Encoding(maps=found / fine)


PROMISE = "Encoding with what 'fills' names"
STYLE_FAULTS = {
    ConfigInside: "argument 'head' is a config; take finished parts and numbers.",
    Positional: "argument 'width' must be named and keyword-only; put a * before it.",
    AnyKeyword: "argument 'kwargs' must be named and keyword-only; put a * before it.",
}
FAULTS = {
    InPlace: "forward changes its inputs in place.",
    NoInputGradient: "backward: no gradient reaches the inputs.",
    UnusedParameter: "backward: no gradient reaches 'spare.weight'.",
    InfiniteGradient: "backward: a gradient of the inputs is not finite.",
    NotFinite: "forward: the output is not finite.",
    OneImage: f"forward: it must return {PROMISE} of 3, not Encoding of [(1, 4, 32, 48)].",
    NoMap: f"forward: it must return {PROMISE} of 3, not Tensor of [(3, 6144)].",
    Square: "forward: RuntimeError: The size of tensor a (48) must match the size of tensor b (32)",
    Forgets: "saving and loading: a saved and loaded copy returns a different output.",
    OnlySingle: "float64: RuntimeError: ",
    ForcesSingle: "float64: float64 in, {torch.float32} out.",
    OverflowsInHalf: "bfloat16 autocast: the output is not finite.",
}


class Frame:
    """A sound dataset of one frame."""

    keypoint_names, edges, flip_pairs = ("a", "b"), ((0, 1),), ((0, 1),)

    def __init__(self):
        self.image = np.zeros((8, 8, 3), np.uint8)

    def __len__(self):
        return 1

    def keypoints(self, index):
        return np.zeros((2, 2), np.float32)

    def sample(self, index, rng):
        image = self.image.copy()
        return {"target": image, "source": image.copy(), "name": "clip/0"}


class RandomTarget(Frame):
    def sample(self, index, rng):
        return super().sample(index, rng) | {"target": rng.integers(0, 9, (8, 8, 3), np.uint8)}


class SharedImage(Frame):
    def sample(self, index, rng):
        return super().sample(index, rng) | {"target": self.image}


class NotANumber(Frame):
    def keypoints(self, index):
        return np.full((2, 2), np.nan, np.float32)


class NoClip(Frame):
    def sample(self, index, rng):
        return super().sample(index, rng) | {"name": "0"}


class FarEdge(Frame):
    edges = ((0, 2),)


class Brighten:
    """Depends on the whole batch."""

    def __call__(self, batch, seeds):
        return replace(batch, source=batch.source * batch.source.mean())


class Darken:
    """Draws from the generator of torch instead of the seeds."""

    def __call__(self, batch, seeds):
        return replace(batch, source=batch.source * torch.rand(()))


class Bare:
    """Returns too little."""

    def update(self, outputs, batch):
        pass

    def compute(self):
        return {"metric": "bare", "value": 1.0, "n": 1}


OTHER_FAULTS = {
    RandomTarget: "'target' of sample 0 changes between calls, with another rng.",
    SharedImage: "'target' of sample 0 changes between calls.",
    NotANumber: "keypoints(index) must be finite float32 (2, 2), not float32 (2, 2).",
    NoClip: "a sample's name must be <clip>/<frame>, not '0'.",
    FarEdge: "edges must be pairs of positions below 2, not [(0, 2)].",
    Brighten: "an item depends on more than its own seed.",
    Darken: "equal seeds lead to different results.",
    Bare: "compute must also return interval, unit.",
}


@pytest.fixture
def registered(monkeypatch):
    """Register a class under a plugin's name until the test ends; each check is made."""
    monkeypatch.setattr("registry.testing.network_checks.fast_bfloat16", lambda device: True)

    def register(cls, doc=DOC, last=None, role="encoders"):
        name = f"{role}/test/{last or cls.__name__.lower()}"
        monkeypatch.setattr(cls, "__doc__", doc)
        monkeypatch.setitem(ROLES[role].module_dict, name, cls)  # undone at the end
        ROLES[role].register_module(name, force=True)(cls)
        return name

    return register


def fault_of(name):
    with pytest.raises(AssertionError) as caught:
        registry.check(name)
    return str(caught.value)


def advice_for(name):
    """Our conventions bind only built-in components; for others they are advice."""
    return [f"{text}." for text in find_style_problems(name, registry.ENCODERS.get(name))]


@pytest.mark.parametrize("cls", STYLE_FAULTS, ids=lambda cls: cls.__name__)
def test_constructors_are_checked(cls, registered):
    assert advice_for(registered(cls)) == [STYLE_FAULTS[cls]]


def test_a_sound_part_passes(registered):
    name = registered(Sound)
    report = registry.check(name, width=2)
    steps = ("form", "forward", "backward", "saving and loading", "bfloat16 autocast", "float64")
    assert report.checks == steps
    assert repr(report).splitlines()[0] == f"{name}: ok, 6 checks: {', '.join(steps)}"


@pytest.mark.slow
@pytest.mark.parametrize("cls", FAULTS, ids=lambda cls: cls.__name__)
def test_each_fault_is_found_and_named(cls, registered):
    name = registered(cls)
    assert fault_of(name).startswith(f"{name}: {FAULTS[cls]}")


@pytest.mark.parametrize("cls", OTHER_FAULTS, ids=lambda cls: cls.__name__)
def test_each_fault_of_other_roles_is_found(cls, registered):
    roles = {Brighten: "transforms", Darken: "transforms", Bare: "metrics"}
    name = registered(cls, role=roles.get(cls, "datasets"))
    assert fault_of(name) == f"{name}: an example: {OTHER_FAULTS[cls]}"


class Brightness(nn.Module):
    """A loss that takes its field without `need`."""

    reads = ("batch.target",)

    def forward(self, outputs, batch):
        return outputs.render.mean() + batch.target.mean()


@pytest.mark.parametrize(
    ("reads", "text"),
    [
        (("render", "batch.target"), "if render is missing. Get that field with"),
        (("render", "target"), "'reads' names target, which is no field of Outputs or Batch"),
    ],
)
def test_a_loss_is_told_how_to_read_its_fields(reads, text, registered, monkeypatch):
    monkeypatch.setattr(Brightness, "reads", reads)
    assert text in fault_of(registered(Brightness, role="losses"))


def test_a_loss_is_told_to_name_what_it_reads(registered):
    class Undeclared(Brightness):
        """A loss that needs more than it says."""

        def forward(self, outputs, batch):
            return need(outputs, "render").mean() + need(batch, "target").mean()

    fault = fault_of(registered(Undeclared, role="losses"))
    assert "Outputs.render is missing, because 'reads' does not name it." in fault


class Opaque(nn.Module):
    """A compositor that keeps its layers to itself."""

    def forward(self, foreground, drawn, source, source_drawn):
        return foreground


def test_a_compositor_must_return_its_layers(registered):
    name = registered(Opaque, role="compositors")
    assert fault_of(name) == (
        f"{name}: forward: it must return (B, 3, H, W) images and Layers of 3, not "
        "Tensor of [(3, 3, 64, 96)]."
    )


class OnlyForward(nn.Module):
    """A decoder of motion that cannot be taken apart."""

    def __init__(self) -> None:
        super().__init__()
        self.conv = nn.Conv2d(3, 3, 1)

    def forward(self, source, motion):
        return self.conv(source)


def test_a_decoder_of_motion_must_have_its_three_steps(registered):
    name = registered(OnlyForward, role="decoders")
    assert fault_of(name) == (
        f"{name}: its forward(source, motion) must be forward(drawn, appearance); see "
        "registry/protocols/."
    )


def test_a_sound_dataset_passes(registered):
    registry.check(registered(Frame, role="datasets"))


@pytest.mark.parametrize(
    ("doc", "text"),
    [
        (None, "the docstring must begin with one sentence and a blank line, not ''."),
        (
            "Turn. It too.\n\nShapes: x",
            "the docstring must begin with one sentence and a blank line, not 'Turn. It too.'.",
        ),
        ("Turn an image into a map.", "its docstring has no 'Shapes:'."),
    ],
)
def test_docstrings_are_checked(doc, text, registered):
    name = registered(Sound, doc)
    assert advice_for(name)[0] == text


def test_class_names_are_checked(registered):
    name = registered(Sound, last="other")
    assert advice_for(name) == ["the class Sound must be named Other."]


def test_check_refuses_what_cannot_be_built():
    with pytest.raises(ConfigError) as caught:
        registry.check("encoders/stemm")
    assert str(caught.value) == (
        "check: there is no encoder 'encoders/stemm'. Did you mean 'encoders/stem'?"
    )
    with pytest.raises(ConfigError) as caught:
        registry.check("encoders/stem", widht=3)
    assert str(caught.value) == (
        "encoders/stem: encoders/stem has no argument 'widht'. Did you mean 'width'?"
    )


def test_check_leaves_the_random_numbers_alone():
    torch.manual_seed(5)
    expected = torch.rand(3)
    torch.manual_seed(5)
    registry.check("encoders/stem", width=2)
    assert torch.equal(torch.rand(3), expected)
