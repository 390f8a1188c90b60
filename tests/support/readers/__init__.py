"""Tiny datasets in the layout of their official releases: `write(folder)` of each module."""
