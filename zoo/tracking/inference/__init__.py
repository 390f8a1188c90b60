"""Finding keypoints in recordings and live frames."""
