"""Edits of several tabs, processes and programs to one set of labels are all kept."""

import numpy as np
import pytest

from components.data.formats.detect_format import read_labels
from tests.support.browser import opened
from tests.support.cases import for_each
from tests.support.tiny.walking_animal import NAMES
from zoo.cli.web_server import create_server
from zoo.tracking.annotate.page_points import merge_edit
from zoo.tracking.annotate.serving import PAGE
from zoo.tracking.annotate.session import AnnotationSession

GONE = (np.nan, np.nan)
A, B, MOVED = [(0.1, 0.1), (0.2, 0.2)], [(-0.5, 0.5), (-0.6, 0.6)], (0.4, 0.3)
NUDGED = (0.1001, 0.1)


@for_each(
    ("base", "edited", "saved", "is_single", "expected"),
    [
        ([], [[A[0], GONE]], [[GONE, A[1]]], True, [A]),  # each places a point
        ([], [A], [B], False, [B, A]),  # each adds an animal
        ([], [A], [[A[0], GONE]], False, [A]),  # both label the same animal
        ([A], [[MOVED, A[1]]], [[A[0], GONE]], True, [[MOVED, GONE]]),
        ([A], [], [A, B], False, [B]),  # a deletion spares the other's new animal
        ([A], [], [[A[0], MOVED]], True, [[A[0], MOVED]]),  # and the other's correction
        ([A, B], [A, [B[0], MOVED]], [B], False, [[B[0], MOVED]]),  # the other has deleted A
        ([A], [[A[0], MOVED]], [], True, [[A[0], MOVED]]),
        ([A], [[NUDGED, A[1]]], [[A[0], MOVED]], True, [[NUDGED, MOVED]]),  # any move counts
        ([A], [[A[0], MOVED]], [[NUDGED, A[1]]], True, [[NUDGED, MOVED]]),  # also the other's
        ([B, A], [A], [B, [NUDGED, A[1]]], False, [[NUDGED, A[1]]]),
    ],
)
def test_an_edit_changes_only_what_it_has_touched(base, edited, saved, is_single, expected):
    arrays = (np.reshape(each, (-1, 2, 2)).astype(float) for each in (base, edited, saved))
    np.testing.assert_array_equal(merge_edit(*arrays, is_single=is_single), expected)


@pytest.mark.promise("The rule for folders")
@pytest.mark.slow
def test_two_processes_and_a_spreadsheet_keep_each_others_labels(data):
    first, second = AnnotationSession(data, NAMES, 1), AnnotationSession(data, NAMES, 1)
    for t, session in enumerate((first, second, first)):
        session.set_instances(0, t, [[[0.5, 0.5], [0.25, 0.5]]])
    with first.file.open("a") as table:
        table.write("clip/000009,70,60,90,80\n")
    second.rename_point("tail", "tip")
    stale = {"names": list(NAMES), "instances": [[[0.1, 0.1], None]]}
    with pytest.raises(ValueError, match="changed elsewhere"):
        first.handle_request("/points/0/4", stale)
    first.set_instances(0, 5, [[[0.5, 0.5], None]])
    saved = read_labels(first.file)
    assert saved.names == ("body", "tip")
    assert [int(name[-6:]) for name in saved.files] == [0, 1, 2, 5, 9]
    np.testing.assert_allclose(saved.xy[-1], [[70, 60], [90, 80]], atol=0.01)


@pytest.mark.exhaustive
def test_two_tabs_label_one_frame_in_a_browser(data):
    session = AnnotationSession(data, NAMES)

    def click(page, keypoint, x, y):
        page.evaluate(f"choosePoint({keypoint})")
        box = page.locator("canvas").bounding_box()
        with page.expect_response("**/points/*/*"):
            page.mouse.click(box["x"] + x * box["width"], box["y"] + y * box["height"])

    with opened(create_server(PAGE, session.handle_request)) as first:
        second = first.context.browser.new_page(viewport=first.viewport_size)
        second.goto(first.url)
        for page in (first, second):
            page.wait_for_function("image !== undefined")
        click(first, 0, 0.25, 0.5)
        click(second, 1, 0.75, 0.25)  # it does not know of the first point
        click(first, 0, 0.25, 0.125)  # nor the first tab of the second
    [xy] = AnnotationSession(data).points.values()
    np.testing.assert_allclose(xy, [[-0.5, -0.75], [0.5, -0.5]], atol=0.02)
