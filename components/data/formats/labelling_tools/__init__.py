"""The own formats of general labelling tools."""
