"""Find the subject of a recording: the steps of the built-in finders, and what all share."""
