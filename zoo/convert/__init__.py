"""Converting official checkpoints to packages: the only place where pickles are read.

Whoever has the right to the weights runs this once, offline; everyone else loads the package.
"""

from __future__ import annotations

from hashlib import sha256
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any

from registry.errors import ConfigError, did_you_mean
from registry.io.atomic import atomic_write
from registry.io.folders import claim_file
from zoo.package.schema import check_license

if TYPE_CHECKING:
    from torch import Tensor

VGG = "colorization-vgg16"

# official code base -> the checkpoint that it writes
SOURCES: dict[str, str] = {
    "autolink": "a .ckpt of PyTorch Lightning, with the state_dict of the whole model",
    "bkind": "a checkpoint with the state dict of the whole model as state_dict",
    "factorized": "a checkpoint of the official code, with the state dict of the whole model",
    "fomm": "a .pth.tar with the state dicts kp_detector and generator",
    "imm": "a TensorFlow checkpoint: the path that its .index and .data-00000-of-00001 begin with",
    "keypointgan": "a folder with ITERATION_net_NAME.pth for G_A, G_B and regressor, and the "
    "pre-trained regressor as ITERATION_net_offline_regressor.pth; or the file of a regressor",
    "monkeynet": "a .pth.tar with the state dicts kp_detector and generator",
    "tpsm": "a .pth.tar with the state dicts kp_detector, dense_motion_network, inpainting_network "
    "and, if the background moves, bg_predictor",
    VGG: "vgg16.caffemodel.h5, the colourisation network of IMM's loss; writes one file",
}


def convert(
    source: str,
    file: str | Path,
    out: str | Path,
    *,
    license: str,
    config: str | Path | None = None,
    **options: Any,
) -> Path:
    """Write the weights of an official checkpoint as a package.

    Critics and priors, which only training needs, are left out; everything else must fit exactly.

    Args:
        source: the code base that wrote the file, one of ``SOURCES``.
        file: as described in ``SOURCES``.
        out: the folder to write; for ``colorization-vgg16`` the ``.safetensors`` file.
        license: of the weights, as granted by their owner; never guessed.
        config: a config file or the name of a zoo entry, of the same model.
        **options: ``license_text`` and ``overwrite`` of ``zoo.save``.

    Returns:
        ``out``.

    Raises:
        ConfigError: the file cannot be read or is of another model, or the config does not exist.
        ZooError: the package cannot be written.
        FileExistsError: ``out`` exists.
    """
    if source not in SOURCES:
        raise ConfigError(f"there is no converter '{source}'.{did_you_mean(source, SOURCES)}")
    check_license(license, bool(options.get("license_text")) or source == VGG, source)
    file, out = Path(file), Path(out)
    if source == VGG:
        return _write_safetensors(load(source, file), out, license, options.get("overwrite", False))
    from zoo.models.publishing.save import save

    name, cfg, dataset = _resolve_config(source, config, file)
    model = _build_with_weights(load(source, file), cfg, source, file)
    list_files = getattr(
        _import_converter(source), "files", None
    )  # for checkpoints of several files
    paths = list_files(file).values() if list_files else [file]
    checksums = [f"{path.name} (sha256 {sha256(path.read_bytes()).hexdigest()})" for path in paths]
    base = f"converted from {', '.join(checksums)}"
    training = {"dataset": dataset, "config": name, "base": base}
    return save(model, out, name=name, license=license, cfg=cfg, training=training, **options)


def load(source: str, file: str | Path) -> dict[str, Tensor]:
    """Return the tensors of an official file, with the state-dict keys of this library.

    Raises:
        ConfigError: the file cannot be read, or belongs to another model.
    """
    state: dict[str, Tensor] = _import_converter(source).load(file)
    return state


def _import_converter(source: str) -> Any:
    return import_module(f"zoo.convert.{source.replace('-', '_')}")


def _resolve_config(
    source: str, config: str | Path | None, file: Path
) -> tuple[str, dict[str, Any], str | None]:
    """Return the name, resolved config and dataset of the model that the weights are for."""
    from registry import load_config
    from zoo.catalog import index

    entries = [entry for entry in index.all_entries().values() if entry.converter == source]
    if config is None:
        if source == "keypointgan":  # one file is a regressor, a folder the whole model
            entries = [
                entry for entry in entries if entry.name.endswith("-regressor") == file.is_file()
            ]
        if len(entries) != 1:
            names = ", ".join(entry.name for entry in entries)
            raise ConfigError(f"--config is missing. Give one of {names}, or a config file.")
        config = entries[0].name
    if Path(config).suffix in (".py", ".json"):
        name, path = Path(config).stem.replace("_", "-"), Path(config)
        dataset = next((entry.dataset for entry in entries if entry.name == name), None)
        return name, load_config(path), dataset
    entry = index.find_entry(str(config))
    if entry.config is None:
        raise ConfigError(f"'{entry.name}' of {entry.provider} has no config. Give a config file.")
    return entry.name, load_config(entry.config, entry.options), entry.dataset


def _build_with_weights(
    state: dict[str, Tensor], cfg: dict[str, Any], source: str, file: Path
) -> Any:
    """Return the config's model, without training-only parts, with strictly loaded weights."""
    from registry.build import build_model, resolve
    from registry.io import checkpoint
    from zoo.models import metadata

    training_only = metadata.training_only_arguments(resolve(cfg["model"]["type"], "model"))
    weights = {
        f"pipeline.{key}": value
        for key, value in state.items()
        if key.split(".")[0] not in training_only
    }
    model = build_model({"model": metadata.inference_config(cfg["model"])}, to_fill=True)
    for name, module in model.named_children():
        if module.state_dict() and not any(key.startswith(f"pipeline.{name}.") for key in weights):
            raise ConfigError(
                f"{file} has no weights for model.{name}. For {source}, give {SOURCES[source]}."
            )
    checkpoint.load_submodule(model, {"model": weights}, "pipeline", str(file))
    return model.eval()


def _write_safetensors(state: dict[str, Tensor], out: Path, license: str, overwrite: bool) -> Path:
    """Write a file of tensors, atomically."""
    if out.suffix != ".safetensors":
        raise ConfigError(f"--out '{out}': {VGG} writes one file. Give --out NAME.safetensors.")
    from zoo.package.safetensors_io import to_bytes

    with claim_file(out, wait=True), atomic_write(out, sync=True) as temp_path:
        if out.exists() and not overwrite:
            raise FileExistsError(f"'{out}' already exists. Give another --out.")
        temp_path.write_bytes(to_bytes(state, {"license": license}))
    return out
