"""The section of a card that shows how to load and apply the model."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Mapping
from typing import Any

from zoo.catalog.overview import get_crop_scale, has_detector
from zoo.formatting import format_number
from zoo.models.publishing.model_card.description import (
    get_backbone_license,
)
from zoo.models.publishing.model_card.markdown import (
    escape,
    inline_code,
    single_line,
)
from zoo.package.backbones import get_references
from zoo.package.card_edits import FOLDER_COMMENT

USAGE_EXAMPLES = {  # by task, or by pipeline if the task's example does not fit it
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
    "pipelines/pose_forecast": """\
frames = torch.zeros(1, 20, 3, 120, 160)  # yours: consecutive, RGB in [0, 1], any size
model.forecast(frames, 10, fps=30)  # (1, 10, 3, 120, 160) in [0, 1]
""",
    "pipelines/portrait": """\
picture = draw_face(256, skin=(120, 80, 60))  # yours: RGB, any size
frames = [draw_face(256, mouth=t / 4) for t in range(5)]  # yours: a clip of someone who speaks
source, driving = model.preprocess(picture).images[0], model.preprocess(frames).images
model.transfer(source, driving)  # (5, 3, 256, 256) in [0, 1]; tensors may have any size
""",
}
USAGE_IMPORTS = {
    "pipelines/portrait": (
        "import zoo\nfrom components.data.synthetic.face_drawing import draw_face"
    ),
    "pipelines/pose_forecast": "import torch\n\nimport zoo",
    "pose-regression": "import torch\n\nimport zoo\nfrom registry.contract import Landmarks",
}
FINDER_DOWNLOADS = {
    "detectors/student": "DETR, SAM 2 and MobileNetV4",
    "detectors/tracked": "DETR and SAM 2",
    "detectors/sam2": "DINOv2 and SAM 2",
    "detectors/features": "DINOv2",
}


def render_usage(config: Mapping[str, Any], reference: str) -> str:
    """Return an example that loads ``reference``, and what else the model needs."""
    task, num_frames = config["task"], max(2, config["preprocess"]["frames"])
    task = kind if (kind := config["architecture"]["type"]) in USAGE_EXAMPLES else task
    quoted = json.dumps(single_line(reference), ensure_ascii=False)
    code = USAGE_EXAMPLES.get(task, "").format(
        frames=num_frames, count=config["keypoints"]["count"]
    )
    imports = USAGE_IMPORTS.get(task, "import numpy as np\n\nimport zoo")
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
    names += re.findall(r'"type": "(\w+/[\w/]+)"', json.dumps(config["architecture"]))
    return [name for name in dict.fromkeys(names) if name not in known]


def _render_crop_advice(config: Mapping[str, Any], reference: str) -> str:
    """Return the commands and the advice on crops; '' for a model of whole frames."""
    name, pipeline = shlex.quote(single_line(reference)), config["architecture"]["type"]
    if pipeline == "pipelines/student":
        return (
            "This model finds the subject that it was taught in whole frames, and gives its points "
            "and its mask. It needs no other network, and says where it does not see that "
            f"subject:\n\n```bash\nkeypoint-zoo predict {name} "
            "clip.mp4 --out results\n```\n\n"
            "`model.predict` and an exported file take only square crops around the subject. In "
            "Python, use `zoo.predict`:\n\n"
        )
    if pipeline == "pipelines/pose_forecast":
        return (
            "This model finds the main person in whole frames, and continues their clip:\n\n"
            f"```bash\nkeypoint-zoo forecast {name} clip.mp4 "
            "--out next.mp4\n```\n\n"
        )
    if pipeline == "pipelines/articulated":
        return (
            "This model draws the person of a photograph in the poses of a clip. It also tracks "
            "the joints of people:\n\n"
            f"```bash\nkeypoint-zoo animate {name} photo.jpg clip.mp4 --out moved.mp4\n"
            f"keypoint-zoo predict {name} clip.mp4 --out results\n```\n\n"
            "`model.predict` and an exported file take only square crops around one person. In "
            "Python, use `zoo.predict`:\n\n"
        )
    if has_detector(config):
        return (
            "This model finds its subjects in whole frames, and tracks them in a video:\n\n"
            f"```bash\nkeypoint-zoo predict {name} clip.mp4 "
            "--out results\n```\n\n"
            "`model.predict` and an exported file take only square crops around one subject. In "
            "Python, use `zoo.predict`:\n\n"
        )
    if (crop_scale := get_crop_scale(config)) is None:
        return ""
    networks = FINDER_DOWNLOADS.get(str(config["preprocess"].get("finder", {}).get("type")))
    downloads = f"To find the subject, it downloads {networks} once. " if networks else ""
    return (
        "This model was trained on square crops around the subject, "
        f"{format_number(crop_scale)} times as wide as the subject is long. On a recording of "
        "whole frames, `predict` follows the subject and crops by itself:\n\n"
        f"```bash\nkeypoint-zoo predict {name} clip.mp4 "
        "--out results\n```\n\n"
        f"{downloads}Its own methods must be given such crops:\n\n"
    )
