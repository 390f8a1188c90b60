"""Pickle one of each result of a release: ``python freeze_pickles.py CHECKOUT VERSION``.

CHECKOUT is a folder with that release's source, whose classes write ``pickles/VERSION.pickle``.
Each result is stored beside a dict of the values that it was given, by its class's present name.
"""

import dataclasses
import inspect
import pickle
import sys
from importlib import import_module
from pathlib import Path

import numpy as np

# present name -> the names that it has had
RESULTS = {
    name: (name,)
    for name in (
        *("Access", "AnimationResult", "Annotations", "Entry", "ExportResult", "FitResult"),
        *("FrameNames", "ModelInfo", "Poses", "PredictionResult", "Preprocess", "PullResult"),
        *("PreprocessedImages", "PushResult", "SuspectLabel", "Tracks", "VerifyResult"),
        *("Encoding", "Landmarks", "Layers", "Motion", "Outputs", "PredictThresholds"),
        *("Camera", "Prompt", "Subjects", "SubjectTrack"),
        *("Candidate", "CompareResult", "Masks", "PreparedSet", "TrainResult"),
    )
} | {
    "PossibleIdSwitch": ("PossibleIdSwitch", "DoubtfulMoment"),
    "StageScores": ("StageScores", "Checkpoint"),
}
MODULES = (
    *("registry.contract", "zoo.inference.live.predictor", "zoo.inference.live"),
    *("zoo.results.tracks", "zoo.inference.tracks", "zoo.recordings.recording"),
    *("zoo.inference.frame_names", "zoo.inference.predict", "zoo.rendering.animate"),
    *("zoo.inference.animate", "zoo.fewshot.fit", "zoo.fewshot.report", "zoo.fewshot.schedule"),
    *("zoo.models.export", "zoo.models.info", "zoo.models.pull", "zoo.models.verify"),
    *("zoo.models.preprocess", "zoo.hub.upload", "zoo.catalog.model_refs", "zoo.catalog.entry"),
    *("registry.thresholds", "registry.subjects", "zoo.results.masks", "zoo.training.compare"),
    *("zoo.training.prepare", "zoo.training.train", "zoo.fewshot.evaluation.report"),
    "zoo.fewshot.planning.schedule",
)


def make(cls):
    """Return an instance whose fields all differ, without its checks, and their values."""
    if not dataclasses.is_dataclass(cls):
        values = {name: f"its {name}" for name in cls._fields}
        return cls(**values), values
    values = {field.name: f"its {field.name}" for field in dataclasses.fields(cls)}
    if cls.__name__ == "Tracks":
        values["xy"] = np.arange(4, dtype=np.float32).reshape(2, 1, 1, 2)
    result = object.__new__(cls)
    for name, value in values.items():
        object.__setattr__(result, name, value)
    return result, values


def main(checkout, version):
    sys.path.insert(0, str(checkout))
    classes = {}
    for module in MODULES:
        path = checkout / module.replace(".", "/")
        if path.with_suffix(".py").is_file():
            members = vars(import_module(module))
            assert Path(members["__file__"]).is_relative_to(checkout)
            classes = {k: v for k, v in members.items() if inspect.isclass(v)} | classes
    results = {
        present: make(classes[name])
        for present, names in RESULTS.items()
        for name in names
        if name in classes
    }
    (Path(__file__).parent / "pickles" / f"{version}.pickle").write_bytes(pickle.dumps(results, 4))


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), sys.argv[2])
