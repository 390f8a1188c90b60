"""Running a model on images and videos."""
