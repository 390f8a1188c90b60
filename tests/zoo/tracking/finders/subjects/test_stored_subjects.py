"""A finder's result in a prepared set, and in the commands that share the finder."""

import json
import sqlite3

import cv2
import numpy as np
import pytest
import torch

import registry
import zoo
from components.data.media.recording import Recording
from components.data.store.contact_sheets import OUTLINE_COLOUR
from components.data.store.reader import FrameStore
from components.datasets.frames import Frames
from components.diagnostics.landmarks import measure_landmarks
from components.diagnostics.pose_scores import compare_with_mask
from components.encoders.feature_head import FeatureHead
from components.ops.stats.patch_features import mask_classifier
from components.training.fit_encoder import fit_to_images
from registry.build import build_model
from registry.data.loader import RunCache
from registry.migrations.runs import read_package_framing
from tests.support.tiny.handheld import (
    BLUE,
    RED,
    ColourBackbone,
    RedFinder,
    prepare,
    shot,
    write_frames,
)
from zoo.cli import main
from zoo.drawing.subject_windows import SubjectWindows
from zoo.tracking.inference.crops.cropping import Cropping


@pytest.fixture
def finder(register):
    RedFinder.calls = 0
    return register("detectors", RedFinder)["type"]


@pytest.fixture
def clip(tmp_path):
    return write_frames(tmp_path / "clip", shot(10)[0])


@pytest.fixture
def no_download(monkeypatch):
    monkeypatch.setattr(
        "zoo.tracking.parts.detectors.features.Features._backbone", ColourBackbone()
    )


def test_a_set_has_the_masks_of_its_images_and_the_camera(clip, finder):
    out = prepare(clip, "--finder", finder)
    store = FrameStore(out, 64)
    for t in range(10):
        is_red = np.abs(store.image(0, t).astype(int) - RED).max(axis=-1) < 50
        assert (is_red != (store.subject_mask(0, t) > 0.5)).mean() < 0.03
    assert store.camera_step(0, 0) is None
    assert store.camera_step(0, 4)[:2, 2] == pytest.approx((-4, 0), abs=0.5)
    assert store.finding(0)["camera_moves"]
    sheet = cv2.imread(str(out / "sheets/clip.png"))[..., ::-1]
    assert (sheet == OUTLINE_COLOUR).all(axis=-1).sum() > 10 * 100


@pytest.mark.slow
@pytest.mark.usefixtures("no_download")
def test_a_set_of_an_earlier_release_keeps_its_crops_when_the_command_is_repeated(clip, capsys):
    out = prepare(clip, "--finder", "motion")
    with sqlite3.connect(out / "frames.sqlite") as database:
        database.executescript("DROP TABLE findings; DROP TABLE subjects")
        database.execute("UPDATE about SET value = '{}' WHERE key = 'options'")
    database.close()
    before = FrameStore(out).windows(0)
    assert (FrameStore(out).finding(0), FrameStore(out, 8).subject_mask(0, 0)) == ({}, None)
    prepare(clip)
    assert np.array_equal(FrameStore(out).windows(0), before)
    assert "Prepare it with another --out for better ones" in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.usefixtures("no_download")
def test_a_set_names_the_finder_that_was_chosen_for_it(clip):
    assert FrameStore(prepare(clip, "--finder", "auto")).finders == ["detectors/features"]


@pytest.mark.slow
@pytest.mark.usefixtures("no_download")
def test_a_label_beside_the_subject_does_not_change_the_finder_of_a_repeated_command(clip):
    labels = clip.with_name("labels.csv")
    labels.write_text("file,a_x,a_y,b_x,b_y\n002.png,78,48,95,50\n005.png,5,6,20,12\n")
    out = prepare(clip, "--finder", "auto", "--set", f"annotations={labels}")
    names = FrameStore(out).names()
    assert names == ["clip", "clip/instances/1"]
    prepare(clip, "--finder", "auto", "--set", f"annotations={labels}")
    assert FrameStore(out).names() == names
    assert FrameStore(out).finders == ["detectors/features"]


