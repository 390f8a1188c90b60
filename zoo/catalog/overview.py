"""What a user chooses by: the config for each job, how to get weights, and how they score."""

from collections.abc import Mapping
from typing import Any

from zoo.catalog.entry import BUILTIN_PROVIDER, Entry
from zoo.catalog.former import describe_former, was_bundled
from zoo.catalog.index_file import SCOPES
from zoo.catalog.subjects import STAND_INS, choose_task
from zoo.formatting import format_number

# what the models of a task do besides finding landmarks
TASK_VERBS = {"motion-transfer": "animates", "forecasting": "forecasts"}
RUN_COMMANDS = {
    "keypoint-detection": "keypoint-zoo predict {name} clip.mp4 --out results",
    "motion-transfer": "keypoint-zoo animate {name} photo.jpg clip.mp4 --out moved.mp4",
    "forecasting": "keypoint-zoo forecast {name} clip.mp4 --out next.mp4",
}
AUTHORS_WEIGHTS = "authors'"
# The guides name no other configs.
RECOMMENDED_CONFIGS = {
    "discovery_student": "Finds landmarks, a skeleton and a mask of a clip's subject, fast.",
    "factorized_clip": "Also learns a mask and a background, and redraws the subject's pose.",
    "factorized_video": "Finds landmarks in clips, from random weights.",
    "factorized_photos": "Finds landmarks in whole photographs.",
    "keypointgan_frames": "Learns named keypoints from clips plus other individuals' poses.",
    "keypointgan_photos": "Learns them from whole photographs, or if the poses vary widely.",
    "fomm_video_warp": "Animates a picture, after learning from clips of similar subjects.",
    "forecast_subject": "Continues a clip of one person before a still camera.",
    "keypointgan_puppets": "Tries KeypointGAN on generated figures, with no download.",
    "factorized_puppets": "Tries the factorized model, or a part of your own, on such figures.",
    "keypointgan_h36m": "Trains the paper's KeypointGAN, on Human3.6M and a GPU.",
    "factorized_bbc": "Trains the paper's factorized model, on BBC Pose and a GPU.",
}
NAMING = "A config's name is its method, followed by its data and its variant:"
SUFFIXES = {
    "puppets": "generated figures",
    "video, photos": "your own clips or photographs, with small networks",
    "frames": "your own clips or photographs, mostly with the features of DINOv2",
    "clip, subject": "one subject in your own clips, filmed with any camera or a still one",
    "student": "one small network that also finds and masks its subject",
    "warp, flow": "a variant that moves the picture's own pixels, or has a loss on optical flow",
}


def has_detector(config: Mapping[str, Any]) -> bool:
    """Return whether a package finds its instances in whole frames."""
    return bool(config["architecture"]["args"].get("instance_detector"))


def get_crop_scale(config: Mapping[str, Any]) -> float | None:
    """Return the side of a package's crops in subject lengths; None if it saw whole frames."""
    if has_detector(config):
        return None
    return config.get("usual", {}).get("room") or None


def is_tested_elsewhere(entry: Entry) -> bool:
    """Return whether a model has been shown to carry to the recordings of other labs."""
    return entry.scope == SCOPES[-1]


def describe_scope(entry: Entry) -> str:
    """Return how far a model's weights carry; '' if it does not say."""
    # The stored value would suggest that those labs have made the tests.
    return "tested on other labs' recordings" if is_tested_elsewhere(entry) else entry.scope


def describe_weights(entry: Entry) -> str:
    """Return where the weights of an entry are; ``authors'`` if they can be installed, or ''."""
    if entry.weights != "none":
        return entry.weights
    return AUTHORS_WEIGHTS if convert_command(entry) else ""


def run_command(entry: Entry) -> str:
    """Return a command that applies a model to the user's clip; '' if it takes no clip."""
    return RUN_COMMANDS.get(choose_task(entry), "").format(name=entry.name)


def config_name(name: str) -> str:
    """Return what ``train`` takes for the entry of that name: ``fomm_vox`` for ``fomm-vox``."""
    return name.replace("-", "_")


def describe_metric(result: Mapping[str, Any]) -> str:
    """Return the metric of a result with its unit: ``keypoint error, % of image``."""
    return ", ".join(filter(None, (result["metric"].replace("_", " "), result["unit"])))


