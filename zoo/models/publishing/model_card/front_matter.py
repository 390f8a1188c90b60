"""The YAML front matter of a card, which the Hub reads: licence, tags and results."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from typing import Any

from zoo.models.publishing.model_card.backbones import (
    get_backbones,
)

# the Hub's task for each of ours
PIPELINE_TAGS = {
    "keypoint-detection": "keypoint-detection",
    "pose-regression": "keypoint-detection",
    "object-detection": "object-detection",
    "motion-transfer": "image-to-video",
    "forecasting": "video-to-video",
}
# these learn named keypoints from unpaired poses, not from labelled images
POSE_PRIOR_PIPELINES = ("reconstruction", "feature_reconstruction", "pose_autoencoder")


def render_front_matter(
    config: Mapping[str, Any],
    results: Sequence[Mapping[str, Any]],
    license_fields: Mapping[str, str],
) -> str:
    """Return the YAML between the two ``---`` lines; only results measured here are in it."""
    training = config["training"]
    measured = [row for row in results if row["origin"] == "ours"]
    pipeline_name = config["architecture"]["type"].split("/")[-1]
    rows = [{"name": config["name"], "results": [_model_index_row(row) for row in measured]}]
    base_refs = [
        training.get("base"),
        *(f"hf:{row.get('hub_id')}" for row in get_backbones(config)),
    ]
    bases = [repo_id for base in base_refs for repo_id in _hub_ids(base)]
    discovered = config["keypoints"]["semantics"] == "discovered"
    is_unlabelled = discovered or pipeline_name in POSE_PRIOR_PIPELINES
    supervision = ["unsupervised"] if is_unlabelled and not training.get("mask_supervision") else []
    fields = {
        **license_fields,
        "library_name": "keypoint-zoo",
        "pipeline_tag": PIPELINE_TAGS.get(config["task"]),
        "tags": list(dict.fromkeys(["keypoint-zoo", pipeline_name, *supervision, "landmarks"])),
        # our own names mean nothing on the Hub, so only names that are there
        "datasets": _hub_ids(training.get("dataset")),
        "base_model": list(dict.fromkeys(bases)),
        "metrics": list(dict.fromkeys(row["metric"] for row in measured)),
        "model-index": rows if measured else None,
    }
    return _dump_yaml({key: value for key, value in fields.items() if value})


def _model_index_row(row: Mapping[str, Any]) -> dict[str, Any]:
    """Return a result as a row of model-index, with the other keys in ``args``."""
    data = row["dataset"]
    dataset = {"type": data["id"].removeprefix("hf:"), "name": data["name"]}
    if data["split"]:
        dataset["split"] = data["split"]
    extra = {k: v for k, v in row.items() if k not in ("dataset", "task", "metric", "value")}
    name = f"{row['metric']}, {row['unit']} ({row['protocol']})"
    metric = {"type": row["metric"], "name": name, "value": row["value"], "args": extra}
    task = {"type": PIPELINE_TAGS.get(row["task"], row["task"]), "name": row["task"]}
    return {"task": task, "dataset": dataset, "metrics": [metric]}


def _hub_ids(ref: Any) -> list[str]:
    """Return the ``owner/name`` of ``hf:owner/name[@revision]``."""
    match = re.fullmatch(r"hf:([\w.-]+/[\w.-]+)(@.*)?", ref) if isinstance(ref, str) else None
    return [match[1]] if match else []


def _dump_yaml(value: Any) -> str:
    """Return ASCII block YAML; strings that a parser could misread are quoted."""
    import yaml

    class Dumper(yaml.SafeDumper):  # type: ignore[misc]
        def ignore_aliases(self, data: Any) -> bool:
            return True

    def represent_string(dumper: Any, string: str) -> Any:
        style = None if re.fullmatch(r"[a-z][a-z_-]{2,}", string) else '"'
        return dumper.represent_scalar("tag:yaml.org,2002:str", string, style=style)

    Dumper.add_representer(str, represent_string)
    return str(yaml.dump(value, Dumper=Dumper, sort_keys=False, width=math.inf))
