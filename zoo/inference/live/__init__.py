"""Prediction frame by frame, for closed-loop experiments."""
