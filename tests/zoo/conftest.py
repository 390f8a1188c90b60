"""The set of a walking animal, which the tests of labelling and of ``fit`` share."""

import shutil

import pytest

from tests.support.tiny.walking_animal import prepare_walk


@pytest.fixture(scope="module")
def walk_set(tmp_path_factory):
    return prepare_walk(tmp_path_factory.mktemp("walk"))


@pytest.fixture
def data(walk_set, tmp_path):
    return shutil.copytree(walk_set, tmp_path / "set")
