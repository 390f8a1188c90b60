"""Assembling a card from its sections, and reading back what a new card keeps of an old one."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from zoo.catalog.entry import Entry
from zoo.catalog.index import all_entries
from zoo.errors import PublishRefusedError
from zoo.models.publishing.model_card.description import (
    get_backbones,
    render_backbone_licences,
    render_coordinates,
    render_description,
    render_landmarks,
    render_limits,
    render_results,
    render_training,
)
from zoo.models.publishing.model_card.markdown import (
    escape,
    render_image,
    single_line,
)
from zoo.models.publishing.model_card.usage import render_usage
from zoo.package.card_edits import NOTES_BEGIN, NOTES_END
from zoo.package.schema import check_evaluation, check_license

CREDIT_KEYS = ("paper", "data_licence")
INTEGRITY_SECTION = """\
`manifest.json` lists size and sha256 of every other file; its own sha256 identifies the package. \
Loading checks all files, that the weights belong to this `config.json`, and that every tensor \
fits. Nothing is unpickled or executed.

```python
# deep: also compares the outputs with golden.safetensors
zoo.verify({reference}, deep=True)
```"""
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


def render_card(
    config: Mapping[str, Any],
    evaluation: Mapping[str, Any],
    *,
    license: str,
    repo_id: str | None = None,
    notes: str = "",
    images: Sequence[str] = (),
    folder: Path | None = None,
) -> str:
    """Return the text of a package's card.

    Args:
        config: content of ``config.json``.
        evaluation: content of ``evaluation.json``.
        license: the Hub's identifier of the weights' licence; never guessed. For ``other``, the
            text is the package's LICENSE.
        repo_id: where the package will be published: the card then loads it from there, otherwise
            from its folder.
        notes: the text between the markers; see :func:`get_user_notes`.
        images: files below ``assets/``.
        folder: the package's folder; if it is the zoo entry's, the card loads it by name.

    Raises:
        PublishRefusedError: there is no licence, or ``notes`` contains a marker.
        IntegrityError: the results are not valid.
    """
    name = str(config["name"])
    check_license(license, True, f"'{name}'")
    license_fields = {"license": license}
    if license == "other":
        license_fields |= {"license_name": f"{name} licence", "license_link": "LICENSE"}
    check_evaluation(evaluation, f"'{name}'")
    results = evaluation["results"]
    if NOTES_BEGIN in notes or NOTES_END in notes:
        raise PublishRefusedError(
            f"the notes contain {NOTES_BEGIN} or {NOTES_END}. Remove these lines."
        )
    reference = f"hf:{repo_id}" if repo_id else "dir:."
    entry = all_entries().get(name)
    if folder and entry and entry.folder and folder.resolve() == entry.folder.resolve():
        reference = name
    entry = _find_entry(name, config["training"])
    about = dict.fromkeys(CREDIT_KEYS, "") | find_credits(name, config["training"])
    weights_terms = escape(license_fields.get("license_name") or license)
    weights_terms += ", see `LICENSE`." if license == "other" else "."
    # the catalogue speaks to whoever trains, and a card to whoever downloads
    data_licence = re.sub(r"\byour\b", "its author's", about["data_licence"])
    data_terms = f" The training data: {escape(data_licence)}" if data_licence else ""
    backbone_terms = render_backbone_licences(config)
    sections = [
        f"# {escape(name)}",
        *(render_image(file) for file in images),
        escape(entry.summary if entry else ""),
        render_description(config),
        "## Use\n\n" + render_usage(config, reference),
        "<!-- The text between the next two lines is kept when this card is generated again. -->",
        f"{NOTES_BEGIN}\n{notes.strip()}\n{NOTES_END}",
        "## Results\n\n" + render_results(results),
        "## Training\n\n" + render_training(config),
        "## Landmarks\n\n" + render_landmarks(config["keypoints"]),
        "## Images and coordinates\n\n" + render_coordinates(config),
        "## Limits\n\n" + render_limits(config, results),
        f"## Licence\n\nThe weights: {weights_terms}{data_terms}{backbone_terms}",
        "## Integrity\n\n" + INTEGRITY_SECTION.format(reference=json.dumps(single_line(reference))),
    ]
    if about["paper"]:
        sections.append(f"## Citation\n\nPlease cite the method:\n\n> {escape(about['paper'])}")
    body = "\n\n".join(section for section in sections if section)
    return f"---\n{render_front_matter(config, results, license_fields)}---\n\n{body}\n"


def find_credits(name: str, training: Mapping[str, Any]) -> dict[str, str]:
    """Return those `CREDIT_KEYS` that a package's ``training`` states, or else its entry."""
    entry = _find_entry(name, training)
    values = {key: training.get(key) or getattr(entry, key, "") for key in CREDIT_KEYS}
    return {key: str(value) for key, value in values.items() if value}


def _find_entry(name: str, training: Mapping[str, Any]) -> Entry | None:
    """Return the entry of a package's name, or else that of its config."""
    entries = all_entries()
    config_name = str(training.get("config") or "").removesuffix(".py")
    return entries.get(name) or entries.get(config_name.replace("_", "-"))


def get_repo_id(text: str) -> str | None:
    """Return the Hub repository from which a card loads its package, if any."""
    match = re.search(r'^model = zoo\.load\("hf:([^"@]+)"\)', text, re.MULTILINE)
    return match[1] if match else None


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
