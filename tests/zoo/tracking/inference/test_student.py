"""Prediction with a student whose weights are set by hand, against the drawn truth."""

import json
import pickle

import numpy as np
import pytest
import torch
from PIL import Image

import zoo
from components.bottlenecks.peak import Peak
from components.data.media.recording import Recording
from registry.findings import collect_findings
from tests.support.tiny.students import (
    EYE,
    FPS,
    SIZE,
    Colours,
    disc,
    draw,
    iou,
    make_colour_student,
    save_clip,
)
from zoo.tracking.finders.students.following import Observer
from zoo.tracking.inference.predictor import Predictor
from zoo.tracking.parts.pipelines.student import Student


def walk(t):
    return 30 + 4 * t, 60


@pytest.fixture(scope="module")
def model():
    return make_colour_student()


def predict(model, source, **options):
    with collect_findings() as findings:
        tracks = zoo.predict(model, source, **options)
    return tracks, {finding.code: finding for finding in findings}


def assert_on_eye(xy, path, frames):
    expected = np.add([path(t) for t in frames], EYE)
    np.testing.assert_allclose(xy[list(frames), 0], expected, atol=1.5)


def test_points_and_masks_come_from_the_raw_video(model, tmp_path):
    clip = save_clip(tmp_path / "clip.mp4", draw(walk, 20, other=lambda t: (200, 60)))
    tracks, findings = predict(model, clip, masks=True)
    assert not findings
    assert not tracks.doubtful
    assert_on_eye(tracks.xy[:, 0], walk, range(20))
    assert min(iou(tracks.masks[t, 0], disc(walk(t))) for t in range(20)) > 0.85
    assert [file.name for file in tmp_path.iterdir()] == ["clip.mp4"]


def test_a_subject_that_returns_elsewhere_is_found_from_its_first_frame(model):
    def path(t):
        return walk(t) if t < 4 else (200, 40) if t >= 25 else None

    tracks, findings = predict(model, draw(path, 40), fps=FPS)
    assert_on_eye(tracks.xy[:, 0], path, [*range(4), *range(25, 40)])
    assert np.isnan(tracks.xy[4:25]).all()
    assert not tracks.masks[4:25].any()
    assert findings["subject_not_seen"].values["places"] == "frames 4-24"


