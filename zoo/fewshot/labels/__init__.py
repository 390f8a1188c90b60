"""The labels from which ``fit`` learns."""
