"""``train.init`` loads the layers that fit, and names all others."""

import json

import pytest
import torch

from registry import ConfigError, load_config
from registry.build import build_model
from registry.io import checkpoint
from registry.training.initial_weights import load_initial_weights
from registry.training.job_builder import build_job

SMALL = {"image_size": 32, "width": 4}
CLIPS = {"data.train.frame_dataset.clips": 2, "model.predictor.width": 8, "evaluate": {}}


def store(folder, config, **options):
    """Save a model as a run's checkpoint would hold it; return the file and the weights."""
    cfg = load_config(config, SMALL | options)
    model = build_model(cfg)
    state = {"config": json.dumps(cfg), "model": model.state_dict(prefix="pipeline.")}
    checkpoint.save(state, folder / "source.pth")
    return str(folder / "source.pth"), model.state_dict()


def start(folder, config, init, **options):
    cfg = load_config(config, SMALL | options | {"train.init": init})
    model = build_model(cfg)
    _, notes = load_initial_weights(model, cfg, folder, None)
    return model, notes


def test_another_number_of_landmarks_keeps_the_layers_that_fit(tmp_path):
    file, stored = store(tmp_path, "imm_puppets")
    model, [note] = start(tmp_path, "imm_puppets", {"pipeline": file}, num_landmarks=5)
    own = model.state_dict()
    resized = {key.rpartition(".")[0] for key in own if own[key].shape != stored[key].shape}
    assert len(resized) == 2  # the encoder's last layer and the decoder's first
    for key, value in own.items():
        assert key.rpartition(".")[0] in resized or torch.equal(value, stored[key]), key
    named = note.partition("does not fit ")[2].partition(", which")[0].split(", ")
    assert set(named) == resized


@pytest.mark.slow
def test_a_new_decoder_starts_anew(tmp_path):
    file, stored = store(tmp_path, "factorized_puppets")
    swap = {"model.decoder.type": "decoders/spade"}
    model, notes = start(tmp_path, "factorized_puppets", {"pipeline": file}, **swap)
    for key, value in model.encoder.state_dict(prefix="encoder.").items():
        assert torch.equal(value, stored[key])
    assert notes[-1].endswith("does not fit decoder, which will start anew")


@pytest.mark.slow
@pytest.mark.parametrize("part", ["encoder", "pipeline"])
def test_an_encoder_keeps_its_weights_under_a_new_head(part, tmp_path):
    file, stored = store(tmp_path, "factorized_puppets")
    swap = {"model.bottleneck.type": "bottlenecks/channel_softmax"}
    model, _ = start(tmp_path, "factorized_puppets", {part: file}, **swap)
    under_head = model.encoder.encoder.state_dict(prefix="encoder.")
    assert under_head.keys() == {key for key in stored if key.startswith("encoder.")}
    assert all(torch.equal(value, stored[key]) for key, value in under_head.items())


def test_a_part_that_the_model_lacks_is_left_over(tmp_path):
    file, stored = store(tmp_path, "imm_puppets")
    state = checkpoint.load(file)
    state["model"]["pipeline.critic.weight"] = torch.ones(3)
    checkpoint.save(state, tmp_path / "source.pth")
    model, [note] = start(tmp_path, "imm_puppets", {"pipeline": file})
    assert all(torch.equal(value, stored[key]) for key, value in model.state_dict().items())
    assert note.endswith("has layers that are not used: critic")


def test_weights_that_hardly_fit_are_refused(tmp_path):
    file, _ = store(tmp_path, "imm_puppets")
    with pytest.raises(ConfigError, match=r"do not fit the model.*leave it out of train\.init"):
        start(tmp_path, "imm_puppets", {"encoder": file}, width=6)


def test_a_frozen_part_needs_all_its_layers(tmp_path):
    file, _ = store(tmp_path, "factorized_puppets")
    init = {"image_pipeline": f"{file}:pipeline"}
    assert start(tmp_path, "forecast_puppets", init)[1] == []
    with pytest.raises(ConfigError, match="will not be trained"):
        start(tmp_path, "forecast_puppets", init, num_landmarks=5)


def test_a_frozen_part_with_other_settings_than_its_weights_is_named(tmp_path):
    file, _ = store(tmp_path, "factorized_puppets", **{"model.rasterizer.scale": 3.0})
    _, [note] = start(tmp_path, "forecast_puppets", {"image_pipeline": f"{file}:pipeline"})
    assert note.line.startswith("warning: model.image_pipeline.rasterizer.scale is 2.0, but ")
    assert "was trained with 3.0" in note


@pytest.mark.slow
def test_a_frozen_part_without_weights_is_named(tmp_path):
    file, _ = store(tmp_path, "factorized_puppets")

    def notes(init):
        cfg = load_config("forecast_puppets", SMALL | CLIPS | {"train.init": init})
        return list(build_job(cfg, tmp_path / "run").setup.init_notes)

    assert notes({"image_pipeline": f"{file}:pipeline"}) == []
    [note] = notes({})
    assert note.line.startswith("warning: model.image_pipeline is frozen, and so keeps its random")


def test_a_frozen_part_that_gets_other_frames_is_named(tmp_path):
    file, _ = store(tmp_path, "factorized_puppets")
    checkpoint.save(checkpoint.load(file) | {"preprocess": {"fit": "pad"}}, tmp_path / "source.pth")
    cfg = load_config("forecast_puppets", SMALL | {"train.init.image_pipeline": f"{file}:pipeline"})
    model = build_model(cfg)
    assert load_initial_weights(model, cfg, tmp_path, None, framing={"fit": "pad"})[1] == []
    _, [note] = load_initial_weights(model, cfg, tmp_path, None, framing={"fit": "stretch"})
    assert "gets frames that are stretched, but those of" in note
