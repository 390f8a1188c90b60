"""Find the config that a stored package names, if it is no longer shipped or has been corrected.

A package holds only the name of its config and the options of its run. ``former_configs.json.gz``
holds the text of each config file of 0.10.0, by its path below ``configs/``.
"""

import gzip
import json
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from registry.composition.misfit import get_node
from registry.config.files import read_config
from registry.config.locations import SHIPPED_CONFIG_DIR

ARCHIVE = Path(__file__).with_name("former_configs.json.gz")
# The configs whose model was corrected or replaced -> the keys by which today's model is known.
CORRECTED = {
    "factorized_photos.py": ("type",),
    "flow_portraits.py": ("head_finder.type",),
    "keypointgan_faces.py": ("type",),
    "keypointgan_video.py": ("encoder.width",),
    "sanchez_celeba.py": (
        *("encoder.num_maps", "encoder.core_maps", "appearance_encoder.type", "decoder.type"),
    ),
    "dve_celeba.py": ("bottleneck.scale", "encoder.type"),
    **dict.fromkeys(
        (f"autolink_{data}.py" for data in ("celeba", "deepfashion", "h36m", "taichi")),
        ("encoder.init",),
    ),
    **dict.fromkeys(("mraa_taichi.py", "mraa_vox.py"), ("motion.draw_regions", "decoder.skips")),
}


def find_former_config(name: str) -> Path | None:
    """Return the file that 0.10.0 shipped under a name such as ``factorized_mouse.py``, if any."""
    return _unpack()[1].get(name)


def config_of_model(file: Path, model: Mapping[str, Any]) -> Path:
    """Return a config's file, or the former one if a model has nothing of its correction."""
    if file.name not in CORRECTED or file.parent.resolve() != SHIPPED_CONFIG_DIR.resolve():
        return file
    shipped = read_config(file, {})["model"]
    # A correction may have set a key to None, which a former model lacks.
    if any(
        get_node(model, key, "absent") == get_node(shipped, key) for key in CORRECTED[file.name]
    ):
        return file
    files = _unpack()[1]
    return files.get(f"_uncorrected/{file.name}", files[file.name])


@cache
def _unpack() -> tuple[TemporaryDirectory[str], dict[str, Path]]:
    """Write the files into a folder that lives as long as the process, since they inherit."""
    folder = TemporaryDirectory(prefix="keypoint-zoo-configs-")
    files = {}
    for name, text in json.loads(gzip.decompress(ARCHIVE.read_bytes())).items():
        files[name] = Path(folder.name, name)
        files[name].parent.mkdir(exist_ok=True)
        files[name].write_text(text, encoding="utf-8")
    return folder, files
