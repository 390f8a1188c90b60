"""The stages of prediction: detect, crop, pose, track and decode. ``loop`` runs the first three."""
