"""SLEAP files written by sleap-io: every label reaches its own keypoint, frame and video."""

import json
import shutil
import sys

import cv2
import h5py
import numpy as np
import pytest
import sleap_io as sio
import tifffile

from components.data.formats.detect_format import read_labels
from components.data.formats.limits import MAX_ROWS
from components.data.media.video_writer import write_video
from components.datasets.frames import Frames
from components.readers.sleap import SLEAP
from zoo.tracking.parts.readers.video import Video

SKELETON = sio.Skeleton(["nose", "tail"], edges=[("nose", "tail")])
POSE = np.array([[10.0, 12], [20, 22]])


def instance(xy=POSE, skeleton=SKELETON, **options):
    return sio.Instance.from_numpy(np.array(xy, float), skeleton=skeleton, **options)


def prediction(xy=POSE, **options):
    return sio.PredictedInstance.from_numpy(xy, SKELETON, np.ones(2), score=0.5, **options)


def film(path, level):
    """Write four frames; frame t has the grey level `level + 10 t`."""
    write_video(path, (np.full((32, 48, 3), level + 10 * t, np.uint8) for t in range(4)), 25)
    return path


def save(path, videos, **options):
    """Label frame 2 of each video, with the pose shifted by the video's index."""
    videos = [v if isinstance(v, sio.Video) else sio.Video(v, open_backend=False) for v in videos]
    frames = [sio.LabeledFrame(v, 2, [instance(POSE + k)]) for k, v in enumerate(videos)]
    sio.save_slp(sio.Labels(frames), str(path), verbose=False, **options)
    return str(path)


def levels(reader):
    """Return the grey level, to the nearest ten, of the first frame of each clip."""
    return {c.name: round(next(iter(c.images())).mean(), -1) for c in reader.clips()}


def labelled(reader):
    return {
        (clip.name, frame): xy.tolist()
        for clip in reader.clips()
        for frame, xy, visible in zip(clip.frames, clip.xy, clip.visible)
        if visible.any()
    }


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(10))
def test_random_projects_read_back(seed, tmp_path):
    rng = np.random.default_rng(seed)
    names = [f"pärt {k}" for k in range(rng.integers(2, 7))]
    orders = [rng.permutation(names).tolist() for _ in range(2)]
    skeletons = [
        sio.Skeleton(order, [tuple(names[:2])], name=f"s{k}") for k, order in enumerate(orders)
    ]
    tracks = [None, sio.Track("a"), sio.Track("b")]
    frames, expected = [], {}
    for day in range(rng.integers(1, 4)):
        video = sio.Video(f"D:/day{day}/cam.v1.mp4", open_backend=False)
        for t in rng.choice(500, 3, replace=False).tolist():
            frames.append(sio.LabeledFrame(video, t, []))
            for k in rng.permutation(3)[: rng.integers(1, 4)]:
                skeleton = skeletons[rng.integers(2)]
                xy = rng.uniform(0, 900, (len(names), 2)).astype(np.float32)
                xy[1:][rng.random(len(names) - 1) < 0.3] = np.nan
                frames[-1].instances.append(instance(xy, skeleton, track=tracks[k]))
                key = video.filename, t, ["", "a", "b"][k]
                expected[key] = dict(zip(skeleton.node_names, xy))
    sio.save_slp(sio.Labels(frames), str(tmp_path / "a.slp"), verbose=False)
    labels = read_labels(tmp_path / "a.slp")
    assert len(labels) == len(expected)
    assert [[labels.names[k] for k in edge] for edge in labels.edges] == [names[:2]]
    for row, ((source, frame), track) in enumerate(zip(labels.row_places, labels.row_individuals)):
        points = expected[labels.sources[source].path, int(frame), track]
        xy = np.where(labels.visible[row, :, None], labels.xy[row], np.nan)
        np.testing.assert_array_equal(xy, [points[name] for name in labels.names])


def test_namesakes_of_a_moved_windows_project_get_their_own_labels(tmp_path):
    film(tmp_path / "day1/cam.mp4", 40)
    second = film(tmp_path / "day2/cam.mp4", 140)
    file = save(tmp_path / "a.slp", [r"C:\lab\day2\cam.mp4", r"C:\lab\day1\cam.mp4"])
    assert levels(SLEAP(raw=file)) == {"day1/cam": 60, "day2/cam": 160}
    assert labelled(Video(raw=str(tmp_path), annotations=file, autocrop=False)) == {
        ("day1/cam", "000002"): (POSE + 1).tolist(),
        ("day2/cam", "000002"): POSE.tolist(),
    }
    second.unlink()
    with pytest.raises(FileNotFoundError, match=r"day2/cam\.mp4.*--set videos="):
        SLEAP(raw=file)
    shutil.move(tmp_path / "day1/cam.mp4", tmp_path)
    with pytest.raises(ValueError, match=r"could be .*day2.* or .*day1"):
        SLEAP(raw=file)
    with pytest.raises(ValueError, match="could be"):
        Video(raw=str(tmp_path / "cam.mp4"), annotations=file)


