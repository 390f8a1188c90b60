"""Find the subject of a recording once: what all finders share, and the steps of those here."""
