"""The trial step, which finds a config's mistakes before training."""