@pytest.mark.slow
@pytest.mark.usefixtures("short_summaries")
def test_a_model_remembers_its_finder_and_learns_from_the_masks(clip, finder, tmp_path):
    backbone = {"name": "resnet10t", "weights": "random", "layers": (1,), "input_size": 64}
    options = {f"model.encoder.encoder.{key}": value for key, value in backbone.items()}
    options |= {"data.train.root": str(prepare(clip, "--finder", finder, "--set", "crop_scale=2"))}
    options |= {"image_size": 64, "num_landmarks": 4, "model.encoder.features": 16}
    options |= {"model.decoder.appearance_channels": 16, "train.iterations": 2}
    job = registry.train(registry.load_config("discovery_frames", options), tmp_path / "run")
    assert "verdict without labels" in job.summary
    assert "100% lie on the subject" in job.summary

    zoo.save(zoo.load(tmp_path / "run"), tmp_path / "package", name="red", license="mit")
    xy = zoo.predict(tmp_path / "package", clip, crop=True).xy[:, 0]
    assert RedFinder.calls == 2
    for points, mask in zip(xy, shot(10)[1], strict=True):
        distances = np.linalg.norm(np.argwhere(mask)[:, None, ::-1] - points, axis=-1)
        assert distances.min(axis=0).max() < 4


class Hues(torch.nn.Module):
    out_channels = 3

    def forward(self, images):
        return (images - images.mean(dim=1, keepdim=True) - 0.1).relu()


@pytest.mark.parametrize("colour", [RED, BLUE])
def test_the_masks_decide_which_of_two_objects_is_the_foreground(colour, register, tmp_path):
    finder = register("detectors", type("Finder", (RedFinder,), {"colour": colour}))["type"]
    clip = write_frames(tmp_path / "clip", shot(4, bystander=True, pan=8)[0])
    out = prepare(clip, "--finder", finder, "--set", "crop_scale=5")
    frames = Frames(root=str(out), image_size=48, pair="same")
    head = FeatureHead(encoder=Hues(), num_landmarks=2, features=3)
    fit_to_images(head, frames, RunCache(tmp_path, "", 0, print))
    image = frames.image(3)
    foreground = head(torch.tensor(image).permute(2, 0, 1)[None] / 255).foreground[0, 0].numpy()
    for shown in (RED, BLUE):
        is_shown = np.abs(image.astype(int) - shown).max(axis=-1) < 30
        assert (foreground[is_shown].mean() > 0.5) == (shown == colour)


@pytest.mark.parametrize("has_floor", [True, False])
def test_motion_corrects_a_foreground_only_if_that_is_the_floor(has_floor):
    features = 0.01 * torch.randn(4, 4, 16, 16, generator=torch.Generator().manual_seed(0))
    floor, animal, shadow = torch.zeros(3, 16, 16, dtype=torch.bool)
    floor[3:14, 2:14], animal[6:10, 5:10], shadow[1:3, 5:10] = True, True, True
    features[:, 0] += 3 * (floor if has_floor else animal)
    features[:, 1] += animal
    features[:, 2] += 0.5 * shadow
    backbone = torch.nn.Identity()
    backbone.out_channels = 4
    head, unaided = (FeatureHead(encoder=backbone, num_landmarks=2, features=4) for _ in range(2))
    head.learn_motion_masks([(features, (animal | shadow).float().expand(4, 1, 16, 16))])
    head.learn_images([features])
    unaided.learn_images([features])
    assert torch.equal(unaided(features).foreground[0, 0] > 0.5, floor if has_floor else animal)
    assert torch.equal(head(features).foreground[0, 0] > 0.5, animal)
    assert torch.equal(head.weight, unaided.weight) != has_floor


@pytest.mark.parametrize("step", [1, 7])
def test_masks_by_motion_reach_a_head_only_if_the_crop_follows_the_subject(step, tmp_path):
    images = np.full((18, 96, 200, 3), 200, np.uint8)
    for t, image in enumerate(images):
        cv2.circle(image, (30 + step * t, 48), 12, RED, -1)
    clip = write_frames(tmp_path / "clip", images)
    out = prepare(clip, "--finder", "motion", "--set", "crop_scale=3")
    head = FeatureHead(encoder=Hues(), num_landmarks=2, features=3)
    batches = []
    head.learn_motion_masks = lambda given: batches.extend(given)
    frames = Frames(root=str(out), image_size=24, pair="same")
    fit_to_images(head, frames, RunCache(tmp_path, "", 0, print))
    assert sum(len(masks) for _, masks in batches) == (18 if step == 7 else 0)


