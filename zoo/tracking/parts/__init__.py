"""The registered parts of tracking, in one folder for each role."""
