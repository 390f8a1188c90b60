"""Scoring the model of ``fit`` beside its baselines."""
