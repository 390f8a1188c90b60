"""The data of the models of faces and cats: crops, unpaired poses, and scenes for their finders.

No labelled point of a picture is written for training. Those in val.csv and test.csv only score.
"""

import csv
from collections.abc import Iterable, Sequence
from pathlib import Path

import cv2
import numpy as np
from head_poses import CAT_NAMES, draw_face_poses, read_cat_poses
from head_scenes import Painter, Picture, write_scenes

from components.data.formats.pts import FACE_NAMES, read_pts_file
from registry.protocols import InstanceDetector
from registry.type_aliases import Array
from zoo import load, train

CROP_SIZE, MARGIN = 200, 1.25  # a crop's side in pixels, and in sides of the head square
NUM_POSES, NUM_SCENES = 6000, 3000
# The middle and the side of the head square in pixels, which are the same throughout each set.
FAIRFACE, LONDON, OXFORD = (78.4, 79.5, 160.0), (127.5, 129.0, 168.0), (79.5, 79.5, 100.0)
SPEAKER_MARGIN = 1.6  # their crops also hold the hair and the neck, which move with the face
MAX_TRIM, FEATHER = 12, 6.0  # pixels of FairFace's edges
ROOM_STEP = 20  # frames between two backgrounds


def prepare_faces(raw: Path, out: Path) -> None:
    """Write crops, poses and scenes from FairFace, whose folder has its aligned faces in images/.

    Beside it lie face_prior_ict/ict68.npz, as `draw_face_poses` reads it; faces_london, with
    neutral/ and smiling/; people_falls/videos; and, only for scores, faces_300w and faces_celeba
    in their official layouts.
    """
    rng = np.random.default_rng(0)
    faces = [_extend(face, rng) for face in _read_pictures(raw / "images", FAIRFACE)]
    _write_crops(out / "train", map(_cut, faces))
    poses = draw_face_poses(raw.parent / "face_prior_ict/ict68.npz", NUM_POSES, rng)
    _write_points(out / "poses.csv", FACE_NAMES, poses)
    for split, pattern in (("val", "lfpw/trainset/*.pts"), ("test", "*/testset/*.pts")):
        files = sorted((raw.parent / "faces_300w").glob(pattern))
        labelled = [(file.with_suffix(".jpg"), read_pts_file(file)) for file in files]
        _write_scored(out / split, labelled, FACE_NAMES, poses)
    (out / "celeba").symlink_to(raw.parent / "faces_celeba")
    portraits = _read_pictures(raw.parent / "faces_london", LONDON)
    painter = Painter([*faces, *portraits], (), portraits, _read_rooms(raw.parent))
    write_scenes(painter, NUM_SCENES, out / "scenes")


def prepare_cats(raw: Path, out: Path) -> None:
    """Write crops, poses and scenes from Oxford's cats, whose folder has them in images/.

    Each is a square of 160 pixels, and 1.6 times as wide as the box of the head in its middle.
    Beside it lie cat_prior_awa/cat_heads.csv, as `read_cat_poses` reads it; faces_fairface;
    people_falls/videos; and, only for scores, cats_zhang with a labels.csv, whose last column
    numbers the cats.
    """
    rng, cats = np.random.default_rng(0), _read_pictures(raw / "images", OXFORD)
    _write_crops(out / "train", map(_cut, cats))
    poses = read_cat_poses(raw.parent / "cat_prior_awa/cat_heads.csv", 8, rng)
    _write_points(out / "poses.csv", CAT_NAMES, poses)
    folder, labelled = raw.parent / "cats_zhang", {"val": [], "test": []}
    with (folder / "labels.csv").open(encoding="utf-8", newline="") as file:
        for name, *xy, cat in list(csv.reader(file))[1:]:
            split = "test" if int(cat) % 3 else "val"
            labelled[split].append((folder / name, np.array(xy, float).reshape(-1, 2)))
    for split, pictures in labelled.items():
        _write_scored(out / split, pictures, CAT_NAMES, poses)
    people = _read_pictures(raw.parent / "faces_fairface/images", FAIRFACE)
    write_scenes(Painter(cats, people, (), _read_rooms(raw.parent)), NUM_SCENES, out / "scenes")


def prepare_speakers(raw: Path, out: Path) -> None:
    """Write the frames of GRID's clips, each in a still crop that the finder of faces has placed.

    A clips.csv lists the clips with their ``file`` and ``split``. Beside that folder lies all that
    `prepare_faces` needs, since the finder is trained first.
    """
    if not (faces := out.with_name("fairface")).exists():
        prepare_faces(raw.with_name("faces_fairface"), partial := out / "fairface")
        partial.rename(faces)  # whatever has that name is taken for complete
    finder = train("face_finder", work_dir="runs/face_finder", resume=True)
    cut_speakers(raw, out, load(finder.work_dir).detector)


