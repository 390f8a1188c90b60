"""Programs that were written for 0.8.0 or 0.9.0 do what they did there, or get a warning."""

import copy
import json
import pickle
import subprocess
import sys
from collections import OrderedDict
from dataclasses import replace
from pathlib import Path

import mmengine
import numpy as np
import pytest
import torch
import yaml
from torch import nn
from torch.utils import _pytree as pytree

import registry
import zoo
from components.data.formats.frame_names import FrameNames
from components.data.subjects.selection import parse_selection
from components.datasets.puppets import Puppets
from components.losses.concentration import Concentration
from components.pipelines.detector import Detector
from registry.contract import Batch, Encoding, Outputs
from registry.data.loader import RunCache
from registry.io import checkpoint
from registry.io.run_record import is_current_run
from registry.ports import Port
from registry.subjects import Prompt
from registry.training.runner import train
from registry.training.step_counter import StepCounter
from tests.compat.test_classes_of_0_7 import ENCODER, PUPPETS, detector, register  # noqa: F401
from tests.compat.test_programs_of_0_5 import prepare
from tests.support.cases import for_each
from tests.support.releases.storing import WAYS, list_intact, write_all
from zoo.cli import main
from zoo.evaluation.evaluate import score
from zoo.evaluation.scores import Scores
from zoo.results.masks import ABSENT, Masks, MaskSpool

NOTE = registry.Finding("cut", "{file} has a {{cut}} at {t}", "note", file=Path("a"), t=np.int64(3))


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def strip_record(run):
    """Make a run look like one of 0.8.0."""
    state = checkpoint.load(Path(run, "last.pth"))
    del state["record"]
    checkpoint.save(state, Path(run, "last.pth"))
    Path(run, "record.json").unlink()


def test_what_stands_for_a_plain_type_is_stored_in_every_way():
    cfg = registry.load_config("thewlis_photos")
    values = {
        "config": cfg,
        "aliases": registry.load_config({**cfg, "context": 2}),
        "notes": [NOTE, Port("drawn", stride=2)],
        "scores": Scores([{"value": 0.5, "warnings": [NOTE]}]),
        "frames": ["first"] + FrameNames("a", 2) + FrameNames("b", 1),  # noqa: RUF005
    }
    for name, value in values.items():
        write_all(value, name)
        assert list_intact(name) == list(WAYS), name
    assert registry.load_config("config/mmengine.yaml")["model"] == cfg["model"]


def test_a_config_becomes_a_dict_and_other_types_stay():
    cfg = registry.load_config("thewlis_photos")
    assert type(pickle.loads(pickle.dumps(cfg))) is dict
    assert pytree.tree_leaves(cfg) == pytree.tree_leaves(dict(cfg))
    torch.save(cfg, "own.pth")
    assert mmengine.dump(torch.load("own.pth"), file_format="yaml") == yaml.dump(dict(cfg))
    assert "OrderedDict" in yaml.dump(OrderedDict(a=1))
    with pytest.raises(yaml.YAMLError):
        yaml.safe_dump(OrderedDict(a=1))


@pytest.mark.exhaustive
def test_a_checkpoint_with_a_config_opens_without_the_library():
    torch.save(registry.load_config("thewlis_photos"), "own.pth")
    subprocess.run([sys.executable, "-c", "import torch; torch.load('own.pth')"], check=True)


def test_a_copy_of_a_finding_keeps_its_code():
    torch.save(NOTE, "own.pth")
    for again in (copy.deepcopy(NOTE), pickle.loads(pickle.dumps(NOTE)), torch.load("own.pth")):
        assert (again.line, again.code, again.values["t"]) == ("note: a has a {cut} at 3", "cut", 3)


@for_each("axis", [0, 1])
def test_joined_tracks_leave_out_the_masks_of_one_part(axis):
    xy = np.zeros((3, 1, 2, 2), np.float32)
    names, sizes = list("abc"), np.full((3, 2), 8)
    masks = Masks("mine", names, sizes, None, MaskSpool(), np.full((3, 1), ABSENT))
    tracks = zoo.Tracks(["x", "y"], [], names, xy, None, "", masks=masks)
    assert tracks.individual(0).masks.shape == (3, 1, 8, 8)
    both = replace(tracks, xy=np.concatenate([xy, xy + 1], axis))
    assert both.individual(-1).xy[-1, 0, 0, 0] == 1
    assert both.individual(-1).masks is None
    with pytest.raises(ValueError, match="before you join"):
        both.save_cutout("cut.webm")


