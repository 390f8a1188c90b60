"""Models of 96 x 64 pixels, from their configs to predictions, packages and exported files."""

import json

import numpy as np
import pytest
import torch
from PIL import Image

import registry
import zoo
from registry.build import build, build_model
from registry.config.input_size import check_shapes, get_image_size
from registry.data.loader import sample_fixed
from registry.errors import ConfigError
from tests.support.spots import POINTS, SIZE, draw_spots, find_spots, to_pixels
from zoo.drawing.animate import animate
from zoo.drawing.forecast import forecast
from zoo.drawing.swap import swap
from zoo.models.publishing.package_run import package_run

pytestmark = pytest.mark.filterwarnings("ignore:.*unlike those that the model was trained on")

FITS = ("stretch", "pad", "crop")
PHOTO_POINTS = POINTS.numpy() + np.array([20, 4])


@pytest.fixture
def photo(tmp_path):
    """A file of 104 x 100 pixels, with spots at ``PHOTO_POINTS``."""
    spots = (255 * draw_spots(POINTS)[0]).byte().permute(1, 2, 0).numpy()
    path = tmp_path / "photos" / "0.png"
    path.parent.mkdir()
    Image.fromarray(np.pad(spots, ((4, 4), (20, 16), (0, 0)))).save(path)
    return path


def load_spot_finder(folder, fit="stretch"):
    """Save and load a model whose heatmaps are the channels of the image."""
    model = dict(
        type="pipelines/detector",
        encoder=dict(type="encoders/faded_image"),
        bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed", temperature=0.15),
    )
    frames = dict(type="datasets/frames", root="absent", image_size=list(SIZE), fit=fit)
    cfg = dict(model=model, data=dict(train=frames))
    zoo.save(build_model(cfg), folder / "spots", name="spots", license="mit", cfg=cfg)
    return zoo.load(folder / "spots")


@pytest.mark.parametrize("fit", FITS)
def test_labels_follow_the_frames(photo, tmp_path, fit):
    labels = tmp_path / "labels.csv"
    values = ",".join(map(str, PHOTO_POINTS.ravel()))
    labels.write_text(f"file,a_x,a_y,b_x,b_y,c_x,c_y\n0.png,{values}\n")
    node = dict(type="datasets/frames", root=str(photo.parent), annotations=str(labels))
    item = sample_fixed(build(dict(node, image_size=SIZE, pair="same", fit=fit)), 0)
    spots = find_spots(torch.from_numpy(item["target"]).permute(2, 0, 1)[None] / 255)
    assert torch.dist(spots[0], to_pixels(torch.from_numpy(item["keypoints"]))) < 0.5
    assert item["size"].tolist() == {"pad": [100, 150], "crop": [69, 104]}.get(fit, [100, 104])

    prior = build(dict(type="datasets/poses", source=str(labels), fit="box", image_size=SIZE))
    ratios = torch.pdist(to_pixels(torch.from_numpy(prior.keypoints(0)))) / torch.pdist(POINTS)
    assert ratios.max() / ratios.min() < 1.001


@pytest.mark.slow
@pytest.mark.parametrize("fit", FITS)
def test_predict_finds_known_points(photo, tmp_path, fit):
    model = load_spot_finder(tmp_path, fit)
    assert model.preprocess.image_size == SIZE
    assert "96 x 64 pixels" in (tmp_path / "spots" / "README.md").read_text(encoding="utf-8")
    found = zoo.predict(model, photo.parent).xy.reshape(3, 2)
    assert np.linalg.norm(found - PHOTO_POINTS, axis=-1).max() < 0.5


@pytest.mark.slow
def test_a_model_takes_grey_images(tmp_path):
    model = load_spot_finder(tmp_path)
    tensor = draw_spots(POINTS)[:, :1]
    array = (255 * tensor[0, 0]).byte().numpy()
    for grey in (tensor, array, array[..., None], [array]):
        assert torch.dist(to_pixels(model.predict(grey).landmarks.xy), POINTS[0]) < 0.5
    for frames in ([array], [array[..., None]]):
        assert np.abs(zoo.predict(model, frames).xy - POINTS[0].numpy()).max() < 0.5


