"""Find config files by name or path."""

import os
from pathlib import Path

from registry.errors import ConfigError, did_you_mean
from registry.type_aliases import PathLike

ROOT = Path(__file__).resolve().parents[2]
# zoo/configs in an installed wheel, configs in a checkout
SHIPPED_CONFIG_DIR = (
    ROOT / "zoo" / "configs" if (ROOT / "zoo" / "configs").is_dir() else ROOT / "configs"
)
PACKAGE_PREFIXES = ("keypoint_zoo::", "keypoint-zoo::")  # mmengine's way to name a package's config


def locate_config(ref: PathLike) -> Path:
    """Return the file of a shipped config's name, of a path or of a run.

    Raises:
        ConfigError: it does not exist; similar names and files are suggested.
    """
    if not isinstance(ref, (str, os.PathLike)):
        raise ConfigError(
            f"a {type(ref).__name__} is no config. Give the name or the file of one. To start from "
            "a trained model, name its folder in train.init."
        )
    # Unlike a string or a Path, the result of training cannot mean a shipped config of its name.
    ref = ref if isinstance(ref, (str, Path)) else os.path.join(os.curdir, ref)
    path = Path(ref)
    is_name = not path.suffix and str(ref) == path.name
    file = SHIPPED_CONFIG_DIR / f"{ref}.py" if is_name else path
    if file.is_file():
        return file
    if (saved := path / "config.json").is_file():  # the folder of a run
        return saved
    shipped = [config.stem for config in SHIPPED_CONFIG_DIR.glob("*.py")]
    siblings = [str(config) for config in path.parent.glob("*.py")] if path.parent.is_dir() else []
    hint = did_you_mean(str(ref), [*siblings, *shipped] if is_name else siblings)
    if "Did you mean" not in hint and path.stem in shipped:
        hint = f" Did you mean the shipped config '{path.stem}'?"
    raise ConfigError(f"there is no config '{ref}'.{hint}")


def locate_base(name: str, child: Path) -> Path:
    """Return the file that a ``_base_`` names: relative to the child, or else a shipped config.

    Raises:
        ConfigError: there is no such file.
    """
    file, is_shipped = child.parent / Path(name).expanduser(), name.startswith(PACKAGE_PREFIXES)
    short_name = name.partition("::")[2] if is_shipped else name
    shipped = SHIPPED_CONFIG_DIR / f"{short_name.removesuffix('.py')}.py"
    candidates = [] if is_shipped else [file, Path(f"{file}.py")]
    if Path(short_name).name == short_name:
        candidates.append(shipped)
    for candidate in candidates:
        if candidate.is_file() and not candidate.samefile(child):  # a child may keep the name
            return candidate
    names = [
        config.name
        for folder in (file.parent, SHIPPED_CONFIG_DIR)
        for config in folder.glob("*.py")
    ]
    hint = did_you_mean(shipped.name, sorted({*names} - {child.name}))
    raise ConfigError(f"{child}: there is no base config '{name}'.{hint}")


def config_name(ref: str | Path) -> str:
    """Return a config's name: the stem of its file, or the folder's name for ``config.json``.

    Example:
        >>> config_name("configs/factorized_video.py"), config_name("work_dirs/mice/config.json")
        ('factorized_video', 'mice')
    """
    path = Path(ref)
    return path.absolute().parent.name if path.suffix == ".json" else path.stem
