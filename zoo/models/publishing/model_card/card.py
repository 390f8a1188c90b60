"""Assembling a card from its sections, and reading back what a new card keeps of an old one."""

import json
import math
import re
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from zoo.catalog.index import all_entries, find_entry_of_model
from zoo.catalog.overview import get_crop_scale, has_detector
from zoo.errors import PublishRefusedError
from zoo.formatting import format_number
from zoo.models.publishing.model_card.description import (
    escape,
    find_bundled_starts,
    get_backbone_license,
    get_backbones,
    get_card_text,
    inline_code,
    render_backbone_licences,
    render_coordinates,
    render_description,
    render_image,
    render_landmarks,
    render_limits,
    render_results,
    render_training,
    single_line,
)
from zoo.package.card_edits import FOLDER_COMMENT, NOTES_BEGIN, NOTES_END
from zoo.package.schema import check_evaluation, check_license, get_references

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
USAGE_EXAMPLES = {  # by task, for a pipeline whose ``card_text`` has no example
    "keypoint-detection": """\
image = np.zeros((120, 160, 3), np.uint8)  # yours: RGB, any size; or a list of images, or a path
tracks = zoo.predict(model, image)
tracks.xy  # (1, 1, {count}, 2): frames, individuals, landmarks, and x and y in pixels of the image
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
    "object-detection": """\
frame = np.zeros((120, 160, 3), np.uint8)  # yours: RGB, any size
[found] = model.detector.find_instances([frame], 0.25, 1.0)  # least score, and zoom
found.centers, found.sides, found.scores  # of a square crop around each animal, in pixels
""",
    "pose-regression": """\
drawn = model.rasterizer(Landmarks(xy=torch.zeros(1, {count}, 2)))  # yours: (x, y) in [-1, 1]
model.bottleneck(drawn).xy  # read back from the drawing: (1, {count}, 2)
""",
}
USAGE_IMPORTS = {
    "pose-regression": "import torch\n\nimport zoo\nfrom registry.contract import Landmarks",
}
FINDER_DOWNLOADS = {
    "detectors/student": "DETR, SAM 2 and MobileNetV4",
    "detectors/tracked": "DETR and SAM 2",
    "detectors/sam2": "DINOv2 and SAM 2",
    "detectors/features": "DINOv2",
}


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
    architecture = config["architecture"]["type"]
    entry = find_entry_of_model(name, architecture, str(config["training"].get("config") or ""))
    about = dict.fromkeys(CREDIT_KEYS, "") | find_credits(name, architecture, config["training"])
    weights_terms = escape(license_fields.get("license_name") or license)
    weights_terms += ", see `LICENSE`." if license == "other" else "."
    # the catalogue speaks to whoever trains, and a card to whoever downloads
    data_licence = re.sub(r"\byour\b", "its author's", about["data_licence"])
    data_terms = f" The training data: {escape(data_licence)}" if data_licence else ""
    for start in find_bundled_starts(config):
        data_terms += f"\n\nIts start, `{start.name}`, learned from: {escape(start.data_licence)}"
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


def find_credits(name: str, architecture: str, training: Mapping[str, Any]) -> dict[str, str]:
    """Return those `CREDIT_KEYS` that a package's ``training`` states, or else its entry."""
    entry = find_entry_of_model(name, architecture, str(training.get("config") or ""))
    values = {key: training.get(key) or getattr(entry, key, "") for key in CREDIT_KEYS}
    return {key: str(value) for key, value in values.items() if value}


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
    is_unlabelled = discovered or get_card_text(config).is_unsupervised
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


def render_usage(config: Mapping[str, Any], reference: str) -> str:
    """Return an example that loads ``reference``, and what else the model needs."""
    task, num_frames = config["task"], max(2, config["preprocess"]["frames"])
    quoted = json.dumps(single_line(reference), ensure_ascii=False)
    own = get_card_text(config)
    # An example is Python code, whose other braces must stay as they are.
    code = (own.example or USAGE_EXAMPLES.get(task, "")).replace("{frames}", str(num_frames))
    code = code.replace("{count}", str(config["keypoints"]["count"]))
    imports = own.imports or USAGE_IMPORTS.get(task, "import numpy as np\n\nimport zoo")
    plugins = "".join(
        f"\n\nThis needs the plugin {inline_code(plugin['distribution'])}, which is installed "
        "separately."
        for plugin in config["plugins"]
    )
    plugins += "".join(
        f"\n\nThis needs the author's component {inline_code(name)}, which is not in this package. "
        "Import the module that registers it before you load the model."
        for name in _find_own_components(config)
    )
    downloads = "".join(
        f"\n\nThe backbone of {inline_code(ref.part)} is not in this package. Loading downloads "
        f"it once: {inline_code(ref.filename)} of {inline_code(ref.repo_id)} "
        f"({ref.size / 1e6:.1f} MB, licence: "
        f"{escape(get_backbone_license(config, ref)) or 'not stated'}) at commit "
        f"{inline_code(ref.revision)}, and checks its sha256, {inline_code(ref.sha256)}."
        for ref in get_references(config)
    )
    comment = FOLDER_COMMENT if reference == "dir:." else ""
    example = f"```python\n{imports}\n\nmodel = zoo.load({quoted}){comment}\n{code}```"
    return _render_crop_advice(config, reference) + example + plugins + downloads


def _find_own_components(config: Mapping[str, Any]) -> list[str]:
    """Return the parts of a model that neither the library nor an installed plugin has."""
    from registry.roles import ROLES  # registry loads mmengine

    known = {name for role in ROLES.values() for name in role.built_in()}
    known |= {plugin["component"] for plugin in config["plugins"]}
    names = [part["type"] for part in config["components"].values()]
    # Further down, a type without a role may be a setting, such as that of a norm.
    nodes = [config["architecture"], config["preprocess"].get("finder")]
    names += re.findall(r'"type": "(\w+/[\w/]+)"', json.dumps(nodes))
    return [name for name in dict.fromkeys(names) if name not in known]


def _render_crop_advice(config: Mapping[str, Any], reference: str) -> str:
    """Return the commands and the advice on crops; '' for a model of whole frames."""
    name = shlex.quote(single_line(reference))
    predict = "predict {} clip.mp4 --out results"

    def advise(text: str, commands: Sequence[str], subject: str = "") -> str:
        lines = "".join(f"keypoint-zoo {command.replace('{}', name)}\n" for command in commands)
        crops = (
            f"`model.predict` and an exported file take only square crops around {subject}. In "
            "Python, use `zoo.predict`:\n\n"
        )
        return f"This model {text}:\n\n```bash\n{lines}```\n\n{crops if subject else ''}"

    if (own := get_card_text(config)).summary:
        return advise(own.summary, own.commands, own.cropped_subject)
    if has_detector(config):
        text = "finds its subjects in whole frames, and tracks them in a video"
        return advise(text, [predict], "one subject")
    if (crop_scale := get_crop_scale(config)) is None:
        return ""
    networks = FINDER_DOWNLOADS.get(str(config["preprocess"].get("finder", {}).get("type")))
    downloads = f"To find the subject, it downloads {networks} once. " if networks else ""
    text = (
        f"was trained on square crops around the subject, {format_number(crop_scale)} times as "
        "wide as the subject is long. On a recording of whole frames, `predict` follows the "
        "subject and crops by itself"
    )
    return f"{advise(text, [predict])}{downloads}Its own methods must be given such crops:\n\n"
