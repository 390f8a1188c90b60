"""Classical vision on video: backgrounds, camera motion, cuts, optical flow and point tracks."""
