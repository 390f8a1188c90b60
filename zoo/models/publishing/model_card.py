"""The card of a package, ``README.md``, generated from config and evaluation except for one part.

What a person wrote between the two marker lines is copied from the old card to the new one. Names
and texts may come from anywhere, so each is quoted (front matter) or escaped (text).
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from zoo.catalog.index import all_entries
from zoo.errors import PublishRefusedError
from zoo.formatting import format_number
from zoo.package.backbones import BackboneReference, get_references
from zoo.package.schema import check_evaluation, check_license

NOTES_BEGIN, NOTES_END = "<!-- notes -->", "<!-- /notes -->"

# the Hub's task for each of ours
PIPELINE_TAGS = {
    "keypoint-detection": "keypoint-detection",
    "pose-regression": "keypoint-detection",
    "motion-transfer": "image-to-video",
    "forecasting": "video-to-video",
}
RESULT_ORIGINS = {
    "ours": "Measured with this package",
    "third-party": "Measured by others",
    "reported-by-paper": "Reported by the paper for its own model, not measured here",
}
USAGE_EXAMPLES = {
    "keypoint-detection": """\
image = np.zeros((120, 160, 3), np.uint8)  # yours: RGB, any size; or a list of images
ready = model.preprocess(image)
outputs = model.predict(ready)  # or predict(image), if you do not need pixels
outputs.landmarks.xy  # (1, {count}, 2): (x, y) in [-1, 1] of the network's input
ready.to_original(outputs.landmarks.xy)  # the same in pixels of the image
""",
    "motion-transfer": """\
picture = np.zeros((120, 160, 3), np.uint8)  # yours: RGB, any size
frames = [picture] * 5  # yours: the video whose motion animates the picture
source, driving = model.preprocess(picture).images[0], model.preprocess(frames).images
model.transfer(source, driving)  # (5, 3, S, S) in [0, 1]
model.predict(driving).landmarks.xy  # (5, {count}, 2): (x, y) in [-1, 1]
""",
    "forecasting": """\
frames = [np.zeros((120, 160, 3), np.uint8)] * {frames}  # yours: consecutive, RGB, any size
seen = model.preprocess(frames).images[None]
model.forecast(seen, 10)  # (1, 10, 3, S, S) in [0, 1]
""",
    "pose-regression": """\
drawn = model.rasterizer(Landmarks(xy=torch.zeros(1, {count}, 2)))  # yours: (x, y) in [-1, 1]
model.bottleneck(drawn).xy  # read back from the drawing: (1, {count}, 2)
""",
}
INTEGRITY_SECTION = """\
`manifest.json` lists size and sha256 of every other file; its own sha256 identifies the package. \
Loading checks all files, that the weights belong to this `config.json`, and that every tensor \
fits. Nothing is unpickled or executed.

