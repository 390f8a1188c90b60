"""Frames of another program, here of a person who copies, beside the same baseline."""

import shutil
from pathlib import Path

import pytest

from registry.errors import ConfigError
from zoo.evaluation.external_frames import score_frames

FEW = {"evaluate.max_items": 2}


@pytest.mark.slow
def test_a_forecast_that_repeats_the_last_frame(tmp_path):
    folder = tmp_path / "theirs"
    short = {**FEW, "data.test.length": 13, "width": 4}  # ten frames are seen
    assert score_frames("forecast_puppets", folder, short) == []
    items = sorted(folder.glob("**/seen"))
    assert [len(list(item.iterdir())) for item in items] == [10, 10]
    with pytest.raises(ConfigError, match=r"drawn must hold 3 images of 64 x 64 pixels, and has 0"):
        score_frames("forecast_puppets", folder, short)
    for item in items:
        (item.parent / "drawn").mkdir()
        for i in range(3):
            shutil.copy(item / "0009.png", item.parent / "drawn" / f"{i:02d}.png")
    rows = {row["protocol"]: row for row in score_frames("forecast_puppets", folder, short)}
    assert list(rows) == ["psnr", "ssim"]  # landmarks are nobody's here
    for row in rows.values():
        assert row["value"] == pytest.approx(row["baselines"]["copy_last"])
        assert row["extra"]["frame 11"] == pytest.approx(
            row["baseline_extra"]["copy_last"]["frame 11"]
        )
        assert row["left_out"] == ["no state: this model has no states"]


@pytest.mark.exhaustive
def test_the_best_of_several_forecasts(tmp_path):
    """One repeats the last frame, one the first: of these, the best one for each clip and score."""
    folder, scored = tmp_path / "theirs", {}
    score_frames("forecast_puppets", folder, FEW)
    items = [item.parent for item in sorted(folder.glob("**/seen"))]

    def draw(item: Path, place: Path, number: int) -> None:
        place.mkdir(parents=True)
        for i in range(30):
            shutil.copy(item / "seen" / f"{number:04d}.png", place / f"{i:02d}.png")

    for number in (0, 9):
        for item in items:
            draw(item, item / "drawn", number)
        rows = score_frames("forecast_puppets", folder, FEW)
        scored[number] = {row["protocol"]: row["value"] for row in rows}
        for item in items:
            shutil.rmtree(item / "drawn")
    for item in items:
        for number in (0, 9):
            draw(item, item / "drawn" / str(number), number)
    for row in score_frames("forecast_puppets", folder, FEW):
        values = [scored[number][row["protocol"]] for number in (0, 9)]
        assert row["value"] == pytest.approx(sum(values) / 2)
        assert row["extra"]["best forecast"] >= max(values) - 1e-9
    shutil.rmtree(items[0] / "drawn" / "0")
    with pytest.raises(ConfigError, match="as many forecasts as the others"):
        score_frames("forecast_puppets", folder, FEW)


def test_images_in_the_driving_pose(tmp_path):
    """The driving image itself is a perfect answer; the source is the baseline."""
    folder = tmp_path / "theirs"
    score_frames("fomm_puppets", folder, FEW)
    for item in folder.glob("**/seen"):
        (item.parent / "drawn").mkdir()
        shutil.copy(item / "0001.png", Path(item.parent) / "drawn" / "a.png")
    rows = {row["protocol"]: row for row in score_frames("fomm_puppets", folder, FEW)}
    assert list(rows) == ["l1"]
    assert rows["l1"]["value"] == 0
    assert rows["l1"]["baselines"]["copy_source"] > 0
