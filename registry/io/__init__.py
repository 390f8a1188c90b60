"""Safe files: atomic writes, locks, checkpoints and the weights of other programs."""
