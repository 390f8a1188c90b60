"""Exports of CVAT and Label Studio, in the layouts that these tools write."""

import json
from xml.sax.saxutils import escape

import numpy as np
import pytest

from components.data.formats.detect_format import read_labels
from components.data.media.video_writer import write_video
from components.readers.coco import COCO
from components.readers.yolo import YOLO
from tests.support.cases import for_each
from tests.support.readers.walking_mouse import (
    NAMES,
    POINTS,
    SIZE,
    picture,
    write_coco,
    write_frames,
)
from zoo.tracking.parts.readers.video import Video

DRAWING = """<line x1="1" y1="1" x2="2" y2="2" data-type="edge" data-node-from="1" data-node-to="2"></line>
<circle r="1" data-type="element node" data-element-id="1" data-node-id="1" data-label-name="snout"></circle>
<circle r="1" data-type="element node" data-element-id="2" data-node-id="2" data-label-name="tail"></circle>"""  # noqa: E501


def cvat_file(folder, body, meta=""):
    labels = f"<label><name>mouse</name><svg>{escape(DRAWING)}</svg></label>"
    labels += "".join(f"<label><name>{n}</name><parent>mouse</parent></label>" for n in NAMES)
    text = f"<version>1.1</version><meta><task><labels>{labels}</labels>{meta}</task></meta>{body}"
    (folder / "annotations.xml").write_text(
        f'<?xml version="1.0"?>\n<annotations>{text}</annotations>'
    )
    return folder / "annotations.xml"


def cvat_points(xy, extra=("",) * 4):
    shapes = [
        f'<points label="{n}" points="{x},{y}" {e}/>' for n, (x, y), e in zip(NAMES, xy, extra)
    ]
    return "".join(reversed(shapes))


def cvat_image(t, shapes):
    return f'<image id="{t}" name="{t}.png" width="320" height="240">{shapes}</image>'


def regions(xy, **more):
    return [
        {
            "type": "keypointlabels",
            "original_width": 320,
            "original_height": 240,
            "value": {"x": x / 3.2, "y": y / 2.4, "width": 0.3, "keypointlabels": [name]},
            **more,
        }
        for name, (x, y) in zip(NAMES, xy.tolist())
    ]


def rectangle(xy, name):
    (x, y), (width, height) = (xy.min(0) - 2) / SIZE * 100, (np.ptp(xy, axis=0) + 4) / SIZE * 100
    value = {"x": x, "y": y, "width": width, "height": height, "rectanglelabels": ["mouse"]}
    return {"id": name, "type": "rectanglelabels", "value": value}


def task(image, *results, **more):
    return {"data": {"img": image}, "annotations": [{"result": r, **more} for r in results]}


def json_file(folder, content):
    (folder / "export.json").write_text(json.dumps(content))
    return str(folder / "export.json")


def yolo_labels(folder):
    folder.mkdir(parents=True)
    for t, xy in enumerate(POINTS / SIZE):
        cells = " ".join(f"{x} {y} 2" for x, y in xy)
        (folder / f"{t}.txt").write_text(f"0 0.5 0.5 0.2 0.2 {cells}")


def test_cvat_for_images(tmp_path):
    write_frames(tmp_path / "images")
    flags = ('outside="1"', 'occluded="1"', 'outside="0" occluded="0"', "")
    skeletons = [f'<skeleton label="mouse">{cvat_points(xy, flags)}</skeleton>' for xy in POINTS]
    cvat_file(tmp_path, cvat_image(0, skeletons[0] + skeletons[5]) + cvat_image(1, ""))
    reader = COCO(raw=str(tmp_path))
    labels = reader.labels
    assert (labels.names, labels.edges, labels.files) == (NAMES, ((0, 3),), ("0.png",) * 2)
    assert (reader.folder, reader.notes) == (tmp_path / "images", [])
    assert labels.visible.tolist() == [[0, 1, 2, 2]] * 2
    np.testing.assert_array_equal(labels.xy[:, 1:], POINTS[[0, 5], 1:])


def test_cvat_points_need_groups_only_for_several_animals(tmp_path):
    grouped = "".join(cvat_points(POINTS[t], [f'group_id="{t}"'] * 4) for t in (1, 2))
    file = cvat_file(tmp_path, cvat_image(0, cvat_points(POINTS[0])) + cvat_image(1, grouped))
    np.testing.assert_array_equal(read_labels(file).xy, POINTS[:3])
    with pytest.raises(ValueError, match=r"'0\.png' has the point 'tail' twice\. In CVAT, group"):
        read_labels(cvat_file(tmp_path, cvat_image(0, 2 * cvat_points(POINTS[0]))))


def test_cvat_for_video_gives_its_keyframes_to_the_video_or_its_frames(tmp_path):
    write_video(tmp_path / "walk.mp4", (np.dstack([picture(t)] * 3) for t in range(8)), 25)
    write_frames(tmp_path / "images", "frame_{:06d}.PNG")
    shapes = ""
    for t, xy in enumerate(POINTS):
        flags = [f'keyframe="{int(t in (2, 6, 7))}" outside="{int(t == 7)}"'] * 4
        shapes += f'<skeleton frame="{t}">{cvat_points(xy, flags)}</skeleton>'
    file = cvat_file(
        tmp_path, f'<track label="mouse">{shapes}</track>', "<source>walk.mp4</source>"
    )
    for raw in ("walk.mp4", "images"):
        with pytest.warns(match="5 shapes that CVAT interpolated"):
            reader = Video(raw=str(tmp_path / raw), annotations=str(file))
        assert reader.rows == [{2: [0], 6: [1]}]
        np.testing.assert_array_equal(reader.labels.xy, POINTS[[2, 6]])


