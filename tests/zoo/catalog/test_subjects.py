"""Searching the zoo by subject, and for entries with weights."""

import pytest

import zoo
from zoo.catalog.subjects import find_subjects
from zoo.cli import main


@pytest.mark.parametrize(
    ("word", "found", "other"),
    [
        ("Face", "flow-portraits", "named-person-v2"),
        ("humans", "factorized-bbc", "fomm-vox"),
        ("animals", "discovery-cub", "fomm-puppets"),
        ("rat", "bkind-calms21", "discovery-cub"),
    ],
)
def test_a_subject_is_a_filter_and_a_pattern(word, found, other):
    names = zoo.names(subject=word)
    assert names == zoo.names(word)
    assert found in names
    assert other not in names


def test_every_entry_of_a_named_dataset_has_a_subject():
    assert {entry.dataset for entry in zoo.list() if not find_subjects(entry)} == {"own"}


def test_pretrained_leaves_out_entries_without_weights(capsys):
    expected = ["factorized-faces", "flow-portraits", "fomm-faces-flow", "keypointgan-faces"]
    assert zoo.names("faces", pretrained=True) == expected
    assert main(["list", "--subject", "faces", "--pretrained"]) == 0
    _, *rows = capsys.readouterr().out.splitlines()
    assert [row.split()[0] for row in rows] == expected


def test_an_unknown_subject_names_the_known_ones():
    with pytest.raises(ValueError, match=r"subject 'horses'\. Give one of faces, people, animals"):
        zoo.list(subject="horses")


@pytest.mark.parametrize(
    ("word", "found", "other"),
    [
        ("BBC", {"factorized-bbc", "factorized-people", "keypointgan-upper-body"}, "forecast-kth"),
        ("kth", {"forecast-kth", "forecast-people"}, "factorized-people"),
        ("forecast", {"forecast-people", "savp-bair"}, "factorized-kth"),
        ("animation", {"factorized-people", "fomm-vox"}, "named-person-v2"),
        ("VoxCeleb", {"fomm-vox", "x2face-vox"}, "fomm-taichi"),
        ("upper-body", {"keypointgan-upper-body"}, "keypointgan-h36m"),
        ("jakab", {"keypointgan-h36m", "imm-celeba"}, "fomm-vox"),
    ],
)
def test_a_word_of_the_papers_finds_their_configs_and_the_bundled_models(word, found, other):
    assert found <= set(zoo.names(word))
    assert other not in zoo.names(word)


def test_the_name_of_an_entry_finds_only_that():
    assert zoo.names("fomm-vox") == ["fomm-vox"]
