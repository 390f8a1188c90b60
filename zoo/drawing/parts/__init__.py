"""The registered parts of drawing, in one folder for each role."""
