"""The names of models: the index, and references to its entries."""