```python
# deep: also compares the outputs with golden.safetensors
zoo.verify({reference}, deep=True)
```"""
USAGE_IMPORTS = {
    "pose-regression": "import torch\n\nimport zoo\nfrom registry.contract import Landmarks"
}


def render_card(
    config: Mapping[str, Any],
    evaluation: Mapping[str, Any],
    *,
    license: str,
    repo_id: str | None = None,
    notes: str = "",
    images: Sequence[str] = (),
    summary: str = "",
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
        summary: one sentence; default: that of the zoo entry of this name.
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
    entries, config_name = (
        all_entries(),
        str(config["training"].get("config") or "").removesuffix(".py"),
    )
    entry = entries.get(name)
    entry_folder = entry.folder if entry is not None else None
    reference = f"hf:{repo_id}" if repo_id else "dir:."
    if (
        folder is not None
        and entry_folder is not None
        and folder.resolve() == entry_folder.resolve()
    ):
        reference = name
    entry = entry or entries.get(config_name.replace("_", "-"))
    keys = ("summary", "paper", "data_licence")
    about = {key: getattr(entry, key, "") or "" for key in keys}
    weights_terms = _escape(license_fields.get("license_name") or license)
    weights_terms += ", see `LICENSE`." if license == "other" else "."
    data_terms = (
        f" The training data: {_escape(about['data_licence'])}" if about["data_licence"] else ""
    )
    backbone_terms = _render_backbone_licences(config)
    sections = [
        f"# {_escape(name)}",
        *(_render_image(file) for file in images),
        _escape(summary or about["summary"]),
        _render_description(config),
        "## Use\n\n" + _render_usage(config, reference),
        "<!-- The text between the next two lines is kept when this card is generated again. -->",
        f"{NOTES_BEGIN}\n{notes.strip()}\n{NOTES_END}",
        "## Results\n\n" + _render_results(results),
        "## Training\n\n" + _render_training(config),
        "## Landmarks\n\n" + _render_landmarks(config["keypoints"]),
        "## Images and coordinates\n\n" + _render_coordinates(config),
        "## Limits\n\n" + _render_limits(config, results),
        f"## Licence\n\nThe weights: {weights_terms}{data_terms}{backbone_terms}",
        "## Integrity\n\n"
        + INTEGRITY_SECTION.format(reference=json.dumps(_single_line(reference))),
    ]
    if about["paper"]:
        sections.append(f"## Citation\n\nPlease cite the method:\n\n> {_escape(about['paper'])}")
    body = "\n\n".join(section for section in sections if section)
    return f"---\n{_render_front_matter(config, results, license_fields)}---\n\n{body}\n"


def get_repo_id(text: str) -> str | None:
    """Return the Hub repository from which a card loads its package, if any."""
    match = re.search(r'^model = zoo\.load\("hf:([^"@]+)"\)', text, re.MULTILINE)
    return match[1] if match else None


def get_user_notes(text: str) -> str:
    """Return the text between the two marker lines of a card; '' if it has no markers.

    Raises:
        PublishRefusedError: a marker is missing or repeated, so a new card would lose the notes.
    """
    lines = text.splitlines()
    begins = [i for i, line in enumerate(lines) if line.strip() == NOTES_BEGIN]
    ends = [i for i, line in enumerate(lines) if line.strip() == NOTES_END]
    if not begins and not ends:
        return ""
    if len(begins) != 1 or len(ends) != 1 or ends[0] < begins[0]:
        raise PublishRefusedError(
            f"README.md: the notes must be between one line {NOTES_BEGIN} and one line {NOTES_END}."
        )
    return "\n".join(lines[begins[0] + 1 : ends[0]]).strip()


def _render_front_matter(
    config: Mapping[str, Any],
    results: Sequence[Mapping[str, Any]],
    license_fields: Mapping[str, str],
) -> str:
    training = config["training"]
    measured = [row for row in results if row["origin"] == "ours"]
    pipeline_name = config["architecture"]["type"].split("/")[-1]
    rows = [{"name": config["name"], "results": [_model_index_row(row) for row in measured]}]
    base_refs = [
        training.get("base"),
        *(f"hf:{row.get('hub_id')}" for row in _get_backbones(config)),
    ]
    bases = [repo_id for base in base_refs for repo_id in _hub_ids(base)]
    fields = {
        **license_fields,
        "library_name": "keypoint-zoo",
        "pipeline_tag": PIPELINE_TAGS.get(config["task"]),
        "tags": list(dict.fromkeys(["keypoint-zoo", pipeline_name, "unsupervised", "landmarks"])),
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


def _escape(value: Any) -> str:
    """Return a value as one line of Markdown, its markup escaped."""
    return re.sub(r"([\\`*_{}\[\]<>|#~$&])", r"\\\1", _single_line(value or ""))


def _inline_code(value: Any) -> str:
    """Return a value as inline code that fits a table."""
    text = _single_line(value or "").replace("`", "'").replace("|", "\\|")
    return f"`{text}`" if text else ""


def _single_line(value: Any) -> str:
    return " ".join("".join(c if c.isprintable() else " " for c in str(value)).split())


def _render_table(header: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    lines = [header, ["---"] * len(header), *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def _render_list(items: Mapping[str, Any]) -> str:
    return "\n".join(f"- {name}: {value}" for name, value in items.items() if value)


def _render_image(file: str) -> str:
    if not re.fullmatch(r"assets/[A-Za-z0-9_-][A-Za-z0-9_.-]*\.png", file):
        raise PublishRefusedError(
            f"{file!r} cannot be an image of a package. Name it assets/NAME.png."
        )
    return f"![{file.removeprefix('assets/').removesuffix('.png')}]({file})"


def _render_description(config: Mapping[str, Any]) -> str:
    keypoints, ((file, weights),) = config["keypoints"], config["weights"].items()
    flops = format_number(weights["flops"] and f"{weights['flops']:,}")
    row = [
        _inline_code(file),
        _escape(weights["role"]),
        f"{weights['parameters']:,}",
        _inline_code(weights["dtype"]),
        flops,
    ]
    parts = [
        [_escape(role), _inline_code(part["type"]), f"{part['parameters']:,}"]
        for role, part in config["components"].items()
    ]
    text = (
        f"A model for {_escape(config['task'])} of the library keypoint-zoo: "
        f"{_inline_code(config['architecture']['type'])} with {keypoints['count']} landmarks "
        f"({_escape(keypoints['semantics'])})."
    )
    backbone_rows = [
        [
            _inline_code(ref.source),
            f"backbone of {_inline_code(ref.part)}",
            f"{ref.parameters:,}",
            "on the Hub",
            "",
        ]
        for ref in get_references(config)
    ]
    header = ["file", "for", "parameters", "stored as", "FLOPs"]
    text += "\n\n" + _render_table(header, [row, *backbone_rows])
    return text + (
        "\n\n" + _render_table(["part", "component", "parameters"], parts) if parts else ""
    )


def _render_usage(config: Mapping[str, Any], reference: str) -> str:
    task, num_frames = config["task"], max(2, config["preprocess"]["frames"])
    quoted = json.dumps(_single_line(reference), ensure_ascii=False)
    code = USAGE_EXAMPLES.get(task, "").format(
        frames=num_frames, count=config["keypoints"]["count"]
    )
    imports = USAGE_IMPORTS.get(task, "import numpy as np\n\nimport zoo")
    plugins = "".join(
        f"\n\nThis needs the plugin {_inline_code(plugin['distribution'])}, which is installed "
        "separately."
        for plugin in config["plugins"]
    )
    downloads = "".join(
        f"\n\nThe backbone of {_inline_code(ref.part)} is not in this package. Loading downloads "
        f"it once: {_inline_code(ref.filename)} of {_inline_code(ref.repo_id)} "
        f"({ref.size / 1e6:.1f} MB, licence: "
        f"{_escape(get_backbone_license(config, ref)) or 'not stated'}) at commit "
        f"{_inline_code(ref.revision)}, and checks its sha256, {_inline_code(ref.sha256)}."
        for ref in get_references(config)
    )
    comment = "  # the folder of this card; or its path" if reference == "dir:." else ""
    example = f"```python\n{imports}\n\nmodel = zoo.load({quoted}){comment}\n{code}```"
    return example + plugins + downloads


def _render_results(results: Sequence[Mapping[str, Any]]) -> str:
    """Return one table per origin, so that numbers of different origin are never mixed."""
    sections = []
    for origin, title in RESULT_ORIGINS.items():
        if rows := [row for row in results if row["origin"] == origin]:
            baselines = list(dict.fromkeys(name for row in rows for name in row["baselines"]))
            header = ["data", "protocol", "metric", "value", "interval", "n"]
            header += [_escape(name.replace("_", " ")) for name in baselines] + ["crop"]
            table = _render_table(header, [_result_cells(row, baselines) for row in rows])
            sections.append(f"### {title}\n\n{table}\n\n{_render_protocols(rows)}")
    return "\n\n".join(sections) or "Nothing has been measured yet."


def _result_cells(row: Mapping[str, Any], baselines: Sequence[str]) -> list[str]:
    data, higher_is_better = row["dataset"], row["higher_is_better"]
    arrow = ""
    if higher_is_better is not None:
        arrow = " ↑" if higher_is_better else " ↓"
    interval = [format_number(end) for end in row["interval"] or ()]
    return [
        _escape(data["name"]) + (f", {_escape(data['split'])}" if data["split"] else ""),
        _inline_code(row["protocol"]),
        f"{_inline_code(row['metric'])}, {_escape(row['unit'])}{arrow}",
        f"**{format_number(row['value'])}**",
        " to ".join(interval) if len(interval) == 2 else "",
        format_number(row["n"]),
        *(format_number(row["baselines"].get(name)) for name in baselines),
        _escape(row["crop"]),
    ]


def _render_protocols(rows: Sequence[Mapping[str, Any]]) -> str:
    lines: dict[str, None] = {}
    for row in rows:
        source = [_escape(row["date"]), _escape(row["library"]), _inline_code(row["command"])]
        provenance = f" ({', '.join(filter(None, source))})" if any(source) else ""
        definition = _escape(row["definition"]) or "no definition was given"
        label = f"{_inline_code(row['protocol'])}, {_inline_code(row['metric'])}"
        lines[f"- {label}: {definition}{provenance}"] = None
    return "\n".join(lines)


def _render_training(config: Mapping[str, Any]) -> str:
    training = config["training"]
    seconds, overrides = training.get("seconds"), training.get("overrides")
    items = {
        "data": _escape(training.get("dataset")),
        "split": _escape(training.get("split")),
        "steps": format_number(training.get("steps")),
        "checkpoint": _escape(training.get("selection")),
        "seed": format_number(training.get("seed")),
        "hardware": _escape(training.get("hardware")),
        "time": f"{round(seconds / 60)} min" if isinstance(seconds, (int, float)) else "",
        "config": _inline_code(training.get("config")),
        "overrides": _inline_code(json.dumps(overrides)) if overrides else "",
        "started from": _inline_code(training.get("base")),
        "library": _escape(training.get("library")),
        "commit": _inline_code(training.get("commit")),
        "note": _escape(training.get("note")),
    }
    return _render_list(items) or "Not recorded."


def _get_backbones(config: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the pretrained backbones of a package; the schema allows any value in ``training``."""
    rows = config["training"].get("pretrained")
    return [row for row in rows if isinstance(row, Mapping)] if isinstance(rows, list) else []


