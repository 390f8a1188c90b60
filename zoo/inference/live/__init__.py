"""Work on each frame as it comes: prediction for closed-loop experiments, and its overlay."""
