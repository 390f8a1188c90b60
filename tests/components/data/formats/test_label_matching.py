"""Labels reach the recording that their file names, or the cause is stated."""

import json
import shutil
from pathlib import Path

import cv2
import h5py
import numpy as np
import pandas as pd
import pytest
import sleap_io as sio

from components.data.formats import deeplabcut
from components.data.formats.detect_format import read_labels
from components.data.formats.labels import make_labels
from components.data.formats.limits import MAX_KEYPOINTS, MAX_POINTS, LimitError
from components.data.media.video_writer import write_video
from components.data.sources.label_matching import RecordingFrames, match_frames
from components.readers.coco import COCO
from components.readers.sleap import SLEAP
from tests.support.cases import for_each
from zoo.tracking.parts.readers.video import Video

SKELETON = sio.Skeleton(["nose"])
HEADER = "scorer;me;me\nbodyparts;nose;nose\ncoords;x;y\n"


def film(path, level=40, shape=(32, 48, 3)):
    write_video(path, [np.full(shape, level, np.uint8)] * 3, 25)
    return str(path)


def make_project(videos, tracks=(None,), y=5.0):
    """Label frame k of video k; the nose of track j is at x = 10 k + j."""
    frames = []
    for k, video in enumerate(videos):
        points = [np.array([[10.0 * k + j, y]]) for j in range(len(tracks))]
        instances = [sio.Instance.from_numpy(p, SKELETON, track=t) for p, t in zip(points, tracks)]
        frames.append(sio.LabeledFrame(sio.Video(video), k, instances))
    return sio.Labels(frames)


def save(path, *videos, **options):
    sio.save_slp(make_project(videos, **options), str(path), verbose=False)
    return str(path)


def noses(raw, annotations):
    """Return (frame name, x) of each label that is attached to a recording."""
    reader = Video(raw=str(raw), annotations=str(annotations), autocrop=False)
    return sorted(
        (frame, xy[0, 0])
        for clip in reader.clips()
        for frame, xy, visible in zip(clip.frames, clip.xy, clip.visible)
        if visible.any()
    )


def places(file, *frames):
    """Return which of the frames of a prepared set each name of a file means."""
    root, clips = Path(file).parent, {}
    for frame in frames:
        clips.setdefault(frame.rpartition("/")[0], []).append(frame.rpartition("/")[2])
    recordings = [RecordingFrames(root / name, name, names) for name, names in clips.items()]
    found = match_frames(read_labels(file), file, recordings, "set").places
    return [f"{recordings[k].name}/{recordings[k].frames[t]}" for k, t in found]


@pytest.mark.slow
def test_a_namesake_is_not_the_labelled_video(tmp_path):
    original, other = film(tmp_path / "a/cam.mp4"), film(tmp_path / "b/cam.mp4", 140)
    file = save(tmp_path / "a.slp", original)
    with pytest.raises(ValueError, match="another file of that name"):
        noses(other, file)
    shutil.copy(original, other)
    assert noses(other, file) == [("000000", 0)]
    film(tmp_path / "a/cam.mp4", shape=(64, 96, 3))
    with pytest.raises(ValueError, match=r"labelled at \(48, 32\)"):
        noses(original, file)
    with pytest.raises(ValueError, match=r"It labels '.*a/cam\.mp4'"):
        noses(film(tmp_path / "renamed.mp4"), file)


@pytest.mark.slow
def test_videos_that_differ_only_in_their_suffix(tmp_path):
    first = film(tmp_path / "m.mp4")
    second = shutil.copy(first, str(tmp_path / "m.mov"))
    file = save(tmp_path / "a.slp", first, second)
    with pytest.warns(UserWarning, match="1 of its 2 names"):
        assert noses(second, file) == [("000001", 10)]
    assert noses(tmp_path, file) == [("000000", 0), ("000001", 10)]


def test_case_and_composition_of_stored_names(tmp_path):
    video = film(tmp_path / "ka\u0308fig.mp4")
    file = save(tmp_path / "a.slp", "C:\\lab\\K\u00e4fig.MP4")
    assert [clip.file for clip in SLEAP(raw=file).clips()] == [video]
    assert noses(video, file) == [("000000", 0)]


@pytest.mark.parametrize("layout", ["sleap", "points", "instances"])
def test_tracks_of_an_exported_table(layout, tmp_path):
    video, tracks = film(tmp_path / "m.mp4"), [sio.Track("a"), sio.Track("b")]
    sio.save_csv(make_project([video], tracks), str(tmp_path / "a.csv"), format=layout)
    assert noses(video, tmp_path / "a.csv") == [("000000", 0), ("000000", 1)]