def get_backbone_license(config: Mapping[str, Any], reference: BackboneReference) -> str | None:
    """Return the licence that a package states for a backbone that it refers to, if any."""
    rows = (row for row in _get_backbones(config) if row.get("part") == reference.part)
    return next((_single_line(row["license"]) for row in rows if row.get("license")), None)


def _render_backbone_licences(config: Mapping[str, Any]) -> str:
    """Return a paragraph on pretrained backbones and their licences; '' if there are none."""
    lines = []
    for row in _get_backbones(config):
        name, licence = _inline_code(row.get("name")), _escape(row.get("license")) or "not stated"
        source = f"{name}, licence: {licence}"
        if row.get("file"):
            source = f"the local file {_inline_code(row['file'])}; if that is a copy of {source}"
        lines.append(f"- {_inline_code(row.get('part'))}: {source}")
    intro = "These parts started from pretrained weights, whose terms also apply:"
    return f"\n\n{intro}\n\n" + "\n".join(lines) if lines else ""


def _render_landmarks(keypoints: Mapping[str, Any]) -> str:
    meaning = (
        "The names are those of the annotated keypoints that the model was trained to predict."
        if keypoints["semantics"] == "annotated"
        else "Discovered landmarks have no anatomical meaning: their names are numbers, and "
        "training decided which are left and right."
    )
    items = {
        "names, in order": ", ".join(_inline_code(name) for name in keypoints["names"]),
        "edges": ", ".join(f"{a}-{b}" for a, b in keypoints["edges"]),
        "swapped by mirroring": ", ".join(f"{a}-{b}" for a, b in keypoints["flip_pairs"]),
    }
    for name, members in keypoints["groups"].items():
        items[f"group {_escape(name)}"] = ", ".join(map(str, members))
    return f"{meaning}\n\n{_render_list(items)}"