def test_tracks_in_a_task_of_images_count_positions(tmp_path):
    images = write_frames(tmp_path / "images", "frame_{:06d}.png")
    (images / "frame_000000.png").unlink()  # FFmpeg counts from 1
    track = f'<track id="0"><skeleton frame="2">{cvat_points(POINTS[3])}</skeleton></track>'
    file = str(cvat_file(tmp_path, track, "<mode>annotation</mode><size>7</size>"))
    assert Video(raw=str(images), annotations=file).rows == [{2: [0]}]
    assert COCO(raw=file).labels.files == ("frame_000003.png",)
    (images / "frame_000001.png").unlink()
    with pytest.raises(ValueError, match="made for 7 and not 6"):
        Video(raw=str(images), annotations=file)


@for_each(("subset", "split"), [("train", "train"), ("Validation", "val"), ("default", "train")])
def test_yolo_of_cvat(subset, split, tmp_path):
    root = tmp_path / subset
    write_frames(root / "images" / subset)
    yolo_labels(root / "labels" / subset)
    (root / f"{subset}.txt").write_text(
        "".join(f"data/images/{subset}/{t}.png\n" for t in range(8))
    )
    (root / "data.yaml").write_text(f"{subset}: {subset}.txt\nkpt_shape:\n- 4\n- 3\npath: .\n")
    reader = YOLO(raw=str(root))
    assert set(reader.dataset.splits) == {split}
    np.testing.assert_allclose(reader.labels.xy, POINTS, atol=1e-3)


def test_yolo_of_label_studio(tmp_path):
    yolo_labels(tmp_path / "labels")
    notes = {"categories": [{"id": 0, "name": "mouse", "keypoints": NAMES}]}
    (tmp_path / "notes.json").write_text(json.dumps(notes))
    with pytest.raises(FileNotFoundError, match="YOLO with Images"):
        YOLO(raw=str(tmp_path))
    write_frames(tmp_path / "images")
    reader = YOLO(raw=str(tmp_path))
    assert reader.keypoint_names == NAMES
    np.testing.assert_allclose(reader.labels.xy, POINTS, atol=1e-3)


@for_each(
    "name",
    [
        "../../server/media/upload/1/a {}.png",
        "/data/upload/3/8f3a2b1{0}-a {0}.png",
        "images/8f3a2b1{0}__a {0}.png",
        "/data/local-files/?d=project/a%20{}.png",
        "https://example.org/bucket/a%20{}.png?signature=x",
    ],
)
def test_paths_of_a_labelling_server(name, tmp_path):
    images = write_frames(tmp_path / "all/pictures", "a {}.png")
    tasks = [task(name.format(t), regions(xy)) for t, xy in enumerate(POINTS)]
    for file in (
        json_file(tmp_path, tasks),
        write_coco(tmp_path / "a.json", enumerate(POINTS), name),
    ):
        reader = COCO(raw=file, images=str(images))
        assert reader.labels.files == tuple(f"a {t}.png" for t in range(8))
        np.testing.assert_allclose(reader.labels.xy, POINTS, atol=1e-3)
        assert Video(raw=str(images.parent), annotations=file).rows == [{t: [t] for t in range(8)}]


def test_label_studio_with_several_animals(tmp_path):
    a, b = POINTS[[0, 5]]
    boxes = [rectangle(a, "a"), rectangle(b, "b")]
    nested = [*boxes, *regions(a, parentID="a"), *regions(b, parentID="b")]
    for result in (nested, [*regions(a), *boxes, *regions(b)]):
        labels = read_labels(json_file(tmp_path, [task("0.png", result)]))
        np.testing.assert_allclose(labels.xy, [a, b], atol=1e-3)
    with pytest.raises(ValueError, match=r"to which animal of '0\.png'"):
        read_labels(json_file(tmp_path, [task("0.png", regions(a) + regions(b))]))


def test_label_studio_reads_the_latest_annotation_and_no_skipped_task(tmp_path):
    tasks = [
        task("0.png", regions(POINTS[0]), regions(POINTS[1])),
        task("1.png", regions(POINTS[2]), was_cancelled=True),
        task("2.png") | {"predictions": [{"result": regions(POINTS[3])}]},
    ]
    with pytest.warns(match="1 images have several annotations"):
        labels = read_labels(json_file(tmp_path, tasks))
    np.testing.assert_allclose(labels.xy, POINTS[1:2], atol=1e-3)


def test_json_min_of_label_studio(tmp_path):
    points = [
        r["value"] | {"original_width": 320, "original_height": 240} for r in regions(POINTS[0])
    ]
    labels = read_labels(json_file(tmp_path, [{"img": "0.png", "id": 1, "kp-1": points}]))
    assert labels.names == NAMES
    np.testing.assert_allclose(labels.xy, POINTS[:1], atol=1e-3)


def test_coco_of_label_studio_with_an_object_per_point(tmp_path):
    content = {
        "images": [{"id": t, "file_name": f"images/{t}.png"} for t in range(8)],
        "categories": [{"id": j, "name": name} for j, name in enumerate(NAMES)],
        "annotations": [
            {"image_id": t, "category_id": j, "keypoints": [*POINTS[t, j], 2]}
            for t in range(8)
            for j in (3, 0, 1, 2)
        ],
        "info": {"contributor": "Label Studio"},
    }
    labels = read_labels(json_file(tmp_path, content))
    assert labels.names == NAMES
    np.testing.assert_array_equal(labels.xy, POINTS)
    content["annotations"].append(content["annotations"][0])
    with pytest.raises(ValueError, match="Export from Label Studio as JSON"):
        read_labels(json_file(tmp_path, content))
