"""The package format: reading, checking and writing a model's folder."""

from zoo._compat.import_paths import keep_old_names

keep_old_names(__name__)
