"""Generated frames with three animals, and their labels in each format that can hold several."""

import json

import cv2
import numpy as np

from tests.support.tiny.recordings import floor

WIDTH, HEIGHT, NUM_FRAMES = 240, 120, 12
NAMES = ("nose", "tail")


def poses(t):
    """(3, 2, 2) in pixels. Two animals walk, and the third rests, so it is part of the scene."""
    centres = np.array([[30 + 12 * t, 25], [210 - 12 * t, 60], [120, 100]], float)
    return centres[:, None] + [[10, 0], [-10, 2]]


def frame(t):
    image = floor(WIDTH, HEIGHT)
    for nose, tail in poses(t).astype(int).tolist():
        cv2.line(image, nose, tail, (20, 20, 30), 11)
        cv2.circle(image, nose, 3, (255, 0, 0), -1)
        cv2.circle(image, tail, 3, (0, 0, 255), -1)
    return image


def write_frames(folder):
    folder.mkdir(parents=True)
    for t in range(NUM_FRAMES):
        cv2.imwrite(str(folder / f"img{t:02d}.png"), frame(t)[..., ::-1])
    return folder


# frame -> (N, 2, 2): all three, the last two of which one lacks its tail, and one alone
LABELS = {2: poses(2), 5: poses(5)[1:], 9: poses(9)[:1]}
LABELS[5][0, 1] = np.nan
ROWS = [
    (f"labeled-data/cage/img{t:02d}.png", f"m{n}", xy)
    for t, instances in LABELS.items()
    for n, xy in enumerate(instances)
]


def cells(xy):
    return ",".join("" if np.isnan(value) else str(value) for value in np.ravel(xy))


def write_wide(root):
    lines = [f"{file},{name},{cells(xy)}" for file, name, xy in ROWS]
    return write(root / "wide.csv", "file,individual,nose_x,nose_y,tail_x,tail_y", *lines)


def write_long(root):
    lines = [f"{f},{i},{name},{cells(p)}" for f, i, xy in ROWS for name, p in zip(NAMES, xy)]
    return write(root / "long.csv", "file,individual,keypoint,x,y", *lines)


def write_deeplabcut(root):
    return write(
        root / "labeled-data/cage/CollectedData_me.csv",
        "scorer" + ",me" * 12,
        "individuals" + ",m0" * 4 + ",m1" * 4 + ",m2" * 4,
        "bodyparts" + ",nose,nose,tail,tail" * 3,
        "coords" + ",x,y" * 6,
        *(
            f"labeled-data/cage/img{t:02d}.png,{cells(xy)}" + ",,,," * (3 - len(xy))
            for t, xy in LABELS.items()
        ),
    )


def flagged(xy):
    return np.nan_to_num(np.c_[xy, 2 * np.isfinite(xy[:, 0])])


def write_coco(root):
    coco = {
        "images": [{"id": file, "file_name": file} for file in dict.fromkeys(r[0] for r in ROWS)],
        "annotations": [
            {"image_id": file, "category_id": 1, "keypoints": flagged(xy).ravel().tolist()}
            for file, _, xy in ROWS
        ],
        "categories": [{"id": 1, "name": "mouse", "keypoints": NAMES}],
    }
    return write(root / "coco.json", json.dumps(coco))


def write_imglab(root):
    lines = []
    for t, instances in LABELS.items():
        lines.append(f"<image file='labeled-data/cage/img{t:02d}.png'>")
        for xy in instances:
            parts = [f"<part name='{n}' x='{x}' y='{y}'/>" for n, (x, y) in zip(NAMES, xy) if x > 0]
            lines += ["<box>", *parts, "</box>"]
        lines.append("</image>")
    return write(root / "imglab.xml", "<dataset><images>", *lines, "</images></dataset>")


def write_yolo(root):
    """The images are copies, and outside the folder of the YAML file."""
    write_frames(root / "images/cage")
    for t, instances in LABELS.items():
        rows = [(flagged(xy) / (WIDTH, HEIGHT, 1)).ravel() for xy in instances]
        lines = ["0 0.5 0.5 1 1 " + " ".join(map(str, row)) for row in rows]
        write(root / f"labels/cage/img{t:02d}.txt", *lines)
    lines = [f"path: {root}", "train: images/cage", "kpt_shape: [2, 3]", "kpt_names: [nose, tail]"]
    return write(root / "yolo/data.yaml", *lines)


def write_sleap(root):
    """Only the first animal of a frame has a track."""
    import sleap_io as sio

    files = [str(root / f"labeled-data/cage/img{t:02d}.png") for t in range(NUM_FRAMES)]
    video, skeleton = sio.Video.from_filename(files), sio.Skeleton(list(NAMES))
    tracks = [sio.Track("m0"), None, None]
    frames = [
        sio.LabeledFrame(
            video, t, [sio.Instance.from_numpy(p, skeleton, track=k) for p, k in zip(xy, tracks)]
        )
        for t, xy in LABELS.items()
    ]
    sio.save_slp(sio.Labels(frames), str(root / "labels.slp"), verbose=False)
    return root / "labels.slp"


def write(file, *lines):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("\n".join(lines) + "\n")
    return file
