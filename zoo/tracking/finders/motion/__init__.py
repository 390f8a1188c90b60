"""Tracking the subjects that move before a static background."""
