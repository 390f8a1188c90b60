"""Tiny configs and models that several test files use."""
