"""Registered parts, one file per name, and the operations, layers and data code they share."""
