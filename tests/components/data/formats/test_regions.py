"""The file of regions, and their geometry against shapely's."""

import numpy as np
import pytest
import shapely

from components.data.formats.regions import read_regions, write_regions
from tests.support.cases import for_each

TEXT = """\
# the rig in room 2
width: 200
height: 100
regions:
  - name: cage 10
    animals: 2
    rectangle: {left: 0, top: 10, right: 60, bottom: 120}
  - name: no
    circle: {x: 100, y: 50.5, radius: 30}
  - Name: cage 9
    polygon: [[140, 5], [195, 5], [195, 95], [170, 30], [140, 95]]
"""


def read(folder, text=TEXT, encoding="utf-8"):
    (folder / "rig.yaml").write_text(text, encoding=encoding)
    return read_regions(folder / "rig.yaml")


def test_shapes_hold_the_points_that_shapely_finds_in_them(tmp_path):
    regions = read(tmp_path)
    assert regions.individuals == ["cage 9", "cage 10_1", "cage 10_2", "no"]
    assert [regions.region_of(n).name for n in (1, 2, 3)] == ["cage 10", "cage 10", "no"]
    shapes = (
        shapely.Polygon([(140, 5), (195, 5), (195, 95), (170, 30), (140, 95)]),
        shapely.box(0, 10, 60, 120),
        shapely.Point(100, 50.5).buffer(30, 256),
    )
    xy = np.random.default_rng(0).uniform(-10, 210, (4000, 2))
    for region, shape in zip(regions.regions, shapes, strict=True):
        np.testing.assert_array_equal(region.contains(xy), shapely.contains_xy(shape, *xy.T))
        assert not region.contains(np.full(2, np.nan))
        area = shape.intersection(shapely.box(0, 0, 200, 100)).area
        assert region.mask.sum() == pytest.approx(area, rel=0.01)


def test_a_cut_shows_nothing_of_what_lies_outside(tmp_path):
    circle = read(tmp_path).regions[2]
    y, x = np.mgrid[:100, :200]
    gray = np.where(np.hypot(x - 100, y - 50.5) <= 30, 80, 255).astype(np.uint8)
    gray[50, 100] = 7
    for image in (gray, np.dstack([gray] * 3)):
        cut = circle.cut(image)
        assert set(np.unique(cut)) == {7, 80}
        assert np.all(cut[50 - circle.origin[1], 100 - circle.origin[0]] == 7)


def test_a_file_is_the_same_however_it_was_saved(tmp_path):
    regions = read(tmp_path)
    write_regions(tmp_path / "again.yaml", regions)
    assert read_regions(tmp_path / "again.yaml") == regions
    for encoding in ("utf-8-sig", "utf-16"):
        assert read(tmp_path, TEXT.replace("\n", " \r\n"), encoding) == regions
    assert read(tmp_path, TEXT.replace(": ", ":\xa0")) == regions  # as copied from a web page


@for_each(
    ("old", "new", "message"),
    [
        ("width: 200\n", "", "lacks width"),
        ("animals: 2", "animal: 2", "Did you mean 'animals'"),
        ("animals: 2", "animals: 0", "animals of region 'cage 10' must be a whole number"),
        ("  - name: no", "    name: no", "the key 'name' is repeated"),
        ("name: no", "name: Cage 10_2", "two regions or their animals"),
        ("name: no", "name: a/b", "without a slash"),
        ("50.5", "50,5", "decimal point"),
        ("x: 100", "x:100", "space after the colon"),
        ("x: 100", "x: nan", "x of region 'no' must be a number"),
        ("x: 100", "x: 900", "covers less than"),
        ("x: 100", "x: 50", "'cage 10' and 'no' overlap"),
        ("right: 60", "right: 0", "right must exceed left"),
        ("[170, 30]", "[170, 30, 5]", "corners of two numbers"),
        ("    circle: {x: 100, y: 50.5, radius: 30}\n", "", "exactly one of"),
        ("    animals", "\tanimals", "not valid YAML"),
    ],
)
def test_a_mistake_is_named(old, new, message, tmp_path):
    assert old in TEXT
    with pytest.raises(ValueError, match=rf"rig\.yaml.*{message}"):
        read(tmp_path, TEXT.replace(old, new))
