"""Weights that a user installed under the name of an entry.

Listing them needs neither torch nor mmengine; installing and the architecture check import both.
"""
