"""Parts whose annotations name something that only a type checker imports."""

from typing import TYPE_CHECKING

import pytest
from torch import nn

from registry.errors import ConfigError
from registry.signatures import read_signature
from registry.typecheck import check_arguments

if TYPE_CHECKING:
    from decimal import Decimal


class Scale(nn.Module):
    def __init__(self, *, factor: Decimal | None = None):
        super().__init__()


def test_an_annotation_is_read_as_it_was_written():
    assert read_signature(Scale).parameters["factor"].annotation == "Decimal | None"


def test_the_arguments_of_such_a_part_are_still_checked_by_name():
    check_arguments(Scale, {"factor": 2}, "model")
    with pytest.raises(ConfigError, match="Did you mean 'factor'"):
        check_arguments(Scale, {"factr": 2}, "model")
