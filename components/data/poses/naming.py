"""Say what the numbered keypoints of MediaPipe and OpenPose are, which their files do not."""

from collections.abc import Set
from dataclasses import replace
from typing import Literal

from components.data.formats import mediapipe, openpose
from components.data.formats.labels import Labels
from registry.findings import Finding

KeypointOrder = Literal["auto", "mediapipe", "body_25", "body_25b", "coco_18", "mpi", "numbers"]


def name_keypoints(
    labels: Labels, order: KeypointOrder, mentioned: Set[str | int], remarks: list[str]
) -> tuple[Labels, dict[str, str]]:
    """Return the poses of one file with the names and limbs of their model, if that is known.

    Args:
        labels: as they were read. Keypoints that have names stay as they are.
        order: the model that has numbered them.
        mentioned: the names and positions that other arguments use, which must stay valid.
        remarks: gets a line on what was guessed.

    Returns:
        The poses, and the names of those keypoints that keep their numbers since one is mentioned.

    Raises:
        ValueError: the keypoints do not fit ``order``.
    """
    numbers = mediapipe.split_numbers(labels.names)
    if order == "numbers" or not numbers:
        return labels, {}
    if order in openpose.MODELS:
        labels = labels.select_keypoints(sorted(numbers, key=numbers.__getitem__))
        named = openpose.name_body_parts(labels, order)
    elif labels.format == openpose.OPENPOSE and order == "auto":
        return _choose_openpose_model(labels, mentioned, remarks), {}
    else:
        body = _find_mediapipe_body(labels, order == "mediapipe", mentioned, remarks)
        if not body:
            return labels, {}
        labels = labels.select_keypoints(list(body))
        names = tuple(body.values())
        named = replace(labels, names=names, edges=mediapipe.list_limbs(names))
    if mentioned.isdisjoint(labels.names):
        return named, {}
    return replace(named, names=labels.names), dict(zip(labels.names, named.names))


def _choose_openpose_model(labels: Labels, mentioned: Set[str | int], remarks: list[str]) -> Labels:
    models = openpose.rank_models(labels)
    if not models:
        return labels
    best, other = models[0], models[-1]
    named, alternative = (openpose.name_body_parts(labels, model) for model in (best, other))
    if foreign := sorted(
        name for name in {*alternative.names} - {*named.names} if name in mentioned
    ):
        message = (
            "the limbs of OpenPose's poses fit the order of {best}, but they are read as {other}, "
            "since an option names {name}. Set data.prior.keypoint_order to the right one."
        )
        remarks.append(
            Finding("openpose_doubted", message, best=best, other=other, name=foreign[0])
        )
        return alternative
    if best == "body_25b":
        message = (
            "by the lengths of their limbs, OpenPose's poses are read as {model}; "
            "data.prior.keypoint_order chooses another model"
        )
        remarks.append(Finding("openpose_assumed", message, "note", model=best.upper()))
    return named


def _find_mediapipe_body(
    labels: Labels, is_declared: bool, mentioned: Set[str | int], remarks: list[str]
) -> dict[str, str]:
    count = len(labels.names)
    body = mediapipe.find_body(labels, is_declared=is_declared)
    if not body:
        if mediapipe.may_have_body(labels):
            message = (
                "the {count} numbered keypoints have no names or sides. If they are of MediaPipe's "
                "body, or of Holistic with the body first, set data.prior.keypoint_order=mediapipe."
            )
            if models := openpose.rank_models(labels):
                message += f" If they are OpenPose's, set it to {models[0]}."
            remarks.append(Finding("numbered_keypoints", message, "note", count=count))
        return {}
    if len(body) < count:
        positions = {k for k, name in enumerate(body) if labels.names[k] == name}
        lost = {*labels.names, *range(count)} - {*body, *positions}
        if not is_declared and not mentioned.isdisjoint(lost):
            return {}
        message = (
            "of the {count} landmarks of MediaPipe's Holistic, only the body is used; "
            "data.prior.keypoint_order=numbers keeps all"
        )
        remarks.append(Finding("holistic_body", message, "note", count=count))
    elif not is_declared:
        message = "the 33 numbered keypoints are taken for MediaPipe's body"
        remarks.append(Finding("mediapipe_assumed", message, "note"))
    return body
