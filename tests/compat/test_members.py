"""New members harm neither old pickles nor users' classes; see ``freeze_members.py``."""

import dataclasses
import inspect
import pkgutil

import numpy as np
import pytest

from registry import pickles
from tests.compat.freeze_members import attributes, read_members
from tests.compat.user_program import Program
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

VERSIONS = sorted(f.parent.name for f in ROOT.glob("tests/compat/releases/*/members.json.gz"))
# class -> why no pickle holds it
PER_CLIP = "it exists only while one clip is drawn, and no model holds it"
NEVER_PICKLED = {
    "components.data.motion.track_discovery:_Follower": "lived within one call",
    "components.data.motion.track_discovery:_Starts": "lived within one call",
    "components._compat.rendering:ReleasedRendering": "it exists only while a command draws",
    "components.data.media.decoder:VideoDecoder": "it holds an open file",
    "components.data.motion.cuts:CutDetector": "it exists only while a recording is read",
    "components.data.subjects.footage:Footage": "it holds a temporary file",
    "components.data.subjects.shot_search:ShotSearch": "it holds a Footage",
    "components.data.subjects.survey:_Sighting": "it exists only while a recording is searched",
    "components.layers.networks.int8_unet:Int8UNet": "its packed weights cannot be pickled",
    "components.layers.pretrained.low_precision:LastConversion": "it is pickled without its state",
    "components.pipelines.portrait:_ClipDriver": PER_CLIP,
    "components.steps.expression:ExpressionTransfer": PER_CLIP,
    "components.steps.face_tracking:FaceTracker": PER_CLIP,
    "components.steps.face_tracking:TrackedFace": PER_CLIP,
    "components.steps.head_warping:HeadWarper": PER_CLIP,
    "registry.training.job:Job": "a run is stored as its checkpoint",
    "zoo.inference.chain.cuts:CutFinder": "it existed only within a call of predict",
    "zoo.inference.chain.resume_file:ResumeFile": "it exists only within a call of predict",
    "zoo.inference.chain.zoom:_Scorer": "it exists only while a zoom is chosen",
}
PICKLE_ADVICE = """
Give each new attribute the value with which the class behaves as it did:
- a plain value: a default in the class;
- a submodule, parameter or buffer (which such a default would hide), or a value that is mutable or
  derived: @fills_old_pickles(NAME=...) from registry/pickles.py;
- a field: put it last, with a default, and @opens_old_pickles on a dataclass.
List a moved or renamed class in _compat/moved.py, and one that nothing stores in NEVER_PICKLED."""
NAME_ADVICE = """
A user's class may have had these names before the library gave them a meaning. Begin the name with
an underscore, or check a member's type before using it, and never overwrite it. For a method, use
find_method or call_optional from registry/optional_methods.py. List a new optional attribute of a
protocol in LATER_DEFAULTS of registry/_compat/tables.py, and read it with getattr."""


def is_restored(cls, name):
    """Return whether an instance has an attribute although its pickle lacks it."""
    if issubclass(cls, tuple):
        return name in cls._field_defaults
    if any(name in vars(base).get("_filled_in_pickles", ()) for base in cls.__mro__):
        return True
    field = getattr(cls, "__dataclass_fields__", {}).get(name)
    if field and getattr(cls, "__setstate__", None) is pickles._set_state:
        return not (field.default is field.default_factory is dataclasses.MISSING)
    return hasattr(cls, name) and not inspect.ismemberdescriptor(getattr(cls, name))


def iter_faults(path, stored):
    try:
        cls = pkgutil.resolve_name(path)
    except (ImportError, AttributeError):
        yield f"{path} is gone"
        return
    present = attributes(cls)
    has_slots = dataclasses.is_dataclass(cls) and "__slots__" in vars(cls)
    if (has_slots or issubclass(cls, tuple)) and present[: len(stored)] != stored:
        yield f"{path} is pickled by position, so its fields must begin with {stored}"
    for name in present:
        if name not in stored and not is_restored(cls, name):
            yield f"{path} lacks {name}"


@pytest.mark.parametrize("version", VERSIONS)
def test_every_attribute_that_a_pickle_lacks_has_a_default(version):
    classes = read_members(version)["attributes"]
    assert len(classes) > 400
    paths = sorted(classes.keys() - NEVER_PICKLED.keys())
    faults = [fault for path in paths for fault in iter_faults(path, classes[path])]
    if faults:
        pytest.fail("\n".join([f"In a pickle of {version}:", *faults, PICKLE_ADVICE]), False)


@pytest.mark.usefixtures("short_summaries")
def test_a_class_may_have_its_own_use_for_every_name_that_is_newer(tmp_path_factory, monkeypatch):
    monkeypatch.chdir(tmp_path_factory.mktemp("plain"))
    plain = Program()
    known = read_members("0.5.0")["names"]
    newer = {role: plain.touched[role] - set(names) for role, names in known.items()}
    newer["pipelines"].add("renderer")  # in 0.5.0, only some commands looked for it
    newer = {role: sorted(names) for role, names in newer.items() if names}
    assert "prepare" in newer["datasets"]
    for value in ("lambda self: 1 / 0", "nn.Identity()", "['mine']", "True"):
        monkeypatch.chdir(tmp_path_factory.mktemp("own"))
        try:
            own = Program(newer, value)
            assert not own.hidden, f"hidden or overwritten: {sorted(own.hidden)}"
            np.testing.assert_equal(own.results, plain.results)
        except Exception as error:
            message = f"{error!r}\nThe members {newer} were each `{value}`.{NAME_ADVICE}"
            raise AssertionError(message) from error
