"""train.teacher: which stages a config gets, and what they are given."""

import json

import pytest

from registry import load_config
from registry.config.input_size import check_shapes
from registry.config.locations import locate_config
from registry.errors import ConfigError
from zoo.models.publishing.run_history import _find_overrides

METHOD = "factorized_video_paper"


def split(cfg):
    """Return the stage and the teacher of a resolved config."""
    stage = cfg["origins"]["guided_start"]
    return stage, stage["origins"][cfg["train"]["teacher"]]


@pytest.mark.parametrize("config", [METHOD, "keypointgan_video", "fomm_video_flow"])
def test_both_stages_read_only_the_frames_of_the_run(config):
    chosen = {"root": "mine", "exclude": ["held_out*"], "half": "first", "crop": [1, 2, 30, 40]}
    options = {f"data.train.{key}": value for key, value in chosen.items()}
    for each in split(load_config(config, options | {"train.seed": 5})):
        frames = each["data"]["train"].get("frame_dataset", each["data"]["train"])
        assert frames.items() >= chosen.items()
        assert not each["data"].keys() & {"fit", "val", "test", "annotated"}
        assert each["train"]["seed"] == 5


def test_the_teacher_has_the_poses_of_the_run():
    options = {"data.prior.source": "others.csv", "data.prior.exclude": ["test*"]}
    cfg = load_config("keypointgan_video", options | {"data.prior_size": 50})
    _, teacher = split(cfg)
    assert teacher["data"]["prior"] == cfg["data"]["prior"]
    assert teacher["data"]["prior_size"] == 50


def test_the_stage_trains_the_parts_of_the_run():
    swap = {"model.encoder": {"type": "encoders/light_unet"}, "num_landmarks": 5}
    cfg = load_config(METHOD, swap)
    stage, teacher = split(cfg)
    assert stage["model"]["encoder"] == cfg["model"]["encoder"]
    assert stage["model"]["encoder"]["type"] == "encoders/light_unet"
    assert teacher["model"]["encoder"]["num_landmarks"] == 5
    assert cfg["train"]["init"] == {"encoder": "guided_start", "bottleneck": "guided_start"}


def test_a_pretrained_regressor_stays_as_it_is():
    cfg = load_config("keypointgan_video")
    stage, _ = split(cfg)
    assert cfg["train"]["init"]["bottleneck"] == "keypointgan_video_regressor"
    assert stage["train"]["init"]["bottleneck"] == "keypointgan_video_regressor"
    assert stage["model"]["train_bottleneck"] is False


@pytest.mark.parametrize(
    "options",
    [
        {"train.teacher": None},
        {"train.init": {"pipeline": "work_dirs/earlier"}},
        {"train.init": {"encoder": "work_dirs/earlier"}},
    ],
)
@pytest.mark.parametrize("is_saved", [False, True])
def test_no_teacher_is_left_if_it_is_turned_off_or_replaced(options, is_saved):
    source = json.loads(json.dumps(load_config(METHOD))) if is_saved else METHOD
    cfg = load_config(source, options)
    assert cfg["train"]["teacher"] is None
    assert "guided_start" not in json.dumps(cfg)
    assert "dinov2" not in json.dumps(cfg)


def test_a_program_turns_the_teacher_off_in_a_loaded_config():
    cfg = load_config(METHOD)
    cfg["train"]["teacher"] = None
    assert "origins" not in load_config(cfg)


def test_a_saved_config_keeps_its_stages():
    saved = json.loads(json.dumps(load_config(METHOD, {"origins.guided_start.train.lr": 0.5})))
    assert load_config(saved) == saved
    assert load_config(saved, {"train.log_every": 7})["origins"] == saved["origins"]


def test_a_trial_shortens_both_stages_and_a_longer_run_does_not():
    def measure(iterations):
        stage, teacher = split(load_config(METHOD, {"train.iterations": iterations}))
        lengths = stage["train"]["iterations"], teacher["train"]["iterations"]
        return *lengths, teacher["data"]["train_size"], stage["train"]["lr_factors"][-1][0]

    full = load_config(METHOD)["train"]["iterations"]
    assert measure(full // 2) == tuple(count // 2 for count in measure(full))
    assert measure(10 * full) == measure(full)
    assert measure(1)[:3] == (1, 1, 16)


@pytest.mark.parametrize(
    "key",
    [
        "origins.discovery_teacher.model.encoder.encoder.weights",
        "origins.guided_start.origins.discovery_teacher.model.encoder.encoder.weights",
        "origins.guided_start.model.teacher.encoder.encoder.weights",
    ],
)
def test_each_name_of_a_teachers_key_reaches_both_stages(key):
    assert "facebook" not in json.dumps(load_config(METHOD, {key: "local.safetensors"}))


def test_the_teacher_does_not_stretch_oblong_frames():
    stage, teacher = split(load_config(METHOD, {"image_size": (48, 64)}))
    assert teacher["data"]["train"]["image_size"] == [144, 192]
    assert teacher["model"]["encoder"]["encoder"]["input_size"] == [9 * 14, 12 * 14]
    check_shapes(teacher)
    check_shapes(stage)


def test_any_method_gets_a_teacher_by_one_option():
    stage, _ = split(load_config("imm_puppets", {"train.teacher": "discovery_teacher"}))
    assert stage["data"]["train"]["type"] == "datasets/puppets"
    assert stage["model"]["encoder"]["type"] == "encoders/imm"


@pytest.mark.parametrize(
    ("config", "teacher", "message"),
    [
        (METHOD, "discovery_teachr", "no such config"),
        (METHOD, METHOD, "a teacher of its own"),
        ("keypointgan_video_regressor", "discovery_teacher", "an encoder and a bottleneck"),
    ],
)
def test_an_unusable_teacher_is_refused(config, teacher, message):
    with pytest.raises(ConfigError, match=message):
        load_config(config, {"train.teacher": teacher})


def test_a_stage_takes_variables():
    options = {"origins.discovery_teacher.image_size": 224, "origins.guided_start.rotation": 45}
    stage, teacher = split(load_config(METHOD, options))
    assert teacher["data"]["train"]["image_size"] == teacher["image_size"] == 256
    assert stage["data"]["transforms"][1]["driving_warp"]["rotation"] == 45


@pytest.mark.parametrize("is_saved", [False, True])
def test_data_for_an_evaluation_need_no_training_frames(is_saved, tmp_path):
    (file := tmp_path / "scored.py").write_text('data = dict(test=dict(type="datasets/puppets"))')
    source = json.loads(json.dumps(load_config(METHOD))) if is_saved else METHOD
    assert load_config(source, data=file)["data"]["test"] == {"type": "datasets/puppets"}


@pytest.mark.parametrize(
    ("config", "teacher"), [(METHOD, None), ("imm_puppets", "discovery_teacher")]
)
def test_the_overrides_of_a_package_lead_to_its_teacher(config, teacher):
    cfg = load_config(config, {"train.teacher": teacher})
    overrides = _find_overrides(cfg, locate_config(config), ())
    assert overrides == {"train.teacher": teacher}
