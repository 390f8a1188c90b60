"""Scoring a pipeline beside its baselines."""

from registry._compat.import_paths import keep_old_names

keep_old_names(__name__)
