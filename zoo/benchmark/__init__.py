"""Speed and memory, measured beside reference implementations."""
