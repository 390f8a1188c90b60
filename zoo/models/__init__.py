"""What stands behind ``zoo.load``, ``zoo.save`` and their siblings."""
