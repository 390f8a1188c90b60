"""Reading, overriding and validating configs."""

from registry.config.loader import load_config
from registry.config.sections import Data, Evaluate, Train

__all__ = ["Data", "Evaluate", "Train", "load_config"]
