"""Turning a model or a run into a package: metadata, card and files."""
