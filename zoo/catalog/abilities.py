"""Which bundled models can do what, for the message of a model that cannot."""

_DRAWING = (
    *("factorized-people", "keypointgan-faces", "keypointgan-cats", "factorized-faces"),
    *("fomm-faces-flow", "flow-portraits", "forecast-people"),
    *("factorized-puppets", "keypointgan-puppets", "fomm-puppets", "forecast-puppets"),
)
MODELS = {
    "draw": _DRAWING,
    "forecast": ("forecast-people", "fomm-faces-flow", "forecast-puppets"),
    "layers": (
        *("factorized-people", "factorized-faces", "forecast-people"),
        *("factorized-puppets", "forecast-puppets"),
    ),
    "find_subject": (
        *("factorized-people", "forecast-people"),
        *("keypointgan-faces", "keypointgan-cats", "factorized-faces", "fomm-faces-flow"),
    ),
    "compose": ("factorized-puppets", "keypointgan-puppets"),
}
MAINLY_ANIMATORS = ("factorized-people",)  # whose pipelines state keypoint detection as their task
# a method of a loaded model -> the ability that it needs
METHODS = {
    **dict.fromkeys(("reconstruct", "edit", "animate", "animator", "transfer", "renderer"), "draw"),
    **{name: name for name in ("forecast", "find_subject", "compose")},
}


def advise_models(ability: str) -> str:
    """Return a sentence that names the bundled models with one of the abilities in `MODELS`."""
    return f"Of the bundled models, take one of these: {', '.join(MODELS[ability])}."
