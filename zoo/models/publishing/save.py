"""Writing a model as a package."""

import copy
import hashlib
import tempfile
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any, cast

import torch
from torch import Tensor, nn

from registry.build import is_component
from registry.data.out_of_distribution import OodDetector
from registry.io.start_weights import are_equal
from registry.protocols import Pipeline
from registry.runtime.modules import to_channels_last, unwrap_model
from registry.typecheck import to_plain
from zoo.catalog.model_refs import Access
from zoo.errors import IntegrityError, PublishRefusedError, WeightsMismatchError
from zoo.models.architecture import build_architecture, get_architecture
from zoo.models.load import load_package
from zoo.models.metadata import (
    describe_coordinates,
    describe_model,
    find_plugins,
    pretrained_backbones,
)
from zoo.models.model import Model
from zoo.models.preprocess import Preprocess
from zoo.models.privacy import find_local_path, redact_backbone, without_local_finder
from zoo.models.publishing.backbones import find_references
from zoo.models.publishing.licences import choose_license
from zoo.models.publishing.model_card.card import render_card
from zoo.models.publishing.model_card.description import get_backbones
from zoo.models.publishing.run_history import inherit_history
from zoo.package import reader as package_reader
from zoo.package import schema, strict_json
from zoo.package import writer as package_writer
from zoo.package.card_edits import get_user_notes, keep_custom_keys
from zoo.package.golden_outputs import TOLERANCE, compare_golden, compute_golden, read_golden
from zoo.package.safetensors_io import to_bytes


