"""Converting official checkpoints to packages: the only place where pickles are read.

Whoever has the right to the weights runs this once; everyone else loads the package.
"""

from __future__ import annotations

import tempfile
from collections.abc import Mapping
from hashlib import sha256
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from registry.config.init_from import flatten
from registry.config.loader import load_config
from registry.errors import ConfigError, did_you_mean
from registry.findings import Finding
from registry.io.atomic import atomic_write
from registry.io.folders import claim_file
from registry.runtime.progress import write_line
from zoo.catalog import index
from zoo.catalog.entry import Entry
from zoo.catalog.overview import describe_manual_download, describe_terms
from zoo.errors import DownloadError
from zoo.models import installed
from zoo.models.installed import CONVERTED_PREFIX, NOTHING_INSTALLED
from zoo.models.pull import UNKNOWN_LICENSE, install_package
from zoo.package.reader import open_package
from zoo.package.schema import check_license
from zoo.package.writer import check_destination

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
    An entry's config gets the settings with which the checkpoint was trained, where they are known.

    Args:
        source: the code base that wrote the file, one of ``SOURCES``.
        file: as described in ``SOURCES``; a path, a URL or ``hf:OWNER/REPO/FILE``.
        out: the folder to write; for ``colorization-vgg16`` the ``.safetensors`` file.
        license: of the weights, as granted by their owner; never guessed.
        config: a config file or the name of a zoo entry, of the same model.
        **options: ``license_text`` and ``overwrite`` of ``zoo.save``.

    Returns:
        ``out``.

    Raises:
        ConfigError: the file cannot be read or is of another model, or the config does not exist.
        ZooError: the file cannot be downloaded, or the package cannot be written.
        FileExistsError: ``out`` exists.
    """
    if source not in SOURCES:
        raise ConfigError(f"there is no converter '{source}'.{did_you_mean(source, SOURCES)}")
    check_license(license, bool(options.get("license_text")) or source == VGG, source)
    from zoo.convert.download import is_remote, local_checkpoint

    out = Path(out)
    overwrite = options.get("overwrite", False)
    if source == VGG:
        with local_checkpoint(file) as path:
            return _write_safetensors(load(source, path), out, license, overwrite)
    from zoo.models.publishing.save import save

    target = choose_target(source, config, is_remote(file) or Path(file).is_file())
    if is_remote(file):
        check_destination(out.absolute(), overwrite)
    converter = _import_converter(source)
    with local_checkpoint(file, target.released_file) as path:
        state = load(source, path)
        if hasattr(converter, "settings"):
            is_released = path.name == target.released_file
            target = target.with_settings(converter.settings(path, is_released), path.name)
        model = _build_with_weights(state, target.cfg, source, path)
        parts = converter.files(path).values() if hasattr(converter, "files") else [path]
        sums = [f"sha256 {sha256(part.read_bytes()).hexdigest()}" for part in parts]
    base = CONVERTED_PREFIX + ", ".join(sums)
    training: dict[str, Any] = {"dataset": target.dataset, "base": base}
    name = "model"  # unless it is an entry's, since the user's own config file may have any name
    if target.entry is not None:
        name = training["config"] = target.name
    if target.overrides:
        training["overrides"] = dict(target.overrides)
    return save(
        model, out, name=name, license=license, cfg=target.cfg, training=training, **options
    )


def install_official(entry: Entry) -> Path:
    """Install the weights at the direct address of an entry, and return their folder.

    Raises:
        DownloadError: the address does not give a checkpoint of this model; nothing is installed.
        OSError: the folder of installed weights cannot be written.
    """
    assert entry.converter is not None
    check_destination(installed.package_folder(entry.name), overwrite=True)
    url = entry.checkpoint["url"]
    terms = describe_terms(entry)
    write_line(terms)
    digest = entry.checkpoint.get("sha256")
    if not digest:
        write_line("No digest of this file is known, so it is checked only for its form.")
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary, entry.name)
        try:
            convert(
                entry.converter,
                f"{url}#sha256={digest}" if digest else url,
                folder,
                license=UNKNOWN_LICENSE,
                config=entry.name,
                notes=terms,
            )
        except (DownloadError, ConfigError) as error:
            other_way = describe_manual_download(entry)
            message = f"{error} {NOTHING_INSTALLED} There is another way. {other_way}"
            raise DownloadError(message) from error
        return install_package(open_package(folder), entry.name, f"checkpoint {url}")


def load(source: str, file: str | Path) -> dict[str, Tensor]:
    """Return the tensors of an official file, with the state-dict keys of this library.

    Raises:
        ConfigError: the file cannot be read, or belongs to another model.
    """
    from zoo.convert.torch_checkpoint import read_state_dicts

    converter = _import_converter(source)
    if hasattr(converter, "load"):  # its file does not simply hold a state dict for each network
        return dict(converter.load(file))
    return dict(converter.convert(read_state_dicts(file, converter.NETWORKS)))


def _import_converter(source: str) -> Any:
    return import_module(f"zoo.convert.{source.replace('-', '_')}")


def _build_with_weights(
    state: dict[str, Tensor], cfg: dict[str, Any], source: str, file: Path
) -> Any:
    """Return the config's model, without training-only parts, with strictly loaded weights."""
    from registry.build import build_model, resolve
    from registry.composition.published import training_only_arguments
    from registry.io import checkpoint
    from zoo.models import metadata

    training_only = training_only_arguments(resolve(cfg["model"]["type"], "model"))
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
        temp_path.write_bytes(to_bytes(state, "license", license))
    return out


