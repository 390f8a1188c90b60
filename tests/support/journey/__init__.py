"""What the test of the whole journey draws, and the files that each draw needs."""