def cut_speakers(raw: Path, out: Path, finder: InstanceDetector) -> None:
    """Do what `prepare_speakers` does, with a finder that is trained."""
    with (raw / "clips.csv").open(encoding="utf-8", newline="") as file:
        rows = list(csv.DictReader(file))
    for row in rows:
        frames = _read_video(raw / row["file"])
        found = finder.find_instances([frames[len(frames) // 2][..., ::-1].copy()], 0.5, 1.0)[0]
        (x, y), side = found.centers[0].tolist(), SPEAKER_MARGIN / MARGIN * found.sides[0]
        crops = (_cut(Picture(frame, x, y, float(side))) for frame in frames)
        small = (cv2.resize(crop, (128, 128), interpolation=cv2.INTER_AREA) for crop in crops)
        _write_crops(out / row["split"] / Path(row["file"]).stem, small)


def _read_pictures(folder: Path, square: tuple[float, float, float]) -> list[Picture]:
    return [Picture(cv2.imread(str(file)), *square) for file in sorted(folder.rglob("*.jpg"))]


def _read_rooms(recordings: Path) -> list[Array]:
    """Return frames of people at home. They are upside down, which no face is that is sought."""
    files = sorted((recordings / "people_falls/videos").iterdir())
    return [frame[::-1] for file in files for frame in _read_video(file)[::ROOM_STEP]]


def _read_video(file: Path) -> list[Array]:
    video, frames = cv2.VideoCapture(str(file)), []
    while (frame := video.read()[1]) is not None:
        frames.append(frame)
    return frames


def _extend(face: Picture, rng: np.random.Generator) -> Picture:
    """Return a face that fades into a blur at a random distance from its picture's edges.

    A sharp edge in a fixed place would tell a network how the picture was warped.
    """
    width = len(face.image) // 4
    image = cv2.copyMakeBorder(face.image, *[width] * 4, cv2.BORDER_REPLICATE)
    top, bottom, left, right = width + rng.integers(0, MAX_TRIM, 4)
    inside = np.zeros(image.shape[:2], np.float32)
    inside[top:-bottom, left:-right] = 1
    inside = (2 * cv2.GaussianBlur(inside, (0, 0), FEATHER)).clip(0, 1)
    blurred = cv2.GaussianBlur(image, (0, 0), rng.uniform(2, 8))
    image = cv2.blendLinear(image, blurred, inside, 1 - inside)
    return Picture(image, face.x + width, face.y + width, face.side)


def _cut(picture: Picture) -> Array:
    """Return the crop (CROP_SIZE, CROP_SIZE, 3) around a head square."""
    zoom = CROP_SIZE / (MARGIN * picture.side)
    shift = (CROP_SIZE - 1) / 2 - zoom * np.array([picture.x, picture.y])
    matrix, size = np.column_stack((zoom * np.eye(2), shift)), (CROP_SIZE, CROP_SIZE)
    return cv2.warpAffine(
        picture.image, matrix, size, flags=cv2.INTER_CUBIC, borderMode=cv2.BORDER_REPLICATE
    )


def _write_crops(folder: Path, crops: Iterable[Array]) -> None:
    folder.mkdir(parents=True)
    for number, crop in enumerate(crops):
        cv2.imwrite(str(folder / f"{number}.jpg"), crop)


def _write_points(file: Path, names: Sequence[str], poses: Array) -> None:
    """Write complex points (N, K) of head squares in pixels of their crops."""
    pixels = np.stack((poses.real, poses.imag), axis=-1) * CROP_SIZE / MARGIN + (CROP_SIZE - 1) / 2
    with file.open("w", encoding="utf-8", newline="") as output:
        writer = csv.writer(output)
        writer.writerow(["file", *(f"{name}_{axis}" for name in names for axis in "xy")])
        writer.writerows([f"{n}.jpg", *xy.round(2).flat] for n, xy in enumerate(pixels))


def _write_scored(
    folder: Path, labelled: Sequence[tuple[Path, Array]], names: Sequence[str], prior: Array
) -> None:
    """Write crops in which the box of the true points lies as that of the prior's usually does."""

    def measure(points: Array) -> tuple[Array, Array]:
        xy = np.stack((points.real, points.imag), axis=-1)
        return (xy.min(axis=1) + xy.max(axis=1)) @ (0.5, 0.5j), np.ptp(xy, axis=1).max(axis=1)

    points = np.stack([xy for _, xy in labelled]) @ (1, 1j)
    (middles, spans), (usual_middles, usual_spans) = measure(points), measure(prior)
    sides = spans / usual_spans.mean()
    middles = middles - sides * usual_middles.mean()
    pictures = (
        Picture(cv2.imread(str(file)), middle.real, middle.imag, side)
        for (file, _), middle, side in zip(labelled, middles, sides)
    )
    _write_crops(folder, map(_cut, pictures))
    _write_points(folder.with_suffix(".csv"), names, (points - middles[:, None]) / sides[:, None])
