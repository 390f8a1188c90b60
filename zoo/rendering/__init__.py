"""Rendering new images with a model: animation, pose editing and forecasts."""