def _render_coordinates(config: Mapping[str, Any]) -> str:
    images, points = config["preprocess"], config["coordinates"]
    size = images["image_size"]
    items = {
        "network input": f"{size} x {size} pixels" if size else "any size",
        "images are fitted by": _inline_code(images["fit"]),
        "resizing": _escape(images["resize"]) + (", antialiased" if images["antialias"] else ""),
        "values": f"{_escape(images['color'])} in {_escape(images['range'])}",
        "points": f"{_escape(points['frame'])} to [-1, 1], order {_inline_code(points['order'])}",
        "centre of pixel i of S": _inline_code(points["pixel_centre"]),
        "other outputs": ", ".join(_inline_code(extra) for extra in points["extras"]),
    }
    hint = "\n\n`model.preprocess` does all this; `to_original` maps points back to the image."
    return _render_list(items) + (hint if size else "")


def _render_training_statistics(config: Mapping[str, Any]) -> str:
    """Return a sentence on what the training images look like, if the package says so."""
    if (statistics := config.get("usual")) is None:
        return ""
    ranges = []
    for name, quantiles in statistics["quantiles"].items():
        low, high = (format_number(float(quantiles[i])) for i in (1, 3))  # 1 % and 99 %
        ranges.append(f"{_escape(name.replace('_', ' '))} {low} to {high}")
    return (
        f" `predict` warns about photographs unlike the training images: 98 % of "
        f"{statistics['images']} of these have {', '.join(ranges)} (values in [0, 1]; the image "
        "is 2 wide)."
    )


def _render_limits(config: Mapping[str, Any], results: Sequence[Mapping[str, Any]]) -> str:
    data, seed = config["training"].get("dataset"), config["training"].get("seed")
    lines = [f"Trained on {_escape(data)} only; other images were not tried." if data else ""]
    if seed is not None:
        lines.append("One training run; another seed leads to other numbers and other landmarks.")
    if not any(row["origin"] == "ours" for row in results):
        lines.append("No number above was measured with these weights.")
    if config["preprocess"]["fit"] == "stretch":
        lines.append(
            "Images are stretched to a square, which distorts those that are very wide or tall."
        )
    lines.append(
        "Every image gets all landmarks, even if it shows something else."
        + _render_training_statistics(config)
    )
    return "\n".join(f"- {line}" for line in lines if line)
