"""A program stores what the library has given it in each common way, and reads it back."""

import json
import pickle
from contextlib import suppress
from pathlib import Path

import mmengine
import torch
import yaml


def _load_checkpoint(file):
    return torch.serialization.load(file, weights_only=True)["kept"]  # torch.load may be patched


# file name -> how it is written, and how it is read
WAYS = {
    "plain.json": (lambda v, f: f.write_text(json.dumps(v)), lambda f: json.loads(f.read_text())),
    "safe.yaml": (
        lambda v, f: f.write_text(yaml.safe_dump(v)),
        lambda f: yaml.safe_load(f.read_text()),
    ),
    "mmengine.yaml": (mmengine.dump, mmengine.load),
    "mmengine.pkl": (mmengine.dump, mmengine.load),
    "own.pickle": (
        lambda v, f: f.write_bytes(pickle.dumps(v)),
        lambda f: pickle.loads(f.read_bytes()),
    ),
    "own.pth": (lambda v, f: torch.save({"kept": v}, f), _load_checkpoint),
}
REFERENCE = "plain.json"


def write_all(value, folder):
    """Write a value in each way that takes it."""
    Path(folder).mkdir(parents=True)
    for name, (write, _) in WAYS.items():
        with suppress(Exception):  # `list_intact` leaves it out
            write(value, Path(folder, name))


def list_intact(folder):
    """Return the names of the files that give the value back, so that safe YAML takes it again."""
    names = []
    for name, (_, read) in WAYS.items():
        with suppress(Exception):
            again = yaml.safe_load(yaml.safe_dump(read(Path(folder, name))))
            if again == json.loads(Path(folder, REFERENCE).read_text()):
                names.append(name)
    return names
