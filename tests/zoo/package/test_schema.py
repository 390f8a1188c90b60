"""What a package may say about its keypoints."""

import pytest

from zoo.errors import ZooError
from zoo.package.schema import SEMANTICS, check_keypoints


def keypoints(name):
    empty = {"groups": {}, "edges": [], "flip_pairs": []}
    return {"count": 2, "names": ["snout", name], "semantics": SEMANTICS[0], **empty}


@pytest.mark.parametrize("name", ["", "x" * 65, "tail\n", "\x1b[31mtail"])
def test_a_name_is_short_and_printable(name):
    check_keypoints(keypoints("x" * 64), "config.json")
    with pytest.raises(ZooError, match="1 to 64 printable characters"):
        check_keypoints(keypoints(name), "config.json")