@pytest.mark.slow
def test_the_onnx_file_finds_known_points(tmp_path):
    pytest.importorskip("onnxscript")
    result = zoo.export(load_spot_finder(tmp_path), tmp_path / "spots.onnx", "onnx")
    session = pytest.importorskip("onnxruntime").InferenceSession(str(result.path))
    [xy] = session.run(["xy"], {"images": draw_spots(POINTS).numpy()})
    assert torch.dist(to_pixels(torch.from_numpy(xy)), POINTS) < 0.5
    description = session.get_modelmeta().custom_metadata_map["keypoint-zoo.json"]
    assert json.loads(description)["image_size"] == [96, 64]


def shorten(cfg):
    """Reduce a config on puppets, and those that it starts from, to one step on two clips."""
    cfg["train"] |= dict(iterations=1, batch_size=2, amp=False, measure_images=False)
    cfg.get("evaluate", {}).update(max_items=8, fit_items=8)
    for node in cfg["data"].values():
        if isinstance(node, dict):
            node.get("frame_dataset", node).update(
                clips=2, frames_per_clip=20 if "length" in node else 4
            )
            node.pop("pair_range", None)
            if "length" in node:
                node["length"] = 20
    for origin in cfg.get("origins", {}).values():
        shorten(origin)
    return cfg


@pytest.mark.exhaustive
@pytest.mark.parametrize("method", ["keypointgan", "factorized", "fomm", "forecast"])
def test_each_method_trains_is_packaged_and_draws(method, tmp_path):
    cfg = shorten(registry.load_config(f"{method}_puppets", {"image_size": SIZE, "width": 4}))
    assert registry.train(cfg, tmp_path / "run").rows
    package = tmp_path / "package"
    package_run(tmp_path / "run", package, name="oblong", license="mit")
    zoo.verify(package, deep=True)

    clip = tmp_path / "clip"
    clip.mkdir()
    puppets = build(dict(type="datasets/puppets", image_size=(144, 96)))
    for t in range(10):
        Image.fromarray(puppets.image(t)).save(clip / f"{t}.png")
    if method == "forecast":
        forecast(package, clip, tmp_path / "out.gif", frames=2, border=False)
    else:
        animate(package, clip / "0.png", clip, tmp_path / "out.gif", best_frame=True)
        zoo.edit(package, clip / "0.png", {0: (3, 3)}, tmp_path / "out_edit.png")
        swap(package, [clip / "0.png", clip / "9.png"], tmp_path / "out_swap.png")
    for path in tmp_path.glob("out*"):
        with Image.open(path) as picture:
            assert 3 * picture.width == 2 * picture.height


def test_a_part_that_needs_squares_says_so():
    node = dict(type="rasterizers/edge_graph", num_landmarks=3)
    assert build(dict(node, image_size=[32, 32])).image_size == 32
    with pytest.raises(ConfigError, match="edge_graph needs square images, not 96 x 64"):
        build(dict(node, image_size=SIZE))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("bkind_puppets", "calculates with image_size, so it needs square images"),
        ("fomm_video_warp", "working_size=128 needs square images"),
        ("discovery_frames", "input_size=224 would stretch"),
    ],
)
def test_a_config_that_needs_squares_says_so(name, message):
    assert get_image_size(registry.load_config(name, {"image_size": (64, 64)})) == 64
    with pytest.raises(ConfigError, match=message):
        check_shapes(registry.load_config(name, {"image_size": SIZE}))


def test_the_prior_is_told_the_shape_of_the_images():
    cfg = registry.load_config("keypointgan_video", {"image_size": SIZE})
    for each in (cfg, cfg["origins"]["keypointgan_video_regressor"]):
        assert each["data"]["prior"]["image_size"] == [96, 64]


@pytest.mark.slow
def test_the_papers_fomm_takes_the_usual_crop_of_a_person():
    model = build_model(registry.load_config("fomm_vox", {"image_size": (256, 192), "width": 4}))
    image = torch.zeros(1, 3, 256, 192)
    with torch.no_grad():
        assert model.eval().reconstruct(image, image).shape == image.shape
