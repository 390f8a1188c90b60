"""Options that trade time for memory."""
