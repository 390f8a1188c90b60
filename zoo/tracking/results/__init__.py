"""The result of a prediction: ``Tracks``, and the files that hold them."""
