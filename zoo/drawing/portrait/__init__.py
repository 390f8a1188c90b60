"""The steps of ``pipelines/portrait``."""
