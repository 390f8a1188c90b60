"""Connecting the parts of a pipeline: their sizes, and conversions between them."""