def save(
    model: nn.Module,
    dest: str | Path,
    *,
    name: str,
    license: str,
    license_text: str | None = None,
    cfg: Mapping[str, Any] | None = None,
    evaluation: Sequence[Mapping[str, Any]] | None = None,
    training: Mapping[str, Any] | None = None,
    ood_detector: OodDetector | None = None,
    dtype: torch.dtype | None = None,
    embed_backbone: bool = False,
    images: Mapping[str, bytes] | None = None,
    notes: str = "",
    repo_id: str | None = None,
    overwrite: bool = False,
    framing: Mapping[str, Any] | None = None,
) -> Path:
    """Write a model as a package, atomically, and load it back before returning.

    A model from :func:`load` keeps the credits and notes of its package or run. While its weights
    are unchanged, it also keeps the facts of its training, and its scores unless it is rounded.

    Args:
        model: a pipeline; one from :func:`load` knows its config.
        dest: the folder.
        name: the name of the entry.
        license: the Hub's name of the weights' licence: ``apache-2.0``, ``cc-by-nc-4.0``,
            ``other``. It must keep any share-alike or non-commercial terms of the weights that the
            model began from.
        license_text: the text of the licence; required for ``other``.
        cfg: the resolved training config that the model was built from; not needed for a loaded
            model.
        evaluation: results, rows of evaluation.json; ``[]`` leaves out a loaded model's.
        training: facts about the run: dataset, steps, seed, hardware ... Pretrained backbones and
            their licences are added as ``pretrained``.
        ood_detector: statistics of the training images, from ``fit_ood_detector``; default: that of
            a model from :func:`load`.
        dtype: the stored weights are rounded to it (``torch.float16`` halves the file); None keeps
            them. The golden outputs are those of the rounded model. A referenced backbone is not
            rounded.
        embed_backbone: copy all weights into the package, so that loading downloads nothing. By
            default, a pretrained backbone that still equals its file in the Hub cache is referenced
            by repository, commit and sha256. Without ``cfg``, a model from :func:`load` references
            only the backbones that its package referenced.
        images: file name -> PNG, shown on the card.
        notes: text for the notes of the card.
        repo_id: where it will be published: the card then says how to load it from there.
        overwrite: replace an existing package.
        framing: how the training frames were cropped and resized, as in ``job.framing``. By
            default, a loaded model with an unchanged config keeps its framing; otherwise ``cfg``
            determines it.

    Raises:
        PublishRefusedError: there is no licence or it drops such terms, the weights are not
            finite, or ``repo_id`` is given and building the model needs a local file.
        IntegrityError: the saved package computes different outputs; nothing was written.
        FileExistsError: ``dest`` exists.
    """
    model = unwrap_model(model)
    if not isinstance(model, nn.Module):
        raise TypeError(f"a {type(model).__name__} is not a model. Give what zoo.load returns.")
    dest = Path(dest).absolute()
    schema.check_name(name, "name")
    schema.check_license(license, license_text is not None, f"'{name}'")
    package_writer.check_destination(dest, overwrite)
    run_config = getattr(model, "run_config", None)
    cfg = cfg or run_config
    if framing is None and cfg == run_config and isinstance(model, Model) and model.preprocess:
        framing = model.preprocess.to_record()
    architecture, preprocess, keypoints = _describe_model(model, cfg, name, framing)
    if repo_id is not None and (path := find_local_path(architecture)):
        raise PublishRefusedError(
            f"'{name}' is built from '{path}', a path that its package would publish and that "
            "others lack. Give that part a model of the Hub, or its values, instead of the path."
        )
    backbones = _describe_backbones(model, cfg)
    license = choose_license(license, _list_sources(model, backbones), name)
    with torch.random.fork_rng(devices=[]):
        rebuilt = build_architecture(architecture, name)
    expected = rebuilt.state_dict()
    references, referenced = (
        ([], set()) if embed_backbone else find_references(model, cfg, expected)
    )
    state = _export_state_dict(model.state_dict(), expected, dtype, name, referenced)
    stored = {key: value for key, value in state.items() if key not in referenced}
    rebuilt.load_state_dict(state)
    rebuilt = to_channels_last(rebuilt.eval())
    golden, landmarks, flops = compute_golden(
        rebuilt, preprocess, Preprocess.from_record(preprocess)
    )
    _check_rebuilt(model, rebuilt, state, golden, name)
    history = inherit_history(model, state, name, repo_id)
    preprocess = without_local_finder(preprocess)
    parts = [{**architecture["args"], "type": architecture["type"]}, preprocess.get("finder")]
    config = {
        "format": schema.FORMAT,
        "format_version": schema.BACKBONES_FORMAT_VERSION if references else schema.FORMAT_VERSION,
        "min_library": schema.LIBRARY_VERSION,
        "name": name,
        "task": model.task,
        "architecture": architecture,
        "components": _describe_components(rebuilt, architecture),
        "plugins": find_plugins(parts),
        "preprocess": preprocess,
        "keypoints": keypoints,
        "coordinates": describe_coordinates(landmarks),
        "weights": {"model.safetensors": _describe_weights(rebuilt, stored, referenced, flops)},
        **({"backbones": [asdict(reference) for reference in references]} if references else {}),
        "training": {
            **backbones,
            **history.training,
            **to_plain(training or {}),
            "library": schema.LIBRARY_VERSION,
        },
    }
    ood_detector = ood_detector or getattr(model, "ood_detector", None)
    if ood_detector is not None:
        config["usual"] = asdict(ood_detector)
    evaluation = history.evaluation if evaluation is None else to_plain(list(evaluation))
    images = history.images if images is None else images
    old_card = file.read_text("utf-8", "replace") if (file := dest / "README.md").is_file() else ""
    notes = notes or get_user_notes(old_card) or history.notes
    results = {"format_version": schema.FORMAT_VERSION, "results": list(map(dict, evaluation))}
    files = {f"assets/{file}": data for file, data in images.items()}
    card = render_card(
        config,
        results,
        license=license,
        repo_id=repo_id,
        notes=notes,
        images=sorted(files),
        folder=dest,
    )
    files["README.md"] = keep_custom_keys(card, old_card).encode()
    files["config.json"] = strict_json.pretty_json(config)
    files["evaluation.json"] = strict_json.pretty_json(results)
    digest = hashlib.sha256(files["config.json"]).hexdigest()
    files["model.safetensors"] = to_bytes(stored, "config_sha256", digest)
    files["golden.safetensors"] = to_bytes(golden, "tolerance", str(TOLERANCE))
    if license_text:
        files["LICENSE"] = license_text.encode()
    _check_round_trip(files, name, getattr(model, "cache_dir", None))
    package_writer.write_package(dest, files, overwrite=overwrite)
    return dest


def _describe_components(model: nn.Module, architecture: Mapping[str, Any]) -> dict[str, Any]:
    """Return the type, state-dict prefix and number of parameters of each part."""
    sizes = {key: parameter.numel() for key, parameter in model.named_parameters()}
    return {
        role: {
            "type": node["type"],
            "prefix": f"{role}.",
            "parameters": sum(n for key, n in sizes.items() if key.startswith(f"{role}.")),
        }
        for role, node in architecture["args"].items()
        if is_component(node)
    }


def _describe_weights(
    model: nn.Module, stored: Mapping[str, Tensor], referenced: Collection[str], flops: int | None
) -> dict[str, Any]:
    """Return what config.json says about the file of weights."""
    dtypes = {str(v.dtype).removeprefix("torch.") for v in stored.values() if v.is_floating_point()}
    return {
        "role": "inference",
        "tensors": len(stored),
        "parameters": sum(p.numel() for k, p in model.named_parameters() if k not in referenced),
        "dtype": "+".join(sorted(dtypes)),
        "flops": flops,
    }