def test_another_video_is_used_only_when_pointed_to(tmp_path):
    other = film(tmp_path / "other.mp4", 40)
    file = save(tmp_path / "a.slp", ["/gone/mouse.mp4"])
    with pytest.raises(FileNotFoundError, match=r"/gone/mouse\.mp4"):
        SLEAP(raw=file)
    with pytest.raises(ValueError, match="names no frame"):
        Video(raw=str(other), annotations=file)
    assert levels(SLEAP(raw=file, videos=str(other))) == {"mouse": 60}
    large = sio.Video("other.mp4", backend_metadata={"shape": [4, 64, 96, 3]}, open_backend=False)
    with pytest.raises(ValueError, match=r"labelled at \(96, 64\)"):
        SLEAP(raw=save(tmp_path / "b.slp", [large]))


def test_a_package_uses_its_embedded_frames(tmp_path):
    paths = [film(tmp_path / "a.mp4", 40), film(tmp_path / "b.mp4", 140)]
    file = save(tmp_path / "a.pkg.slp", [sio.Video(str(path)) for path in paths], embed="user")
    reader = Video(raw=str(tmp_path), annotations=file, autocrop=False)
    assert labelled(reader)["b", "000002"] == (POSE + 1).tolist()
    paths[0].unlink()
    film(paths[1], 0)
    assert levels(SLEAP(raw=file)) == {"a": 60, "b": 160}
    with h5py.File(file, "r+") as package:  # as SLEAP numbers the videos of a subset
        package.move("video1", "video7")
        frames, videos = package["frames"][()], package["videos_json"][()]
        frames["video"][1] = 7
        package["frames"][:] = frames
        package["videos_json"][:] = [text.replace(b"video1", b"video7") for text in videos]
    assert levels(SLEAP(raw=file)) == {"a": 60, "b": 160}


@pytest.mark.parametrize("embed", [False, "user"])
def test_image_lists_keep_their_own_order(embed, tmp_path):
    (tmp_path / "old/frames").mkdir(parents=True)
    for k in range(3):
        cv2.imwrite(str(tmp_path / f"old/frames/{k}.png"), np.full((32, 48), 50 * k, np.uint8))
    images = sio.Video([str(tmp_path / f"old/frames/{k}.png") for k in (2, 0, 1)])
    file = save(tmp_path / "a.slp", [images], embed=embed)
    shutil.move(tmp_path / "old/frames", tmp_path)
    assert levels(SLEAP(raw=file)) == {"frames": 50}
    reader = Video(raw=str(tmp_path / "frames"), annotations=file, autocrop=False)
    assert labelled(reader) == {("frames", "1.png"): POSE.tolist()}


def test_hdf5_and_tiff_videos(tmp_path):
    frames = np.stack([np.full((32, 48), 50 * t, np.uint8) for t in range(5)])
    with h5py.File(tmp_path / "a.h5", "w") as file:
        file["box"] = frames[..., None]
    tifffile.imwrite(tmp_path / "b.tif", frames + 20)
    videos = [sio.Video.from_filename(str(tmp_path / name)) for name in ("a.h5", "b.tif")]
    assert levels(SLEAP(raw=save(tmp_path / "a.slp", videos))) == {"a": 100, "b": 120}


def test_a_virtual_crop_is_undone(tmp_path):
    video = sio.Video(str(film(tmp_path / "m.mp4", 40))).crop((8, 4, 40, 30))
    [clip] = SLEAP(raw=save(tmp_path / "a.slp", [video])).clips()
    np.testing.assert_array_equal(clip.xy[0], POSE + np.array([8, 4]))


def test_a_project_may_refer_to_a_package(tmp_path):
    paths = [film(tmp_path / "a.mp4", 40), film(tmp_path / "b.mp4", 140)]
    package = save(tmp_path / "a.pkg.slp", [sio.Video(str(path)) for path in paths], embed="user")
    file = save(tmp_path / "b.slp", sio.load_slp(package).videos, restore_original_videos=False)
    for path in paths:
        path.unlink()
    assert levels(SLEAP(raw=file)) == {"a": 60, "b": 160}


