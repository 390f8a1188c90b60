"""Writing a model or a run as a package, with its metadata and model card."""
