"""Where a comparison keeps the runs of init configs, which its runs share if they are equal."""

import hashlib
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from registry.training.stages import DIGEST_LENGTH, digest_settings, holds_run_of

FIRST_STAGES_DIR = "first_stages"


def locate_first_stages(cfg: Mapping[str, Any], out: Path) -> Path:
    """Return the folder for the configs that a run starts from; runs with equal ones share it."""
    origins = cfg.get("origins", {})
    digests = "".join(map(digest_settings, origins.values()))
    own = out / FIRST_STAGES_DIR / hashlib.sha256(digests.encode()).hexdigest()[:DIGEST_LENGTH]
    if own.is_dir() or not origins:
        return own
    # A digest changes when the library gains a setting, and the stored configs do not.
    for root in sorted(own.parent.glob("*/")):
        if all(holds_run_of(root / name, each) for name, each in origins.items()):
            return root
    return own
