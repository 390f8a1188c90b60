"""Discovery on frozen features and its distillation, on photographs whose parts are known."""

import json

import cv2
import numpy as np
import pytest
import torch

import zoo
from components.encoders.pretrained import Pretrained
from registry import load_config
from registry.build import build
from registry.contract import Batch, Landmarks, Outputs
from registry.errors import ConfigError
from registry.io import checkpoint
from registry.training.runner import train, train_and_evaluate
from tests.support.tiny import discovery
from tests.support.tiny.compare_checkpoints import assert_same
from zoo.cli import main

pytestmark = pytest.mark.usefixtures("short_summaries", "short_verdicts")

UNSEEN = range(100, 116)


@pytest.fixture(scope="module")
def folders(tmp_path_factory):
    root = tmp_path_factory.mktemp("photographs")
    write = discovery.write_photographs
    return write(root / "train", range(48)), write(root / "test", UNSEEN)


@pytest.fixture(scope="module")
def teacher(folders, tmp_path_factory):
    cfg = load_config("discovery_frames", discovery.options(*folders))
    return train_and_evaluate(cfg, tmp_path_factory.mktemp("runs") / "teacher")


@pytest.fixture(scope="module")
def student(teacher, folders):
    options = {"train.iterations": 120, "train.log_every": 0, "width": 8, "input_size": 32}
    options |= {"data.fit": discovery.dataset(folders[0])}
    options |= {"data.test": discovery.dataset(folders[1])}
    out = teacher.work_dir.parent / "student"
    return zoo.distill(teacher.work_dir, folders[0], out, options=options), options


def predict(ref):
    """Return the outputs for the unseen photographs, landmarks in pixels, and the true centres."""
    images, centres = map(np.stack, zip(*map(discovery.photograph, UNSEEN)))
    outputs = zoo.load(ref).predict(torch.from_numpy(images).permute(0, 3, 1, 2) / 255)
    return outputs, (outputs.landmarks.xy.numpy() + 1) * discovery.SIZE / 2 - 0.5, centres


@pytest.mark.slow
def test_each_landmark_finds_its_own_part_in_unseen_images(teacher):
    _, found, centres = predict(teacher.work_dir)
    distances = np.linalg.norm(found[:, :, None] - centres[:, None], axis=-1).mean(axis=0)
    assert sorted(distances.argmin(axis=1)) == [0, 1, 2]
    assert distances.min(axis=1).max() < 4  # the discs are 12 pixels apart, a patch is 8 wide
    (row,) = teacher.rows
    assert row["value"] < row["baselines"]["predict_mean"] / 3


