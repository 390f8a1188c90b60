"""Generated mice and rats seen from above: their bodies, coats, behaviour, arenas and cameras."""