def test_the_subject_is_searched_anew_after_a_cut(model):
    def path(t):
        return walk(t) if t < 3 else (200, 40) if t >= 23 else None

    frames = draw(path, 25)
    tiles = np.random.default_rng(0).integers(20, 110, (SIZE[1] // 10, SIZE[0] // 10, 1), np.uint8)
    room = tiles.repeat(10, axis=0).repeat(10, axis=1)
    frames[23:] = [np.where(disc(path(23))[..., None], frame, room) for frame in frames[23:]]
    tracks, findings = predict(model, frames, fps=FPS)
    assert findings["tracks_cut"].values["cuts"] == [23]
    assert [(each.frame, each.reason) for each in tracks.doubtful] == [(23, "a cut")]
    assert_on_eye(tracks.xy[:, 0], path, [0, 1, 2, 23, 24])


@pytest.mark.parametrize("scene", ["another animal", "empty"])
def test_what_is_not_its_subject_gets_no_points(model, scene):
    frames = draw(walk if scene == "another animal" else lambda t: None, 6, eye=lambda t: False)
    tracks, findings = predict(model, frames, fps=FPS)
    assert np.isnan(tracks.xy).all()
    assert findings["subject_not_seen"].values["places"] == "frames 0-5"


def test_an_unsure_stretch_is_reported_and_marked(model, tmp_path):
    frames = draw(walk, 20, pale=lambda t: 8 <= t < 14)
    tracks, findings = predict(model, frames, fps=FPS)
    assert findings["unsure_stretches"].values["places"] == "frames 8-13"
    assert tracks.confidence[8:14].max() < 0.5 < tracks.confidence[14:].min()
    tracks.save(tmp_path / "tracks.npz")
    [moment] = zoo.Tracks.load(tmp_path / "tracks.npz").doubtful
    assert (moment.frame, moment.reason) == (8, "unsure of the subject up to frame 13")


def test_a_doubtful_lookalike_is_left_for_the_returning_subject(model):
    waiting = draw(lambda t: (40, 60), 30, pale=lambda t: t >= 3)
    returning = draw(lambda t: (200, 60) if t >= 6 else None, 30)
    frames = [np.hstack((left[:, :120], right[:, 120:])) for left, right in zip(waiting, returning)]
    tracks, _ = predict(model, frames, fps=FPS)
    assert_on_eye(tracks.xy[:, 0], lambda t: (200, 60), range(20, 30))


def test_a_speck_in_the_colours_of_the_subject_is_not_taken_for_it(model):
    [frame] = draw(lambda t: (120, 60), 1)
    speck = np.pad(frame[::5, ::5], ((48, 48), (96, 96), (0, 0)), mode="edge")
    assert not Observer(model, 64).look(speck, (112, 52, 16, 16)).is_sure
    assert Observer(model, 64).look(frame, (97, 37, 46, 46)).is_sure


def test_a_search_is_less_sure_of_what_is_smaller_than_in_any_lesson():
    student = make_colour_student()
    [frame] = draw(lambda t: (120, 60), 1)
    far = np.pad(frame, ((0, 0), (0, 100), (0, 0)), mode="edge")
    student.smallest_window.fill_(0.05)
    as_taught = Observer(student, 64).search(far)
    student.smallest_window.fill_(0.22)
    observer = Observer(student, 64)
    smaller = observer.search(far)
    assert smaller.presence < 0.85 * as_taught.presence
    # Once found, it is followed without that doubt.
    assert observer.look_after(far, smaller).presence == pytest.approx(as_taught.presence, abs=0.05)


def test_a_window_does_not_shrink_below_what_the_area_asks_for():
    student = make_colour_student()
    student.area_scale.fill_(2.5)
    [frame] = draw(lambda t: (120, 60), 1)
    side = Observer(student, 64).search(frame).window[2]
    assert side == pytest.approx(2.5 * disc((120, 60)).sum() ** 0.5, rel=0.1)


def test_unrelated_images_are_each_searched(model):
    places = [(30, 30), (210, 90), None, (120, 60)]
    images = draw(places.__getitem__, 4)
    images[3] = np.ascontiguousarray(images[3][:100, :160])
    tracks, _ = predict(model, images)
    assert_on_eye(tracks.xy[:, 0], places.__getitem__, [0, 1, 3])
    assert np.isnan(tracks.xy[2]).all()
    assert tracks.masks[3].shape == (1, 100, 160)


def test_numbered_photographs_are_no_video(model, tmp_path):
    def place(t):
        return {0: (30, 30), 4: (210, 90), 7: (120, 60)}.get(t)

    for t, image in enumerate(draw(place, 10)):
        Image.fromarray(image).save(tmp_path / f"IMG_{t:04d}.png")
    assert_on_eye(predict(model, tmp_path)[0].xy[:, 0], place, [0, 4, 7])


def test_a_part_keeps_the_numbers_of_its_frames(model, tmp_path):
    def path(t):
        return None if 9 < t < 17 else walk(t)

    clip = save_clip(tmp_path / "clip.mp4", draw(path, 24))
    tracks, findings = predict(model, clip, frames=slice(4, 21, 2))
    assert tracks.predicted_frames.tolist() == list(range(4, 21, 2))
    assert_on_eye(tracks.xy[:, 0], path, [4, 6, 8, 18, 20])
    assert iou(tracks.masks[18, 0], disc(walk(18))) > 0.85
    assert not tracks.masks[5].any()
    assert findings["subject_not_seen"].values["places"] == "frames 10-16"


def test_each_region_has_its_own_subject(model, tmp_path):
    paths = (lambda t: (30 + t, 40), lambda t: (200 - t, 80))
    halves = zip(*(draw(path, 5) for path in paths))
    frames = [np.hstack((left[:, :120], right[:, 120:])) for left, right in halves]
    boxes = {"a": {"left": 0, "right": 120}, "b": {"left": 120, "right": 240}}
    regions = [
        {"name": name, "rectangle": {**box, "top": 0, "bottom": 120}} for name, box in boxes.items()
    ]
    layout = {"width": SIZE[0], "height": SIZE[1], "regions": regions}
    (tmp_path / "regions.json").write_text(json.dumps(layout))
    clip = save_clip(tmp_path / "clip.mp4", frames)
    tracks, _ = predict(model, clip, regions=tmp_path / "regions.json")
    assert tracks.individuals == ("a", "b")
    for individual, path in enumerate(paths):
        assert_on_eye(tracks.xy[:, individual], path, range(5))
        assert iou(tracks.masks[4, individual], disc(path(4))) > 0.85


@pytest.mark.parametrize("crop_scale", [1.25, 2.5])
def test_a_prepared_set_gives_the_same_points_and_doubts_another_animal(
    model, tmp_path, crop_scale
):
    clip = save_clip(tmp_path / "clip.mp4", draw(walk, 40, eye=lambda t: t < 30))
    options = {"crop_scale": crop_scale}
    data = zoo.prepare(clip, tmp_path / "set", finder="motion", options=options, verbose=False)
    tracks, findings = predict(model, data)
    assert_on_eye(tracks.xy[:, 0], walk, range(30))
    assert findings["subject_not_seen"].values["places"] == "frames 30-39"
    assert tracks.masks.origin == "detectors/motion"


@pytest.mark.parametrize("kept", [0.1, 0.35, 0.5, 0.9])
def test_an_interrupted_prediction_goes_on_where_it_stopped(model, tmp_path, monkeypatch, kept):
    def path(t):
        return None if 10 <= t < 16 else walk(t)

    clip, file = save_clip(tmp_path / "clip.mp4", draw(path, 30)), tmp_path / "unfinished"
    looks, look = [], Observer.look
    monkeypatch.setattr(Observer, "look", lambda *args: looks.append(1) or look(*args))

    def run():
        looks.clear()
        return Predictor(model).run(Recording(clip), "clip", {0: file}).tracks, len(looks)

    whole, num_looks = run()
    content = file.read_bytes()
    file.write_bytes(content[: round(kept * len(content))])
    resumed, num_resumed = run()
    assert num_resumed < num_looks
    np.testing.assert_array_equal(resumed.xy, whole.xy)
    np.testing.assert_array_equal(resumed.masks, whole.masks)
    assert file.read_bytes() == content


def test_live_prediction_follows_and_says_when_the_subject_is_gone(model):
    frames = draw(lambda t: walk(t) if t < 5 else None, 6)
    live = zoo.LivePredictor(model, bgr=True)
    assert live.presence is None
    xy = np.stack([live(frame[..., ::-1]).xy[0] for frame in frames[:5]])
    assert_on_eye(xy, walk, range(5))
    assert live.presence > 0.9
    assert iou(live.read_mask(), disc(walk(4))) > 0.85
    assert np.isnan(live(frames[5]).xy).all()
    assert live.presence == 0
    assert not live.read_mask().any()


def test_live_prediction_soon_notices_a_subject_that_enters(model):
    live = zoo.LivePredictor(model)
    frames = draw(lambda t: walk(t) if t > 16 else None, 20)
    assert np.isfinite([live(frame).xy for frame in frames][-1]).all()


def test_its_masks_survive_pickling(model):
    tracks, _ = predict(model, draw(walk, 3), fps=FPS)
    np.testing.assert_array_equal(pickle.loads(pickle.dumps(tracks)).masks, tracks.masks)


@pytest.mark.slow
def test_an_exported_file_has_the_mask_and_the_presence(model, tmp_path):
    exported = zoo.export(model, tmp_path / "student.pt2", "torch_export")
    assert exported.outputs == ("xy", "score", "mask", "presence")
    crop = draw(lambda t: (32, 32), 1)[0][:64, :64]
    images = torch.from_numpy(crop).permute(2, 0, 1)[None] / 255
    _, _, mask, presence = torch.export.load(exported.path).module()(images)
    assert iou(mask[0, 0].numpy() > 0.5, disc((32, 32))[:64, :64]) > 0.9
    assert presence.item() > 0.9


def test_a_student_that_would_look_in_the_mirror_is_exported_without_that(tmp_path):
    student = make_colour_student()
    student.subject_head.bias.data[-1] = 9
    student.encoder.red.weight.data[:, :, :, 0] = 0  # so that the mirrored look is another one
    student.subject_head.weight.data[-2, :, 1, 0] = 0.05
    images = torch.rand(8, 3, 64, 64, generator=torch.manual_seed(0))
    exported = zoo.export(student, tmp_path / "student.pt2", "torch_export", images=images)
    assert student.mirrors
    assert max(exported.differences.values()) < 1e-4


def test_sides_change_places_when_a_turned_subject_is_seen_in_the_mirror():
    student = Student(
        encoder=Colours(),
        bottleneck=Peak(),
        num_landmarks=2,
        feature_channels=16,
        flip_pairs=[(0, 1)],
    )
    student.usual_score.fill_(0.5)

    def compute_maps(images):
        """Know a subject only with its red spot left of its green one."""
        is_turned = images[:, 0, :, 8:].sum(dim=(1, 2)) > 0
        subject_maps = torch.full((len(images), 18, 4, 4), 5.0)
        subject_maps[~is_turned, -1] = -5
        return 20 * images[:, :2] * ~is_turned[:, None, None, None], subject_maps

    image = torch.zeros(3, 16, 16)
    image[0, 4, 3] = image[1, 8, 11] = 1
    xy = 8 * (student.look(torch.stack((image, image.flip(-1))), compute_maps).xy + 1) - 0.5
    assert xy.round().tolist() == [[[3, 4], [11, 8]], [[4, 8], [12, 4]]]


def test_one_individual_may_be_asked_of_a_student_as_of_any_model_of_fit():
    frames = draw(lambda t: (60 + t, 60), 3)
    tracks = zoo.predict(make_colour_student(), frames, num_individuals=1)
    assert np.abs(tracks.xy[0, 0, 0] - (68, 54)).max() < 2
