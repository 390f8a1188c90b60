"""The pace that the stopwatch reports, on a clock that the test sets."""

from types import SimpleNamespace

import pytest

from components.hooks import stopwatch


def test_the_pace_is_the_shortest_loading_time_plus_the_mean_step(monkeypatch):
    # Three steps warm up. The next two load for 2 and 1 seconds, and compute for 3 and 5.
    clock = iter([10, 20, 30, 40, 50, 60, 62, 65, 66, 71])
    monkeypatch.setattr(stopwatch, "time", SimpleNamespace(monotonic=lambda: next(clock)))
    hook = stopwatch.Stopwatch(seconds=11)
    for step in range(4):
        hook.before_train_iter(None, step)
        hook.after_train_iter(None, step)
    hook.before_train_iter(None, 4)
    with pytest.raises(stopwatch.TimingFinished) as caught:
        hook.after_train_iter(None, 4)
    assert caught.value.pace == 1 + (3 + 5) / 2
