"""``--data PICTURES``: all that a shipped config says about its own dataset is replaced."""

import json

import pytest

from registry import load_config
from registry.build import check_arguments, resolve
from registry.config.data_facts import OWN_ROOTS, find_reader, takes_pictures, without_dataset_facts
from registry.config.edits import walk
from registry.config.files import read_config
from registry.config.sections import is_recipe
from tests.support.cases import for_each
from tests.support.paths import ROOT
from tests.support.readers import ibug_300w
from tests.support.tiny.discovery import write_photographs
from zoo.cli import main

NAMES = ["red", "green", "blue"]  # of the discs in the photographs
# Arguments that only make sense for one dataset, wherever they occur.
FACTS = (
    *("crop", "face_box", "split", "include", "exclude", "annotations", "clip_columns", "fold"),
    *("id_sampling", "eyes", "activities", "radius_px", "anchors", "midpoints", "torso", "judge"),
)


@pytest.fixture(scope="module")
def photos(tmp_path_factory):
    return write_photographs(tmp_path_factory.mktemp("facts") / "photos", range(12))


def with_poses(photos):
    return {"data.prior.source": str(photos / "points.csv"), "data.prior.size": [64, 64]}


def stages(cfg):
    """Yield a config and the init configs that learn from its data; others have own labels."""
    yield cfg
    for origin in cfg.get("origins", {}).values():
        if not origin["data"].get("annotated"):
            yield from stages(origin)


@pytest.mark.exhaustive
@for_each("path", sorted((ROOT / "configs").glob("*.py")))
def test_no_shipped_config_keeps_a_value_of_its_former_data(path, photos):
    written = read_config(path, {})
    data = written.get("data", {})
    has_labelled_parts = is_recipe(written) and data.get("annotated")
    is_for_own_data = find_reader(data.get("train"), "")[1].get("root") in OWN_ROOTS
    if not takes_pictures(written) or has_labelled_parts or is_for_own_data:
        return
    has_new_poses = bool(data.get("prior")) and not is_recipe(written)
    cfg = load_config(path, with_poses(photos) if has_new_poses else {}, data=photos)
    assert find_reader(cfg["data"]["train"], "")[1]["root"] == str(photos)
    former = {v for k, v in walk(data) if k.endswith((".root", ".source")) and v not in OWN_ROOTS}
    for stage in stages(cfg):
        values = dict(walk({key: stage[key] for key in stage if key != "origins"}))
        assert not [
            value for value in values.values() if isinstance(value, str) and value in former
        ]
        kinds = {
            value for key, value in values.items() if key.startswith("data.") and ".type" in key
        }
        assert not kinds & {
            f"datasets/{n}" for n in ("celeba", "bbc_pose", "simple_h36m", "puppets")
        }
        if not is_recipe(written):  # which tunes a bundled model, and so keeps its keypoints
            assert not [key for key in values if key.rpartition(".")[2] in FACTS and values[key]]
        for key, value in values.items():
            if isinstance(value, dict) and "/" in str(value.get("type")):
                given = {name: each for name, each in value.items() if name != "type"}
                given |= {"root": "labelled"} if given.get("root", "") is None else {}
                check_arguments(resolve(value["type"], key), given, key, value["type"])
        if has_new_poses and stage["data"].get("prior"):
            assert stage["keypoint_names"] == NAMES
            pairs = [v for k, v in values.items() if k.endswith(("edges", "flip_pairs"))]
            assert {index for each in pairs for pair in each for index in pair} <= {0, 1, 2}


def test_the_crop_and_the_scores_of_fairface_are_gone(photos):
    cfg = load_config("factorized_faces_crops", data=photos)
    frames = {"type": "datasets/frames", "image_size": 80, "pair": "same"}
    assert cfg["data"]["train"] == {**frames, "root": str(photos)}
    assert cfg["data"]["test"] == {**frames, "root": None, "labelled_only": True, "half": "second"}
    assert cfg["evaluate"] == {
        "metrics": {"regression": {"type": "metrics/regression", "origin": "corner"}}
    }
    assert cfg["data"]["transforms"] == load_config("factorized_faces_crops")["data"]["transforms"]


