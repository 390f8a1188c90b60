"""What the bundled models are expected to score."""

PUPPETS = ("keypointgan-puppets", "factorized-puppets", "fomm-puppets", "forecast-puppets")
EXPECTED = {*PUPPETS, "named-treadmill"}