def test_the_method_of_a_later_base_is_not_hidden():
    class Mixin(torch.utils.data.Dataset):
        def __getitem__(self, index):
            return -index

        def plot(self):
            return "mine"

    assert type("Own", (Puppets, Mixin), {})(image_size=32, clips=2)[1] == -1
    assert type("Own", (zoo.Tracks, Mixin), {}).plot is Mixin.plot
    plain = type("Own", (Puppets, torch.utils.data.Dataset), {})(image_size=32, clips=2)
    assert plain[0]["target"].shape == (32, 32, 3)


def test_a_later_default_is_there_and_hides_nothing(register):  # noqa: F811
    class Own(nn.Module):
        def __init__(self, add=None):
            super().__init__()
            assert not hasattr(self, "hole")
            if add:
                add(self)

    register("compositors/acme/own", Own)
    assert (Own.hole, Own().hole, Own().differentiable) == ("drawn", "drawn", True)
    layer, weight = nn.Identity(), nn.Parameter(torch.ones(1))
    assert Own(lambda part: part.add_module("hole", layer)).hole is layer
    assert Own(lambda part: part.register_buffer("hole", weight.data)).hole == 1
    assert Own(lambda part: setattr(part, "hole", weight)).hole is weight
    mixed = type("Mixed", (Own, type("Mixin", (), {"hole": 7})), {"__init__": nn.Module.__init__})
    assert mixed.hole == mixed().hole == 7


@pytest.mark.slow
def test_a_forward_is_tried_with_images_whatever_its_annotation(register):  # noqa: F811
    class Own(Detector):
        is_strict = False

        def forward(self, batch: Batch) -> Outputs:
            assert isinstance(batch, Batch) or not self.is_strict
            return super().forward(Batch(driving=batch) if torch.is_tensor(batch) else batch)

    cfg = detector(iterations=1)
    cfg["model"] |= register("pipelines/acme/own", Own)
    train(cfg, "run")
    model, images = zoo.load("run"), torch.rand(1, 3, 32, 32)
    outputs = model(images)
    model.is_strict = True
    assert torch.allclose(model(images), outputs.landmarks.xy)
    exported = torch.export.export(model, (images,)).module()
    assert torch.allclose(exported(images), outputs.landmarks.xy)


class Ramp(StepCounter):
    def forward(self):
        return 1 + self.done


class Stopping(StepCounter):
    def forward(self):
        if self.done < 1:
            self.done += 1


class Advanced(Ramp):
    def advance(self):
        self.done += 1


@pytest.mark.slow
def test_the_counters_of_a_run_of_0_8_go_on_as_they_did(register):  # noqa: F811
    class Owner(Concentration):
        def __init__(self):
            super().__init__()
            self.steps, self.late, self.stopping = Ramp(), Ramp(), Stopping()
            self.advanced = Advanced()

        def forward(self, outputs, batch):
            step = self.steps()
            self.stopping()
            self.advanced()
            if step == 1:
                self.advanced.advance()
            else:
                self.late()
            return super().forward(outputs, batch)

    loss = register("losses/acme/owner", Owner)
    train(detector(loss, iterations=2), "run")
    strip_record("run")
    for steps in (3, 4):  # the second time, the run has a record
        owner = train(detector(loss, iterations=steps), "run", resume=True).module.losses["own"]
        assert [int(each.done) for each in owner.children()] == [steps, steps - 1, 1, 1]


def test_a_counter_can_be_called_without_values():
    assert Ramp().to("meta")().is_meta


@pytest.mark.slow
def test_a_run_keeps_the_uses_that_a_changed_variable_did_not_reach(capsys):
    cfg = detector(iterations=1)
    cfg["data"]["test"] = dict(PUPPETS, split="test")
    cfg["evaluate"] = dict(metrics=dict(health=dict(type="metrics/health")), max_items=2)
    text = "".join(f"{key} = {value!r}\n" for key, value in cfg.items())
    Path("own.py").write_text("width = 4\n" + text.replace("'width': 4", "'width': width"))

    def load(width, iterations=2):
        cfg = registry.load_config("own.py", {"width": 2, "train.iterations": iterations})
        cfg["width"] = width
        return cfg

    train(dict(load(6, iterations=1)), "run")
    strip_record("run")
    with pytest.raises(registry.ConfigError, match="different model"):
        train(load(8), "run", resume=True)
    assert train(load(6), "run", resume=True).cfg["model"]["encoder"]["width"] == 2
    assert "had no effect" in capsys.readouterr().err
    assert score("run", load(6))[0]["value"] == score("run")[0]["value"]


