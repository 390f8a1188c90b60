"""What the bundled models are expected to score."""

PUPPETS = ("keypointgan-puppets", "factorized-puppets", "fomm-puppets", "forecast-puppets")
WITHOUT_LABELS = (
    "distilled-bees",
    "distilled-mouse",
    "distilled-mouse-equivariant",
    "factorized-mouse",
    "factorized-treadmill",
    "forecast-treadmill",
    "fomm-treadmill-flow",
    "fomm-treadmill-warp",
    "keypointgan-worm",
)
FROM_FIT = ("named-bees", "named-mouse", "named-people", "named-worm")
FOR_OTHER_LABS = ("named-person", "named-person-v2", "named-rodent", "named-rodent-v2")
PEOPLE_HOME = ("keypointgan-people-home", "factorized-people-home")
EXPECTED = {*PUPPETS, *WITHOUT_LABELS, *FROM_FIT, *FOR_OTHER_LABS, *PEOPLE_HOME}
EXPECTED |= {"named-treadmill", "flow-portraits", "factorized-upper-body", "factorized-people"}
EXPECTED |= {"forecast-people", "keypointgan-upper-body"}
