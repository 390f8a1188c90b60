"""Frozen third-party networks, and loading their weights."""
