"""Scores of several instances per frame, against pycocotools and cases worked out by hand."""

import json
import sys
from dataclasses import replace

import numpy as np
import pytest
from pycocotools.coco import COCO
from pycocotools.cocoeval import COCOeval

from components.data.formats.labels import make_labels
from components.data.formats.result_formats import FORMATS, write_result
from zoo.cli.app import main
from zoo.tracking.evaluation.instance_scores import score_instances
from zoo.tracking.results.tracks import Tracks, to_labels

NAMES = ("head", "side", "tail")
POSE = np.array([[0.0, 1], [40, 11], [80, 61]])  # 100 px long
PARTS = ("eye", "ear", "shoulder", "elbow", "wrist", "hip", "knee", "ankle")
PERSON = ["nose", *(f"{side}_{part}" for part in PARTS for side in ("left", "right"))]
ABSENT = np.nan


def animals(*frames):
    """(T, N, 3, 2), from the position along x of each animal in each frame."""
    return POSE + np.array(frames, float)[..., None, None] * [1, 0]


def table(files, positions, individuals=()):
    xy = animals(positions)[0]
    return make_labels(NAMES, files, xy, np.full(xy.shape[:2], 2), individuals=individuals)


def values(rows):
    return {row["metric"]: row["value"] for row in rows}


def remarks(rows):
    return "\n".join(rows[0]["left_out"] + rows[0]["warnings"])


def write(folder, stem, xy, kind="csv", scores=None, video="clip"):
    frames = [f"{video}/{t:06d}" for t in range(len(xy))]
    source = str(folder / stem / f"{video}.mp4")
    path = folder / f"{stem}{FORMATS[kind][0]}"
    write_result(
        to_labels(Tracks(NAMES, (), frames, xy.astype(np.float32), scores, source)), kind, path
    )
    return path


@pytest.mark.parametrize(
    ("names", "sigmas", "expected"),
    [
        (PERSON, None, None),
        (list("abcde"), None, [0.1] * 5),
        (list("abc"), [0.05, 0.1, 0.2], [0.05, 0.1, 0.2]),
    ],
)
def test_average_precision_is_that_of_pycocotools(tmp_path, names, sigmas, expected):
    """With stated areas, crowds, empty images, missing points, and too many detections."""
    rng = np.random.default_rng(0)
    labelled, found = [], []

    def entry(image, xy, flags, **fields):
        points = np.column_stack([xy.round(), flags]).ravel().tolist()
        return dict(image_id=image, category_id=1, keypoints=points, **fields)

    for image in range(12):
        poses = rng.uniform(0, 100, (image % 4, len(names), 2)) + rng.uniform(0, 200, 2)
        for xy in poses:
            flags = np.r_[2, 2, rng.integers(0, 3, len(names) - 2)]
            fields = dict(area=rng.uniform(3000, 9000), bbox=[0, 0, 1, 1], iscrowd=0)
            labelled.append(entry(image, xy, flags, num_keypoints=2, **fields))
        guesses = [xy + rng.normal(0, rng.uniform(1, 9), xy.shape) for xy in poses if image != 5]
        guesses += list(rng.uniform(0, 600, (25 if image == 7 else image % 3, len(names), 2)))
        if image == 2:
            crowd = dict(area=4e4, bbox=[900, 900, 200, 200], iscrowd=1, num_keypoints=0)
            labelled.append(entry(image, np.zeros((len(names), 2)), [0] * len(names), **crowd))
            guesses += list(rng.uniform(900, 1100, (2, len(names), 2)))
        for xy in guesses:
            flags = np.r_[2, 2 * (rng.random(len(names) - 1) > 0.05)]
            # pycocotools ignores the flags of results
            xy = np.where(flags[:, None], xy, -1e4)
            found.append(entry(image, xy, flags, score=rng.random()))
    for stem, entries in (("labels", labelled), ("found", found)):
        data = dict(
            info={},
            images=[dict(id=i, file_name=f"{i}.jpg") for i in range(12)],
            annotations=[e | dict(id=i) for i, e in enumerate(entries, 1)],
            categories=[dict(id=1, name="animal", keypoints=names)],
        )
        (tmp_path / f"{stem}.json").write_text(json.dumps(data))
    truth = COCO(tmp_path / "labels.json")
    reference = COCOeval(truth, truth.loadRes(found), "keypoints")
    if expected:
        reference.params.kpt_oks_sigmas = np.array(expected)
    reference.evaluate()
    reference.accumulate()
    reference.summarize()

    scores = values(
        score_instances(tmp_path / "found.json", tmp_path / "labels.json", sigmas=sigmas)
    )
    actual = [scores[name] for name in ("mAP", "AP50", "AP75", "AR")]
    assert actual == pytest.approx(reference.stats[[0, 1, 2, 5]], abs=1e-9)
    assert 0.05 < scores["mAP"] < 0.9


