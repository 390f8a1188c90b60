"""The tracking application: from a recording to ``Tracks``, and learning that from few labels."""
