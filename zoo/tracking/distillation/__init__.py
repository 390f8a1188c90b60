"""Teaching a small network with the predictions of a trained model."""
