"""Names of earlier releases, translated silently; ``tables.py`` lists them. Imports no torch."""
