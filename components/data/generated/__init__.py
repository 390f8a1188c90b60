"""What the generators of rodents and of figures share."""
