"""File handling: atomic writes, locks, checkpoints, and reading or downloading weights."""
