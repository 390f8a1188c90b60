"""Generate pictures with exact keypoints: puppets, figures and rodents, and what they share."""
