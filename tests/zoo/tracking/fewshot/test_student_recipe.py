"""`fit` trains a student on a video with masks, and keeps the ensemble for everything else."""

import json
import shutil

import cv2
import numpy as np
import pytest

import zoo
from components.data.formats.detect_format import read_labels
from components.data.store.reader import FrameStore
from components.diagnostics.exchanges import Exchange
from registry.config.locations import locate_config
from registry.errors import ConfigError, MissingWeightsError
from tests.support.tiny.students import (
    EYE,
    IMAGE_SIZE,
    LIGHT_UNET,
    disc,
    draw,
    iou,
    make_colour_student,
    save_clip,
)
from zoo.cli import main
from zoo.tracking.fewshot.evaluation import conclusion
from zoo.tracking.fewshot.evaluation.report import least_confident
from zoo.tracking.fewshot.planning.propagation import _has_turned
from zoo.tracking.fewshot.planning.schedule import Schedule, Stage
from zoo.tracking.fewshot.recipe import load_recipe
from zoo.tracking.fewshot.settings import choose_recipe, load_chosen_recipe

LENGTH = 40
STUDENT, ENSEMBLE = "named_student", "named_ensemble_v2"
TINY = {
    "image_size": IMAGE_SIZE,
    "width": LIGHT_UNET["width"],
    "model.encoder": {**LIGHT_UNET, "num_landmarks": 2},
    "rotation": 15,
    "train.lr": 0.02,
}


def walk(t):
    return 30 + 4 * t, 50 + t % 7


def write_labels(file, frames, offset=EYE):
    rows = [
        f"clip/{t:06d},{','.join(map(str, (*walk(t), *np.add(walk(t), offset))))}" for t in frames
    ]
    file.write_text("\n".join(["file,body_x,body_y,eye_x,eye_y", *rows]))
    return file


@pytest.fixture(scope="module")
def data(tmp_path_factory):
    folder = tmp_path_factory.mktemp("walk")
    (folder / "masks").mkdir()
    for t in range(LENGTH):
        cv2.imwrite(str(folder / f"masks/{t:05d}.png"), 255 * disc(walk(t)).astype(np.uint8))
    clip = save_clip(folder / "clip.mp4", draw(walk, LENGTH))
    return zoo.prepare(clip, folder / "set", masks=folder / "masks", size=64).folder


@pytest.fixture
def choose(data, tmp_path, monkeypatch):

    def run(initial=None, plan=None, root=data, offset=EYE):
        labels = write_labels(tmp_path / "labels.csv", [3], offset)
        store = FrameStore(root, annotations=str(labels))
        return choose_recipe(store, tmp_path / "out", initial, plan)

    return run


def test_the_student_is_chosen_for_a_masked_subject(choose):
    assert choose() == STUDENT


@pytest.mark.parametrize(
    "options",
    [{"model.prior": None}, {"model.feature_encoder": None}, {"levels": 3}],
    ids=str,
)
def test_an_option_of_the_ensemble_is_refused_with_the_way_to_choose_that(options):
    with pytest.raises(ConfigError, match=f"--config {ENSEMBLE}"):
        load_chosen_recipe(STUDENT, options)


def test_an_option_of_both_recipes_reaches_the_student():
    assert load_chosen_recipe(STUDENT, {"width": 32}).model["feature_channels"] == 32


def test_whole_frames_and_points_beyond_the_crops_get_the_ensemble(choose, data, tmp_path):
    whole = zoo.prepare(
        data.parent / "clip.mp4", tmp_path / "whole", options={"autocrop": False}
    ).folder
    assert choose(root=whole) == choose(offset=(90, 0)) == ENSEMBLE


def test_a_folder_a_plan_and_an_initial_model_keep_their_kind(choose, tmp_path):
    assert choose(initial=make_colour_student()) == STUDENT
    Schedule([Stage(1, 1, 1)]).save(tmp_path)
    assert choose(plan=tmp_path / "plan.json") == ENSEMBLE
    (tmp_path / "out/trials/first_all").mkdir(parents=True)
    (tmp_path / "out/trials/first_all/last.pth").touch()
    assert choose() == ENSEMBLE


@pytest.mark.usefixtures("offline")
@pytest.mark.parametrize(("config", "name"), [(None, "timm/mobilenetv4"), (ENSEMBLE, "facebook/")])
def test_a_missing_backbone_ends_fit_before_any_training(data, tmp_path, config, name):
    labels = write_labels(tmp_path / "labels.csv", [3])
    with pytest.raises(
        MissingWeightsError, match=f"hf download {name}.* --revision .*feature_encoder"
    ):
        zoo.fit(data, tmp_path / "out", labels=labels, config=config)
    assert not (tmp_path / "out").exists()


