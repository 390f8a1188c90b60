"""What several test files share: generated inputs, tiny models, a loopback Hub."""
