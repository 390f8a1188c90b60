"""Finding, loading, checking, exporting and saving models: ``zoo.load`` and its siblings."""
