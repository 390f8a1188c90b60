"""Running trainings for other commands: one part of a model, or many configs in parallel."""
