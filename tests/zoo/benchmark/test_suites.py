"""The sections of `benchmark`."""

from zoo.benchmark.suites import SECTIONS


def test_sections_have_the_names_of_the_command_line():
    assert list(SECTIONS) == ["ops", "train", "infer", "zoo", "data"]
