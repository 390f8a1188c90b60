"""What the tests of comparisons share."""

from copy import copy

import pytest


@pytest.fixture
def bare_runs(monkeypatch):
    """Leave out the trial steps, pictures and label-free scores, which outlast a few steps."""
    for name, result in {
        "registry.training.trial.preflight.dry_run": [],
        "zoo.training.comparison.runs.dry_run": [],
        "zoo.training.comparison.execution.score_without_labels": [],
        "components.hooks.summary.Summary.conclude": "",
        "components.hooks.summary.draw_training_images": None,
        "components.hooks.panels.Panels.after_train_iter": None,
    }.items():
        monkeypatch.setattr(name, lambda *_, result=result, **__: copy(result))
