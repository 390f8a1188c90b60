"""Faster implementations for particular hardware, and their dispatch."""
