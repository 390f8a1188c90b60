"""Messages that say how to get weights for an entry that has none."""

from __future__ import annotations

from zoo.catalog.entry import BUILTIN_PROVIDER, Entry
from zoo.catalog.former import describe_former, was_bundled
from zoo.catalog.subjects import STAND_INS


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
