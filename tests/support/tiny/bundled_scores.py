"""What the bundled models are expected to score."""

PUPPETS = ("keypointgan-puppets", "factorized-puppets", "fomm-puppets", "forecast-puppets")
WITHOUT_LABELS = (
    "distilled-bees",
    "factorized-treadmill",
    "forecast-treadmill",
    "fomm-treadmill-flow",
    "keypointgan-worm",
)
EXPECTED = {*PUPPETS, *WITHOUT_LABELS, "named-treadmill", "named-mouse"}
