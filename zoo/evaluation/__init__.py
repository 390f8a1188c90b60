"""Scoring a model, or its predictions, against labels and baselines."""
