"""What several pipelines and losses share in training."""