@pytest.mark.slow
def test_a_corrected_config_serves_its_earlier_checkpoint():
    child = dict(_base_="autolink_celeba", image_size=32, width=2)
    child["losses"] = dict(_delete_=True, pixel=dict(type="losses/pixel"))
    child["data"] = dict(_delete_=True, train=PUPPETS, test=dict(PUPPETS, split="test"))
    child["train"] = dict(iterations=1, batch_size=2, panels_every=0, measure_images=False)
    Path("own.py").write_text("".join(f"{key} = {value!r}\n" for key, value in child.items()))
    former = registry.load_config("own.py")
    del former["model"]["encoder"]["init"]
    train(former, "run")
    rows = [score("run", cfg, without_labels=True) for cfg in ("own.py", None)]
    np.testing.assert_equal(*([row["value"] for row in each] for each in rows))
    with pytest.raises(registry.ConfigError, match="is not the model of"):
        score("run", "own.py", options={"width": 4})


@pytest.mark.slow
def test_a_run_keeps_the_files_of_its_user(capsys):
    texts = {name: json.dumps({"config": name}) for name in ("config", "metrics", "record")}
    Path("run").mkdir()
    for name, text in texts.items():
        Path(f"run/{name}.json").write_text(text)
    Path("run/config_kept.json").write_text("older")
    for iterations in (1, 2):
        train(detector(iterations=iterations), "run", resume=True)
    kept = {"config": "config_kept_2", "metrics": "metrics_kept", "record": "record"}
    assert {key: Path(f"run/{name}.json").read_text() for key, name in kept.items()} == texts
    assert len(list(Path("run").glob("*_kept*"))) == 3
    assert "Yours is kept as metrics_kept.json" in capsys.readouterr().err
    assert not is_current_run(Path("run"))


@pytest.mark.slow
@pytest.mark.parametrize("persistent", [False, True])
def test_a_part_with_a_sparse_buffer_trains_resumes_and_predicts(register, persistent):  # noqa: F811
    class Graph(nn.Module):
        def __init__(self):
            super().__init__()
            self.conv = nn.Conv2d(3, 3, 4, stride=4)
            self.register_buffer("links", torch.eye(3).roll(1, 0).to_sparse(), persistent)

        def forward(self, image):
            maps = self.conv(image).transpose(0, 1)
            return Encoding(maps=(self.links @ maps.flatten(1)).view(maps.shape).transpose(0, 1))

    cfg = detector(encoder=register("encoders/acme/graph", Graph))
    cfg["train"] |= dict(ema=0.5, checkpointing=True)
    train(registry.load_config(cfg, {"train.iterations": 1}), "run")
    if persistent:  # no release opens a checkpoint with a sparse tensor
        return
    job = train(cfg, "run", resume=True)
    images = torch.rand(1, 3, 32, 32)
    model = zoo.load("run")
    expected = job.evaluated().predict(images).landmarks.xy
    assert torch.allclose(model.predict(images).landmarks.xy, expected)
    zoo.save(model, "package", name="graph", license="mit")


@pytest.mark.slow
def test_a_crop_that_only_the_training_set_has_is_named(register, capsys):  # noqa: F811
    class Own(Puppets):
        keypoint_names = None

        def __init__(self, crop=None):
            super().__init__(image_size=32, clips=2, frames_per_clip=4)

    plain = register("datasets/acme/own", Own)
    cropped = dict(plain, crop=[0, 0, 16, 16])
    for run, test in {"alone": plain, "both": cropped}.items():
        train(detector(iterations=1, train=cropped, test=test), run)
        assert ("predictions do not apply it" in capsys.readouterr().err) == (test is plain)


def test_a_prepare_that_its_class_calls_too_is_named(capsys):
    start = "def __init__(self): self.prepare(7)\n def prepare(self, cache{}): self.calls += ({},)"
    assert prepare(start.format("", "cache + 1")).calls == (8,)
    assert "although its class calls it too" in capsys.readouterr().err
    assert isinstance(prepare(start.format(": 'RunCache'", "cache")).calls[1], RunCache)
    assert not capsys.readouterr().err


def test_a_prepare_of_another_parameter_is_skipped_with_advice(capsys):
    assert not prepare("def prepare(self, store): self.calls += (1,)").calls
    assert "give it the one parameter 'cache'" in capsys.readouterr().err


def test_a_command_takes_paths():
    assert main(["new-plugin", "acme", "--out", Path("plugin")]) == 0
    assert list(Path("plugin").rglob("pyproject.toml"))


def test_only_a_typed_subject_cannot_be_in_fractions():
    assert Prompt.parse("0.5,0.5").center == (0.5, 0.5)
    with pytest.raises(ValueError, match="fractions"):
        parse_selection("0.5,0.5")


@pytest.mark.slow
def test_the_scores_of_a_package_can_be_left_out():
    model = zoo.load("factorized-puppets")
    assert model.package.evaluation["results"]
    zoo.save(model, "bare", name="bare", license="mit", evaluation=[])
    assert not json.loads(Path("bare/evaluation.json").read_text())["results"]
