"""Statistics of the metrics, in NumPy."""
