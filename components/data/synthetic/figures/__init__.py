"""Dressed figures of any skeleton, drawn from 3D poses; see ``datasets/figures``."""
