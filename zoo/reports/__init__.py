"""Tables and HTML pages of scores."""
