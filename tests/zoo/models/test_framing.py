"""A model reads frames as its training frames were made: as a run, a package and an export."""

import json
import pickle
import shutil
from dataclasses import replace
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch
from PIL import Image

import registry
import zoo
from components.data.media.transparency import find_background, warn_of_video_alpha
from registry.framing import stated_framing
from registry.io import checkpoint
from registry.io.run_record import read_framing
from registry.training import runner
from tests.support.journey.recordings import as_video, make_frames
from zoo.cli.app import main
from zoo.drawing.edit_pose import Editor
from zoo.models.export import METADATA_KEY
from zoo.models.preprocess import Preprocess
from zoo.package.schema import parse_config

WIDTH, HEIGHT = 48, 24
OBLONG = (32, 16)
QUICK = {"train.iterations": 1, "train.batch_size": 2, "train.amp": False, "train.panels_every": 0}
SHALLOW = {
    "factorized_video": {"model.encoder.encoder.levels": 1},
    "factorized_video_warp": {"model.encoder.levels": 1, "motion_width": 4},
    "fomm_video": {"model.encoder.depth": 1, "model.motion.depth": 1, "model.decoder.blocks": 1},
}

pytestmark = pytest.mark.usefixtures("short_summaries")


@pytest.fixture(autouse=True)
def in_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write_frames(folder="clips", hidden=None, size=(WIDTH, HEIGHT)):
    """Write smooth frames; with a colour, their left half is transparent and stores it."""
    Path(folder).mkdir()
    rng = np.random.default_rng(0)
    for t in range(3):
        frame = cv2.resize(rng.integers(40, 216, (4, 6, 3), np.uint8), size)
        if hidden is not None:
            frame = np.dstack((frame, np.full(frame.shape[:2], 255, np.uint8)))
            frame[:, : size[0] // 2] = (*hidden, 0)
        Image.fromarray(frame).save(f"{folder}/{t}.png")


def train(options, config="factorized_video"):
    defaults = {"data.train.root": "clips", "image_size": 32, "width": 4}
    defaults |= {"num_landmarks": 4, "train.measure_images": False, "train.ema": None}
    cfg = registry.load_config(config, QUICK | defaults | SHALLOW[config] | options)
    return runner.train(cfg, Path("run"), trial_step=False)


def run(text):
    assert main(text.split()) == 0


def seen(model, image="clips/0.png"):
    return (255 * model.preprocess(image).images[0]).round().byte().permute(1, 2, 0).numpy()


def forget_record(*keys):
    """Make the run's checkpoint one of an earlier release."""
    state = checkpoint.load("run/last.pth")
    kept = {key: value for key, value in state.items() if key not in ("preprocess", *keys)}
    checkpoint.save(kept, Path("run/last.pth"))


@pytest.mark.slow
@pytest.mark.parametrize("size", [OBLONG, pytest.param(32, marks=pytest.mark.exhaustive)])
def test_run_package_and_export_have_the_crop_and_padding_of_training(size, capsys):
    write_frames()
    crop = (20, 2, 24, 16)
    options = {"data.train.crop": crop, "data.train.fit": "pad", "image_size": size}
    job = train(options | {"train.measure_images": True})  # which a package tries when it loads
    learned = job.datasets("train").image(0)
    assert not learned[0].any()  # the padding
    run("publish run --license mit")
    run("verify run/package --deep")
    models = [zoo.load(ref) for ref in ("run", "run/last.pth", "run/package")]
    zoo.save(models[0], "saved", name="saved", license="mit")
    for model in (*models, zoo.build("run"), zoo.load("saved")):
        np.testing.assert_array_equal(seen(model), learned)
    words = "cropped to (20, 2, 24, 16) of 48 x 24, padded with its surroundings in the frame"
    capsys.readouterr()
    run("info run/package")
    assert words in capsys.readouterr().out
    assert words in Path("run/package/README.md").read_text().replace("\\", "")

    run("export run/package --format torch_export --out model.pt2")
    files = {METADATA_KEY: ""}
    exported = torch.export.load("model.pt2", extra_files=files).module()
    assert json.loads(files[METADATA_KEY])["preprocess"] == {
        "image_size": json.loads(json.dumps(size)),
        "fit": "pad",
        "crop": list(crop),
        "frame_size": [WIDTH, HEIGHT],
        "background": [255, 255, 255],
    }
    batch = models[0].preprocess("clips/0.png")
    points = batch.to_original(exported(batch.images)[0])
    np.testing.assert_allclose(zoo.predict(models[2], "clips").xy[0], points, atol=0.01)


@pytest.mark.slow
@pytest.mark.parametrize(("fit", "size"), [("pad", OBLONG), ("crop", 32)])
def test_a_model_keeps_the_fit_of_a_prepared_set_that_is_gone(fit, size):
    write_frames()
    run(f"prepare video clips --out set --size 48 --fit {fit} --set autocrop=False --workers 0")
    learned = train({"data.train.root": "set", "image_size": size}).datasets("train").image(0)
    shutil.move("set", "elsewhere")
    run("publish run --license mit")
    for ref in ("run", "run/package"):
        assert np.abs(seen(zoo.load(ref)).astype(int) - learned).mean() < 2  # the set holds JPEG

    forget_record()
    shutil.move("elsewhere", "set")
    assert np.abs(seen(zoo.load("run")).astype(int) - learned).mean() < 2


@pytest.mark.slow
def test_a_prepared_set_ignores_fit_and_says_so(capsys):
    write_frames()
    run("prepare video clips --out set --size 32 --set autocrop=False --workers 0")
    train({"data.train.root": "set", "data.train.fit": "pad"})
    assert "data.train.fit=pad has no effect" in capsys.readouterr().err
    model = zoo.load("run")
    assert model.preprocess.fit == "stretch"
    model.preprocess = replace(model.preprocess, fit="pad")
    zoo.predict(model, "set")
    assert "are stretched, but the model's training frames were padded" in capsys.readouterr().err


@pytest.mark.slow
def test_a_test_set_with_other_frames_is_named_and_does_not_decide(capsys):
    write_frames()
    options = {"data.train.fit": "pad", "data.test.root": "clips", "losses.perceptual": None}
    options["losses.pixel"] = {"type": "losses/pixel"}
    train(options | {"data.test.fit": "crop", "image_size": 64}, "fomm_video")
    warning = "data.test are cropped at the centre, but the training frames are padded with black"
    assert warning in capsys.readouterr().err
    assert zoo.load("run").preprocess.fit == "pad"
    run("evaluate run")
    assert warning in capsys.readouterr().err
    run("evaluate run --cfg-options data.test.fit=pad")
    assert "the frames of data" not in capsys.readouterr().err


@pytest.mark.slow
def test_animate_crops_the_driving_frames_too():
    write_frames()
    train({"data.train.crop": (24, 0, 24, 24)}, "factorized_video_warp")
    shutil.copytree("clips", "marked")
    for file in Path("marked").iterdir():
        frame = np.array(Image.open(file))
        frame[:, :24] = 0
        Image.fromarray(frame).save(file)
    for driving in ("clips", "marked"):
        run(f"animate run clips/0.png {driving} --absolute --out {driving}.gif")
    assert Path("clips.gif").read_bytes() == Path("marked.gif").read_bytes()


def test_the_config_of_a_nested_training_set_comes_before_that_of_the_test_set():
    frames = {"type": "datasets/frames", "fit": "pad", "crop": (1, 2, 3, 4)}
    data = {"train": {"frame_dataset": {"frame_dataset": frames}}, "test": {"fit": "crop"}}
    assert stated_framing({"data": data}) == {"fit": "pad", "crop": [1, 2, 3, 4]}


def test_a_crop_on_frames_of_another_size_is_named_once(capsys):
    preprocess = Preprocess(8, crop=(0, 0, 8, 8), frame_size=(16, 12))
    preprocess(np.zeros((12, 16, 3), np.uint8))
    assert not capsys.readouterr().err
    preprocess(np.zeros((2, 24, 32, 3), np.uint8))
    [line] = capsys.readouterr().err.splitlines()
    assert "frames of 16 x 12 pixels" in line
    assert "these of 32 x 24" in line


def test_a_tensor_that_would_need_padding_is_named(capsys):
    preprocess = Preprocess(8, "pad")
    preprocess.to_batch(torch.zeros(1, 3, 16, 16))
    assert not capsys.readouterr().err
    preprocess.to_batch(torch.zeros(1, 3, 8, 16))
    assert "a tensor is only stretched" in capsys.readouterr().err


def test_the_record_survives_json_and_pickle():
    preprocess = Preprocess(OBLONG, "pad", padding="edge", square=True, background=(0, 0, 0))
    assert Preprocess.from_record(json.loads(json.dumps(preprocess.to_record()))) == preprocess
    assert pickle.loads(pickle.dumps(preprocess)) == preprocess


@pytest.mark.parametrize(
    "change",
    [{"background": [0, 0]}, {"background": "red"}, {"padding": "wrap"}, {"frame_size": [4]}],
)
def test_a_package_with_a_wrong_record_is_refused(change):
    config = zoo.info("fomm-puppets").config
    config["preprocess"] |= change
    with pytest.raises(zoo.errors.IntegrityError, match=next(iter(change))):
        parse_config(json.dumps(config).encode(), "package")


def test_the_background_is_the_one_colour_that_files_store():
    write_frames("opaque")
    write_frames("green", hidden=(0, 200, 0))
    write_frames("red", hidden=(200, 0, 0))
    assert find_background([Path("opaque/0.png")]) is None
    assert find_background([Path("opaque/0.png"), Path("green/0.png")]) == [0, 200, 0]
    assert find_background([Path("green/0.png"), Path("red/0.png")]) == "stored"


def test_the_background_of_a_video_is_the_colour_that_it_stores():
    frames = make_frames(seed=0, transparent="black")
    assert find_background([Path(as_video(frames, "stretch"))]) == [0, 0, 0]
    frames[..., 3] = 255
    assert find_background([Path(as_video(frames, "stretch"))]) is None


def test_a_transparent_video_on_another_colour_is_named(capsys):
    video = Path(as_video(make_frames(seed=0, transparent="black"), "stretch"))
    warn_of_video_alpha(video, (0, 0, 0))
    assert not capsys.readouterr().err
    warn_of_video_alpha(video, (255, 255, 255))
    assert "the model expects (255, 255, 255) there" in capsys.readouterr().err


def test_an_earlier_run_does_not_take_the_fit_of_its_test_set():
    write_frames()
    frames = {"type": "datasets/frames", "root": "clips", "image_size": 32}
    cfg = {"data": {"train": frames, "test": frames | {"fit": "pad"}}}
    assert read_framing(cfg, {}) == {}


@pytest.mark.slow
def test_a_prepared_set_has_the_background_of_its_originals():
    write_frames(hidden=(0, 200, 0))
    run("prepare video clips --out set --size 32 --set autocrop=False --workers 0")
    dataset = registry.build({"type": "datasets/frames", "root": "set", "image_size": 32})
    np.testing.assert_allclose(dataset.image(0)[0, 0], (0, 200, 0), atol=2)
    assert dataset.describe_framing() == {"fit": "stretch", "background": [0, 200, 0]}


@pytest.mark.slow
@pytest.mark.parametrize("hidden", [None, (0, 0, 0)])
def test_every_reader_puts_the_colour_of_training_behind_transparency(hidden, capsys):
    write_frames(hidden=hidden)
    train({})
    run("publish run --license mit")
    write_frames("new", hidden=(200, 0, 0))
    rgba = np.array(Image.open("new/0.png"))
    expected = np.where(rgba[..., 3:], rgba[..., :3], np.uint8(hidden or (255, 255, 255)))
    for ref in ("run", "run/package"):
        model = zoo.load(ref)
        points = zoo.predict(model, expected).xy[0]
        for image in ("new/0.png", Image.open("new/0.png"), rgba):
            np.testing.assert_array_equal(seen(model, image), seen(model, expected))
        for source in ("new", "new/0.png", ["new/0.png"], Image.open("new/0.png"), rgba / 255):
            np.testing.assert_allclose(zoo.predict(model, source).xy[0], points, atol=1e-3)
        np.testing.assert_array_equal(Editor(ref, ["new"]).frames[0], seen(model, expected))
    Path("flat").mkdir()
    for t in range(3):
        rgba = np.array(Image.open(f"new/{t}.png"))
        flat = np.where(rgba[..., 3:], rgba[..., :3], np.uint8(hidden or (255, 255, 255)))
        Image.fromarray(flat).save(f"flat/{t}.png")
    for name in ("new", "flat"):
        run(f"animate run {name}/0.png {name} --out {name}.gif")
    assert Path("new.gif").read_bytes() == Path("flat.gif").read_bytes()
    assert "transparent" not in capsys.readouterr().err


@pytest.mark.slow
def test_a_model_without_a_record_reads_as_before_and_says_so(capsys):
    write_frames(hidden=(0, 200, 0))
    model = zoo.load("factorized-puppets")
    assert seen(model)[0, 0].tolist() == [0, 200, 0]
    assert Editor("factorized-puppets", ["clips"]).frames[0][0, 0].tolist() == [255] * 3
    assert "where it is transparent, drawing takes" in capsys.readouterr().err


@pytest.fixture
def own_dataset():
    """Register a dataset whose size is (width, height), and which needs the file ``present``."""

    class Wide:
        keypoint_names, edges, flip_pairs = ("a",), (), ()

        def __init__(self, *, image_size: tuple[int, int]):
            self.shape = (image_size[1], image_size[0], 3)
            Path("present").read_text()

        def __len__(self):
            return 4

        def keypoints(self, index):
            return np.zeros((1, 2), np.float32)

        def sample(self, index, rng):
            image = rng.integers(0, 256, self.shape, np.uint8)
            labels = {"keypoints": self.keypoints(index), "visible": np.ones(1, np.float32)}
            return {"source": image, "target": image, "name": f"wide/{index}", **labels}

    Path("present").touch()
    registry.DATASETS.register_module("datasets/acme/width_first", module=Wide)
    yield {"type": "datasets/acme/width_first", "image_size": (32, 16)}
    registry.DATASETS.module_dict.pop("datasets/acme/width_first")


@pytest.mark.slow
def test_the_size_of_a_users_dataset_is_measured(own_dataset):
    encoder = {"type": "encoders/light_unet", "num_landmarks": 1, "width": 4, "levels": 2}
    model = {"encoder": encoder, "bottleneck": {"type": "bottlenecks/peak"}}
    config = {
        "model": {"type": "pipelines/detector", **model},
        "losses": {"annotated": {"type": "losses/annotated"}},
        "data": {"train": own_dataset, "annotated": True},
        "train": {"iterations": 1, "batch_size": 2, "lr": 0.01},
    }
    registry.train(registry.load_config(config), "run")
    Path("present").unlink()
    run("publish run --license mit")
    for ref in ("run", "run/package"):
        assert zoo.load(ref).preprocess.image_size == (16, 32)

    forget_record()
    assert zoo.load("run").preprocess.image_size == (32, 16)  # as 0.7.0 has read the pair
    forget_record("precision")
    assert zoo.load("run").preprocess is None  # as in 0.6.0
    Path("present").touch()
    assert zoo.load("run").preprocess.image_size == (16, 32)