def test_predictions_are_read_when_asked_for_or_alone(tmp_path):
    video, guess = sio.Video("m.mp4", open_backend=False), prediction(POSE + 5)
    frames = [
        sio.LabeledFrame(video, 0, [guess, instance(from_predicted=guess)]),
        sio.LabeledFrame(video, 1, [prediction(POSE + 1)]),
    ]
    sio.save_slp(sio.Labels(frames), str(tmp_path / "a.slp"))
    labels = read_labels(tmp_path / "a.slp")
    assert labels.files == ("m.mp4/000000",)
    assert "1 predicted" in labels.notes[0]
    np.testing.assert_array_equal(read_labels(tmp_path / "a.slp", True).xy, [POSE, POSE + 1])
    sio.save_slp(sio.Labels(frames[1:]), str(tmp_path / "b.slp"))
    assert read_labels(tmp_path / "b.slp").files == ("m.mp4/000001",)
    with pytest.raises(ValueError, match="predictions only"):
        read_labels(tmp_path / "b.slp", False)


def test_tracks_as_annotations(tmp_path):
    path = str(film(tmp_path / "m.mp4", 40))
    video, file = sio.Video(path, open_backend=False), str(tmp_path / "a.slp")
    pair = [instance(POSE + k, track=sio.Track(name)) for k, name in enumerate("ab")]
    sio.save_slp(sio.Labels([sio.LabeledFrame(video, 1, pair[:1])]), file)
    data = Frames(root=path, image_size=16, annotations=file, labelled_only=True)
    assert (len(data), data.keypoint_names) == (1, ("nose", "tail"))
    sio.save_slp(sio.Labels([sio.LabeledFrame(video, t, pair) for t in (1, 9)]), file)
    reader = Video(raw=path, annotations=file, autocrop=False)
    assert labelled(reader) == {
        ("m", "000001"): POSE.tolist(),
        ("m/instances/b", "000001"): (POSE + 1).tolist(),
    }
    assert "such as 9" in reader.notes[0]
    untracked = [instance(POSE), instance(POSE + 1)]
    sio.save_slp(sio.Labels([sio.LabeledFrame(video, 1, untracked)]), file)
    with pytest.raises(ValueError, match="2 individuals"):
        Frames(root=path, image_size=16, annotations=file)


@pytest.mark.parametrize("preset", ["matlab", "standard"])
@pytest.mark.parametrize("has_scores", [True, False])
def test_analysis_files_follow_their_axes(preset, has_scores, tmp_path):
    xy = np.random.default_rng(0).integers(0, 99, (5, 3, 2, 2)).astype(float)
    video, tracks = sio.Video("m.mp4", open_backend=False), [sio.Track(n) for n in "abc"]
    frames = [
        sio.LabeledFrame(video, t, [prediction(p, track=k) for p, k in zip(xy[t], tracks)])
        for t in range(5)
    ]
    sio.save_analysis_h5(sio.Labels(frames), str(tmp_path / "a.h5"), preset=preset)
    if not has_scores:
        with h5py.File(tmp_path / "a.h5", "r+") as file:
            del file["point_scores"], file["tracking_scores"]
    labels = read_labels(tmp_path / "a.h5")
    assert (labels.frames, labels.row_individuals) == (
        tuple(f"{t:06d}" for t in range(5)),
        (*"abc",) * 5,
    )
    np.testing.assert_array_equal(labels.xy, xy.reshape(-1, 2, 2))
    assert labels.edges == ((0, 1),)


def test_old_pixel_origin_and_nested_skeleton(tmp_path):
    path = save(tmp_path / "a.slp", ["m.mp4"])
    with h5py.File(path, "r+") as file:
        metadata = json.loads(file["metadata"].attrs["json"])
        metadata["skeletons"] = [{"nx_graph": s.get("nx_graph", s)} for s in metadata["skeletons"]]
        file["metadata"].attrs.update(json=np.bytes_(json.dumps(metadata)), format_id=1.0)
        rows = file.pop("instances")[()]
        file["instances"] = rows[list(rows.dtype.names[:9])]
    np.testing.assert_array_equal(read_labels(path).xy[0], POSE - 0.5)


def test_refusals_name_their_cause(tmp_path, monkeypatch):
    path = save(tmp_path / "a.slp", ["m.mp4"])
    with h5py.File(path, "r+") as file:
        file.create_dataset("instances", (MAX_ROWS + 1,), file.pop("instances").dtype, chunks=True)
    with pytest.raises(ValueError, match="exceeds the limit"):
        read_labels(path)
    (tmp_path / "b.slp").write_text("text")
    with pytest.raises(ValueError, match="cannot be opened as HDF5"):
        read_labels(tmp_path / "b.slp")
    monkeypatch.setitem(sys.modules, "sleap_io", None)
    with pytest.raises(ValueError, match="pip install sleap-io"):
        read_labels(path)
