"""Named keypoints from clips and unpaired poses, on a generated figure that waves."""

import json
import math

import cv2
import numpy as np
import pytest
import torch

import zoo
from components.bottlenecks.near_prior import NearPrior
from components.critics.coordinates import Coordinates
from components.datasets.poses import Poses
from components.diagnostics.verdict import describe_stillness, predict_some
from components.losses.feature_reconstruction import find_unusual
from components.losses.prior_centre import PriorCentre
from components.rasterizers.limbs import Limbs
from registry import ConfigError, load_config
from registry.build import build
from registry.contract import Batch, Landmarks, Outputs
from registry.data.loader import RunCache
from registry.training.runner import train, train_and_evaluate
from tests.support.tiny.compare_checkpoints import assert_same
from tests.support.tiny.discovery import BACKBONE, COLOURS, SIZE

pytestmark = pytest.mark.usefixtures("short_summaries", "short_verdicts")

NAMES = ["left_hand", "neck", "right_hand"]


def wave(seed, length):
    """Return poses (length, 3, 2) in pixels: two hands that circle a neck."""
    rng = np.random.default_rng(seed)
    neck = complex(*rng.uniform(28, 35, 2))
    angles = 0.9 * np.sin(rng.uniform(0, 7, 2) + np.outer(np.arange(length), (0.2, 0.27)))
    left, right = (17 * np.exp(1j * angles) * (1, -1)).T
    points = neck + np.stack((left, 0 * left, right), axis=1)
    return np.stack((points.real, points.imag), axis=-1)


def draw(pose):
    image = np.full((SIZE, SIZE, 3), 30, np.uint8)
    for index, centre in enumerate(pose.round().astype(int).tolist()):
        cv2.circle(image, centre, 7, COLOURS[index % 2], -1)  # the hands look the same
    return image


def write_poses(file, poses, names=NAMES):
    rows = [",".join(["file", *(f"{name}_{axis}" for name in names for axis in "xy")])]
    rows += [",".join([f"{i}.png", *map(str, pose.ravel())]) for i, pose in enumerate(poses)]
    file.write_text("\n".join(rows))
    return str(file)


def other_poses():
    return np.concatenate([wave(seed, 1) for seed in range(100, 180)])


@pytest.fixture
def options(tmp_path):
    for clip in range(6):
        (folder := tmp_path / "clips" / str(clip)).mkdir(parents=True)
        for t, pose in enumerate(wave(clip, 12)):
            cv2.imwrite(str(folder / f"{t:02d}.png"), draw(pose)[..., ::-1])
    return {
        "image_size": SIZE,
        "model.encoder.encoder": BACKBONE,
        "model.encoder.features": 8,
        "model.rasterizer.tip": 0.0,
        "data.train.root": str(tmp_path / "clips"),
        "data.prior.source": write_poses(tmp_path / "poses.csv", other_poses()),
        "data.prior.size": (SIZE, SIZE),
        "train.iterations": 60,
        "train.batch_size": 8,
        "train.log_every": 0,
    }


@pytest.mark.slow
def test_it_tells_two_equal_hands_apart_and_opens_without_its_poses(options, tmp_path, monkeypatch):
    job = train_and_evaluate(load_config("keypointgan_frames", options), tmp_path / "run")
    assert "hardly depend" not in job.summary

    pipeline = job.evaluated()
    still = torch.tensor([[[0.5, 0.0], [0.0, 0.0], [-0.5, 0.0]]])

    def ignore(images):
        return Outputs(landmarks=Landmarks(xy=still.expand(len(images), -1, -1)))

    monkeypatch.setattr(pipeline, "predict", ignore)
    warning = describe_stillness(predict_some(pipeline, job.datasets), job.datasets, 0)
    assert "hardly depend on the image" in warning
    assert "vary by 0.00 %" in warning

    (tmp_path / "poses.csv").unlink()
    model = zoo.load(tmp_path / "run")
    assert model.keypoints["names"] == NAMES
    assert model.keypoints["edges"] == [[0, 1], [1, 2]]
    assert model.keypoints["flip_pairs"] == [[0, 2]]
    truth = np.concatenate([wave(seed, 1) for seed in range(300, 320)])
    images = torch.from_numpy(np.stack([draw(pose) for pose in truth])).permute(0, 3, 1, 2) / 255
    found = (model.predict(images).landmarks.xy.numpy() + 1) * SIZE / 2 - 0.5
    of_mean_pose = np.linalg.norm(truth.mean(axis=0) - truth, axis=-1).mean()
    assert np.linalg.norm(found - truth, axis=-1).mean() < of_mean_pose / 2


