"""Cut a person into body parts, and draw these in another pose."""
