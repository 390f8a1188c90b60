"""Training the networks of ``fit``, stage by stage."""
