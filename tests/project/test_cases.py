"""A test that loops over its cases fails if any of them does, and names each of those."""

import pytest

from tests.support.cases import for_each


def test_every_failed_case_is_named():
    @for_each("number", range(5))
    def check(number):
        if number == 0:
            pytest.skip("not available")
        if number == 1:
            pytest.fail("refused")
        assert 1 / (number - 2) != 1, "one"

    with pytest.raises(AssertionError) as caught:
        check()
    assert str(caught.value).splitlines()[:4] == [
        "3 of 5 cases failed:",
        "[number=1] Failed: refused",
        "[number=2] ZeroDivisionError: division by zero",
        "[number=3] AssertionError: one",
    ]


def test_stacked_loops_run_every_combination_with_the_fixtures():
    seen = []

    @for_each("letter", "ab")
    @for_each(("number", "square"), [(2, 4), (3, 9)])
    def check(letter, number, square, fixture):
        fixture.append(f"{letter}{number}{square}")

    check(fixture=seen)
    assert seen == ["a24", "a39", "b24", "b39"]
