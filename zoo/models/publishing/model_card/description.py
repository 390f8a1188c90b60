"""The sections of a card that describe the model: parts, scores, training, input and limits.

Names and texts may come from anywhere, so each is escaped.
"""

import json
import re
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from zoo.catalog.entry import Entry
from zoo.catalog.index import all_entries
from zoo.catalog.overview import TASK_VERBS
from zoo.errors import PublishRefusedError
from zoo.formatting import format_number
from zoo.package.schema import BackboneReference, describe_input, get_references

if TYPE_CHECKING:
    from registry.card_text import CardText

RESULT_ORIGINS = {
    "ours": "Measured with this package",
    "third-party": "Measured by others",
    "reported-by-paper": "Reported by the paper for its own model, not measured here",
}


def render_description(config: Mapping[str, Any]) -> str:
    """Return a sentence on the model, and tables of its files and its parts."""
    keypoints, ((file, weights),) = config["keypoints"], config["weights"].items()
    flops = format_number(weights["flops"] and f"{weights['flops']:,}")
    row = [
        inline_code(file),
        escape(weights["role"]),
        f"{weights['parameters']:,}",
        inline_code(weights["dtype"]),
        flops,
    ]
    parts = [
        [escape(role), inline_code(part["type"]), f"{part['parameters']:,}"]
        for role, part in config["components"].items()
    ]
    text = (
        f"A model for {escape(config['task'])} of the library keypoint-zoo: "
        f"{inline_code(config['architecture']['type'])} with {keypoints['count']} landmarks "
        f"({escape(keypoints['semantics'])})."
    )
    backbone_rows = [
        [
            inline_code(ref.source),
            f"backbone of {inline_code(ref.part)}",
            f"{ref.parameters:,}",
            "on the Hub",
            "",
        ]
        for ref in get_references(config)
    ]
    header = ["file", "for", "parameters", "stored as", "FLOPs"]
    text += "\n\n" + render_table(header, [row, *backbone_rows])
    return text + (
        "\n\n" + render_table(["part", "component", "parameters"], parts) if parts else ""
    )


def render_training(config: Mapping[str, Any]) -> str:
    """Return a list of what the package records about its training."""
    training = config["training"]
    seconds, overrides = training.get("seconds"), training.get("overrides")
    duration = ""
    if isinstance(seconds, (int, float)):
        duration = f"{round(seconds)} s" if seconds < 60 else f"{round(seconds / 60)} min"
    items = {
        "data": escape(training.get("dataset")),
        "split": escape(training.get("split")),
        "labelled frames": escape(format_number(training.get("labelled_frames"))),
        "crops and masks depend on labels through": escape(training.get("mask_supervision")),
        "steps": format_number(training.get("steps")),
        "checkpoint": escape(training.get("selection")),
        "seed": format_number(training.get("seed")),
        "hardware": escape(training.get("hardware")),
        "time": duration,
        "config": inline_code(training.get("config")),
        "overrides": inline_code(json.dumps(overrides)) if overrides else "",
        "started from": inline_code(training.get("base")),
        "library": escape(training.get("library")),
        "commit": inline_code(training.get("commit")),
        "note": escape(training.get("note")),
    }
    return render_list(items) or "Not recorded."


def render_landmarks(keypoints: Mapping[str, Any]) -> str:
    """Return the meaning, names, edges and groups of the landmarks."""
    meaning = (
        "The names are those of the labels, or of the unpaired poses, that the model learned from."
        if keypoints["semantics"] == "annotated"
        else "Discovered landmarks have no anatomical meaning: their names are numbers, and "
        "training decided which are left and right."
    )
    items = {
        "names, in order": ", ".join(inline_code(name) for name in keypoints["names"]),
        "edges": ", ".join(f"{a}-{b}" for a, b in keypoints["edges"]),
        "swapped by mirroring": ", ".join(f"{a}-{b}" for a, b in keypoints["flip_pairs"]),
    }
    for name, members in keypoints["groups"].items():
        items[f"group {escape(name)}"] = ", ".join(map(str, members))
    return f"{meaning}\n\n{render_list(items)}"


def get_card_text(config: Mapping[str, Any]) -> CardText:
    """Return what the pipeline of a package says about itself; nothing if it is not installed."""
    from registry.card_text import CardText  # registry loads mmengine

    pipeline = _find_pipeline(config)
    text = getattr(pipeline, "card_text", None)
    if adapt := getattr(pipeline, "adapt_card_text", None):
        text = adapt(config["architecture"]["args"])
    return text if isinstance(text, CardText) else CardText()


