"""What a package may say about its keypoints."""

import json

import pytest

import zoo
from zoo.errors import ZooError
from zoo.package.schema import parse_config


def parse_with_name(name):
    config = zoo.info("fomm-puppets").config
    config["keypoints"]["names"][1] = name
    parse_config(json.dumps(config).encode(), "package")


@pytest.mark.parametrize("name", ["", "x" * 65, "tail\n", "\x1b[31mtail"])
def test_a_name_is_short_and_printable(name):
    parse_with_name("x" * 64)
    with pytest.raises(ZooError, match="1 to 64 printable characters"):
        parse_with_name(name)
