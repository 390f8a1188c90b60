"""Locating the subjects of a recording or a picture."""