@pytest.mark.slow
def test_it_resumes_exactly(options, tmp_path):
    def run(steps, name):
        more = {"train.iterations": steps, "train.lr_factors": [], "train.panels_every": 0}
        more |= {"losses.centre.warmup": 3, "losses.flow.warmup": 3}  # the same for each length
        more |= {"data.train_size": 8, "train.batch_size": 4}
        cfg = load_config("keypointgan_frames", options | more)
        return train(cfg, tmp_path / name, resume="auto").module.state_dict()

    run(2, "resumed")
    assert_same(run(4, "resumed"), run(4, "whole"))


def test_the_model_is_sized_for_the_poses(options):
    cfg = load_config("keypointgan_frames", options | {"model.rasterizer.tip": 0.4})
    assert cfg["keypoint_names"] == NAMES
    assert cfg["model"]["prior"]["critic"]["in_channels"] == 6
    assert cfg["model"]["decoder"]["num_landmarks"] == 3 + 2 + 2  # joints, limbs and tips
    assert cfg["data"]["transforms"][0]["flip_pairs"] == [[0, 2]]
    assert json.dumps(load_config(cfg)) == json.dumps(cfg)


def test_what_the_user_wrote_is_kept_or_refused(options):
    cfg = load_config("keypointgan_frames", options | {"model.rasterizer.edges": [[0, 2]]})
    assert cfg["model"]["rasterizer"]["edges"] == [[0, 2]]
    with pytest.raises(ConfigError, match=r"num_landmarks=5, but .* have 3 .*data.prior.select"):
        load_config("keypointgan_frames", options | {"num_landmarks": 5})


def test_nothing_is_mirrored_if_the_poses_face_one_way(options, tmp_path):
    poses = other_poses()
    poses[:, [0, 2], 0] = poses[:, [1], 0] + 20
    write_poses(tmp_path / "poses.csv", poses)
    cfg = load_config("keypointgan_frames", options)
    assert not cfg["data"]["transforms"][0]["flip_pairs"]


def test_a_mirrored_pose_exchanges_its_sides(tmp_path):
    file = write_poses(tmp_path / "poses.csv", other_poses())
    poses = Poses(source=file, size=(SIZE, SIZE), skeleton="auto", mirror=True)
    assert len(poses) == 160
    np.testing.assert_array_equal(poses.keypoints(80), poses.keypoints(0)[::-1] * (-1, 1))


def test_limbs_are_guessed_from_their_constant_lengths(tmp_path):
    bones = 10 * np.exp(1j * np.random.default_rng(0).normal(0, 0.8, (200, 5)))
    chain = bones.cumsum(axis=1)[:, [3, 0, 4, 1, 2]] + 60 + 60j
    file = write_poses(tmp_path / "poses.csv", np.stack((chain.real, chain.imag), -1), "daebc")
    poses = Poses(source=file, fit="box", skeleton="auto")
    limbs = {"".join(sorted("daebc"[k] for k in edge)) for edge in poses.edges}
    assert limbs == {"ab", "bc", "cd", "de"}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_skeleton_file_names_the_limbs(tmp_path, encoding):
    skeleton = tmp_path / "limbs.json"
    arguments = dict(source=write_poses(tmp_path / "poses.csv", other_poses()), fit="box")
    skeleton.write_text(json.dumps([["right_hand", "left_hand"], ["neck", "left_hand"]]), encoding)
    assert Poses(**arguments, skeleton=str(skeleton)).edges == ((2, 0), (1, 0))
    assert Poses(**arguments, skeleton=str(skeleton), select=(1, 0)).edges == ((0, 1),)
    skeleton.write_text(json.dumps([["neck", "tail"]]), encoding)
    with pytest.raises(ValueError, match=r"limbs.json' names 'tail'.*left_hand, neck, right_hand"):
        Poses(**arguments, skeleton=str(skeleton))


