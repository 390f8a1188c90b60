"""Several instances per frame: finding them, tracking them, and correcting their identities."""
