"""Named keypoints from a few labelled frames."""
