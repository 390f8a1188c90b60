"""An evaluation that keeps landmarks: interrupted, repeated, shared by processes; same scores."""

import numpy as np
import pytest

from components.pipelines.reconstruction import Reconstruction
from registry.errors import ConfigError
from zoo.evaluation.evaluate import score

MODEL = "keypointgan-puppets"
OPTIONS = {"evaluate.max_items": 10, "evaluate.fit_items": 30, "evaluate.batch_size": 8}
PROTOCOL = ["factorized_h36m:regression"]


def scores(folder=None, protocol=PROTOCOL, **options):
    return score(MODEL, options={**OPTIONS, **options}, protocols=protocol, landmarks=folder)


@pytest.fixture
def seen(monkeypatch):
    """How many images the networks look at, call by call."""
    calls, predict = [], Reconstruction.predict

    def counted(self, images):
        if len(images) > 1:  # loading a model tries it with one
            calls.append(len(images))
        return predict(self, images)

    monkeypatch.setattr(Reconstruction, "predict", counted)
    return calls


@pytest.mark.exhaustive
def test_what_was_found_before_is_not_sought_again(seen, tmp_path):
    plain = scores()
    whole = sum(seen)
    seen.clear()
    assert scores(tmp_path) == plain
    assert sum(seen) == whole
    last = max(tmp_path.glob("*/*.npz"), key=lambda file: file.stat().st_mtime_ns)
    with np.load(last) as stored:
        lost = len(stored["xy"])
    last.unlink()  # as if interrupted there
    seen.clear()
    assert scores(tmp_path) == plain
    assert sum(seen) == lost + 2 * 8  # and the first batch of both networks, to compare
    seen.clear()
    scores(tmp_path, ["bkind_h36m:regression"])
    assert sum(seen) == 2 * 8


@pytest.mark.slow
def test_changed_code_and_damaged_files_are_noticed(monkeypatch, tmp_path):
    scores(tmp_path)
    predict = Reconstruction.predict
    monkeypatch.setattr(Reconstruction, "predict", lambda self, x: predict(self, x.flip(-1)))
    with pytest.raises(ConfigError, match=r"not those that this model finds now.*Delete that"):
        scores(tmp_path)
    monkeypatch.undo()
    file = next(tmp_path.glob("*/*.npz"))
    file.write_bytes(file.read_bytes()[:100])
    with pytest.raises(ConfigError, match=rf"{file.name}' is damaged"):
        scores(tmp_path)


def test_scores_of_renders_are_refused(tmp_path):
    with pytest.raises(ConfigError, match="psnr: this needs more than the positions of landmarks"):
        score(
            "factorized-puppets",
            options={**OPTIONS, "evaluate.metrics": {"psnr": {"type": "metrics/psnr"}}},
            landmarks=tmp_path,
        )
    assert not list(tmp_path.iterdir())