class Target(NamedTuple):
    """The model that takes the weights."""

    name: str
    cfg: dict[str, Any]  # resolved
    dataset: str | None
    entry: Entry | None = None  # whose config it is; None for a user's file
    overrides: Mapping[str, Any] = {}  # of that config, if the checkpoint has changed it

    @property
    def released_file(self) -> str | None:
        """The path of the authors' checkpoint in their folder or archive, if it is known."""
        return self.entry.checkpoint.get("file") if self.entry else None

    def with_settings(self, settings: Mapping[str, Any], file_name: str) -> Target:
        """Return the model with a checkpoint's settings, and say so; a user's config is kept."""
        values = dict(flatten(self.cfg))
        changed = {key: value for key, value in settings.items() if values.get(key, value) != value}
        if not changed:
            return self
        listed = ", ".join(f"{key}={value}" for key, value in changed.items())
        if self.entry is None or self.entry.config is None:
            message = "your config is kept, but {file_name} suggests {listed}"
            write_line(Finding("config_kept", message, file_name=file_name, listed=listed))
            return self
        write_line(f"{file_name} gets the authors' settings: {listed}")
        overrides = {**self.entry.options, **changed}
        return self._replace(cfg=load_config(self.entry.config, overrides), overrides=overrides)


def choose_target(source: str, config: str | Path | None, is_one_file: bool) -> Target:
    """Return the model of a config file or an entry's name; without either, the only one possible.

    Raises:
        ConfigError: several entries are possible, or the config cannot be read.
        UnknownEntryError: there is no entry of that name.
    """
    entries = [entry for entry in index.all_entries().values() if entry.converter == source]
    if config is None:
        if source == "keypointgan":  # one file is a regressor, a folder the whole model
            entries = [each for each in entries if each.name.endswith("-regressor") == is_one_file]
        if len(entries) != 1:
            names = ", ".join(entry.name for entry in entries)
            raise ConfigError(f"--config is missing. Give one of {names}, or a config file.")
        config = entries[0].name
    path = Path(config)
    if path.suffix in (".py", ".json"):
        name = path.stem.replace("_", "-")
        namesake = next((entry for entry in entries if entry.name == name), None)
        if namesake is None or namesake.config != path.resolve():
            return Target(name, load_config(path), namesake.dataset if namesake else None)
        config = name
    entry = index.find_entry(str(config))
    if entry.config is None:
        raise ConfigError(f"'{entry.name}' of {entry.provider} has no config. Give a config file.")
    return Target(entry.name, load_config(entry.config, entry.options), entry.dataset, entry)
