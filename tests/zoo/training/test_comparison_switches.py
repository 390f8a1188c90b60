"""compare --switch skips the configs that have no place for a change."""

import pytest

from registry.errors import ConfigError
from zoo.training.comparison.runs import add_switches, plan_runs

IMM, FOMM = "imm_puppets", "fomm_puppets_flow"


def switch(tmp_path, text, seeds=1):
    """Return the config of each switched run, and the notes."""
    notes = []
    runs = add_switches(plan_runs([IMM, FOMM], tmp_path, 1, seeds=seeds), False, [text], notes)
    assert [run.title for run in runs if not run.switch] == [IMM, FOMM] * seeds
    return [run.title for run in runs if run.switch], notes


@pytest.mark.parametrize(
    ("text", "taker", "skipped"),
    [
        ("model.motion.type=motions/monkeynet", FOMM, IMM),  # no such slot
        ("model.decoder.blocks=1", FOMM, IMM),  # no such argument
        ("losses.flow=None", FOMM, IMM),
        ("model.rasterizer=None", IMM, FOMM),  # nothing to take out
        ("model.compositor.type=compositors/add", IMM, FOMM),  # empty in both; FOMM draws no pose
        ("model.rasterizer.type=rasterizers/gaussian", IMM, FOMM),  # FOMM would not call it
    ],
)
def test_a_config_without_a_place_is_skipped(text, taker, skipped, tmp_path):
    titles, [note] = switch(tmp_path, text)
    assert titles == [taker]
    assert skipped in note
    assert text.partition("=")[0] in note


def test_all_values_and_seeds_share_one_note(tmp_path):
    titles, notes = switch(tmp_path, "losses.flow.weight=1,2", seeds=2)
    assert (titles, len(notes)) == ([FOMM] * 4, 1)


def test_a_variable_skips_the_configs_that_do_not_assign_it(tmp_path):
    planned = plan_runs([IMM, "thewlis_puppets"], tmp_path, 1)
    assert [run.name for run in add_switches(planned, False, {"width": 8})] == [
        IMM,
        f"{IMM}_width=8",
        "thewlis_puppets",
    ]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("model.decodr.width=4", "no config has a place for model.decodr.width.*mean 'decoder'"),
        (f"{IMM}:losses.flow=None", f"{IMM} has no place for losses.flow"),
        (f"{FOMM}:model.compositor.type=compositors/add", "needs the drawn landmarks"),
        ("model.compositor.type=compositors/ad", "there is no compositor 'compositors/ad'"),
    ],
)
def test_a_mistake_is_not_skipped(text, message, tmp_path):
    with pytest.raises(ConfigError, match=message):
        switch(tmp_path, text)
