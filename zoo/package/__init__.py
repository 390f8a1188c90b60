"""The package format: reading, checking and writing a model's folder."""
