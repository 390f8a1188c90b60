"""Following, order in folders, sizes and given identities, with networks that read colours."""

from dataclasses import replace

import cv2
import numpy as np
import pytest

import zoo
from components.data.media.video_writer import write_video
from components.data.store.reader import FrameStore
from components.data.store.writer import prepare
from registry.build import build
from registry.errors import ConfigError
from tests.support.tiny.colour_animals import draw
from tests.support.tiny.colour_animals import make_model as make_plain_model
from zoo.tracking.annotate.frame_selection import select_frames
from zoo.tracking.inference import predict_files
from zoo.tracking.inference.chain import zoom as zoom_module
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.locators import TopDown
from zoo.tracking.parts.detectors import centernet
from zoo.tracking.parts.trackers.pose_motion import PoseMotion
from zoo.tracking.results.result_files import ResultFiles


def make_model(*args, **options):
    model = make_plain_model(*args, **options)
    model.instance_detector.resolves_contacts = True
    return model


def lanes(length=16):
    """(T, 2, 2, 2): two animals walk in opposite directions, far apart."""
    x = 60 + 2 * np.arange(length)
    first = np.stack(([x + 14, 0 * x + 30], [x - 14, 0 * x + 30])).transpose(2, 0, 1)
    return np.stack((first, (250, 135) - first), axis=1).astype(float)


def film(file, images):
    write_video(file, images, 10)
    return file


def save(folder, images):
    folder.mkdir()
    for t, image in enumerate(images):
        cv2.imwrite(str(folder / f"frame{t}.png"), image[..., ::-1])
    return folder


def by_lane(xy):
    return xy[:, xy[0, :, 0, 1].argsort()]


def test_an_animal_that_the_detector_loses_is_found_where_it_was(tmp_path):
    images = [draw(poses) for poses in lanes()]
    for t in (0, 1, 2, 7, 8, 9):  # the detector sees only green
        images[t][70:, :, 1] = 0
    clip = film(tmp_path / "clip.mp4", images)
    xy = zoo.predict(make_model(), clip, num_individuals=2).xy
    np.testing.assert_allclose(by_lane(xy), lanes(), atol=2)


def test_steady_animals_are_spared_most_detections_and_rotations(tmp_path):
    model, passes, detections = make_model(), [], []
    model.tta_rotations = 4
    model.encoder.gain.data /= 3  # no heatmap is sure enough by itself
    model.encoder.register_forward_hook(lambda _, inputs, __: passes.append(len(inputs[0])))
    model.instance_detector.register_forward_hook(lambda *_: detections.append(1))
    clip = film(tmp_path / "clip.mp4", [draw(poses) for poses in lanes()])
    xy = zoo.predict(model, clip, num_individuals=2).xy
    np.testing.assert_allclose(by_lane(xy), lanes(), atol=2)
    assert len(detections) <= 16 / 2
    assert sum(passes) < 1.5 * 2 * 16


def test_a_shared_point_goes_to_the_surer_pose_and_a_reversed_pose_is_no_animal():
    peaks = np.full((3, 3, 2, 3), np.nan, np.float32)
    peaks[0, :, 0] = (0, 0, 0.9), (20, 0, 0.9), (40, 0, 0.9)
    peaks[1, :, 0] = (0, 30, 0.9), (20, 30, 0.9), (41, 0, 0.5)
    peaks[1, 2, 1] = 40, 30, 0.3
    peaks[2] = peaks[0, ::-1]
    candidates = Estimates.of_frame(np.array([0.9, 0.7, 0.8]), np.full(3, 60), peaks)
    kept = TopDown(make_model().instance_detector, 48).select(candidates)
    assert kept.xy[:, 2].tolist() == [[40, 0], [40, 30]]
    # A model that has not learned contacts, as those of earlier releases, keeps its points.
    kept = TopDown(make_plain_model().instance_detector, 48).select(candidates)
    assert kept.xy[:, 2].tolist() == [[40, 0], [0, 0], [41, 0]]


def test_numbered_frames_are_tracked_without_a_frame_rate(tmp_path, capsys):
    images = [draw(poses) for poses in lanes(8)]
    for t, image in enumerate(images):  # the clearer animal changes in every frame
        image[slice(70) if t % 2 else slice(70, None), :, 1] //= 2
    tracks = zoo.predict(make_model(), save(tmp_path / "film", images), num_individuals=2)
    np.testing.assert_allclose(by_lane(tracks.xy), lanes(8), atol=2)
    assert tracks.tracked
    assert "not tracked" not in capsys.readouterr().err
    album = save(tmp_path / "album", [draw(lanes(60)[t]) for t in (0, 55, 20, 45)])
    assert not zoo.predict(make_model(), album, num_individuals=2).tracked
    assert "not tracked" in capsys.readouterr().err


@pytest.mark.slow
def test_each_photograph_of_a_folder_has_its_own_size(tmp_path):
    pose = np.array([(74, 40), (46, 40)])
    folder = save(tmp_path / "photos", [draw([pose], (120, 80), zoom) for zoom in (1, 1, 1, 4)])
    model = make_model(single=True, min_mean_score=0.6)
    for ratio in (1, 0.75, 0):  # at 0, no photograph is unclear enough for a search
        model.predict_thresholds = replace(model.predict_thresholds, own_zoom_score_ratio=ratio)
        xy = zoo.predict(model, folder).xy[:, 0]
        np.testing.assert_allclose(xy[:3], [pose] * 3, atol=3)
        assert np.allclose(xy[3], 4 * pose, atol=3) == (ratio > 0)


