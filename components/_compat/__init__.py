"""Components and functions that only earlier releases offered, for their configs and programs."""