def test_joints_limbs_and_tips_have_their_own_maps():
    xy = torch.tensor([[[-0.375, 0.125], [0.125, 0.125]]])  # columns 2 and 4 of row 4
    drawn = Limbs(image_size=8, edges=[(0, 1)], sigma=0.25, tip=0.5)(Landmarks(xy=xy))[0]
    lit = [(row > 0.99).nonzero().flatten().tolist() for row in drawn[:, 4]]
    assert lit == [[2], [4], [2, 3, 4], [5], [1]]
    assert float(drawn[2, 5, 3]) == pytest.approx(math.exp(-0.5))


def test_of_two_equal_peaks_each_landmark_takes_that_near_its_prior():
    maps = torch.zeros(1, 2, 8, 8)
    maps[:, :, 4, [1, 6]] = 30
    bottleneck = NearPrior(num_landmarks=2)
    assert bottleneck(maps).xy[0, :, 0].tolist() == pytest.approx([0, 0], abs=1e-6)
    bottleneck.learn_prior_poses(torch.tensor([[[0.4, 0.0], [-0.4, 0.0]]]))
    assert bottleneck(maps).xy[0, :, 0].tolist() == pytest.approx([0.625, -0.625], abs=1e-4)


def test_the_critic_sees_the_shape_of_a_pose_but_not_its_place():
    torch.manual_seed(0)
    critic = Coordinates(in_channels=6).eval()
    pose = torch.rand(1, 6, 1, 1)
    plain, moved, grown = critic(torch.cat((pose, pose + 0.3, 2 * pose))).scores[0]
    assert torch.allclose(plain, moved, atol=1e-5)
    assert not torch.allclose(plain, grown, atol=1e-3)


def test_only_a_shift_of_all_landmarks_leaves_the_centre_of_the_prior():
    poses = torch.tensor([[[0.1, 0.2]], [[-0.5, 0.4]]])

    def cost(xy):
        return float(PriorCentre()(Outputs(landmarks=Landmarks(xy=xy)), Batch(poses=poses)))

    assert cost(poses.flip(0)) == 0
    assert cost(poses + torch.tensor([0.3, 0.4])) == pytest.approx(0.25)


def test_a_part_out_of_place_is_unusual_but_another_individual_is_not():
    features = torch.arange(4.0).view(4, 1, 1, 1).repeat(1, 1, 4, 4)
    features[0, 0, 1, 2] += 1
    weights = find_unusual(features, torch.ones_like(features))[0, 0]
    assert float(weights[1, 2]) == pytest.approx(45)
    assert float(weights.sum()) == pytest.approx(48)


def test_an_aligned_prior_has_the_size_and_place_of_the_found_poses(options, tmp_path, monkeypatch):
    more = {"model.min_rating": 0.5, "model.align_prior": True}
    cfg = load_config("keypointgan_frames", options | more)
    model, prior = build(cfg["model"]), build(cfg["data"]["prior"])
    mean = torch.tensor(np.mean([prior.keypoints(i) for i in range(len(prior))], axis=0))
    found = 1.5 * mean + torch.tensor([0.1, -0.2])
    monkeypatch.setattr(model, "predict", lambda _: Outputs(landmarks=Landmarks(xy=found[None])))
    frames = build(cfg["data"]["train"]["frame_dataset"])
    model.prepare(frames, RunCache(tmp_path, "", 0, print, train_size=4, prior=prior))
    assert torch.allclose(model.usual_pose[:, :2], found, atol=1e-5)
