"""Reading, overriding and validating configs."""

from registry._compat.import_paths import keep_old_names
from registry.config.loader import load_config
from registry.config.sections import Data, Evaluate, Train

__all__ = ["Data", "Evaluate", "Train", "load_config"]

keep_old_names(__name__)
