"""Files that torch wrote before its version 1.6, read without running what is in them."""

import pickle
from types import SimpleNamespace

import pytest
import torch
from torch import nn

from components.layers.pretrained.backbone import read_backbone_weights
from registry.initialization import LoadedTensors, init_weights
from registry.io.downloads import torchvision_state_dict
from registry.io.external_weights import read_weights
from registry.legacy_weights import LEGACY_MAGIC

STATE = {
    "weight": nn.Parameter(torch.rand(3, 4)),
    "turned": torch.rand(5, 6).t(),
    "part": torch.rand(10)[2:5],
    "empty": torch.empty(0, 2),
    "numbers": [torch.arange(4), torch.tensor([True, False]), torch.rand(4).bfloat16()],
    "size": torch.Size([1, 2]),
}
REST = {"lr": 1e-3, "names": ["a", ("b", None, True)]}


def written(path, state):
    torch.save(state, path, _use_new_zipfile_serialization=False)
    return path


def test_the_same_as_torch_reads(tmp_path):
    file = written(tmp_path / "old.pth", [STATE, REST])
    assert file.read_bytes().startswith(LEGACY_MAGIC)
    trusted = torch.load(file, weights_only=False)
    torch.save([STATE, REST], tmp_path / "new.pth")
    for result in (read_weights(file), read_weights(tmp_path / "new.pth")):
        torch.testing.assert_close(result[0], trusted[0], rtol=0, atol=0)
        assert result[1] == REST


def test_tensors_of_one_storage_stay_together(tmp_path):
    whole = torch.rand(6)
    result = read_weights(written(tmp_path / "a", [whole, whole[2:4]]))
    result[0][2] = 7
    assert result[1][0] == 7


def test_code_is_refused_and_named(tmp_path):
    file = written(tmp_path / "a", {"weight": torch.rand(2), "then": print})
    with pytest.raises(pickle.UnpicklingError, match=r"Weights only: GLOBAL \S+\.print "):
        read_weights(file)


def test_a_file_that_was_cut_anywhere_is_an_error(tmp_path):
    data = written(tmp_path / "a", {"weight": torch.rand(20)}).read_bytes()
    for length in range(len(LEGACY_MAGIC), len(data), 7):
        (tmp_path / "b").write_bytes(data[:length])
        with pytest.raises((EOFError, pickle.UnpicklingError)):
            read_weights(tmp_path / "b")


def test_more_memory_than_the_file_has_bytes_is_not_taken(tmp_path):
    class Writer(pickle.Pickler):
        def persistent_id(self, thing):
            kind = torch.FloatStorage
            return ("storage", kind, "0", "cpu", 10**12, None) if thing == "numbers" else None

    with (tmp_path / "a").open("wb") as file:
        file.write(LEGACY_MAGIC + pickle.dumps(1001, 2) + pickle.dumps({}, 2))
        Writer(file, 2).dump(["numbers"])
    with pytest.raises(ValueError, match="a storage of 1000000000000 numbers"):
        read_weights(tmp_path / "a")


@pytest.mark.slow
def test_no_reader_of_weights_needs_torch_for_the_old_format(tmp_path, monkeypatch):
    def refuse(*_, **__):  # as torch 2.16 does
        raise RuntimeError("weights_only=True is not supported for this format")

    monkeypatch.setattr(torch, "load", refuse)
    state = nn.Linear(2, 3).state_dict()
    wrapped = {"state_dict": {f"module.{key}": value for key, value in state.items()}}
    file = written(tmp_path / "old.pth", wrapped)
    torch.testing.assert_close(read_backbone_weights(file), state)

    layer = nn.Linear(2, 3)
    layer.init_cfg = {"type": "Pretrained", "checkpoint": str(file)}
    init_weights(layer, "model", LoadedTensors())
    torch.testing.assert_close(layer.state_dict(), state)

    monkeypatch.setattr(torch.hub, "get_dir", lambda: tmp_path)
    (tmp_path / "checkpoints").mkdir()
    written(tmp_path / "checkpoints/vgg.pth", state)
    weights = SimpleNamespace(url="models/vgg.pth", get_state_dict=refuse)
    torch.testing.assert_close(torchvision_state_dict(weights, "VGG"), state)
