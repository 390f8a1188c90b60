"""``train MODEL --data PICTURES`` and ``--poses``."""

import numpy as np
import pytest
import torch

import zoo
from registry.build import build
from registry.errors import ConfigError
from tests.support.pretrained import DINOV2_SMALL, hub_file_or_skip
from tests.support.tiny.discovery import photograph, write_photographs
from zoo.catalog import index
from zoo.models.publishing.model_card.description import find_bundled_starts, render_limits
from zoo.models.publishing.package_run import package_run
from zoo.training.tuning import NEEDS_MASKS, OTHER_WAYS, load_training_config

pytestmark = pytest.mark.usefixtures("short_summaries", "short_verdicts")

BUNDLED = [entry for entry in index.all_entries().values() if entry.folder]
WITH_POSES = ("keypointgan-faces", "keypointgan-cats", "keypointgan-upper-body")


@pytest.fixture(scope="module")
def photos(tmp_path_factory):
    return write_photographs(tmp_path_factory.mktemp("tuning") / "photos", range(12))


@pytest.mark.slow
def test_a_model_goes_on_from_its_weights_and_keeps_its_names(photos, tmp_path):
    start = zoo.load("keypointgan-puppets")
    options = {"train.iterations": 1, "train.batch_size": 2, "train.lr": 1e-9}
    run = zoo.train(start, photos, work_dir=tmp_path / "run", options=options)
    tuned = zoo.load(run)
    assert tuned.keypoints["names"] == start.keypoints["names"]
    for name, weight in start.named_parameters():
        assert torch.allclose(tuned.get_parameter(name), weight, atol=1e-5)
    assert [path.name for path in tmp_path.iterdir() if path.is_dir()] == ["run"]


@pytest.mark.slow
def test_a_published_model_of_other_pictures_is_scored_and_tuned(photos, tmp_path):
    options = {"train.iterations": 1, "train.batch_size": 2, "train.measure_images": False}
    options["losses.perceptual.weights"] = "random"
    run = zoo.train("imm_puppets", photos, work_dir=tmp_path / "run", options=options)
    package = package_run(run.work_dir, tmp_path / "package", name="discs", license="mit")
    labels = {"annotations": str(photos / "points.csv"), "autocrop": False}
    zoo.prepare(photos, tmp_path / "set", options=labels)
    assert zoo.evaluate(package, data=tmp_path / "set")[0]["unit"] == "% of image"
    assert load_training_config(package, {}, photos)["data"]["train"]["root"] == str(photos)


@pytest.mark.slow
def test_new_poses_for_a_model_are_read_in_the_order_of_its_keypoints(photos, tmp_path):
    names = zoo.info("keypointgan-puppets").config["keypoints"]["names"]
    xy = np.random.default_rng(0).uniform(8, 56, (60, len(names), 2))
    rows = [",".join(["file", *(f"{name}_{axis}" for name in names[::-1] for axis in "xy")])]
    rows += [",".join([f"{i}.png", *map(str, pose[::-1].ravel())]) for i, pose in enumerate(xy)]
    (tmp_path / "poses.csv").write_text("\n".join(rows))
    cfg = load_training_config("keypointgan-puppets", {}, photos, tmp_path / "poses.csv")
    assert build(cfg["data"]["prior"]).keypoints(0) == pytest.approx(
        (xy[0] + 0.5) / 32 - 1, abs=1e-5
    )
    cfg = load_training_config("keypointgan-puppets", {}, photos, photos / "points.csv")
    with pytest.raises(ConfigError, match="pelvis"):
        build(cfg["data"]["prior"])


@pytest.mark.slow
def test_a_run_is_no_package(tiny_run, photos):
    with pytest.raises(ConfigError, match=r"train\.init\.pipeline=RUN"):
        load_training_config(f"dir:{tiny_run}", {}, photos)


def test_a_changed_model_is_not_silently_replaced_by_its_stored_weights(photos):
    model = zoo.load("factorized-puppets")
    next(model.parameters()).data += 1
    with pytest.raises(ConfigError, match="changed since it was loaded"):
        load_training_config(model, {}, photos)