def describe_best_baseline(result: Mapping[str, Any]) -> str:
    """Return the best baseline of a result, ``6.711 (ridge pixels)``; '' if none can be ranked."""
    values = {name: v for name, v in result.get("baselines", {}).items() if v is not None}
    values.pop("teacher", None)  # what a student aims at, not what it must beat
    if not values or result["higher_is_better"] is None:
        return ""
    name = (max if result["higher_is_better"] else min)(values, key=values.__getitem__)
    return f"{format_number(values[name])} ({name.replace('_', ' ')})"


def convert_command(entry: Entry) -> str:
    """Return the command that installs the authors' checkpoint; empty if they released none."""
    # a plugin's row may name a converter without saying where the checkpoint is
    if entry.converter is None or (entry.provider == BUILTIN_PROVIDER and not entry.download):
        return ""
    file = entry.checkpoint.get("file", "FILE").rpartition("/")[2]
    return f"keypoint-zoo convert {entry.converter} {file} --install {entry.name}"


def pull_command(entry: Entry) -> str:
    """Return the command that also downloads that checkpoint; empty without a direct address."""
    is_direct = entry.converter and "url" in entry.checkpoint
    return f"keypoint-zoo pull {entry.name}" if is_direct else ""


def describe_manual_download(entry: Entry) -> str:
    """Return which file to download by hand, from where, and the command that installs it."""
    file = entry.checkpoint.get("file", "checkpoint")
    places = f" from {' or '.join(entry.download)}" if entry.download else ""
    return f"Download the authors' {file}{places} and convert it: {convert_command(entry)}"


def describe_terms(entry: Entry) -> str:
    """Return whose the checkpoint of an entry is, and what is known of its terms."""
    checkpoint = entry.checkpoint
    sentences = [f"The weights are those of {entry.paper or 'their authors'}."]
    sentences += [checkpoint["note"]] if "note" in checkpoint else []
    sentences.append("No licence is known for the weights.")
    if "code_license" in checkpoint:
        sentences.append(f"The authors' code has the {checkpoint['code_license']} licence.")
    if entry.data_licence:
        sentences.append(f"Training data: {entry.data_licence}.")
    return " ".join(sentences)


def no_weights_message(entry: Entry, searched: str = "") -> str:
    """Return the ways to get weights for an entry that has none, one per line.

    Args:
        entry: the row of the index.
        searched: why the user's Hub namespace gave none; empty if there is no namespace.
    """
    if was_bundled(entry):
        return describe_former(entry.name)
    from registry.runtime import shell  # here, as importing registry loads mmengine

    name, options = entry.name, []
    if command := pull_command(entry):
        options.append(f"Download and install the authors' weights: {command}")
    elif convert_command(entry):
        options.append(describe_manual_download(entry))
    if stand_in := next(iter(STAND_INS.get(entry.dataset, ())), ""):
        options.append(
            f"Use a model of such pictures, which has never seen that data: zoo.load('{stand_in}')"
        )
    if entry.config is not None:
        overrides = [f"{key}={value}" for key, value in entry.options.items()]
        # a shipped config is given by name, that of a plugin by file
        config = entry.config.stem if entry.provider == BUILTIN_PROVIDER else str(entry.config)
        arguments = [config, *(["--cfg-options", *overrides] if overrides else [])]
        options.append(
            f"Train it: keypoint-zoo train {shell.join(arguments)}, then keypoint-zoo publish "
            f"work_dirs/{entry.config.stem} --install {name}"
        )
    elif entry.how:
        options.append(entry.how)
    if searched:
        options.append(f"Publish them in your Hub namespace, which was searched: {searched}")
    else:
        options.append(f"Use your lab's hf:LAB/{name}: set KEYPOINT_ZOO_NAMESPACE=LAB")
    options.append(f"Take the untrained model: zoo.load('{name}', pretrained=False)")
    data_terms = f" Data: {entry.data_licence}." if entry.data_licence else ""
    headline = f"No weights of '{name}' are published or installed.{data_terms}"
    return "\n".join([headline, *(f"  ({i}) {option}" for i, option in enumerate(options, 1))])