def _find_pipeline(config: Mapping[str, Any]) -> type | None:
    from registry.errors import ConfigError  # registry loads mmengine
    from registry.roles import PIPELINES

    try:
        pipeline: type = PIPELINES.get(config["architecture"]["type"])
    except ConfigError:
        return None
    return pipeline


def render_coordinates(config: Mapping[str, Any]) -> str:
    """Return how images are prepared, and the coordinates of the points."""
    from registry.framing import has_details, summarize  # registry loads mmengine

    images, points = config["preprocess"], config["coordinates"]
    size = images["image_size"]
    own_outputs = getattr(_find_pipeline(config), "exported_extras", ())
    items = {
        "network input": describe_input(size) if size else "any size",
        "images are fitted by": inline_code(images["fit"]),
        "training frames were": escape(summarize(images)) if has_details(images) else "",
        "resizing": escape(images["resize"]) + (", antialiased" if images["antialias"] else ""),
        "values": f"{escape(images['color'])} in {escape(images['range'])}",
        "points": f"{escape(points['frame'])} to [-1, 1], order {inline_code(points['order'])}",
        "centre of pixel i of S": inline_code(points["pixel_centre"]),
        "other outputs": ", ".join(map(inline_code, (*points["extras"], *own_outputs))),
    }
    hint = "\n\n`model.preprocess` does all this; `to_original` maps points back to the image."
    return render_list(items) + (hint if size else "")


def render_limits(config: Mapping[str, Any], results: Sequence[Mapping[str, Any]]) -> str:
    """Return a list of what the model cannot do, or was not tested on."""
    from registry.wording import format_count  # registry loads mmengine

    data, seed = config["training"].get("dataset"), config["training"].get("seed")
    if data == "own":  # what the catalogue calls a user's data
        data = "its author's own data"
    untried = "other images were not tried, unless the notes say so"
    verb = "Tuned" if find_bundled_starts(config) else "Trained"
    lines = [f"{verb} on {escape(data)} only; {untried}." if data else ""]
    if isinstance(count := config["training"].get("labelled_frames"), int):
        untested = "" if results else ", and not tested"
        lines.append(f"Fitted on {format_count(count, 'labelled frame')}{untested}.")
    if seed is not None:
        lines.append("One training run; another seed leads to other numbers and other landmarks.")
    if results and not any(row["origin"] == "ours" for row in results):
        lines.append("No number above was measured with these weights.")
    images = config["preprocess"]
    if limit := get_card_text(config).limit:
        return "\n".join(f"- {line}" for line in (*lines, limit) if line)
    if images.get("crop"):
        lines.append("The same rectangle is cut out of every image, so the camera must not move.")
    elif images["fit"] == "stretch" and isinstance(images["image_size"], list):
        lines.append(
            "Images are stretched to its input, which distorts those of other proportions."
        )
    elif images["fit"] == "stretch":
        lines.append(
            "Images are stretched to a square, which distorts those that are very wide or tall."
        )
    lines.append(
        "A direct call gives all landmarks, even if the image shows something else."
        + _render_training_statistics(config)
    )
    if config["task"] in TASK_VERBS:
        lines.append(
            "What it draws never happened, and the files that the commands write say so in their "
            "metadata. Use pictures and clips of people only with their consent."
        )
    return "\n".join(f"- {line}" for line in lines if line)


def _render_training_statistics(config: Mapping[str, Any]) -> str:
    """Return a sentence on what the training images look like, if the package says so."""
    if (statistics := config.get("usual")) is None:
        return ""
    ranges = []
    for name, quantiles in statistics["quantiles"].items():
        low, high = (format_number(float(quantiles[i])) for i in (1, 3))  # 1 % and 99 %
        ranges.append(f"{escape(name.replace('_', ' '))} {low} to {high}")
    return (
        f" `predict` warns about photographs unlike the training images: 98 % of "
        f"{statistics['images']} of these have {', '.join(ranges)} (values in [0, 1]; the image "
        "is 2 wide)."
    )


def render_results(results: Sequence[Mapping[str, Any]]) -> str:
    """Return one table per origin, so that numbers of different origin are never mixed."""
    sections = []
    for origin, title in RESULT_ORIGINS.items():
        if rows := [row for row in results if row["origin"] == origin]:
            baselines = list(dict.fromkeys(name for row in rows for name in row["baselines"]))
            header = ["data", "protocol", "metric", "value", "interval", "n"]
            header += [escape(name.replace("_", " ")) for name in baselines] + ["crop"]
            table = render_table(header, [_result_cells(row, baselines) for row in rows])
            sections.append(f"### {title}\n\n{table}\n\n{_render_protocols(rows)}")
    return "\n\n".join(sections) or "This package stores no scores."


