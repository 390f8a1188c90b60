"""The entries that left the zoo after 0.10.0, and the message for whoever asks for one."""

from zoo.catalog.entry import BUILTIN_PROVIDER, Entry

LAST_RELEASE, LAST_COMMIT = "0.10.0", "3e09cf68"

_FIT = "a model that `keypoint-zoo fit` learns from a few labels of yours"
_DISCOVER = "a model that `keypoint-zoo train discovery_student` learns from your clip"
_ANIMATE = "fomm-puppets, or train the config fomm_video_warp on your clips"

# a model that was bundled -> what to use instead
MODELS = {
    "distilled-bees": _DISCOVER,
    "distilled-mouse": "named-rodent-v2",
    "distilled-mouse-equivariant": "named-rodent-v2",
    "factorized-mouse": "named-rodent-v2",
    "factorized-people-home": "factorized-people",
    "factorized-treadmill": _DISCOVER,
    "factorized-upper-body": "factorized-people",
    "fomm-treadmill-flow": _ANIMATE,
    "fomm-treadmill-warp": _ANIMATE,
    "forecast-treadmill": "forecast-puppets, or train the config forecast_video on your clips",
    "keypointgan-people-home": "factorized-people",
    "keypointgan-worm": _FIT,
    "named-bees": _FIT,
    "named-mouse": "named-rodent-v2",
    "named-people": "named-person-v2",
    "named-person": "named-person-v2",
    "named-rodent": "named-rodent-v2",
    "named-treadmill": _FIT,
    "named-worm": _FIT,
}
# These had only a config, so users may keep weights of their own under such a name.
WITHOUT_WEIGHTS = (
    "crossbreed-puppets-hourglass",
    "crossbreed-puppets-prior",
    "crossbreed-puppets-x2face",
    "crossbreed-video",
    "discovery-bees",
    "discovery-mouse",
    "discovery-mouse-equivariant",
    "factorized-jhmdb",
    "factorized-puppets-timm",
    "factorized-video-pretrained",
    "fomm-mgif-warp-flow",
    "fomm-puppets-flow-features",
    "fomm-video-pretrained",
    "fomm-vox-flow-points",
    "forecast-puppets-gru",
    "forecast-treadmill-warp",
    "forecast-video-pretrained",
    "forecast-video-warp",
    "keypointgan-aflw",
    "keypointgan-worm-regressor",
    "mocap-lsp",
    "named-ensemble",
)
# A name that has passed to a bundled model -> the entry that it stood for. Users may have runs of
# that entry, and weights of their own under the name.
RENAMED = {
    "fomm-faces-flow": "fomm-faces-flow-clips",
    "keypointgan-faces": "keypointgan-faces-small",
}


def is_former(name: str) -> bool:
    """Return whether a name was that of a bundled model, or of an entry that is gone."""
    return name in MODELS or name in WITHOUT_WEIGHTS


def was_bundled(entry: Entry) -> bool:
    """Return whether an entry is the config of a former model, which stays as a stage."""
    return entry.provider == BUILTIN_PROVIDER and entry.name in MODELS


def describe_former(name: str) -> str:
    """Return what became of a former entry, what replaces it, and how to get it back."""
    if name in WITHOUT_WEIGHTS:
        return (
            f"'{name}' was an entry without weights up to {LAST_RELEASE}, and you have installed "
            "none. To see its config, run this in a clone of the library's repository: "
            f"`git show {LAST_COMMIT}:configs/{name.replace('-', '_')}.py`."
        )
    return (
        f"'{name}' was bundled up to {LAST_RELEASE}. Instead, use {MODELS[name]}. To take it from "
        "the history, run these in a clone of the library's repository: "
        f"`git archive -o {name}.tar {LAST_COMMIT} zoo/bundled/{name}` and "
        f"`tar -xf {name}.tar --strip-components=2`. Then load that folder: dir:{name}."
    )
