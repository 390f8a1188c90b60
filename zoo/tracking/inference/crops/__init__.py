"""The crops that a subject finder or a prepared set gives to a model."""