def test_the_default_area_is_the_box_of_the_keypoints():
    # OKS = exp(-10 ** 2 / (2 * 80 * 60 * 0.2 ** 2)) = 0.77 passes 6 of the 10 thresholds
    assert values(score_instances(animals([10]), animals([0])))["mAP"] == pytest.approx(0.6)


def test_perfect_predictions_of_more_than_twenty_animals_reach_one():
    flock = animals(np.arange(30) * 200)
    assert values(score_instances(flock, flock))["mAP"] == pytest.approx(1)


def test_recall_precision_and_errors():
    labels = animals([0, 20, 500], [0, 300, ABSENT], [ABSENT] * 3)
    found = animals([22, -4, 509], [49, 350, 900], [0, ABSENT, ABSENT])
    scores = values(score_instances(found, labels))
    expected = dict(recall=4 / 5, precision=4 / 7, all_found=1 / 2, error=16)
    expected |= dict(error_touching=(4 + 2) / 2, error_apart=(9 + 49) / 2)
    assert {name: scores[name] for name in expected} == pytest.approx(expected)


def test_a_near_match_does_not_displace_two_others():
    assert values(score_instances(animals([1, -45]), animals([0, 45])))["recall"] == 1


def test_missing_points():
    labels, found = animals([0, 300]), animals([3, 304])
    found[0, 0, 1] = labels[0, 1, 1:] = np.nan
    rows = score_instances(found, labels)
    assert (values(rows)["recall"], values(rows)["error"]) == (1, 3.5)
    assert "without 1 of 4 points" in next(r for r in rows if r["metric"] == "error")["definition"]
    assert "box has no area" in remarks(rows)


def test_nothing_found():
    rows = score_instances(animals([ABSENT]), animals([0]))
    assert set(values(rows).values()) == {0}
    assert "no precision" in remarks(rows)


@pytest.mark.parametrize(
    ("found", "frames"),
    [
        ([[300, 0]] * 4, []),
        ([[0, 300], [0, 300], [300, 0], [300, 0]], [2, 2]),
        ([[0, 300], [300, 0], [0, 300], [0, 300]], [1, 1, 2, 2]),
        ([[0, 300], [ABSENT, 300], [900, 300], [0, 300]], []),
        ([[0, ABSENT], [ABSENT, ABSENT], [ABSENT, 0], [ABSENT, 0]], [2]),
        ([[0, 300], [40, 0], [40, 0], [0, 300]], []),  # the old track is still near enough
    ],
)
def test_identity_switches(found, frames):
    row = score_instances(animals(*found), animals(*[[0, 300]] * 4))[-1]
    assert (row["metric"], row["value"]) == ("identity_switches", len(frames))
    assert row["at"] == [f"{t:06d}" for t in frames]


def test_identities_follow_time_within_each_recording():
    files = np.repeat(["a/10.png", "a/8.png", "a/9.png", "b/1.png"], 2).tolist()
    labels = table(files, [0, 300] * 4, "xy" * 4)
    found = table(files, [0, 300] * 4, "21" + "12" + "12" + "12")
    assert score_instances(found, labels)[-1]["at"] == ["a/10.png"] * 2


def test_numbers_of_animals_in_unrelated_images_are_no_identities():
    labels = animals([0, 300], [300, 0], [700, 900])
    assert "do not look like tracks: 0 %" in remarks(score_instances(labels, labels))
    assert values(score_instances(labels, labels, identities=True))["identity_switches"] == 0
    files = ["1.png", "2.png"]
    named, unnamed = table(files, [0, 0], "aa"), table(files, [0, 0])
    assert "the labels do not name" in remarks(score_instances(named, unnamed))
    assert "the predictions do not name" in remarks(score_instances(unnamed, named))


