"""All that a bundled model draws is better than doing nothing."""

import runpy
from types import SimpleNamespace

import cv2
import numpy as np
import pytest
import torch

import zoo
from components.data.synthetic.face_drawing import FACE_POINTS, draw_face
from components.rendering.animation import as_renders
from components.rendering.methods import find_layer_names
from registry.contract import Landmarks
from tests.support.cases import sweep
from tests.support.paths import ROOT
from zoo.catalog.index import all_entries
from zoo.drawing.edit_pose import Editor

SIDE = 128
STEPS = (6, 11)  # frames from the source to each pose
MIN_CHANGE = 30  # grey levels
DRAWING = (
    "reconstruction",
    "articulated",
    "motion_transfer",
    "portrait",
    "forecast",
    "pose_forecast",
)
ENTRIES = {
    name: entry
    for name, entry in all_entries().items()
    if entry.folder is not None and entry.architecture.removeprefix("pipelines/") in DRAWING
}


def make_clip(model, gallery):
    return gallery["generate_clip"](gallery["choose_source"](model), 0, SIDE, model)


def distance(image, other, where):
    image = cv2.resize(image, other.shape[1::-1], interpolation=cv2.INTER_LINEAR)
    return np.abs(np.atleast_3d(image).astype(int) - other)[where].mean()


def judge_pictures(model, clip, folder):
    """Return, for each output, its error over that of the unchanged or the empty picture."""
    files = [folder / f"{t}.png" for t in (0, *STEPS)]
    for file, t in zip(files, (0, *STEPS)):
        cv2.imwrite(str(file), clip[t][..., ::-1])
    editor, ratios = Editor(model, files), {}
    changes = np.abs(clip[list(STEPS)].astype(int) - clip[0]).max(axis=-1) > MIN_CHANGE
    renders = [editor.draw(1 + row, appearance=0) for row in range(len(STEPS))]
    errors = [
        [distance(each, clip[t], changed) for each in (render, clip[0])]
        for render, t, changed in zip(renders, STEPS, changes)
        if changed.any()  # a gait repeats
    ]
    ratios["render"] = np.divide(*np.sum(errors, axis=0))
    if "mask" in find_layer_names(model):
        # What has changed is the subject in one of two frames.
        layers = [editor.draw(0, layer=layer) for layer in ("foreground", "background")]
        masks = [
            cv2.resize(editor.draw(row, layer="mask"), (SIDE, SIDE)) for row in (0, len(STEPS))
        ]
        covered = np.atleast_3d(np.maximum(*masks))[..., 0] > 127
        ratios["mask"] = 1 - covered[changes[-1]].mean() + covered.mean()
        own = np.atleast_3d(masks[0])[..., 0] > 127
        if own.any():
            ratios["layers"] = np.divide(*(distance(layer, clip[0], own) for layer in layers))
    return ratios


def judge_forecast(model, clip):
    frames = model.preprocess(list(clip)).images
    count = model.context
    if model.entry.name == "forecast-people":  # it takes whole frames, and any number of them
        frames, count = torch.from_numpy(clip).movedim(-1, 1) / 255, 4
    seen, future = frames[: model.context][-count:], frames[model.context :][:4]
    changed = (future - seen[-1]).abs().amax(dim=1, keepdim=True) > MIN_CHANGE / 255
    found = model.forecast(seen[None], len(future))[0]
    errors = [((each - future).abs() * changed).sum() for each in (found, seen[-1])]
    return {"forecast": float(errors[0] / errors[1])}


def judge_portrait(model, gallery):
    # Both drawings fill their pictures. The search for faces is tested in test_portrait.py.
    face = Landmarks(xy=torch.tensor([[*FACE_POINTS.values()]]))
    model.face_finder = SimpleNamespace(start=lambda encoder, min_score: lambda image: [face])
    picture, clip, result = gallery["animate_drawing"](model, 192, 8)
    motions = [
        np.abs(np.diff(np.stack(each).astype(int), axis=0)).mean() for each in (clip, result)
    ]
    assert np.abs(result[0].astype(int) - picture[0]).mean() < 3
    return {"render": abs(1 - motions[1] / motions[0])}


@pytest.fixture
def drawn(monkeypatch):
    """Return a face and a cat of 200 pixels, whose generators state where their parts are."""
    monkeypatch.syspath_prepend(str(ROOT / "tools/zoo"))
    cat = runpy.run_path(str(ROOT / "tools/zoo/drawn_cat.py"))["draw_cat"](0, 200, 0.0)
    return draw_face(200), cat


@pytest.mark.slow
def test_a_cat_is_found_beside_a_face_and_nothing_in_an_empty_picture(drawn):
    model = zoo.load("keypointgan-cats")
    [[found]] = zoo.predict(model, np.hstack(drawn)).xy
    eyes_and_tips = [(281, 102), (319, 102), (250, 38), (350, 38)]
    np.testing.assert_allclose(found[[0, 1, 4, 7]], eyes_and_tips, atol=8)
    assert not np.isfinite(zoo.predict(model, np.full((200, 300, 3), 128, np.uint8)).xy).any()


@pytest.mark.slow
def test_an_edit_opens_a_mouth_where_the_drawing_would(drawn):
    closed, opened = draw_face(200, mouth=0.0), draw_face(200, mouth=1.0)
    moves = {"lower_lip": (0, 8), "chin": (0, 5)}
    edited = zoo.edit("keypointgan-faces", np.hstack((closed, drawn[1])), moves)
    np.testing.assert_array_equal(edited[:, 220:], drawn[1][:, 20:])
    inside = closed.sum(axis=2, dtype=int) - opened.sum(axis=2, dtype=int) > 200
    assert edited[:, :200][inside].mean() < 0.75 * closed[inside].mean()


@pytest.mark.exhaustive
def test_the_mask_of_a_face_holds_its_mouth_and_not_the_wall(drawn):
    face, mask = drawn[0], zoo.layers("factorized-faces", drawn[0])["mask"]
    mouth = face.sum(axis=2, dtype=int) - draw_face(200, mouth=0.5).sum(axis=2, dtype=int) > 250
    assert mask[mouth].mean() > 200
    assert mask[np.abs(face.astype(int) - face[0, 0]).sum(axis=2) < 15].mean() < 15


@pytest.mark.filterwarnings("ignore::registry.findings.KeypointZooWarning")
@pytest.mark.parametrize("name", sweep(ENTRIES, slow=ENTRIES))
def test_each_output_beats_doing_nothing(name, tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(str(ROOT / "tools/zoo"))
    gallery = runpy.run_path(str(ROOT / "tools/zoo/make_gallery.py"))
    model = zoo.load(name)
    with torch.no_grad():
        if model.task == "forecasting":
            ratios = judge_forecast(model, make_clip(model, gallery))
        elif name == "flow-portraits":
            ratios = judge_portrait(model, gallery)
        else:
            assert as_renders(model)
            ratios = judge_pictures(model, make_clip(model, gallery), tmp_path)
    assert max(ratios.values()) < 0.9, ratios
