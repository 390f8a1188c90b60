"""compare keeps each individual on one side of its split, and says so only if it was told them."""

from itertools import product

import cv2
import numpy as np
import pytest

from registry.errors import ConfigError
from zoo.training.comparison.individuals import read_individuals
from zoo.training.comparison.shared_data import share_data

PEOPLE = ("ann", "bea", "cyd", "dan")


def split(folder, names, groups=None):
    """Return the clips that are held out, and the notes by their code."""
    rows = ["file,nose_x,nose_y"]
    for name, t in product(names, range(2)):
        (folder / "clips" / name).mkdir(parents=True, exist_ok=True)
        cv2.imwrite(str(folder / f"clips/{name}/{t}.png"), np.zeros((8, 8, 3), np.uint8))
        rows.append(f"{name}/{t}.png,3,4")
    (folder / "labels.csv").write_text("\n".join(rows))
    shared = share_data(folder / "clips", folder / "labels.csv", None, False, groups)
    assert shared.train["exclude"] == shared.test["include"]
    return set(shared.test["include"]), {note.code: note for note in shared.notes}


@pytest.mark.parametrize(
    "pattern", ["{who}_{what}", "{what}_{who}", "{who}/{what}", "{what}/{who}"]
)
def test_individuals_are_found_at_either_end_of_the_names(pattern, tmp_path):
    names = {pattern.format(who=a, what=b): a for a, b in product(PEOPLE, ("run", "walk"))}
    held_out, _ = split(tmp_path, names)
    assert held_out == {name for name, who in names.items() if who == "dan"}


def test_ambiguous_names_are_reported_and_a_table_decides(tmp_path):
    names = {f"{what}_{who}": who for who, what in product(PEOPLE, ("run", "sit", "walk"))}
    _, notes = split(tmp_path, names)
    assert "ann, bea, cyd" in notes["words_on_both_sides"]
    rows = [f"{name}.mp4,{who}" for name, who in names.items()]
    (table := tmp_path / "groups.csv").write_text("\n".join(["clip,individual", *rows]))
    held_out, notes = split(tmp_path, names, table)
    assert held_out == {"run_cyd", "sit_cyd", "walk_cyd", "run_dan", "sit_dan", "walk_dan"}
    assert set(notes) == {"held_out_clips"}


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_table_is_read_as_a_spreadsheet_saves_it(encoding, tmp_path):
    text = "Individual;Age;Clip\r\nZoë;3;Day1\\A.MP4\r\n\r\nzoë ;4;day2\r\nBo;5;day1/b\r\n"
    (table := tmp_path / "groups.csv").write_bytes(text.encode(encoding))
    assert read_individuals(table, ["day1/a", "day1/b", "day2/a"]) == ["zoë", "bo", "zoë"]


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("a,ann\nb,bea", "must name the columns"),
        ("clip,individual\na,ann\nb,", "no individual for the clip 'b'"),
        ("clip,individual\na,ann\nb,ann\nb,bea", "gives the clip 'b' to ann, bea"),
        ("clip,individual\na,ann\nb,ann", "show one individual"),
    ],
)
def test_a_table_that_cannot_decide_is_refused(text, problem, tmp_path):
    (table := tmp_path / "groups.csv").write_text(text)
    with pytest.raises(ConfigError, match=problem):
        split(tmp_path, ["a", "b"], table)
