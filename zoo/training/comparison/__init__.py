"""The parts of ``compare``: its runs, their data, their lengths and their training."""
