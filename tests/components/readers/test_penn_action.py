"""The label files of Penn Action."""

import numpy as np
import pytest
import scipy.io

from components.readers.penn_action import PennAction


def penn_action(path, frames, action, view, dtype):
    x = np.tile(np.arange(13, dtype=dtype) + 10, (frames, 1))
    visibility = np.ones((frames, 13), np.uint8)
    visibility[:, 0] = visibility[:, 1] = 0
    x[:, 1] = 1  # never placed
    y = np.where(x == 1, 1, x + 100).astype(dtype)
    scipy.io.savemat(
        path,
        {
            "x": x,
            "y": y,
            "visibility": visibility,
            "action": action,
            "pose": view,
            "train": 1,
            "bbox": np.zeros((frames, 4)),
            "nframes": np.uint8(frames),
            "dimensions": np.array([[270, 480, frames]], np.uint16),
        },
    )


def test_labels_of_any_type_count_from_zero(tmp_path):
    penn_action(tmp_path / "0002.mat", 5, "jumping_jacks", "front", np.float64)
    penn_action(tmp_path / "0010.mat", 2, "bowl", "left", np.uint8)
    for name, length, view in (("jumping_jacks/0002", 5, "front"), ("bowl/0010", 2, "left")):
        [clip] = PennAction(raw=str(tmp_path), views=(view,)).clips()
        assert clip.name == name
        np.testing.assert_array_equal(clip.xy[:, 0], [[9, 109]] * length)  # 1-based 10, 110
        np.testing.assert_array_equal(clip.visible[:, :3], [[1, 0, 2]] * length)


@pytest.mark.parametrize("text", [None, "", "text " * 100], ids=["other", "empty", "text"])
def test_a_broken_label_file_is_named(text, tmp_path):
    scipy.io.savemat(tmp_path / "1.mat", {"x": [1]})
    if text is not None:
        (tmp_path / "1.mat").write_text(text)
    with pytest.raises(ValueError, match=r"1\.mat' is not a Penn Action label file"):
        list(PennAction(raw=str(tmp_path)).clips())