def test_unmatched_frames_and_keypoints_are_counted():
    labels = table(["images/a/1.png", "images/a/2.png", "images/b/1.png"], [0, 0, 0])
    found = table(["a/1.jpg", "a/3.jpg", "a/4.jpg"], [2, 0, 0])
    found = replace(found, names=("tail", "wing", "head"), xy=found.xy[:, ::-1])
    rows = score_instances(found, labels)
    assert [values(rows)[name] for name in ("recall", "precision", "error")] == [0.5, 1, 2]
    assert next(row for row in rows if row["metric"] == "all_found")["extra"] == {
        "frames scored": 2,
        "labelled frames without predictions": 1,
        "labelled frames not scored": 1,
        "predicted frames not scored": 2,
    }
    for text in ("images/a/2.png", "images/b/1.png", "2 (first: 'a/3.jpg')", "wing", "side"):
        assert text in remarks(rows)


@pytest.mark.slow
@pytest.mark.parametrize("role", ["predictions", "labels"])
@pytest.mark.parametrize(
    "kind", ["csv", "tidy", "coco", "dlc", "dlc-h5", "slp", "sleap-h5", "npz", "nwb"]
)
def test_all_formats_agree(tmp_path, kind, role):
    labels = animals(*[[0, 300]] * 4)
    found = animals([2, 302], [ABSENT, ABSENT], [302, 2], [302, ABSENT])
    scores = values(
        score_instances(
            write(tmp_path, "found", found, kind if role == "predictions" else "csv"),
            write(tmp_path, "labels", labels, kind if role == "labels" else "csv"),
        )
    )
    assert [scores[name] for name in ("recall", "precision", "error")] == [5 / 8, 1, 2]
    assert scores.get("identity_switches") == 2


@pytest.mark.parametrize("kind", ["csv", "coco", "array"])
def test_confidence_ranks_the_predictions(tmp_path, kind):
    found = animals([500, 0])
    for confidence, expected in (([0.2, 0.9], 1), ([0.9, 0.2], 0.5)):
        scores = np.repeat(np.float32([confidence])[..., None], 3, axis=-1)
        given = np.concatenate([found, scores[..., None]], axis=-1)
        if kind != "array":
            given = write(tmp_path, "found", found, kind, scores)
        rows = score_instances(given, write(tmp_path, "labels", animals([0])))
        assert values(rows)["mAP"] == pytest.approx(expected)


def test_without_pycocotools_the_other_metrics_remain(monkeypatch):
    monkeypatch.setitem(sys.modules, "pycocotools.coco", None)
    rows = score_instances(animals([0]), animals([0]))
    assert rows[0]["metric"] == "recall"
    assert "pip install pycocotools" in remarks(rows)


@pytest.mark.parametrize(
    ("found", "labels", "message"),
    [
        (POSE, animals([0]), r"shape \(3, 2\)"),
        (animals([0])[:, :, :2], animals([0]), "has 2 keypoints"),
        (animals([0])[:, :, :1], animals([0])[:, :, :1], "two distinct keypoints"),
        (replace(table("a", [0]), names=tuple("xyz")), table("a", [0]), "same names"),
        (table(["1.png"], [0]), table(["a/1.png", "b/1.png"], [0, 0]), "matches 2 times"),
    ],
)
def test_wrong_input(found, labels, message):
    with pytest.raises(ValueError, match=message):
        score_instances(found, labels)


def test_command(tmp_path, capsys):
    found = str(write(tmp_path, "found", animals([10, 310], [310, 10])))
    labels = str(write(tmp_path, "labels", animals([0, 300], [0, 300])))
    assert main(["evaluate", found, "--labels", labels]) == 0
    lines = [" ".join(line.split()) for line in capsys.readouterr().out.splitlines()]
    for start in ("mAP 0.6000 4", "error 10.00 px 4", "identity_switches 2", "no error_touching"):
        assert any(line.startswith(start) for line in lines), start
    assert main(["evaluate", found, "--labels", labels, "--sigmas", "1", "--json"]) == 0
    assert values(json.loads(capsys.readouterr().out))["mAP"] == pytest.approx(1)

    other = str(write(tmp_path, "other", animals([0]), video="film"))
    for words, message in [
        ([found], "--labels FILE"),
        (["--labels", labels], "takes a file"),
        ([found, "--labels", labels, "--without-labels"], "alone"),
        (["fomm-puppets", "--labels", labels], "the result of predict"),
        ([found, "--labels", labels, "--sigmas", "1", "2"], "head, side, tail"),
        ([found, "--labels", labels, "--sigmas", "0"], "positive"),
        ([other, "--labels", labels], "names no frame"),
    ]:
        assert main(["evaluate", *words]) == 2
        assert message in capsys.readouterr().err
