"""From datasets to batches, and statistics of the training images."""