@pytest.mark.parametrize(
    ("scores", "expected"),
    [
        ({1.0: 0.9, 1.4: 0.99}, 1.4),  # good enough as it is, but clearly better beside it
        ({1.0: 0.9, 1.4: 0.93}, 1.0),
        ({4.0: 0.5, 5.6: 0.9, 8.0: 0.7}, 5.6),
    ],
)
def test_the_zoom_is_that_of_the_clearly_best_score(monkeypatch, scores, expected):
    monkeypatch.setattr(zoom_module._Scorer, "__call__", lambda _, zoom: scores.get(zoom, 0.1))
    detection = TopDown(make_model().instance_detector, 48, min_mean_score=0.8)
    assert zoom_module.choose_zoom(detection, None, [None]) == expected


@pytest.mark.parametrize("is_upright", [False, True])
def test_small_animals_are_found_all_over_a_long_frame(is_upright):
    seam = centernet.TILE_SIDE / 0.75  # in pixels of the frame
    centres = np.array([(50, 30), (round(seam), 30), (7000, 30)])
    image = draw(centres[:, None] + [(14, 0), (-14, 0)], (7100, 64))
    image = np.ascontiguousarray(image.swapaxes(0, 1)) if is_upright else image
    [found] = make_model().instance_detector.find_instances([image], 0.5)
    xy = found.centers[:, ::-1] if is_upright else found.centers
    np.testing.assert_allclose(xy[xy[:, 0].argsort()], centres, atol=1)


@pytest.fixture(scope="module")
def crossing(tmp_path_factory):
    """A clip in which two equal animals exchange their lanes while hidden, and its poses."""
    poses = lanes(44)
    poses[8:36], poses[36:] = np.nan, poses[36:, ::-1].copy()
    images = [draw(each[np.isfinite(each)]) for each in poses]
    return film(tmp_path_factory.mktemp("crossing") / "clip.mp4", images), poses


@pytest.mark.slow
def test_labels_with_names_anchor_the_identities(crossing, tmp_path, capsys):
    (clip, poses), file = crossing, tmp_path / "names.csv"
    [moment] = zoo.predict(make_model(), clip, num_individuals=2).doubtful
    assert moment.frame == 36
    rows = ["file,individual,tail_x,tail_y,head_x,head_y", "other/000003,m2,46,30,74,30"]
    for t in (2, 40):
        for name, pose in zip(("m10", "m2"), poses[t]):
            rows.append(f"clip/{t:06d},{name}," + ",".join(map(str, pose[::-1].ravel())))
    file.write_text("\n".join(rows))
    tracks = zoo.predict(make_model(), clip, identities=file)
    np.testing.assert_allclose(tracks.xy, poses[:, ::-1], atol=2)
    assert not tracks.doubtful
    assert "4 poses in it, and the tracks follow 4" in capsys.readouterr().err

    with pytest.raises(ConfigError, match="names the individuals m2, m10"):
        zoo.predict(make_model(), clip, identities=file, num_individuals=1)
    (model := make_model()).tracker = PoseMotion()
    with pytest.raises(ConfigError, match="tracker such as"):
        zoo.predict(model, clip, identities=file)
    file.write_text("file,head_x,head_y\nclip/000002,1,2")
    with pytest.raises(ValueError, match="must name the individuals"):
        zoo.predict(make_model(), clip, identities=file)


@pytest.mark.slow
def test_a_swap_by_proofreading_anchors_the_tracks_of_another_model(
    crossing, tmp_path, monkeypatch
):
    clip, model = crossing[0], make_model()
    monkeypatch.setattr("zoo.models.load.load", lambda *_, **__: model)

    def predict():
        options = {"video": False, "num_individuals": 2}
        [result] = predict_files.predict_to_files("colours", [clip], tmp_path, **options)
        return ResultFiles(result.table)

    files = predict()
    files.swap(0, 1, 36)
    for _ in range(2):
        model.encoder.gain.data *= 0.8
        xy = predict().tracks.xy
        np.testing.assert_allclose(xy, files.tracks.xy, atol=2)
        assert not np.allclose(xy, files.tracks.xy, atol=1e-3, equal_nan=True)


def test_frames_with_a_lost_animal_or_a_contact_are_proposed(tmp_path):
    poses = list(lanes(12))
    poses[3], poses[4] = poses[3][:1], np.array([[(74, 60), (46, 60)], [(79, 62), (107, 62)]])
    options = {"raw": str(save(tmp_path / "frames", map(draw, poses))), "autocrop": False}
    reader = build({"type": "readers/video", **options}, "reader", "readers")
    prepare(reader, tmp_path / "set", origin={"reader": "video", "options": options}, image_size=64)
    (model := make_model()).keypoints["semantics"] = "named"
    chosen = select_frames(FrameStore(tmp_path / "set", 64), 2, model=model, num_animals=2)
    assert sorted(chosen) == [(0, 3), (0, 4)]
