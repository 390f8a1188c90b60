"""Score whatever is given: a model, predicted keypoints, an animation, or generated images."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from mmengine.config import Config

from registry.advice import public_function
from registry.config.loaded import ConfigRef
from registry.type_aliases import PathLike
from zoo.errors import UsageError
from zoo.evaluation.scores import Scores

if TYPE_CHECKING:  # each kind of scoring imports only what it needs, after the checks
    import torch

    from zoo.models.model import Model
    from zoo.tracking.evaluation.instance_frames import Poses

RESULT_SUFFIXES = (".csv", ".npz", ".h5", ".slp", ".nwb")
ANIMATION_SUFFIXES = (".mp4", ".gif")


@public_function
def evaluate(
    ref: PathLike | Model | Poses | ConfigRef,
    data: PathLike | None = None,
    *,
    config: ConfigRef | None = None,
    options: Mapping[str, Any] | None = None,
    without_labels: bool = False,
    protocol: str | Sequence[str] = (),
    landmark_cache: PathLike | None = None,
    labels: Poses | None = None,
    sigmas: float | Sequence[float] | None = None,
    predictions: PathLike | None = None,
    device: str | torch.device | None = None,
    launcher: str = "none",
    clip: PathLike | None = None,
    picture: PathLike | None = None,
    judge: str | None = None,
) -> Scores:
    """Score a model against its baselines, keypoints against labels, or an animation.

    Args:
        ref: a run, anything else that :func:`zoo.load` takes, or a loaded model, which is left
            unchanged. With ``labels``, ``ref`` is `Tracks` or a file of tracks; with
            ``predictions``, a config; and with ``clip``, an animation.
        data: a prepared set with labels, or a config whose data are used. With ``without_labels``,
            any prepared set, video or folder of images. By default, the config's own.
        config: the config with the data and the metrics, which must describe the model; by default
            the model's own config.
        options: dotted key -> value, applied to the config.
        without_labels: compute label-free scores, which also work on training images.
        protocol: score as other configs do: ``imm_bbc``, ``imm_bbc:accuracy`` or ``all``.
        landmark_cache: a folder that caches each image's landmarks, for other metrics or to resume.
        labels: the true keypoints, in any format; see ``score_instances``.
        sigmas: the tolerances of OKS, with ``labels``: one for all keypoints, or one for each.
        predictions: a folder of images that another program has generated. The first call writes
            that program's inputs there, and returns no scores.
        device: where the model runs; by default, a GPU if one works.
        launcher: none, pytorch, slurm or mpi. Only the first process gets the scores.
        clip: the video, GIF or folder of images that the animation should equal. The scores are L1,
            AKD and MKR, each with the unanimated picture as its baseline.
        picture: the image that was animated; by default, the first frame of ``clip``.
        judge: the model that finds named keypoints in the animation and in ``clip``; by default
            ``named-person-v2``.

    Raises:
        ConfigError: the config is of another model, or its data are missing.
        ValueError: arguments exclude each other, or keypoints do not match their labels.
        ZooError: the model does not exist.

    Example:
        >>> zoo.evaluate(run, "clip.mp4", without_labels=True)  # doctest: +SKIP
        >>> zoo.evaluate(tracks, labels="labels.csv")[0]["value"]  # doctest: +SKIP
    """
    scored: Any = ref
    is_for_model = any((config, data, without_labels, protocol, landmark_cache))
    if launcher != "none" and (clip is not None or labels is not None or predictions):
        raise UsageError("--launcher shares the scoring of a model. Leave it out.")
    if clip is not None:
        if is_for_model or predictions or options or labels is not None or sigmas is not None:
            raise UsageError("--clip takes an animation, with --picture and --judge alone.")
        return _score_animation(scored, clip, picture, judge, device)
    if picture is not None or judge is not None or _is_file(ref, ANIMATION_SUFFIXES):
        raise UsageError("To score an animation, give the clip that it should equal: --clip FILE.")
    if labels is not None:
        if device is not None:
            raise UsageError("--labels runs no model, so it takes no --device.")
        if is_for_model or predictions or options:
            raise UsageError("--labels takes predicted keypoints, with --sigmas alone.")
        return _score_keypoints(scored, labels, sigmas)
    if sigmas is not None or _is_keypoints(ref):
        raise UsageError("To score predicted keypoints, give their labels: --labels FILE.")
    if isinstance(ref, (Mapping, Config)) and not predictions:
        raise UsageError("A config has no weights. Give a run or a model first, and config=.")
    if predictions and is_for_model:
        raise UsageError("--predictions takes a config, with --cfg-options alone.")
    if landmark_cache and without_labels:
        raise UsageError("--landmark-cache is for keypoint metrics, not --without-labels.")
    from registry.io.checkpoint import keep_rng_state
    from registry.runtime.device import use_device
    from zoo.evaluation.evaluate import score
    from zoo.evaluation.external_frames import score_frames

    with use_device(device), keep_rng_state():
        if predictions:
            return Scores(score_frames(scored, Path(predictions), options))
        rows = score(
            scored,
            config,
            data=data,
            options=options,
            without_labels=without_labels,
            protocols=[protocol] if isinstance(protocol, str) else protocol,
            landmarks=Path(landmark_cache) if landmark_cache else None,
            launcher=launcher,
        )
    return Scores(rows)


def _is_file(ref: Any, suffixes: Sequence[str]) -> bool:
    is_path = isinstance(ref, (str, os.PathLike))
    return is_path and Path(ref).suffix.lower() in suffixes and Path(ref).is_file()


def _score_animation(
    ref: Any, clip: PathLike, picture: PathLike | None, judge: str | None, device: Any
) -> Scores:
    if not isinstance(ref, (str, os.PathLike)) or not Path(ref).exists():
        raise UsageError(
            f"with --clip, give the file that animate has written; there is no '{ref}'."
        )
    from registry.runtime.device import use_device
    from zoo.drawing.animation_scores import DEFAULT_JUDGE, score_animation

    still = None if picture is None else Path(picture)
    with use_device(device):
        return Scores(score_animation(Path(ref), Path(clip), still, judge or DEFAULT_JUDGE))


def _is_keypoints(ref: Any) -> bool:
    return _is_file(ref, RESULT_SUFFIXES) or hasattr(ref, "xy") or hasattr(ref, "shape")


def _score_keypoints(ref: Any, labels: Poses, sigmas: float | Sequence[float] | None) -> Scores:
    if isinstance(ref, (str, os.PathLike)):
        if not Path(ref).exists() or Path(ref, "config.json").exists():
            raise UsageError(
                f"'{os.fspath(ref)}' is not a file of predicted keypoints. With --labels, give the "
                "result of predict, such as NAME_landmarks.csv."
            )
    elif not _is_keypoints(ref):
        raise UsageError(f"With labels, give the result of predict, not a {type(ref).__name__}.")
    from zoo.tracking.evaluation.instance_scores import score_instances

    return Scores(score_instances(ref, labels, sigmas=sigmas))
