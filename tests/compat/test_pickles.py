"""The results that earlier releases have pickled open whole; ``freeze_pickles.py`` wrote them."""

import copy
import dataclasses
import pickle

import numpy as np
import pytest

from tests.support.paths import ROOT
from tests.support.tiny.tracks import make_tracks

VERSIONS = ["0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0"]


@pytest.mark.parametrize("version", VERSIONS)
def test_stored_fields_keep_their_values_and_later_ones_have_their_defaults(version):
    stored = pickle.loads((ROOT / f"tests/compat/pickles/{version}.pickle").read_bytes())
    assert len(stored) >= 22
    for name, (result, values) in stored.items():
        assert type(result).__name__ == name
        if dataclasses.is_dataclass(result):
            defaults = {
                field.name: field.default_factory()
                if callable(field.default_factory)
                else field.default
                for field in dataclasses.fields(result)
            }
        else:
            defaults = result._field_defaults
        for field, expected in (defaults | values).items():
            np.testing.assert_equal(getattr(result, field), expected, f"{name}.{field}")
    assert vars(stored["Tracks"][0]).keys() == vars(make_tracks()).keys()


def test_a_present_result_is_copied_with_all_its_fields():
    tracks = dataclasses.replace(make_tracks(), individuals=("ann",), calibrated=True)
    for other in (copy.copy(tracks), pickle.loads(pickle.dumps(tracks))):
        np.testing.assert_equal(vars(other), vars(tracks))
