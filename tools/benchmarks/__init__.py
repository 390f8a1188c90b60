"""Speed and memory, measured beside reference implementations, for ``tools/benchmark.py``."""
