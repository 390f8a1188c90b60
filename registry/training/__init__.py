"""One training run: checks before it, the step, the loop and its memory options."""
