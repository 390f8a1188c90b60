"""Several models on the same data, and one model by the protocols of several configs."""

import json

import pytest

from registry.errors import ConfigError
from zoo.evaluation.evaluate import get_protocol_metrics, score
from zoo.reports.leaderboard import (
    leaderboard,
    leaderboard_tables,
    leaderboard_warnings,
    plot_protocols,
)

DATA = """
image_size = 64
data = dict(
    fit=dict(type="datasets/puppets", image_size=image_size, clips=3),
    test=dict(type="datasets/puppets", split="test", image_size=image_size, clips=2),
)
evaluate = dict(fit_items=36, max_items=6, metrics=dict(
    regression=dict(type="metrics/regression"), mask=dict(type="metrics/mask_iou")))
"""
MODELS = ("factorized-puppets", "keypointgan-puppets")


@pytest.fixture(scope="module")
def data(tmp_path_factory):
    file = tmp_path_factory.mktemp("data") / "mine.py"
    file.write_text(DATA)
    return str(file)


@pytest.mark.slow
def test_models_are_ranked_and_stay(data, tmp_path):
    first, failed = leaderboard(data, [MODELS[0], "nothing"], tmp_path)
    assert list(first) == [MODELS[0]]
    assert failed["nothing"].startswith("There is no zoo entry 'nothing'.")
    found, failed = leaderboard(data, MODELS[1:], tmp_path)
    assert (list(found), failed) == ([*MODELS], {})
    assert found[MODELS[0]] == first[MODELS[0]]
    by_title = leaderboard_tables(found)
    values = {ref: rows[0]["value"] for ref, rows in found.items()}
    ranked = [row[0] for row in by_title["regression (% of image)"][1:]]
    assert ranked == sorted(values, key=values.get)
    assert len(by_title["mask (%)"]) == 2  # one of the two has no mask, and is not refused for it
    assert found[MODELS[1]][0]["left_out"] == ["no mask: this model has no layers.mask"]
    assert leaderboard_warnings(found) == []
    saved = json.loads((tmp_path / "leaderboard.json").read_text())
    assert saved["scores"] == found
    assert MODELS[1] in (tmp_path / "leaderboard.html").read_text()
    assert MODELS[1] in (tmp_path / "leaderboard.md").read_text()


@pytest.mark.slow
def test_scores_of_different_frames_are_told_apart(data, tmp_path):
    rows = score(MODELS[0], data=data)
    again = score(MODELS[0], data=data, options={"evaluate.batch_size": 4})
    fewer = score(MODELS[0], data=data, options={"evaluate.max_items": 5})
    assert leaderboard_warnings({"a": rows, "b": again}) == []
    assert leaderboard_warnings({"a": rows, "b": fewer}) == [
        "b: regression was scored on other frames or sources",
        "b: mask was scored on other frames or sources",
    ]


def test_figures_per_frame_and_per_landmark_are_drawn(monkeypatch):
    drawn = {}
    monkeypatch.setattr(
        "zoo.reports.leaderboard.plot_curves",
        lambda lines, title, across: drawn.update({(title, across): lines}),
    )
    row = {"protocol": "psnr", "unit": "dB", "extra": {"frame 12": 20.0, "frame 11": 30.0, "n": 1}}
    row["baseline_extra"] = {"copy_last": {"frame 11": 25.0}}
    inside = {"protocol": "inside", "unit": "%", "extra": {"landmark 0": 9.0, "landmark 1": 3.0}}
    plot_protocols({"a": [row, inside], "b": [{**row, "extra": {"frame 11": 31.0}}]})
    assert drawn == {
        ("psnr (dB)", "frame"): {
            "a": [(11, 30.0), (12, 20.0)], "copy last": [(11, 25.0)], "b": [(11, 31.0)]
        },
        ("inside (%)", "landmark"): {"a": [(1, 3.0), (2, 9.0)]},
    }  # fmt: skip


@pytest.mark.slow
def test_one_model_by_several_protocols(data):
    """What differs is what the definitions say: the origin, or error against share within 6 px."""
    rows = {row["protocol"]: row for row in score(MODELS[0], data=data, protocols=["all"])}
    centre, corner = rows["factorized_h36m:regression"], rows["bkind_h36m:regression"]
    assert centre["value"] != corner["value"]
    assert centre["extra"]["with intercept"] == pytest.approx(corner["extra"]["with intercept"])
    assert {"factorized_bbc:accuracy", "imm_bbc:accuracy_frame"} < set(rows)
    assert len({row["of"]["digest"] for row in rows.values()}) == len(rows)


def test_protocols_by_name():
    assert get_protocol_metrics(["imm_bbc"], {}) == {
        "imm_bbc:accuracy": {
            "type": "metrics/regression", "radius_px": 6, "accuracy_scale": 0.5, "origin": "corner"
        },
        "imm_bbc:accuracy_frame": {
            "type": "metrics/regression", "radius_px": 6, "origin": "corner"
        },
    }  # fmt: skip
    assert list(get_protocol_metrics(["imm_celeba:mafl"], {})) == ["imm_celeba:mafl"]
    with pytest.raises(ConfigError, match=r"no metric 'accuracies'\. Did you mean 'accuracy"):
        get_protocol_metrics(["imm_bbc:accuracies"], {})
