"""Make the record of a run or a package from before 0.9.0, which stored little or none of it.

Only this module reads messages and logs. They were written by those releases, so rewording ours
changes nothing.
"""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from registry.build import build
from registry.composition.inferences import INFERRED_KEY, Inference, get_inferences, get_notes
from registry.config.input_size import get_image_size, is_size_left_to_data
from registry.data.record_framing import measure_size, record_framing
from registry.framing import (
    FRAMING_KEY,
    Framing,
    is_built_in_dataset,
    stated_framing,
    stated_options,
    unwrap_node,
)
from registry.migrations.sets import UNNAMED_FINDER
from registry.runtime.device import describe_hardware
from registry.runtime.precision import PRECISION_KEY

NOTES = {
    "value": r"(?P<key>model[\w.]*) = .*, worked out from its neighbours",
    "dropped": r"(?P<key>[\w.]+): dropped (?P<arguments>.*), unfit for ",
    "head": r"(?P<key>model[\w.]*): \S+ is put on ",
    "prior_keypoints": r"keypoints of (?P<key>data\.prior): ",
    "prior_edges": r"(?P<key>model[\w.]*)\.edges: (?P<pairs>.*)",
}
FORMER_RECORD_KEYS = {"manual_counters"}  # of the record.json of 0.9.0 and 0.10.0
HARDWARE_LINE = r"parameters on (?:(\d+) x )?(.+), (\d+) thread\(s\)"


def _read_inferences(cfg: Mapping[str, Any]) -> list[Inference]:
    """Return what was worked out for a config, which early releases stored only in words."""
    if INFERRED_KEY in cfg:
        return get_inferences(cfg)
    rows = []
    for kind, pattern in NOTES.items():
        for match in filter(None, map(re.compile(pattern).match, get_notes(cfg))):
            lists = {name: text.split(", ") for name, text in match.groupdict().items()}
            rows.append({**lists, "code": kind, "key": match["key"]})
    return rows


def read_run(state: Mapping[str, Any], folder: Path) -> dict[str, Any]:
    """Return the fields of ``RunRecord`` that a checkpoint and the log beside it tell."""
    log = folder / "log.txt"
    text = log.read_text("utf-8", "replace") if log.is_file() else ""
    hardware = (
        describe_hardware(device, int(threads), int(processes or 1))
        for processes, device, threads in re.findall(HARDWARE_LINE, text)
    )
    return {
        "release": None,
        "inferred": _read_inferences(json.loads(state.get("config", "{}"))),
        "hardware": list(dict.fromkeys(hardware)),
    }


def read_framing(cfg: Mapping[str, Any], state: Mapping[str, Any], folder: Path | None) -> Framing:
    """Return how a run's frames were made: by its checkpoint, or else by its config and data."""
    if FRAMING_KEY in state:
        return _without_unused_student(_correct_framing(state[FRAMING_KEY], cfg))
    record = stated_framing(cfg)
    node = cfg.get("data", {}).get("train")
    frames = unwrap_node(node)
    reads_files = frames.get("type") == "datasets/frames"
    # A model must open whatever has become of its data, and a user's dataset may raise anything.
    with suppress(Exception):
        if reads_files and Path(frames["root"], "frames.sqlite").is_file():
            plain = {key: frames[key] for key in ("type", "root", "image_size")}
            store = build({**plain, "pair": "same"}, "data.train").frame_source()
            return dict((store.describe_fit() or record) | store.describe_finder())
        if reads_files and Path(frames["root"]).exists():
            return stated_options(node)  # what it does not state is its default
        if reads_files and folder:
            file = folder / "usual.json"
            record |= _guess_finder(json.loads(file.read_bytes()) if file.is_file() else None)
        is_oblong = isinstance(get_image_size({"data": {"train": frames}}), tuple)
        if is_oblong and is_size_left_to_data(cfg) and not is_built_in_dataset(frames):
            # Releases before 0.7.0, which store no precision, gave such a pair no meaning.
            if "optimizer" in state and PRECISION_KEY not in state:
                record["image_size"] = None
            record |= measure_size(build(node, "data.train", "datasets"))
    return record


def _correct_framing(stored: Framing, cfg: Mapping[str, Any]) -> Framing:
    """Mend a record of 0.8.0, which took a user's dataset at its word and before its transforms."""
    record = {k: v for k, v in stored.items() if k not in ("fit", "crop")} | stated_options(stored)
    with suppress(Exception):  # the data may be gone
        if cfg["data"]["transforms"] and stored["image_size"] != get_image_size(cfg):
            dataset = build(cfg["data"]["train"], "data.train", "datasets")
            record["image_size"] = record_framing(cfg, dataset)["image_size"]
    return record


def read_package_framing(config: Mapping[str, Any]) -> Framing:
    """Return the section ``preprocess`` of a package's config.json, with any finder it lacks."""
    is_early = re.match(r"0\.[1-7]\.", config["min_library"])
    is_trained = config["training"].get("steps")
    finder = _guess_finder(config.get("usual")) if is_early and is_trained else {}
    record = {**finder, **config["preprocess"]}
    is_by_motion = config["training"].get("finders") == ["detectors/motion"]
    return _without_unused_student(record) if is_by_motion else record


def _without_unused_student(record: Framing) -> Framing:
    """Mend a record of 0.10.0, which named ``--finder student`` although no network had cropped.

    Its networks give each subject a class. The model then crops as it has learned, by ``auto``.
    """
    has_classes = "classes" in (record.get("subject") or {})
    if has_classes or record.get("finder") != {"type": "detectors/student"}:
        return record
    return {key: value for key, value in record.items() if key != "finder"}


def _guess_finder(statistics: Mapping[str, Any] | None) -> Framing:
    """Return an early model's finder, unless its statistics show that it learned whole frames."""
    return {} if statistics and not statistics.get("room") else {"finder": {"type": UNNAMED_FINDER}}
