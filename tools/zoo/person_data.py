"""Write the data of the recipe named_person_v2, and of its first stage named_person."""

from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

import numpy as np
import person_sets as sets
from generated_sets import Part, write_crops, write_frames
from person_sets import DATA, MIN_POINT_SCORE, SIZE, SUBJECT, Posture, generate_crop
from recordings import Array

import zoo
from components.data.media.frame import Frame
from zoo.tracking.inference.chain.locators import TopDown
from zoo.tracking.inference.chain.loop import Chain
from zoo.tracking.inference.chain.pose import PoseEstimator
from zoo.tracking.training.recipe_training import train_recipe

NUM_CROPS = 6000  # of the first stage; the held-out ones have later numbers
LEARNED_SUBJECTS = "subject[12]_*"  # of the four people at home; the others serve to score it
LYING, SOME_LYING = Posture(lying=1.0, close_ups=0.1), Posture(lying=0.6)
SEATED = Posture(poses=DATA / "seated.npz", close_ups=0.15)
WAIST_UP = Posture(close_ups=1.0, shown=(0.3, 0.6))
SURE_SCORE = 0.6  # of a real pose that needs no turned views, and of a joint that is learned
MIN_REAL_SCORE = 0.35  # of a real pose that is used at all
REAL_ZOOM = 0.7  # the size of the people in the videos

Labelled = tuple[Array, Array]  # a real frame, and its person's keypoints with scores (14, 3)


def write_person_data() -> None:
    """Write the sets of both stages, or the parts that are still missing.

    The real frames of each stage are labelled by the model before it, which is trained in runs/.
    """
    _write_first_stage()
    _write_second_stage(_train("named_person"))


def _train(recipe: str) -> zoo.Model:
    train_recipe(recipe, run := Path("runs", recipe), resume="auto")
    return zoo.load(run)


def _write_first_stage() -> None:
    """Write the sets of ``named_person``."""
    _write_held_out("", (generate_crop, range(NUM_CROPS, NUM_CROPS + 200)))
    figures, empty = (generate_crop, range(NUM_CROPS)), (sets.generate_background, range(150))
    write_crops(DATA / "crops", SUBJECT, SIZE, figures=figures, empty=empty)
    write_frames(DATA / "frames", figures=(sets.generate_frame, range(2500)))
    model = _train("person_labeller")
    real = sets.label_videos(model, sorted((DATA / "homes").iterdir()), 8)
    real += sets.label_videos(model, [DATA / "visitors.mp4"], 40)
    write_frames(
        DATA / "hard_frames",
        cluttered=(sets.generate_cluttered, range(1200)),
        real=(partial(sets.real_frame, real), range(600)),
    )


