"""Prepared datasets: all frames in one SQLite file."""