def test_a_student_refuses_labels_that_it_would_leave_out(data, tmp_path):
    labels = write_labels(tmp_path / "labels.csv", [3], offset=(90, 0))
    with pytest.raises(ConfigError, match="the keypoint eye lies outside the crops"):
        zoo.fit(data, tmp_path / "out", labels=labels, config=STUDENT, options=TINY)


def test_a_copy_of_the_recipe_trains_the_parts_that_it_names(tmp_path):
    text = locate_config(STUDENT).read_text().replace('peak")', 'peak", radius=0.2)')
    (tmp_path / "mine.py").write_text(text)
    recipe = load_recipe(tmp_path / "mine.py", {"num_unlabelled": 9})
    assert recipe.configs["encoder"]["model"]["bottleneck"]["radius"] == 0.2


def test_a_pose_has_turned_round_if_it_faces_back_and_not_if_it_bends_the_other_way():
    x = np.linspace(-0.5, 0.5, 5)
    bent = np.stack((x, 0.6 * x**2), axis=1)
    assert _has_turned(bent * (-1, 1), bent[None])
    assert not _has_turned(bent * (1, -1), bent[None])


def test_a_frame_with_a_mask_is_asked_for_however_low_its_scores_are():
    scores = np.array([[0.9], [0.1], [0.6], [0.8]])
    assert least_confident(scores, np.array([True, True, True, True])) == 1
    assert least_confident(scores, np.array([True, False, True, True])) == 2


@pytest.mark.exhaustive
@pytest.mark.usefixtures("short_summaries")
def test_labels_give_a_student_with_masks_that_follows_the_way_back(data, tmp_path):
    labels = write_labels(tmp_path / "labels.csv", range(0, LENGTH, 7))
    options = TINY | {"train.iterations": 400, "fold_ratio": 0.05}
    result = zoo.fit(data, tmp_path / "out", labels=labels, config=STUDENT, options=options)
    assert (result.has_detector, result.num_held_out) == (True, 6)
    assert not result.exchanged_keypoints
    assert result.load().calibrated

    frames = draw(walk, 12)
    clip = save_clip(tmp_path / "back.mp4", [*frames, *(frame[:, ::-1] for frame in frames)])
    tracks = zoo.predict(result.folder, clip)
    eyes = np.array([np.add(walk(t), EYE) for t in range(12)])
    expected = np.concatenate((eyes, eyes * (-1, 1) + (frames[0].shape[1] - 1, 0)))
    assert np.nanmedian(np.abs(tracks.xy[:12, 0, 1] - expected[:12])) < 2
    assert np.nanmedian(np.abs(tracks.xy[12:, 0, 1] - expected[12:])) < 2
    assert iou(tracks.masks[5][0], disc(walk(5))) > 0.8


@pytest.mark.exhaustive
@pytest.mark.usefixtures("short_summaries")
def test_a_student_resumes_after_a_move_and_is_continued_with_more_labels(
    data, tmp_path, monkeypatch, capsys
):
    project = tmp_path / "project"
    shutil.copytree(data, project / "set")
    write_labels(project / "set/points.csv", range(0, LENGTH, 10))
    options = [f"{key}={value}" for key, value in (TINY | {"train.iterations": 2}).items()]

    def fit(folder, *words):
        args = ["fit", str(folder / "set"), "--config", STUDENT, *map(str, words)]
        return main([*args, "--cfg-options", *options])

    assert fit(project, "--out", project / "out") == 0
    taught = {
        run: read_labels(project / f"out/trials/{run}_propagated.csv")
        for run in ("all", "without_1")
    }
    times = {run: [int(name[-6:]) for name in each.frames] for run, each in taught.items()}
    assert times["all"] == list(range(LENGTH))
    assert min(times["without_1"]) == 16  # it is tested on the labels of frames 0 and 10
    assert np.nanmedian(np.abs(taught["all"].xy[:, 0] - [walk(t) for t in range(LENGTH)])) < 2
    moved = project.rename(tmp_path / "moved")
    monkeypatch.setattr(conclusion, "find_exchanges", lambda *_: [Exchange(0, 1, 5)])
    capsys.readouterr()
    assert fit(moved, "--out", moved / "out") == 0
    printed = capsys.readouterr().out
    assert "exchanged after they cross. It shows in body and eye." in printed
    assert "Label the frame clip/000005 next" in printed
    assert (moved / "out/next_frame.txt").read_text() == "clip/000005"
    with pytest.raises(ConfigError, match="another `config`"):
        zoo.fit(
            moved / "set", moved / "out", config=ENSEMBLE, options={"model.feature_encoder": None}
        )

    write_labels(moved / "set/points.csv", range(0, LENGTH, 5))
    assert fit(moved, "--init", moved / "out", "--out", moved / "more") == 0
    cfg = json.loads((moved / "more/config.json").read_text())
    assert cfg["train"]["init"] == {"encoder": "init", "subject_head": "init"}
