"""Training: the preflight checks, the job, the step, the loop and the options that save memory."""
