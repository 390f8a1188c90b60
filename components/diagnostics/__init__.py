"""Checks of a run's data and landmarks; each returns findings."""
