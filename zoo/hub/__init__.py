"""The Hugging Face Hub: downloads and uploads."""

from zoo._compat.import_paths import keep_old_names

keep_old_names(__name__)
