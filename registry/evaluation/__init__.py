"""Scoring a pipeline beside its baselines."""
