"""The inputs of a prediction: videos, image files and prepared sets, read frame by frame."""