@pytest.mark.exhaustive
@pytest.mark.parametrize("entry", BUNDLED, ids=lambda entry: entry.name)
def test_every_bundled_model_is_tuned_or_names_the_line_that_adapts_it(entry, photos):
    hub_file_or_skip(DINOV2_SMALL)
    if entry.architecture in (*OTHER_WAYS, NEEDS_MASKS):
        with pytest.raises(ConfigError, match=r"keypoint-zoo (fit|prepare|train) "):
            load_training_config(entry.name, {}, photos)
        return
    cfg = load_training_config(entry.name, {}, photos)
    assert cfg["train"]["init"] == {"pipeline": entry.name}
    assert cfg["model"]["type"] == entry.architecture
    assert not cfg.get("origins")
    assert bool(cfg["data"].get("finder")) == ("puppets" not in entry.name)


@pytest.mark.parametrize("name", WITH_POSES)
def test_a_package_holds_poses_with_the_keypoints_of_its_model(name):
    poses = build({"type": "datasets/model_poses", "model": name})
    keypoints = zoo.info(name).config["keypoints"]
    assert list(poses.keypoint_names) == keypoints["names"]
    assert np.abs([poses.keypoints(i) for i in range(len(poses))]).mean() < 0.6


def test_a_recipe_joins_the_trained_parts_that_it_is_given(photos):
    parts = ("image_pipeline", "instance_detector")
    options = {f"train.init.{part}": f"keypointgan-faces:{part}" for part in parts}
    cfg = load_training_config("keypointgan_faces", options, photos)
    assert cfg["train"].keys() == {"init"}
    assert "origins" not in cfg
    assert cfg["model"] == load_training_config("keypointgan_faces", {}, None)["model"]


def test_poses_without_an_image_size_get_that_of_the_pictures(photos):
    cfg = load_training_config("keypointgan_cats_crops", {}, photos, photos / "points.csv")
    assert cfg["data"]["prior"]["size"] == [64, 64]
    assert cfg["keypoint_names"] == ["red", "green", "blue"]
    cfg = load_training_config("keypointgan_cathead", {}, None, photos / "points.csv")
    assert not cfg["data"]["prior"].get("split")
    with pytest.raises(ConfigError, match="does not learn from poses"):
        load_training_config("imm_photos", {}, photos, photos / "points.csv")


@pytest.mark.exhaustive
@pytest.mark.parametrize("config", ["keypointgan_photos", "factorized_photos"])
def test_a_model_of_photographs_finds_its_subject_draws_and_is_saved(config, photos, tmp_path):
    hub_file_or_skip(DINOV2_SMALL)
    poses = photos / "points.csv" if config == "keypointgan_photos" else None
    options = {"train.iterations": 2, "train.batch_size": 2, "data.train_size": 6}
    if config == "factorized_photos":  # its finder must learn even if the run takes no crops
        options["data.finder"] = None
    run = zoo.train(config, photos, poses=poses, work_dir=tmp_path / "run", options=options)
    zoo.save(zoo.load(run), tmp_path / "package", name="discs", license="mit")
    assert "finds subjects in" in (tmp_path / "package/README.md").read_text()
    model, (image, centres) = zoo.load(tmp_path / "package"), photograph(101)
    [found] = model.instance_detector.find_instances([image], 0.5, 1.0)
    assert np.linalg.norm(found.centers[0] - centres.mean(axis=0)) < 4  # 7 from the middle
    points = zoo.predict(model, image).xy[0, 0]
    assert np.linalg.norm(np.nanmean(points, axis=0) - centres.mean(axis=0)) < 6
    source, driving = (torch.tensor(photograph(i)[0]).movedim(-1, 0)[None] for i in (101, 102))
    assert model.reconstruct(source, driving).shape == source.shape


@pytest.mark.slow
def test_the_card_of_a_tuned_model_credits_the_data_of_its_start():
    config = zoo.info("keypointgan-cats").config
    training = {"dataset": "own", "base": "keypointgan-cats"}
    config = {**config, "name": "mine", "training": training}
    assert [entry.name for entry in find_bundled_starts(config)] == ["keypointgan-cats"]
    assert "Tuned on its author's own data" in render_limits(config, [])
