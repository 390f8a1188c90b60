"""The moments of an optimizer stay with their parameters when the groups have changed."""

import pytest
from torch import nn

from registry.migrations.training_state import migrate_optimizer

MODEL = nn.ModuleDict(
    {name: nn.Linear(1, 1, bias=False) for name in ("extra", "predictor", "loss")}
)
EXTRA, PREDICTOR, LOSS = MODEL.parameters()


def saved(**groups):
    indices = [index for group in groups.values() for index in group]
    param_groups = [{"name": name, "params": group} for name, group in groups.items()]
    return {"state": {index: f"moments {index}" for index in indices}, "param_groups": param_groups}


@pytest.mark.parametrize(
    ("state", "groups", "expected"),
    [
        (saved(generator=[0, 1]), {"motion": [EXTRA], "generator": [LOSS]}, {0: 0, 1: 1}),
        (saved(predictor=[0]), {"predictor": [EXTRA, PREDICTOR], "losses": [LOSS]}, {1: 0}),
        (saved(b=[0], a=[1]), {"a": [EXTRA], "b": [LOSS]}, {0: 1, 1: 0}),
    ],
)
def test_split_widened_added_and_reordered_groups(state, groups, expected):
    migrate_optimizer(state, MODEL, [{"name": k, "params": v} for k, v in groups.items()])
    assert state["state"] == {new: f"moments {old}" for new, old in expected.items()}
    assert [group["name"] for group in state["param_groups"]] == list(groups)


def test_the_state_of_another_model_stays_for_the_check_to_refuse():
    state = saved(generator=[0, 1])
    migrate_optimizer(state, MODEL, [{"name": "generator", "params": [EXTRA]}])
    assert state == saved(generator=[0, 1])