def test_videos_of_an_exported_table(tmp_path):
    videos = [film(tmp_path / "m.mp4"), film(tmp_path / "n.mp4")]
    file, tracks = tmp_path / "a.csv", [sio.Track("a"), sio.Track("b")]
    sio.save_csv(make_project(videos, tracks), str(file), format="points")
    clips = {c.name: (c.file, c.xy[0, 0, 0]) for c in SLEAP(raw=str(file)).clips()}
    assert (len(clips), clips["m/a"], clips["n/b"]) == (4, (videos[0], 0), (videos[1], 11))
    file.write_text("video_idx,frame_idx,node,x,y\n0,0,nose,1,2\n1,1,nose,3,4\n")
    with pytest.raises(ValueError, match="numbers but no names"):
        read_labels(file)


def test_coco_instances_and_images(tmp_path):
    for folder in ("annotations", "val2017"):
        (tmp_path / folder).mkdir()
    file, image = tmp_path / "annotations/person_keypoints_val2017.json", tmp_path / "val2017/a.png"
    cv2.imwrite(str(image), np.zeros((32, 48), np.uint8))
    content = {
        "categories": [{"id": 1, "keypoints": ["nose"]}],
        "images": [{"id": 0, "file_name": "a.png", "width": 48, "height": 32}],
        "annotations": [{"image_id": 0, "category_id": 1, "keypoints": [x, 5, 2]} for x in (7, 9)],
    }
    file.write_text(json.dumps(content))
    assert noses(image.parent, file) == [("a.png", 7), ("a.png", 9)]
    reader = COCO(raw=str(file))
    assert (reader.folder, reader.notes) == (image.parent, [])
    assert "only the poses" in COCO(raw=str(file), images=str(tmp_path / "typo")).notes[0]
    cv2.imwrite(str(image), np.zeros((16, 24), np.uint8))
    assert "states (48, 32)" in COCO(raw=str(file)).notes[0]


@pytest.mark.parametrize("cell", ["1.234,5", "1 234,5", "'1234,5"])
def test_deeplabcut_cells_are_parsed_like_all_others(cell, tmp_path):
    (tmp_path / "a.csv").write_text(f"{HEADER}a.png;{cell};\u22122,5\n```\n", encoding="utf-8")
    assert read_labels(tmp_path / "a.csv").xy.tolist() == [[[1234.5, -2.5]]]


def test_deeplabcut_config_with_cropped_copies_and_another_scorer(tmp_path):
    (tmp_path / "config.yaml").write_text(
        "video_sets:\n  /a/v1_cropped.mp4:\n  /a/v2.mp4:\nvideo_sets_original:\n  /a/v1.mp4:\n"
    )
    assert deeplabcut.read_config(tmp_path / "config.yaml").videos == ("/a/v2.mp4", "/a/v1.mp4")
    (tmp_path / "labeled-data/v1").mkdir(parents=True)
    (tmp_path / "labeled-data/v1/CollectedData_ann.csv").touch()
    assert "no table of its scorer me" in deeplabcut.find_tables(tmp_path, "me")[1][0]


def test_half_points(tmp_path):
    save(tmp_path / "a.slp", "m.mp4")
    with h5py.File(tmp_path / "a.slp", "r+") as file:
        points = file["points"][()]
        points["y"] = np.nan
        file["points"][:] = points
    (tmp_path / "a.pts").write_text("n_points: 1\n{\n1 nan\n}")
    (tmp_path / "a.xml").write_text(
        "<image file='a'><box><part name='0' x='1' y='nan'/></box></image>"
    )
    for name in ("a.slp", "a.pts", "a.xml"):
        with pytest.raises(ValueError, match=r"only one of x and y|a point of 'a' is not finite"):
            read_labels(tmp_path / name)


@pytest.mark.parametrize("form", ["fixed", "table"])
def test_points_are_counted_before_they_are_loaded(form, tmp_path, monkeypatch):
    columns = pd.MultiIndex.from_product([["me"], ["nose", "tail"], ["x", "y"]])
    pd.DataFrame(np.ones((3, 4)), columns=columns).to_hdf(tmp_path / "a.h5", key="a", format=form)
    monkeypatch.setattr(deeplabcut, "MAX_POINTS", 5)
    monkeypatch.delattr(pd.HDFStore, "__getitem__")
    with h5py.File(save(tmp_path / "a.slp", "m.mp4"), "r+") as file:
        file.create_dataset("points", (MAX_POINTS + 1,), file.pop("points").dtype, chunks=True)
    (tmp_path / "a.pts").write_text(f"n_points: {MAX_KEYPOINTS + 1}\n{{}}")
    for name in ("a.h5", "a.slp", "a.pts"):
        with pytest.raises(LimitError, match="points"):
            read_labels(tmp_path / name)


def test_predictions_that_stand_in_for_labels_are_reported(tmp_path):
    guess = sio.PredictedInstance.from_numpy(np.ones((1, 2)), SKELETON, np.ones(1), score=0.5)
    frame = sio.LabeledFrame(sio.Video("m.mp4", open_backend=False), 0, [guess])
    sio.save_slp(sio.Labels([frame]), str(tmp_path / "a.slp"))
    assert "predictions are used" in read_labels(tmp_path / "a.slp").notes[0]


