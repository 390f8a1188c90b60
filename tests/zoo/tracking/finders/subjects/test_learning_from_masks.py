"""A finder's masks on their way from a prepared set to the losses, and to drawn pictures."""

import sqlite3
from dataclasses import replace

import cv2
import numpy as np
import pytest
import torch
from PIL import Image

import registry
from components.data.media.recording import Recording
from components.data.media.resize import fit_image
from components.data.store.reader import FrameStore
from components.datasets.backgrounds import Backgrounds
from components.datasets.frames import Frames
from components.diagnostics.moving_camera import describe_subtraction
from components.losses.frame_difference import FrameDifference
from components.losses.mask_likelihood import MaskLikelihood
from components.losses.on_moving import OnMoving
from components.training.foreground import find_foreground
from components.transforms.cut_and_paste import CutAndPaste
from components.transforms.difference_target import DifferenceTarget
from components.transforms.flow_mask import FlowMask
from registry.config.sections import parse_section
from registry.contract import Batch, Outputs
from registry.data.loader import LazyDatasets, RunCache, SeededDataset, collate, to_batch
from registry.roles import TRANSFORMS
from registry.training.step import TrainModule
from tests.support.tiny.handheld import RED, RedFinder, prepare, shot, write_frames
from zoo.cli import main
from zoo.drawing.edit_pose import Editor
from zoo.drawing.subject_windows import SubjectWindows
from zoo.tracking.inference.crops.cropping import Cropping

WARP = {"type": "warps/similarity", "rotation": 60.0, "shift": 0.3}
LENGTH, PAN = 12, 8


@pytest.fixture
def finder(register):
    return register("detectors", RedFinder)["type"]


@pytest.fixture
def clip(tmp_path):
    return write_frames(tmp_path / "clip", shot(LENGTH, pan=PAN)[0])


@pytest.fixture
def root(clip, finder):
    return str(prepare(clip, "--finder", finder, "--set", "crop_scale=2"))


def training_batch(dataset, *transforms):
    items = SeededDataset(dataset, None, None, seed=0)
    return to_batch(collate([items[i] for i in range(4)]), torch.device("cpu"), transforms)


def is_red(images):
    return (images[:, :1] - images[:, 1:2]) > 0.4


def blocks():
    """Pairs of black images with a white block, which is also their mask."""
    masks = torch.zeros(2, 8, 1, 32, 32)
    masks[0, ..., 4:12, 6:14] = masks[1, ..., 16:26, 18:24] = 1
    source, target = masks.repeat(1, 1, 3, 1, 1)
    return Batch(
        source=source,
        driving=target,
        target=target,
        source_finder_mask=masks[0],
        finder_mask=masks[1],
    )


@pytest.mark.parametrize(
    "node",
    [
        {"type": "transforms/tps_pair", "driving_warp": WARP},
        {"type": "transforms/tps_pair", "source_warp": WARP},
        {"type": "transforms/tps_pair", "driving_warp": WARP, "source_warp": WARP, "chained": True},
        {"type": "transforms/tps_and_temporal", "source_warp": WARP},
        {"type": "transforms/flip_pair"},
        {"type": "transforms/both_ways"},
    ],
)
def test_masks_move_with_their_images(node):
    batch = TRANSFORMS.build(node)(blocks(), torch.arange(8))
    torch.testing.assert_close(batch.finder_mask, batch.target[:, :1])
    torch.testing.assert_close(batch.source_finder_mask, batch.source[:, :1])


def test_only_an_item_without_a_mask_is_subtracted():
    batch = blocks()
    masks = batch.source_finder_mask.clone()
    masks[0] = -1
    found = find_foreground(replace(batch, scene=0 * batch.target, finder_mask=masks))
    assert torch.equal(found[0], batch.target[0, :1])
    assert torch.equal(found[1:], masks[1:])


def test_differences_of_two_frames_leave_out_a_background_that_moves():
    batch = blocks()
    subjects = batch.finder_mask + batch.source_finder_mask
    noise = 0.5 * torch.rand(8, 3, 32, 32, generator=torch.Generator().manual_seed(0))
    batch = replace(batch, source=torch.maximum(batch.source, noise))
    difference = DifferenceTarget()(batch, torch.arange(8)).target[:, :1]
    assert torch.equal(difference > 0, subjects > 0)
    assert FrameDifference()(Outputs(pose_image=2 * subjects - 1), batch) == 0
    everywhere = FrameDifference()(Outputs(pose_image=torch.ones_like(subjects)), batch)
    assert everywhere == pytest.approx(4 * (1 - subjects.mean()))


def test_the_scene_of_a_crop_is_the_floor_under_the_subject(root):
    item = Frames(root=root, image_size=64, scene=True).sample(6, np.random.default_rng(0))
    empty = shot(LENGTH, pan=PAN, present=())[0][6]
    floor = fit_image(empty, 64, crop=FrameStore(root).window(0, 6))[0]
    hidden = item["target"][..., 1] < 60
    assert cv2.absdiff(item["scene"], floor)[hidden].mean() < 4
    assert np.corrcoef(item["scene"][hidden, 1], floor[hidden, 1])[0, 1] > 0.8


@pytest.mark.slow
def test_backgrounds_of_a_set_with_masks_need_no_encoder(root, tmp_path):
    dataset = Backgrounds(frame_dataset=Frames(root=root, image_size=32), encoder=torch.nn.Module())
    dataset.prepare(RunCache(tmp_path, "", 0, print))
    batch = training_batch(dataset)
    assert not is_red(batch.scene).any()
    assert (is_red(batch.source) != batch.source_finder_mask).float().mean() < 0.02