@pytest.mark.slow
def test_the_foreground_is_the_object(teacher):
    outputs, _, centres = predict(teacher.work_dir)
    foreground, cells = outputs.foreground[:, 0].numpy(), (centres // 8).astype(int)
    assert foreground[np.arange(len(cells))[:, None], cells[..., 1], cells[..., 0]].min() > 0.5
    assert foreground[:, [0, -1]][..., [0, -1]].max() < 0.1


@pytest.mark.slow
def test_the_factorized_model_starts_with_a_landmark_on_each_part(folders, tmp_path):
    found_by = load_config("discovery_frames", discovery.options(*folders))["model"]["encoder"]
    options = {"model.encoder": found_by, "num_landmarks": 3, "image_size": discovery.SIZE}
    options |= {"data": {"_delete_": True, "train": discovery.dataset(folders[0])}}
    options |= {"model.symmetric_pairs": False, "model.appearance_encoder.features": 8}
    options |= {"model.feature_decoder.appearance_channels": 8}
    options |= {"train.iterations": 1, "train.panels_every": 0}
    train(load_config("factorized_signers", options), tmp_path / "run")
    _, found, centres = predict(tmp_path / "run")
    distances = np.linalg.norm(found[:, :, None] - centres[:, None], axis=-1).mean(axis=0)
    assert sorted(distances.argmin(axis=1)) == [0, 1, 2]
    assert distances.min(axis=1).max() < 6


@pytest.mark.slow
def test_a_prior_names_the_landmarks_without_paired_labels(folders, tmp_path):
    poses = discovery.write_photographs(tmp_path / "others", range(200, 216))
    size = {"image_size": discovery.SIZE}
    skeleton = {"type": "rasterizers/skeleton", "edges": ((0, 1), (1, 2)), "stride": 2, **size}
    critic = {"type": "critics/multiscale_patch", "width": 8, "scales": 1}
    more = {
        "model.prior_rasterizer": skeleton,
        "model.prior": {"type": "priors/unpaired_poses", "history": 0, "critic": critic, **size},
        "losses.adversarial": {"type": "losses/adversarial", "weight": 0.1},
        "losses.critic": {"type": "losses/critic"},
        "data.prior": discovery.dataset(poses),
        "evaluate": {},
    }
    cfg = load_config("discovery_frames", discovery.options(folders[0], **more))
    train(cfg, tmp_path / "run")
    _, found, centres = predict(tmp_path / "run")
    mean_pose_error = np.linalg.norm(centres.mean(axis=0) - centres, axis=-1).mean()
    assert np.linalg.norm(found - centres, axis=-1).mean() < 0.6 * mean_pose_error
    assert zoo.load(tmp_path / "run").keypoints["names"] == ["red", "green", "blue"]


@pytest.mark.slow
def test_each_view_is_computed_once_and_a_warm_cache_changes_nothing(
    folders, tmp_path, monkeypatch, capsys
):
    monkeypatch.setenv("KEYPOINT_ZOO_FEATURE_CACHE", str(tmp_path / "cache"))
    warp = dict(type="transforms/tps_pair", driving_warp=dict(type="warps/similarity"))
    more = {"data.train_size": 6, "data.views": 2, "data.transforms": [warp], "evaluate": {}}
    more |= {"train.iterations": 6, "train.batch_size": 4, "train.panels_every": 0}
    more |= {"train.lr_factors": ()}
    options, counts, features = discovery.options(folders[0], **more), [], Pretrained._features

    def counted(self, image):
        counts[-1] += len(image)
        return features(self, image)

    monkeypatch.setattr(Pretrained, "_features", counted)
    runs = [("cold", 6), ("warm", 3), ("warm", 6)]  # the last one resumes
    for name, iterations in runs:
        counts.append(0)
        cfg = load_config("discovery_frames", {**options, "train.iterations": iterations})
        counts[-1] = 0  # the first load of a changed model in a process also tries it
        train(cfg, tmp_path / name, resume="auto")
    # The trial step of a new run takes five images.
    # Six are used as they are, and each in two views.
    assert counts == [5 + 6 + 12, 5, 0]
    assert len(list((tmp_path / "cache").rglob("*.npy"))) == 18
    assert capsys.readouterr().err.count("caching the backbone's features in") == 1
    cold, warm = (checkpoint.load(tmp_path / name / "last.pth") for name in ("cold", "warm"))
    assert_same(cold["model"], warm["model"])


def test_images_without_an_object_are_refused(tmp_path):
    folder = discovery.write_photographs(tmp_path / "blank", range(4))
    for file in folder.glob("*.png"):
        cv2.imwrite(str(file), np.zeros((64, 64, 3), np.uint8))
    backbone = {**discovery.BACKBONE, "name": "test_resnet", "layers": (4,), "input_size": 64}
    more = {"model.encoder.encoder": backbone, "model.rasterizer.map_size": 2, "evaluate": {}}
    with pytest.raises(ConfigError, match=r"data\.train: nothing in the images differs"):
        train(load_config("discovery_frames", discovery.options(folder, **more)), tmp_path / "run")


@pytest.mark.slow
def test_the_student_finds_the_teachers_landmarks_and_is_scored_beside_it(teacher, student):
    job, _ = student
    _, expected, _ = predict(teacher.work_dir)
    _, found, _ = predict(job.work_dir)
    spread = np.linalg.norm(expected - expected.mean(axis=0), axis=-1).mean()
    assert np.linalg.norm(found - expected, axis=-1).mean() < spread / 2
    assert job.rows[0]["baselines"]["teacher"] == pytest.approx(teacher.rows[0]["value"])


@pytest.mark.slow
def test_the_students_package_has_no_teacher(student, tmp_path):
    job, _ = student
    package = zoo.save(zoo.load(job.work_dir), tmp_path / "p", name="p", license="mit", cfg=job.cfg)
    config = json.loads((package / "config.json").read_text())
    assert config["architecture"]["args"]["teacher"] is None
    assert "backbones" not in config
    assert (package / "model.safetensors").stat().st_size < 400_000
    np.testing.assert_allclose(predict(package)[1], predict(job.work_dir)[1], atol=1e-4)


@pytest.mark.slow
def test_a_run_keeps_its_teacher(student, folders):
    job, options = student
    with pytest.raises(ConfigError, match="has learned from another teacher"):
        zoo.distill("factorized-puppets", folders[0], job.work_dir, options=options)


@pytest.mark.slow
def test_a_named_teacher_passes_on_names_and_limbs_without_any_labels(folders, tmp_path):
    options = ["--cfg-options", "train.iterations=2", "data.train_size=4", "width=4"]
    arguments = ["distill", "keypointgan-puppets", str(folders[1]), "--out", str(tmp_path)]
    assert main([*arguments, *options]) == 0
    assert zoo.load(tmp_path).keypoints == zoo.load("keypointgan-puppets").keypoints
    assert (tmp_path / "training_frames.gif").is_file()


def test_feature_reconstruction_by_hand():
    # squared errors 1 and 9 with the weights 1 and 0.25
    outputs = Outputs(
        features=torch.zeros(1, 2, 1, 2),
        decoded_features=torch.tensor([1.0, 3.0]).expand(1, 2, 1, 2),
        foreground=torch.tensor([1.0, 0.0]).view(1, 1, 1, 2),
    )
    loss = build(dict(type="losses/feature_reconstruction", background=0.25, weight=2.0))
    assert loss(outputs, Batch()).item() == pytest.approx(2 * (1 + 9 / 4) / 1.25)


@pytest.mark.exhaustive
def test_a_shape_model_names_the_landmarks_of_a_teacher(folders, tmp_path):
    poses = discovery.write_photographs(tmp_path / "others", range(200, 230))
    first = discovery.options(*folders)
    options = {key.replace("model.", "model.teacher."): value for key, value in first.items()}
    options |= {
        f"origins.discovery_frames.{key}": first[key] for key in ("data.train", "train.iterations")
    }
    options |= {"num_keypoints": 3, "model.encoder.backbone": discovery.BACKBONE}
    options |= {"data.prior.source": str(poses / "points.csv"), "data.prior_size": 20}
    options |= {"train.iterations": 100, "train.amp": False, "model.prior.same_crop": True}
    options |= {"data.prior.fit": "image", "data.prior.size": (discovery.SIZE,) * 2}
    job = train_and_evaluate(load_config("unpaired_frames", options), tmp_path / "run")
    _, found, centres = predict(job.work_dir)
    assert np.linalg.norm(found - centres, axis=-1).mean() < 3  # the discs are 12 pixels apart
    model = zoo.load(job.work_dir)
    assert model.keypoints["names"] == ["red", "green", "blue"]
    assert not any(key.startswith(("teacher.", "prior.")) for key in model.state_dict())


def test_distillation_by_hand():
    # a uniform map of 16 cells has the cross-entropy log 16; the second point has left the image
    student = Landmarks(xy=torch.zeros(1, 2, 2), prob=torch.full((1, 2, 4, 4), 1 / 16))
    target = Landmarks(xy=torch.tensor([[[0.1, -0.2], [1.5, 0.0]]]))
    loss = build(dict(type="losses/distillation", position=10.0))
    value = loss(Outputs(landmarks=student, teacher_landmarks=target), Batch())
    assert value.item() == pytest.approx(np.log(16) + 3)
