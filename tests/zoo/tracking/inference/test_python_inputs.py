"""zoo.predict with arrays, tensors and lists; model.predict and export with whole frames."""

import json
import warnings

import numpy as np
import pytest
import torch
from PIL import Image

import zoo
from components.datasets.rodents import Rodents
from tests.support.cases import for_each
from tests.support.tiny.colour_animals import draw, make_model, truth

POSES = np.array([[(x + 28, 70), (x, 70)] for x in (20, 100, 180, 60, 140)])
FRAMES = np.stack([draw([pose]) for pose in POSES])
TENSOR = torch.from_numpy(FRAMES).movedim(-1, 1)


def from_one_buffer():
    buffer = np.empty_like(FRAMES[0])
    for frame in FRAMES:
        buffer[:] = frame
        yield buffer


STACKS = {
    "uint8": lambda: FRAMES,
    "float": lambda: FRAMES / 255,
    "12 bits": lambda: FRAMES.astype(np.uint16) * 16,
    "int64": lambda: FRAMES.astype(int),
    "RGBA": lambda: np.concatenate((FRAMES, FRAMES[..., :1]), axis=-1),
    "view of BGR": lambda: FRAMES[..., ::-1].copy()[..., ::-1],
    "tensor": lambda: (TENSOR / 255).requires_grad_(),
    "uint8 tensor": lambda: TENSOR,
    "bfloat16 tensor": lambda: (TENSOR / 255).bfloat16(),
    "channels-last tensor": lambda: torch.from_numpy(FRAMES),
    "PIL": lambda: [Image.fromarray(frame) for frame in FRAMES],
    "mixed": lambda: (FRAMES[0], TENSOR[1], Image.fromarray(FRAMES[2]), *(FRAMES[3:] / 255)),
    "generator": from_one_buffer,
}


@pytest.mark.slow
@for_each("kind", STACKS)
def test_images_in_memory_give_points_in_their_pixels(kind):
    model = make_model(single=True)
    tracks = zoo.predict(model, STACKS[kind]())
    np.testing.assert_allclose(tracks.xy[:, 0], POSES, atol=1)
    assert tracks.sizes.tolist() == [[250, 140]] * 5
    first = zoo.predict(model, next(iter(STACKS[kind]())))
    np.testing.assert_allclose(first.xy[:, 0], POSES[:1], atol=1)


@pytest.mark.slow
def test_gray_frames_equal_their_files(tmp_path):
    model, frames = zoo.load("keypointgan-puppets"), FRAMES.max(axis=-1)
    for t, frame in enumerate(frames):
        Image.fromarray(frame).save(tmp_path / f"{t}.png")
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # they are no puppets
        expected = zoo.predict(model, tmp_path).xy
        for source in (frames, frames[..., None], torch.from_numpy(frames)[:, None], list(frames)):
            np.testing.assert_array_equal(zoo.predict(model, source).xy, expected)
        np.testing.assert_allclose(zoo.predict(model, frames[0]).xy, expected[:1], atol=0.01)


def test_a_list_of_files_keeps_its_order_and_tells_equal_names_apart(tmp_path):
    files = [tmp_path / name for name in ("b/x.png", "a/x.png", "a/w.png")]
    for file, frame in zip(files, FRAMES):
        file.parent.mkdir(exist_ok=True)
        Image.fromarray(frame).save(file)
    tracks = zoo.predict(make_model(single=True), [str(files[0]), *files[1:]])
    np.testing.assert_allclose(tracks.xy[:, 0], POSES[:3], atol=1)
    assert tracks.source == list(map(str, files))
    assert len(set(tracks.frames)) == 3
    each = zoo.predict_recordings(make_model(single=True), [tmp_path / "b", FRAMES[1:3]])
    np.testing.assert_allclose(np.concatenate([t.xy[:, 0] for t in each]), POSES[:3], atol=1)


@pytest.mark.slow
@pytest.mark.parametrize("fps", [None, 25])
def test_several_animals_are_tracked_through_a_stack(fps, tmp_path):
    frames = np.stack([draw(poses[np.isfinite(poses[:, 0, 0])]) for poses in truth()])
    tracks = zoo.predict(make_model(), frames, num_individuals=2, fps=fps)
    np.testing.assert_allclose(tracks.xy[:, tracks.xy[0, :, 0, 1].argsort()], truth(), atol=2)
    assert (tracks.tracked, tracks.fps) == (True, fps)
    for name in ("points.csv", "points.npz"):
        tracks.save(tmp_path / name)
        np.testing.assert_allclose(zoo.Tracks.load(tmp_path / name).xy, tracks.xy, atol=1e-3)


def test_a_finder_without_crops_is_refused():
    model, images = make_model(), np.stack([draw([pose]) for pose in truth()[:15, 0]])
    model.instance_detector = None
    with pytest.raises(ValueError, match="Leave out crop=False"):
        zoo.predict(model, images, crop=False, finder="motion")


def test_a_stack_is_cropped_to_what_moves():
    model, poses = make_model(), truth()[:15, 0]
    model.instance_detector = None
    tracks = zoo.predict(model, np.stack([draw([pose]) for pose in poses]), crop=True)
    np.testing.assert_allclose(tracks.xy[:, 0], poses, atol=3)
    assert (tracks.source, tracks.frames[1]) == ("", "images/000001")


@for_each(
    ("source", "error", "advice"),
    [
        ([], ValueError, "no images"),
        (FRAMES[:0], ValueError, "no images"),
        (None, TypeError, "NoneType. Give a path"),
        ([FRAMES[0], None], TypeError, "item 1 is NoneType"),
        ([__file__, __file__], ValueError, "zoo.predict_recordings"),
        (["none.png", "none.png"], FileNotFoundError, "none.png"),
        (FRAMES.astype(float), ValueError, "Divide by 255"),
        (TENSOR / 127.5 - 1, ValueError, "normalisation"),
        (FRAMES * np.nan, ValueError, "NaN"),
        (TENSOR[0].numpy(), ValueError, "moveaxis"),
        (TENSOR.numpy(), ValueError, "moveaxis"),
        (FRAMES[None], ValueError, "neither an image nor a stack"),
        ([FRAMES], ValueError, "without an axis for the batch"),
    ],
)
def test_what_is_no_image_is_refused_with_advice(source, error, advice):
    with pytest.raises(error, match=advice):
        zoo.predict(make_model(), source)


def test_the_method_of_a_model_with_a_detector_warns_of_whole_frames():
    model = zoo.load("named-rodent-v2")
    options = {"animals": (1, 1), "coat": "black", "floor": "plain"}
    crop = Rodents(body_length=(0.4, 0.45), **options).image(0)
    square = np.pad(crop, ((384, 0), (0, 384), (0, 0)), mode="edge")
    wide = torch.from_numpy(square[200:]).movedim(-1, 0)[None] / 255
    for frame in (square, [square[200:]], model.preprocess(square), wide):
        with pytest.warns(UserWarning, match=r"expects a square crop.*zoo\.predict"):
            model.predict(frame)
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        model.predict(crop)


@pytest.mark.exhaustive
def test_an_exported_file_says_that_it_takes_crops(tmp_path, capsys):
    assert zoo.export(make_model(), tmp_path / "model.pt2", "torch_export").takes_crops
    assert "not whole frames" in capsys.readouterr().err
    extra = {"keypoint-zoo.json": ""}
    torch.export.load(tmp_path / "model.pt2", extra_files=extra)
    assert json.loads(extra["keypoint-zoo.json"])["takes_crops"]
