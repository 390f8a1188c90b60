"""A plugin's model states how it finds its subject, and the commands treat it like ours.

Each picture has the subject, a blue square, and a black square. A network that looks for dark
pixels in the whole picture would put its point between the two.
"""

import json
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
import torch
from torch import nn

import zoo
from components.ops.grid import plane
from registry import DETECTORS, PIPELINES, build
from registry.card_text import CardText
from registry.contract import Landmarks, Outputs
from registry.instances import Detections
from registry.protocols import InstanceDetector
from tests.support.tiny.drawing_plugin import Shift
from tests.support.tiny.warping import write_run
from zoo.models.export import METADATA_KEY, ExportError

SIDE = 12  # of a square, in pixels
DECOY = (10, 8)
EXAMPLE = 'zoo.edit(model, "square.png", {0: (-10, 6)})  # one of {count}\n'


def scene(x, y):
    """Return a picture whose blue square has its corner at (x, y)."""
    image = np.full((120, 200, 3), 128, np.uint8)
    image[DECOY[1] : DECOY[1] + SIDE, DECOY[0] : DECOY[0] + SIDE] = 0
    image[y : y + SIDE, x : x + SIDE] = (0, 0, 255)
    return image


def centre(x, y):
    return pytest.approx((x + (SIDE - 1) / 2, y + (SIDE - 1) / 2), abs=1.01)


def find_blue(image):
    rows, columns = np.nonzero(image[..., 2] > 200)
    return columns.mean(), rows.mean()


class BlueFinder(nn.Module):
    single = True

    def find_instances(self, frames, min_score, zoom):
        def detect(frame):
            count = int((frame[..., 2] > 200).any())
            centres = np.reshape([find_blue(frame)] if count else [], (-1, 2))
            return Detections(centres, np.full(count, 64.0), np.ones(count))

        return list(map(detect, frames))


class WithDetector(Shift):
    """It finds and draws only crops, and leaves the rest to its detector."""

    driver = None
    exported_parts = ("detector",)
    card_text = CardText(
        summary="moves a blue square", commands=("edit {} square.png",), example=EXAMPLE
    )

    def __init__(self, *, instance_detector: InstanceDetector):
        super().__init__()
        self.instance_detector = instance_detector

    def predict(self, images):
        landmarks = super().predict(images).landmarks
        return Outputs(landmarks=replace(landmarks, score=torch.ones_like(landmarks.xy[..., 0])))


class WithMask(nn.Module):
    """It masks what is blue, and so follows that without a detector."""

    follows_mask = True
    window_scale = 3.0
    area_scale = 0.0
    smallest_window = 0.18
    exported_extras = ("mask", "presence")
    infers = frozenset({"landmarks", "landmarks.score"})

    def __init__(self):
        super().__init__()
        self.threshold = nn.Parameter(torch.tensor(0.75))

    def forward(self, batch):
        return self.predict(batch.driving)

    infer = forward

    def parameter_groups(self):
        return {"all": [self.threshold]}

    def predict(self, images):
        mask = (50 * (images[:, 2:] - self.threshold)).sigmoid()
        weights = mask[:, 0, :, :, None]
        xy = (weights * plane(*images.shape[2:])).sum(dim=(1, 2)) / weights.sum(dim=(1, 2))
        presence = mask.amax(dim=(1, 2, 3))
        extra = {"mask": mask, "presence": presence}
        return Outputs(landmarks=Landmarks(xy=xy[:, None], score=presence[:, None], extra=extra))

    def prepare_export(self):
        return {"window_scale": self.window_scale}


@pytest.fixture
def load(tmp_path, monkeypatch):
    """Return a function that registers a pipeline as a plugin does, and loads a run of it."""
    monkeypatch.chdir(tmp_path)

    def register(role, name, cls):
        monkeypatch.setitem(role.module_dict, name, None)  # removed afterwards
        role.register_module(name, force=True, module=cls)
        return dict(type=name)

    def load(cls):
        node = register(PIPELINES, "pipelines/acme/blue", cls)
        if cls is WithDetector:
            node["instance_detector"] = register(DETECTORS, "detectors/acme/blue", BlueFinder)
        return zoo.load(write_run(Path("run"), node, build(node, "model")))

    return load


