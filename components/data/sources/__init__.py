"""Finding frames in datasets that are read as they lie on disk."""
