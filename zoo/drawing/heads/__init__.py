"""The steps by which ``pipelines/heads`` draws in whole pictures."""
