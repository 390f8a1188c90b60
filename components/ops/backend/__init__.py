"""Faster implementations for particular hardware, and what selects them."""