def _write_second_stage(labeller: zoo.Model) -> None:
    """Write the sets of ``named_person_v2``, with people who lie, sit or are cut off."""

    def part(draw: Callable[..., Labelled], number: int, count: int, posture: Posture) -> Part:
        start = 20_000 + 5000 * number  # no other part, and no set of the first stage, has these
        return partial(draw, posture=posture), range(start, start + count)

    _write_seated_poses()
    _write_held_out("v2_", part(generate_crop, 5, 100, Posture(lying=0.2)))
    real = _label_real_frames(labeller)
    lying = [pair for pair in real if np.greater(*np.ptp(pair[1][:, :2], axis=0))]
    rooms = [_with_crop(*pair) for pair in (*real, *lying * 2)]  # since these are few
    write_frames(
        DATA / "v2_frames",
        plain=part(sets.generate_frame, 0, 150, SOME_LYING),
        cluttered=part(sets.generate_cluttered, 1, 350, SOME_LYING),
        seated=part(sets.generate_cluttered, 2, 60, SEATED),
        waist_up=part(sets.generate_frame, 3, 80, WAIST_UP),
        real=part(partial(sets.real_frame, rooms), 4, 450, SOME_LYING),
        turned=(lambda i: _with_crop(*_turn(*real[i // 2], 1 + 2 * i)), range(2 * len(real))),
    )
    crops = {
        "plain": part(generate_crop, 0, 900, sets.USUAL),
        "lying": part(generate_crop, 1, 800, LYING),
        "seated": part(generate_crop, 2, 200, SEATED),
        "waist_up": part(generate_crop, 3, 150, WAIST_UP),
        "empty": (sets.generate_background, range(40_000, 40_070)),
        "real": (partial(_real_crop, real), range(2 * len(real))),
    }
    write_crops(DATA / "v2_crops", SUBJECT, SIZE, **crops)


def _write_held_out(prefix: str, calibration: Part) -> None:
    """Write the crops that calibrate a model, and as many for each set that scores it."""

    def shown(index: int) -> Labelled:  # only the keypoints that a crop shows can be scored
        image, xy = generate_crop(index)
        return image, np.where(xy == sets.ABSENT, np.nan, xy)

    write_crops(DATA / f"{prefix}calibration", SUBJECT, SIZE, figures=calibration)
    for split, start in (("fit", 2 * NUM_CROPS), ("test", 3 * NUM_CROPS)):
        numbers = range(start, start + len(calibration[1]))
        write_crops(DATA / f"{prefix}{split}", SUBJECT, SIZE, figures=(shown, numbers))


def _write_seated_poses() -> None:
    """Write the recorded poses with the thighs forward, and the shins from hanging to level."""
    data, rng = np.load(DATA / "poses.npz"), np.random.default_rng(0)
    joints, at = data["joints"].astype(float), data["names"].tolist().index
    left = joints[:, at("left_hip")] - joints[:, at("right_hip")]
    left /= np.linalg.norm(left, axis=1, keepdims=True)
    forward, bend = np.cross(left, (0, 1, 0)), rng.uniform(-0.4, 1.4, (len(joints), 1))
    for side, outward in (("left", left), ("right", -left)):
        spread, lift = rng.normal((0.2, 0), 0.2, (len(joints), 2)).T[..., None]
        knee = joints[:, at(f"{side}_hip")] + 0.4 * (forward + spread * outward + lift * (0, 1, 0))
        shin = np.sin(bend) * forward - np.cos(bend) * (0, 1, 0)
        joints[:, at(f"{side}_knee")], joints[:, at(f"{side}_ankle")] = knee, knee + 0.4 * shin
    np.savez(SEATED.poses, joints=joints, names=data["names"])


def _turn(image: Array, points: Array, quarters: int) -> Labelled:
    """Return an image and its points (K, 3) after some quarter turns against the clock."""
    for _ in range(quarters % 4):
        x, y, score = points.T
        image, points = np.rot90(image), np.column_stack((y, image.shape[1] - 1 - x, score))
    return np.ascontiguousarray(image), points


def _label(chain: Chain, image: Array) -> Array:
    """Return the clearest pose (14, 3) of a frame. One who lies is found in a turned frame."""
    best = np.zeros((len(SUBJECT.keypoint_names), 3))
    for quarters in (0, 1, -1):
        view = np.rot90(image, quarters).copy()
        for points in chain.step([Frame(view)]).estimates[0].peaks[:, :, 0]:
            best = max(best, _turn(view, points, -quarters)[1], key=lambda each: each[:, 2].mean())
        if best[:, 2].mean() > SURE_SCORE:
            break
    return best


def _label_real_frames(model: zoo.Model) -> list[Labelled]:
    """Return the frames of the videos with a clear person."""
    images = sets.sample_video(DATA / "visitors.mp4", 30)
    for file in sorted((DATA / "homes").glob(LEARNED_SUBJECTS)):
        images += sets.sample_video(file, 9)
    chain = Chain(TopDown.of_model(model, 1), PoseEstimator(model), zoom=REAL_ZOOM)
    pairs = ((image, _label(chain, image)) for image in images)
    return [pair for pair in pairs if pair[1][:, 2].mean() > MIN_REAL_SCORE]


def _real_crop(real: Sequence[Labelled], index: int) -> tuple[Array, Array]:
    """Return the crop of a real person, mostly turned on a side; unsure joints are NaN."""
    rng = np.random.default_rng((6, index))
    image, points = _turn(*real[index % len(real)], rng.choice((-1, 0, 1)))
    xy = np.where(points[:, 2:] > MIN_POINT_SCORE, points[:, :2], np.nan)
    crop, xy = sets.cut_crop(image, xy, rng)
    return crop, np.where(points[:, 2:] > SURE_SCORE, xy, np.nan)


def _with_crop(image: Array, points: Array) -> tuple[Array, Array]:
    inside = points[points[:, 2] > MIN_POINT_SCORE, :2].clip(0, image.shape[1::-1])
    return image, np.array([sets.crop_around(inside)])