def test_a_cut_out_target_stands_before_the_background_of_its_source():
    batch = blocks()
    scenes = torch.full_like(batch.source, 0.2), torch.full_like(batch.source, 0.5)
    source, target = batch.source.maximum(scenes[0]), batch.target.maximum(scenes[1])
    batch = replace(batch, source=source, target=target, source_scene=scenes[0], scene=target)
    batch = CutAndPaste(paste=0, cropped=True)(batch, torch.arange(8))
    mask = batch.extra["cutouts"][:, 1, :1].expand(-1, 3, -1, -1) > 0.999
    assert mask.flatten(1).any(dim=1).all()
    torch.testing.assert_close(batch.target[mask], batch.driving[mask], atol=1e-3, rtol=0)
    darkest = [images.amin(dim=(1, 2, 3)) for images in (batch.source, batch.target, batch.driving)]
    torch.testing.assert_close(darkest[0], darkest[1])
    assert (darkest[2] > darkest[1] + 0.1).all()


@pytest.mark.slow
def test_no_layers_are_learned_from_frames_in_which_the_subject_was_lost(root):
    with sqlite3.connect(f"{root}/frames.sqlite") as database:
        database.execute("UPDATE subjects SET mask = NULL WHERE frame % 4 > 0")
    database.close()
    frames = Frames(root=root, image_size=32, scene=True)
    for dataset in (frames, Backgrounds(frame_dataset=frames, encoder=torch.nn.Module())):
        batch = training_batch(dataset)
        for image in ("source", "target"):
            is_wrong = is_red(getattr(batch, image)) != find_foreground(batch, image)
            assert is_wrong.float().mean(dim=(1, 2, 3)).max() < 0.03


class Darken:
    copies = 1

    def __call__(self, batch, seeds):
        return replace(batch, target=batch.target / 2)


def warning_of(root, *transforms, loss=OnMoving):
    node = {"type": "datasets/frames", "root": str(root), "image_size": 96}
    datasets = LazyDatasets(parse_section({"data": {"train": node}}, "data"))
    module = TrainModule(torch.nn.Linear(1, 1), {"near": loss()}, transforms)
    return describe_subtraction(module, datasets)


def test_a_moving_camera_without_masks_gets_a_warning_with_its_cure(clip, root, tmp_path):
    assert "losses.near will take background" in warning_of(clip)
    assert "prepare video" in warning_of(clip)
    assert not warning_of(root)
    assert not warning_of(write_frames(tmp_path / "static", shot(pan=0)[0]))


def test_a_mask_of_the_flow_asks_for_a_static_camera(clip, tmp_path):
    assert warning_of(clip, FlowMask(), loss=MaskLikelihood).code == "static_camera_needed"
    static = write_frames(tmp_path / "static", shot(pan=0)[0])
    assert not warning_of(static, FlowMask(), loss=MaskLikelihood)


def test_code_that_does_not_know_of_masks_cannot_misplace_them(root):
    class Own(Frames):
        pass

    assert training_batch(Own(root=root, image_size=16)).finder_mask is None
    darken = Darken()
    assert "Darken changes the images" in warning_of(root, darken)
    darken.keeps_finder_masks = True
    assert not warning_of(root, darken)


@pytest.mark.slow
def test_only_a_frame_of_the_video_gets_its_background(clip, finder):
    windows = SubjectWindows(
        Recording(clip), Cropping({"type": finder}, None, None, 1.5, 32, 32, "cpu")
    )
    frame = shot(LENGTH, pan=PAN)[0][6]
    assert not (windows.find(frame).backdrop == RED).all(axis=-1).any()
    assert windows.find(frame[:, ::-1].copy()).backdrop is None


@pytest.mark.slow
@pytest.mark.usefixtures("short_summaries")
def test_a_model_of_a_clip_draws_its_subject_over_the_filled_background(clip, root, tmp_path):
    options = {"data.train.root": root, "image_size": 32, "width": 4, "train.iterations": 2}
    run, out = tmp_path / "run", tmp_path / "out.png"
    registry.train(
        registry.load_config("factorized_clip", options | {"losses.perceptual": None}), run
    )
    editor = Editor(run, [clip], crop=True)
    empty = shot(LENGTH, pan=PAN, present=())[0][6]
    subject = shot(LENGTH, pan=PAN)[1][6]
    assert cv2.absdiff(editor.draw(6, layer="background"), empty)[subject].mean() < 4
    (left, top, width, height), reduced = editor.canvas(6).window, editor.canvas(6).reduced(1000)
    x, y = (round(each.mean()) for each in np.nonzero(subject)[::-1])
    assert reduced.backdrop.shape == (height, width, 3)  # the page's preview has it too
    assert (reduced.backdrop[y - top, x - left] == editor.draw(6, layer="background")[y, x]).all()
    cutout = Image.fromarray(editor.draw(6, layer="subject"))
    blend = np.asarray(Image.alpha_composite(Image.fromarray(empty).convert("RGBA"), cutout))
    assert np.abs(blend[..., :3] - editor.draw(6).astype(int))[subject].mean() < 4

    words = [str(run), str(clip / "000.png"), "--crop", "--out", str(out)]
    assert main(["edit", *words, "--layer", "subject"]) == 0
    with Image.open(out) as saved:
        assert (saved.mode, saved.size, saved.getpixel((0, 0))[3]) == ("RGBA", (160, 96), 0)
    assert main(["swap", *words]) == 0
    assert cv2.imread(str(out)).shape == (192, 320, 3)
    assert main(["swap", *words, "--box", "0", "0", "9", "9"]) == 2
