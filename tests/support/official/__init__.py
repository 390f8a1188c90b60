"""Models and checkpoints of the official implementations, from the golden files."""
