"""Teach a small network to find one subject, and follow that subject with it."""