def test_the_numbers_of_landmarks_and_maps_follow_the_poses(photos):
    model = load_config("keypointgan_faces_crops", with_poses(photos), data=photos)["model"]
    assert model["encoder"]["num_landmarks"] == 3
    assert model["decoder"]["num_landmarks"] == 3 + 2  # a tree of three points has two limbs
    assert model["bottleneck"]["modes"] < 3
    cfg = load_config("unpaired_frames", with_poses(photos), data=photos)
    assert (cfg["model"]["prior"]["num_keypoints"], cfg["num_landmarks"]) == (3, 16)


@pytest.mark.parametrize(
    ("config", "pairing"),
    [
        ("imm_celeba", {"pair": "same"}),
        ("imm_bbc", {"pair_range": [3, 40]}),
        ("bkind_h36m", {"pair_range": [20, 20]}),
        ("factorized_puppets", {"pair_range": [8, 31], "scene": True}),
    ],
)
def test_frames_are_paired_as_the_method_pairs_them(config, pairing, photos):
    train = load_config(config, data=photos)["data"]["train"]
    assert {k: v for k, v in train.items() if k not in ("type", "root", "image_size")} == pairing


def test_what_the_user_has_written_stays(photos, tmp_path):
    child = tmp_path / "mine.py"
    child.write_text(
        "_base_ = 'factorized_faces_crops'\ndata = dict(train=dict(crop=(0, 0, 9, 9)))"
    )
    assert load_config(child, data=photos)["data"]["train"]["crop"] == [0, 0, 9, 9]
    cfg = load_config("factorized_faces_crops", {"data.train.crop": (1, 1, 8, 8)}, data=photos)
    assert cfg["data"]["train"]["crop"] == [1, 1, 8, 8]


def test_the_test_set_and_the_metric_of_a_users_file_stay_whole(photos, tmp_path):
    test = {"type": "datasets/frames", "root": "my/test", "image_size": 64}
    metric = {"type": "metrics/regression", "normaliser": "pixels"}
    child = tmp_path / "mine.py"
    child.write_text(
        f"_base_ = 'factorized_mafl'\ndata = dict(test=dict(_delete_=True, **{test}))\n"
        f"evaluate = dict(metrics=dict(mine={metric}))"
    )
    cfg = load_config(child, data=photos)
    assert (cfg["data"]["test"], cfg["evaluate"]["metrics"]["mine"]) == (test, metric)


def test_the_finder_belongs_to_the_method():
    assert load_config("factorized_photos", data="imm_photos")["data"]["finder"] == "model"
    assert "finder" not in load_config("imm_photos", data="factorized_photos")["data"]


def test_a_copy_of_the_benchmark_keeps_its_protocol(tmp_path):
    (tmp_path / "Img/img_align_celeba").mkdir(parents=True)
    plain, moved = load_config("imm_celeba"), load_config("imm_celeba", data=tmp_path)
    assert json.dumps(moved) == json.dumps(plain).replace("data/celeba", tmp_path.as_posix())


def test_a_prepared_set_brings_its_splits(tmp_path):
    ibug_300w.write(tmp_path / "raw")
    assert (
        main(["prepare", "ibug_300w", "--raw", f"{tmp_path}/raw", "--out", f"{tmp_path}/set"]) == 0
    )
    data = load_config("imm_celeba", data=tmp_path / "set")["data"]
    assert (data["train"]["split"], data["fit"]["split"]) == ("train", "train")
    assert sorted(data["test"]["split"]) == ["challenging", "common", "private"]
    assert load_config("imm_photos", data=tmp_path / "set")["data"]["train"]["split"] == "train"
    own = load_config("discovery_300w", data=tmp_path / "set")
    assert own["evaluate"] == load_config("discovery_300w")["evaluate"]


def test_a_score_is_in_eye_distances_only_where_the_labels_have_eyes():
    mafl = {"mafl": {"type": "metrics/regression", "normaliser": "eyes", "eyes": [0, 1]}}
    plain = {"type": "metrics/regression"}
    assert without_dataset_facts(mafl, ["tail_base", "stifle"]) == {"regression": plain}
    faces = without_dataset_facts(mafl, ["nose", "left_eye", "right_eye"])
    assert faces == {"regression": {**plain, "normaliser": "eyes", "eyes": [1, 2]}}