def read_export(file):
    extra = {METADATA_KEY: ""}
    program = torch.export.load(file, extra_files=extra)
    return program.module(), json.loads(extra[METADATA_KEY])


@pytest.mark.parametrize("cls", [WithDetector, WithMask])
def test_predict_and_a_call_find_the_subject(load, cls):
    model = load(cls)
    corners = [(120 + 4 * t, 60 + t) for t in range(4)]
    tracks = zoo.predict(model, np.stack([scene(*each) for each in corners]), fps=25)
    assert [tuple(xy) for xy in tracks.xy[:, 0, 0]] == [centre(*each) for each in corners]
    xy = model(torch.from_numpy(scene(120, 60)).permute(2, 0, 1)[None] / 255)[0, 0].detach()
    assert tuple(((xy.numpy() + 1) * (200, 120) - 1) / 2) == centre(120, 60)


def test_a_model_that_follows_its_mask_gives_that_to_its_tracks_and_live(load):
    model = load(WithMask)
    is_blue = scene(120, 60)[..., 2] > 200
    live = zoo.LivePredictor(model)
    assert tuple(live(scene(120, 60)).xy[0, 0]) == centre(120, 60)
    assert (live.read_mask() ^ is_blue).sum() < 0.3 * is_blue.sum()


def test_edit_and_animate_draw_the_subject_into_the_whole_picture(load):
    model, picture = load(WithDetector), scene(120, 60)
    edited = np.asarray(zoo.edit(model, picture, {0: (-10, 6)}))
    assert find_blue(edited) == centre(110, 66)
    np.testing.assert_array_equal(edited[:, :80], picture[:, :80])
    clip = np.stack([scene(60, 40)] * 2)
    for frame in np.asarray(zoo.animate(model, picture, clip)):
        assert find_blue(frame) == centre(120, 60)
    with pytest.raises(ValueError, match="no subject is found in"):
        zoo.edit(model, np.full_like(picture, 128), {0: (-10, 6)})


def test_edit_also_uses_the_detector_of_a_model_with_its_own_driver(load, monkeypatch):
    monkeypatch.setattr(WithDetector, "driver", Shift.driver)
    picture = scene(120, 60)
    edited = np.asarray(zoo.edit(load(WithDetector), picture, {0: (-10, 6)}))
    assert find_blue(edited) == centre(110, 66)
    np.testing.assert_array_equal(edited[:, :80], picture[:, :80])


def test_the_export_of_a_model_with_a_detector_takes_its_crops(load):
    model = load(WithDetector)
    assert zoo.export(model, "blue.pt2", "torch_export").takes_crops
    assert read_export("blue.pt2")[1]["takes_crops"]
    model.reconstruct = lambda source, driving: source
    with pytest.raises(ExportError, match="export only the detector"):
        zoo.export(model, "drawn.pt2", "torch_export", part="renderer")


def test_the_export_of_a_model_that_follows_its_mask_returns_that(load):
    result = zoo.export(load(WithMask), "blue.pt2", "torch_export")
    assert result.outputs == ("xy", "score", "mask", "presence")
    network, description = read_export("blue.pt2")
    assert description["window_scale"] == 3.0
    window = scene(120, 60)[50:82, 110:142]
    mask = network(torch.from_numpy(window).permute(2, 0, 1)[None] / 255)[2]
    np.testing.assert_array_equal(mask[0, 0] > 0.5, window[..., 2] > 200)


def test_the_card_has_the_words_of_the_pipeline(load):
    zoo.save(load(WithDetector), "package", name="blue", license="mit")
    card = Path("package/README.md").read_text("utf-8")
    assert "This model moves a blue square:" in card
    assert 'zoo.edit(model, "square.png", {0: (-10, 6)})  # one of 1' in card
