"""Rare HEIC files: deep grey, and colours that only their codes describe."""

import numpy as np
import pytest

from components.data.media.displayed import read_displayed
from components.data.media.images import read_image

pillow_heif = pytest.importorskip("pillow_heif")


@pytest.mark.parametrize("step", [1, 4])
def test_deep_grey_keeps_its_brightness(step, tmp_path):
    ramp = np.tile(np.arange(64, dtype=np.uint16) * step, (64, 1))
    image = pillow_heif.from_bytes("I;16", (64, 64), (ramp * 256).tobytes())
    image.save(tmp_path / "a.heic", quality=-1)
    np.testing.assert_allclose(read_image(tmp_path / "a.heic"), np.dstack([ramp] * 3), atol=1)


@pytest.mark.parametrize(
    ("primaries", "transfer", "warnings"),
    [(1, 13, 0), (12, 13, 1), (9, 16, 1)],
    ids=["sRGB", "P3", "PQ"],
)
def test_other_colours_than_srgb_give_a_warning(primaries, transfer, warnings, tmp_path, recwarn):
    image = pillow_heif.from_bytes("RGB", (64, 64), bytes(64 * 64 * 3))
    image.save(tmp_path / "a.heic", color_primaries=primaries, transfer_characteristics=transfer)
    read_displayed(tmp_path / "a.heic")
    assert sum("taken as sRGB" in str(each.message) for each in recwarn) == warnings
