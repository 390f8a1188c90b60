"""An argument takes effect or is refused, but what an earlier release has stored still opens."""

import pytest

import zoo
from registry import ConfigError, build
from registry.migrations.configs import migrate_components
from tests.support.prior_poses import SIZE, make_poses, read_all, write_clip, write_poses
from zoo.errors import UsageError

FRAMES = dict(type="datasets/frames", root="clip", image_size=16)


@pytest.fixture(autouse=True)
def _in_folder_with_a_clip(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_clip("clip")


@pytest.mark.parametrize(
    ("node", "name", "value"),
    [
        (FRAMES, "fold", [0, 2]),
        (FRAMES, "exclude_fold", [0, 2]),
        (dict(FRAMES, pair="same"), "pair_range", [1, 2]),
        (dict(type="datasets/figures"), "up_axis", "z"),
        (dict(type="bottlenecks/gaussian"), "variance", 0.1),
        (dict(type="losses/flow_agreement"), "updates", 3),
        (dict(type="motions/dense_motion", num_landmarks=2, width=4, depth=1), "dropout_until", 9),
        (dict(type="predictors/gru", num_landmarks=2, width=4), "condition_values", ["a", "b"]),
        (dict(type="rasterizers/gaussian", image_size=16, map_size=8), "stride", 4),
        (dict(type="readers/video", raw="clip", autocrop=False), "crop_scale", 3.0),
    ],
)
def test_an_argument_without_effect_is_refused_unless_it_was_stored(node, name, value):
    given = {**node, name: value}
    with pytest.raises(ConfigError, match=f"{name} has no effect without"):
        build(given)
    stored = migrate_components(given, "0.10.0")
    assert stored == node
    build(stored)


def test_a_default_may_be_spelled_out():
    assert build(dict(type="bottlenecks/gaussian", variance=0.008)).covariance == "fitted"


@pytest.mark.parametrize(
    ("folds", "message"),
    [(dict(fold=(0, 2), exclude_fold=(1, 2)), "exclude_fold has"), (dict(fold=(2, 2)), "k < n")],
)
def test_impossible_folds(folds, message):
    with pytest.raises(ConfigError, match=message):
        build(dict(FRAMES, labelled_only=True, **folds))


def test_the_box_of_poses_needs_a_choice_of_fit():
    plain = dict(type="datasets/poses", source=write_poses(make_poses()), size=SIZE)
    given = dict(plain, box_height=(0.2, 0.3))
    with pytest.raises(ConfigError, match="box_height has no effect without fit='box'"):
        build(given)
    assert (read_all(build(migrate_components(given, "0.10.0"))) == read_all(build(plain))).all()


@pytest.mark.parametrize(
    ("call", "name"),
    [
        (lambda: zoo.prepare("clip", reader="celeba", size=64), "no .?size"),
        (
            lambda: zoo.prepare("clip", finder="auto", options={"finder": "motion"}),
            "both name a finder",
        ),
        (lambda: zoo.evaluate("a.csv", labels="b.csv", launcher="pytorch"), "launcher. shares"),
        (lambda: zoo.evaluate("a.csv", labels="b.csv", device="cpu"), "no .?device"),
        (lambda: zoo.train("imm_video", rehearse=True, download=True), "no .?download"),
    ],
)
def test_functions_refuse_what_they_cannot_use(call, name):
    with pytest.raises((UsageError, ConfigError), match=name):
        call()