@pytest.mark.slow
def test_a_package_names_the_plugin_of_its_finder_but_no_local_path(monkeypatch, tmp_path):
    monkeypatch.setattr("zoo.models.metadata.find_plugin", lambda name: ("acme", "1.2"))
    cfg = registry.load_config("factorized_video", {"width": 4})

    def save(name, **arguments):
        finder = {"type": "detectors/auto", "moving": {"type": "detectors/acme/red", **arguments}}
        options = {"name": name, "license": "mit", "cfg": cfg, "framing": {"finder": finder}}
        package = zoo.save(build_model(cfg).eval(), tmp_path / name, **options)
        return json.loads((package / "config.json").read_text())

    assert [plugin["requires"] for plugin in save("plain")["plugins"]] == ["acme>=1.2"]
    with pytest.warns(UserWarning, match="is a path on this machine"):
        assert "finder" not in save("local", files=[str(tmp_path / "w.pt")])["preprocess"]


def test_animate_follows_a_finder_and_asks_it_about_the_picture(clip, finder):
    windows = SubjectWindows(
        Recording(clip), Cropping({"type": finder}, None, None, 1.5, 32, 32, "cpu")
    )
    picture = np.zeros((200, 300, 3), np.uint8)
    picture[100:120, 50:90] = RED
    assert windows.find(picture).window == (40, 80, 60, 60)
    left, top, side, _ = windows.window(6)
    mask = shot(10)[1][6]
    assert mask[top : top + side, left : left + side].sum() == mask.sum()


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--finder", "motion", "--subject", "80,48"], "cannot be told the subject"),
        (["--finder", "feature"], "detectors/features"),
        (["--finder", "centernet"], "centernet"),
        (["--subject", "80,48", "--set", "autocrop=false"], "no subject is looked for"),
        (["--subject", "800,48"], "outside the frame"),
        (["--subject", "other.mp4:2"], "error: --subject: no recordings"),
    ],
)
def test_wrong_options_get_one_error_and_leave_no_set(clip, options, message, capsys):
    out = clip.with_name("set")
    assert main(["prepare", "video", str(clip), "--out", str(out), "--workers", "0", *options]) == 2
    assert message in capsys.readouterr().err
    assert not (out / "frames.sqlite").exists()


@pytest.mark.usefixtures("offline")
def test_crops_by_motion_give_a_model_no_finder_that_downloads(tmp_path):
    frames = np.full((20, 96, 128, 3), 200, np.uint8)
    for t, frame in enumerate(frames):
        frame[40:52, 10 + 5 * t : 22 + 5 * t] = 20
    store = FrameStore(prepare(write_frames(tmp_path / "clip", frames), "--finder", "student"))
    assert (store.finders, store.describe_finder()) == (["detectors/motion"], {})
    earlier = {"min_library": "0.10.0", "preprocess": {"finder": {"type": "detectors/student"}}}
    assert read_package_framing({**earlier, "training": {"finders": store.finders}}) == {}
    assert read_package_framing({**earlier, "training": {}}) == earlier["preprocess"]


def test_one_finder_may_be_named_twice(clip):
    out = prepare(clip, "--finder", "motion", "--set", "finder=detectors/motion")
    assert FrameStore(out).finders == ["detectors/motion"]


def test_the_classifier_of_masks_outvotes_wrong_labels():
    generator = torch.Generator().manual_seed(0)
    truth = torch.rand(2000, generator=generator) < 0.3
    features = torch.randn(2000, 8, generator=generator) + 5 * truth[:, None]
    weight, bias = mask_classifier(features, (truth ^ (torch.arange(2000) % 10 == 0)).float())
    assert torch.equal(features @ weight + bias > 0, truth)


def test_the_verdict_counts_landmarks_on_a_mask_and_the_area_near_them():
    mask = np.zeros((100, 100), bool)
    mask[30:70, 30:70] = True  # a landmark covers what is within 10 pixels
    on_subject, covered = compare_with_mask(np.array([[0.0, 0.0], [0.9, 0.9]]), mask)
    assert on_subject == 0.5
    assert covered == pytest.approx(np.pi * 10**2 / 40**2, abs=0.01)
    points = np.random.default_rng(0).uniform(-1, 1, (9, 3, 2))
    health = measure_landmarks(np.concatenate((points, points[:, :2] + 0.001), axis=1))
    assert health.duplicate.tolist() == [False, False, False, True, True]


def test_the_command_names_its_finder_and_the_option_that_differs(clip, finder, capsys):
    out = prepare(clip, "--finder", finder)
    name = finder.removeprefix("detectors/")
    assert f"subject finder: {name}, for 1 clip\n" in capsys.readouterr().out
    assert main(["prepare", "video", str(clip), "--out", str(out), "--finder", "motion"]) == 2
    assert f"{name}, not detectors/motion. Choose" in capsys.readouterr().err
