"""The unpaired poses of a prior: their files, their units, and their place in the images."""
