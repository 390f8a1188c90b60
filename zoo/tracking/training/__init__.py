"""Preparing recordings and labels for training, and training the parts of a recipe."""