def _check_rebuilt(
    model: nn.Module,
    rebuilt: nn.Module,
    state: Mapping[str, Tensor],
    golden: Mapping[str, Tensor],
    name: str,
) -> None:
    """Check that the model computes the golden outputs of the one that its config builds."""
    original = copy.deepcopy(model).cpu().float().eval()
    original.load_state_dict(state, strict=False)  # rounded, as they are stored
    if isinstance(original, Model) and original.preprocess is not None:
        original.preprocess = replace(original.preprocess, device="cpu", dtype=torch.float32)
    exact = dict(rebuilt.named_buffers())
    for key, buffer in model.named_buffers():  # half precision has rounded the constants too
        if key in exact and are_equal(buffer, exact[key].to(buffer)):
            original.get_buffer(key).data = exact[key]
    problem = (
        f"'{name}': rebuilt from its config, the model computes something else (give the cfg "
        "that it was built with)"
    )
    _check_outputs(to_channels_last(original), golden, TOLERANCE, problem)


def _check_outputs(
    model: nn.Module, golden: Mapping[str, Tensor], tolerance: float, problem: str
) -> None:
    for stage, difference in compare_golden(model, golden).items():
        if not difference <= tolerance:
            raise IntegrityError(
                f"{problem}: {stage} differs by {difference:.3g}. Nothing was written."
            )


def _check_round_trip(
    files: Mapping[str, bytes], name: str, cache_dir: str | Path | None = None
) -> None:
    """Load the package from its files as users will, and compare every stage bit for bit."""
    with tempfile.TemporaryDirectory() as folder:
        package_writer.write_package(Path(folder) / name, files)
        package = package_reader.open_package(Path(folder) / name)
        package_reader.check_publishable(package)
        golden, _ = read_golden(package.golden)
        model = load_package(package, access=Access(offline=True, cache_dir=cache_dir))
        _check_outputs(model, golden, 0, f"'{name}' does not load back unchanged")


def _describe_model(
    model: nn.Module, cfg: Mapping[str, Any] | None, name: str, framing: Mapping[str, Any] | None
) -> tuple[dict[str, Any], dict[str, Any], dict[str, Any]]:
    """Return architecture, preprocess and keypoints."""
    if cfg is not None:
        return get_architecture(cfg), *describe_model(cast(Pipeline, model), cfg, framing)
    package = getattr(model, "package", None)
    if package is None:
        raise PublishRefusedError(
            f"'{name}' does not know its config. Give cfg=, the resolved config that it was built "
            "from."
        )
    return package.config["architecture"], package.config["preprocess"], package.config["keypoints"]


def _describe_backbones(model: nn.Module, cfg: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return the ``pretrained`` entry of ``training``; nothing for a model trained from scratch."""
    backbones: Any = [*map(redact_backbone, pretrained_backbones(cfg))] if cfg is not None else []
    # the architecture of a loaded package says weights="random", whatever it started from
    if not backbones and (package := getattr(model, "package", None)) is not None:
        backbones = package.config["training"].get("pretrained")
    return {"pretrained": backbones} if backbones else {}


def _list_sources(model: nn.Module, backbones: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return name and licence of all weights that a model began from, its own package's too."""
    rows = get_backbones({"training": backbones})
    if isinstance(model, Model) and model.package is not None:
        rows += get_backbones(model.package.config)
        rows.append({"name": model.entry.name, "license": model.entry.license})
    return rows


def _export_state_dict(
    source: Mapping[str, Tensor],
    expected: Mapping[str, Tensor],
    dtype: torch.dtype | None,
    name: str,
    exact: Collection[str] = (),
) -> dict[str, Tensor]:
    """Return copies of the tensors needed for inference, rounded to ``dtype`` unless ``exact``."""
    state = {}
    for key, target in expected.items():
        if key not in source or source[key].shape != target.shape:
            raise WeightsMismatchError(
                f"'{name}': '{key}' of the model does not match its cfg. Give the cfg that it was "
                "built with."
            )
        value = source[key].detach().cpu()
        if value.is_floating_point():
            if not bool(value.isfinite().all()):
                raise PublishRefusedError(f"'{name}': the weights of '{key}' are not all finite.")
            value = value if key in exact else value.to(dtype or value.dtype)
            if not bool(value.isfinite().all()):
                raise PublishRefusedError(f"'{name}': '{key}' is too large for {dtype}.")
        state[key] = value.contiguous().clone()
    return state
