"""Try a part in the papers' configs, to tell before any training which of them it fits."""

from collections.abc import Iterator, Mapping
from typing import Any

from registry.build import resolve
from registry.composition.completion import connect, make_draft, run_model, without_trace
from registry.composition.inferences import get_inferences
from registry.config.loader import load_config
from registry.config.swaps import get_probe_size
from registry.errors import ConfigError, format_error

FACTORIZED = "factorized_video"
FACTORIZED_PAPER = "factorized_video_paper"
KEYPOINTGAN = "keypointgan_video"
FLOW = "fomm_video_flow"
RECONSTRUCTIONS = (FACTORIZED, FACTORIZED_PAPER, KEYPOINTGAN)
ALL = (*RECONSTRUCTIONS, FLOW)
# role -> the key of its part, and the configs that have a place for it
SLOTS = {
    "encoders": ("model.encoder", ALL),
    "bottlenecks": ("model.bottleneck", ALL),
    "rasterizers": ("model.rasterizer", RECONSTRUCTIONS),
    "decoders": ("model.decoder", ALL),
    "compositors": ("model.compositor", RECONSTRUCTIONS),
    "priors": ("model.prior", (KEYPOINTGAN,)),
    "critics": ("model.prior.critic", (KEYPOINTGAN,)),
    "motions": ("model.motion", (FLOW,)),
    "predictors": ("model.predictor", ("forecast_video",)),
    "losses": ("losses.added", ALL),
}
# These stand in for the poses, from which that config takes its limbs.
STAND_INS = {KEYPOINTGAN: {"keypoint_names": list("abcd"), "edges": [[0, 1], [1, 2], [2, 3]]}}
SIZE_ARGUMENTS = ("num_landmarks", "image_size", "features", "_channels")  # follow the neighbours
COMMON_BATCH_FIELDS = ("batch.source", "batch.driving", "batch.target")


def try_in_configs(node: Mapping[str, Any], role: str) -> Iterator[tuple[str, str]]:
    """Yield each config that has a place for a part, and why it does not fit; empty if it does.

    The part is swapped in as by a user, with ``KEY.type=NAME`` and an option for each argument. It
    thus inherits from the part that it replaces, and reaches the configs that are trained first.
    No data are read, so nothing is said of a loss that needs more of a batch than its images.
    """
    key, configs = SLOTS.get(role, ("", ()))
    cls = resolve(node["type"], "check")
    reads = tuple(getattr(cls, "reads", ())) if role == "losses" else ()
    if any(name.startswith("batch.") and name not in COMMON_BATCH_FIELDS for name in reads):
        return
    if role == "encoders" and getattr(cls, "needs_pose", False):
        key, configs = "model.appearance_encoder", RECONSTRUCTIONS
    options = {f"{key}.{name}": value for name, value in node.items()}
    unsized = {name: value for name, value in options.items() if not name.endswith(SIZE_ARGUMENTS)}
    for config in configs:
        problem = _find_problem(config, unsized, reads)
        if problem and unsized != options:  # its sizes may be of a kind that cannot be worked out
            problem = problem if _find_problem(config, options, reads) else ""
        yield config, problem


def _find_problem(config: str, options: Mapping[str, Any], reads: tuple[str, ...]) -> str:
    try:
        with without_trace():
            cfg = load_config(config, {**STAND_INS.get(config, {}), **options})
            draft = make_draft(cfg, get_probe_size(cfg) or 0)
            connect(draft)
            run_model(draft)
            fills = draft.assemble().fills
    except (Exception, SystemExit) as error:  # a plugin may fail in any way
        return str(error) if isinstance(error, ConfigError) else format_error(error)
    for name in reads:
        choices = [each for each in name.split("|") if "extra" not in each.split(".")]
        if choices and not name.startswith("batch.") and fills.isdisjoint(choices):
            return f"it reads {name}, which this model does not give."
    return next((str(row["error"]) for row in get_inferences(cfg, "failure")), "")