@pytest.mark.parametrize(
    ("row", "frame"), [("v1/000000", 0), ("day2/v1/000000", 1), ("labeled-data/v1/img0.png", 2)]
)
def test_clips_of_one_name_in_a_prepared_set(row, frame, tmp_path):
    frames = "v1/000000", "day2/v1/000000", "labelled/v1/img0.png"
    (file := tmp_path / "points.csv").write_text(f"{HEADER}{row};1;2\n")
    assert places(file, *frames) == [frames[frame]]


def test_a_video_that_was_cut_into_clips(tmp_path):
    file = save(tmp_path / "a.slp", "/lab/m.mp4", "/lab/n.mp4")
    assert places(file, "m/000000", "n/1/000000", "n/2/000001") == ["m/000000", "n/2/000001"]


VIDEOS = [RecordingFrames(Path(f"/lab/{day}/cam.mp4"), f"{day}/cam") for day in ("day1", "day2")]
FOLDER = [RecordingFrames(Path("/lab/shots"), "", [f"shot_{k:03d}.png" for k in (1, 2, 3)])]


def match(names, recordings):
    labels, notes = make_labels(["nose"], names, np.ones((len(names), 1, 2))), []
    return match_frames(
        labels, "a.csv", recordings, "test", say=notes.append
    ).places.tolist(), notes


@for_each("name", ["day2/cam/12", r"C:\old\Day2\CAM.AVI\0012", "./day2/cam.mp4/000012"])
def test_spellings_of_a_frame(name):
    assert match(["day1/cam/000003", name], VIDEOS) == ([[0, 3], [1, 12]], [])


@for_each("name", ["img012.png", "frame_000012.PNG", "cam_12.jpg", "cam.mp4_12.jpg", "12.png"])
def test_an_image_that_is_taken_for_a_frame_is_reported(name):
    found, [note] = match([f"day2/cam/{name}"], VIDEOS)
    assert found == [[1, 12]]
    assert "counted from 0" in note


@for_each("name", ["SHOT_2.JPG", r"D:\x\shot_002.png", "shot_0002"])
def test_spellings_of_an_image(name):
    assert match([name], FOLDER) == ([[0, 1]], [])


def test_label_studio_renames_what_is_uploaded():
    folder = [RecordingFrames(Path("photos"), "", ["IMG 1.jpg", "IMG (2).jpg", "IMG_1.jpg"])]
    names = ["/data/upload/3/0a1b2c3d-IMG_2.jpg", "/data/upload/3/4e5f6a7b-IMG_1.jpg"]
    assert match(names, folder) == ([[0, 1], [0, 2]], [])


@for_each(
    "text",
    [
        "file,frame|a/000003,3|b/000010,10",
        "file,frame|a/000003,4|b/000010,11",
        "video,Frame number|a,3|b,10",
        "file,frame_index|a.mp4,3|b.mp4,10",
        "filename,frame|a.mp4,3|b.mp4,10",
        "file|a.mp4:3|b.mp4#10",
    ],
)
def test_columns_that_name_a_frame(text, tmp_path):
    title, *rows = text.split("|")
    file = tmp_path / "labels.csv"
    file.write_text(f"{title},nose_x,nose_y\n" + "".join(f"{row},1,2\n" for row in rows))
    frames = [f"{video}/{t:06d}" for video in "ab" for t in range(12)]
    assert places(file, *frames) == ["a/000003", "b/000010"]


def test_an_empty_cell_means_the_only_video(tmp_path):
    file, text = tmp_path / "labels.csv", "video,frame,nose_x,nose_y\nb,0,1,2\n,1,1,2\n"
    file.write_text(text)
    assert places(file, "a/000001", "b/000000", "b/000001") == ["b/000000", "b/000001"]
    file.write_text(text + "a,1,1,2\n")
    with pytest.raises(ValueError, match="row 3, column 1: the video has no name"):
        read_labels(file)


def test_a_name_without_one_frame_is_never_passed_over():
    found, [note] = match(["day1/cam/1", "day3/cam/1", "day1/cam/IMG_7.jpg"], VIDEOS)
    assert found == [[0, 1], [-1, -1], [-1, -1]]
    assert "'day3/cam/1', 'day1/cam/IMG_7.jpg'" in note
    for names, recordings, cause in [
        (["day3/cam/1"], VIDEOS, "names no frame"),
        (["cam/1"], VIDEOS, "could be"),
        (["day1/cam/1", "day1/cam/01"], VIDEOS, "matches 2 times"),
        (["1", "2"], FOLDER, "numbered from 1"),
    ]:
        with pytest.raises(ValueError, match=cause):
            match(names, recordings)
    assert match(["2", "0", "1"], FOLDER)[0] == [[0, 2], [0, 0], [0, 1]]  # a result for the folder