def _result_cells(row: Mapping[str, Any], baselines: Sequence[str]) -> list[str]:
    data, higher_is_better = row["dataset"], row["higher_is_better"]
    arrow = ""
    if higher_is_better is not None:
        arrow = " ↑" if higher_is_better else " ↓"
    interval = [format_number(end) for end in row["interval"] or ()]
    return [
        escape(data["name"]) + (f", {escape(data['split'])}" if data["split"] else ""),
        inline_code(row["protocol"]),
        f"{inline_code(row['metric'])}, {escape(row['unit'])}{arrow}",
        f"**{format_number(row['value'])}**",
        " to ".join(interval) if len(interval) == 2 else "",
        format_number(row["n"]),
        *(format_number(row["baselines"].get(name)) for name in baselines),
        escape(row["crop"]),
    ]


def _render_protocols(rows: Sequence[Mapping[str, Any]]) -> str:
    lines: dict[str, None] = {}
    for row in rows:
        source = [escape(row["date"]), escape(row["library"]), inline_code(row["command"])]
        provenance = f" ({', '.join(filter(None, source))})" if any(source) else ""
        definition = escape(row["definition"]) or "no definition was given"
        label = f"{inline_code(row['protocol'])}, {inline_code(row['metric'])}"
        lines[f"- {label}: {definition}{provenance}"] = None
    return "\n".join(lines)


def find_bundled_starts(config: Mapping[str, Any]) -> list[Entry]:
    """Return the bundled models from which a model of a user's own data has started."""
    training = config["training"]
    names = str(training.get("base")).split(", ") if training.get("dataset") == "own" else ()
    entries = (all_entries().get(name) for name in names)
    return [entry for entry in entries if entry and entry.folder]


def get_backbones(config: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the pretrained backbones of a package; the schema allows any value in ``training``."""
    rows = config["training"].get("pretrained")
    return [row for row in rows if isinstance(row, Mapping)] if isinstance(rows, list) else []


def get_backbone_license(config: Mapping[str, Any], reference: BackboneReference) -> str | None:
    """Return the licence that a package states for a backbone that it refers to, if any."""
    rows = (row for row in get_backbones(config) if row.get("part") == reference.part)
    return next((single_line(row["license"]) for row in rows if row.get("license")), None)


def render_backbone_licences(config: Mapping[str, Any]) -> str:
    """Return a paragraph on pretrained backbones and their licences; '' if there are none."""
    lines = []
    for row in get_backbones(config):
        name, licence = inline_code(row.get("name")), escape(row.get("license")) or "not stated"
        source = f"{name}, licence: {licence}"
        if row.get("file"):
            source = f"a local file; if that is a copy of {source}"
        lines.append(f"- {inline_code(row.get('part'))}: {source}")
    intro = "These parts started from pretrained weights, whose terms also apply:"
    return f"\n\n{intro}\n\n" + "\n".join(lines) if lines else ""


def escape(value: Any) -> str:
    """Return a value as one line of Markdown, its markup escaped."""
    return re.sub(r"([\\`*_{}\[\]<>|#~$&])", r"\\\1", single_line(value or ""))


def inline_code(value: Any) -> str:
    """Return a value as inline code that fits a table."""
    text = single_line(value or "").replace("`", "'").replace("|", "\\|")
    return f"`{text}`" if text else ""


def single_line(value: Any) -> str:
    """Return a value as one line of printable characters."""
    return " ".join("".join(c if c.isprintable() else " " for c in str(value)).split())


def render_table(header: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Return a table of cells that are already escaped."""
    lines = [header, ["---"] * len(header), *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def render_list(items: Mapping[str, Any]) -> str:
    """Return a bullet per item that has a value."""
    return "\n".join(f"- {name}: {value}" for name, value in items.items() if value)


def render_image(file: str) -> str:
    """Return an image of the package; raise ``PublishRefusedError`` for any other file."""
    if not re.fullmatch(r"assets/[A-Za-z0-9_-][A-Za-z0-9_.-]*\.png", file):
        raise PublishRefusedError(
            f"{file!r} cannot be an image of a package. Name it assets/NAME.png."
        )
    return f"![{file.removeprefix('assets/').removesuffix('.png')}]({file})"
