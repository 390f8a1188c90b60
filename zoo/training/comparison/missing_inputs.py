"""Find all datasets and pretrained weights that some runs lack, so that one error names them."""

import json
import re
import warnings
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any

from registry.build import build
from registry.errors import ConfigError, MissingWeightsError
from registry.io.checkpoint import keep_rng_state
from registry.runtime.progress import write_status
from zoo.training.comparison.runs import SweepRun

SPLITS = ("train", "prior", "val", "fit", "test")
COMPUTED_FLOW = ("exact", "dis")  # any other text names a folder
WEIGHTS_FILE = re.compile(r"(\w:)?[^:]+\.(pth|safetensors|mat)")  # a path, and no address
NO_FLOW = (
    "datasets/flow_pairs: no folder '{flow}'. Once the frames are there, run `keypoint-zoo prepare "
    "flow {config}`, with the estimator that this config names."
)

Stage = tuple[str, str, Mapping[str, Any]]  # a run's config, a prefix of options, and its stage


class MissingInputsError(ConfigError):
    """Datasets or pretrained weights are missing; the message has a line for each."""

    is_list = True  # the command line keeps its lines


def check_inputs(runs: Sequence[SweepRun]) -> None:
    """Build each distinct dataset and loss of these runs and of their first stages.

    Weights are only downloaded once all data are there.

    Raises:
        MissingInputsError: some cannot be read. It says of each who needs it, and how to get it.
    """
    one_seed = {run.group: run for run in runs}.values()
    stages = [(run.title, *each) for run in one_seed for each in _list_stages(run.load_config())]
    missing_data = list(_find_missing_data(stages))
    missing_weights = list(_find_missing_weights(stages, may_download=not missing_data))
    needed_by: dict[str, list[str]] = {}
    for config, problem, *_ in (*missing_data, *missing_weights):
        needed_by.setdefault(problem, []).append(config)
    if not needed_by:
        return
    lines = ["nothing was trained, since these inputs are missing."]
    for problem, names in needed_by.items():
        lines += [f"- {problem}", f"  Needed by {', '.join(dict.fromkeys(names))}."]
    if missing_data:
        lines.append("To try the table without its datasets, add --rehearse.")
    if options := " ".join(dict.fromkeys(option for *_, option in missing_weights)):
        lines.append(f"For random filters, which are not the paper's, add --cfg-options {options}")
    raise MissingInputsError("\n".join(lines))


def _find_missing_data(stages: Sequence[Stage]) -> Iterator[tuple[str, str]]:
    """Yield a config's name and a problem; all splits of an absent folder get the same words."""
    try_once = cache(_try_building)
    absent: dict[str, str] = {}
    for config, _, cfg in stages:
        write_status(f"reading the data of {config} ...")
        for node in filter(None, map(cfg["data"].get, SPLITS)):
            frames = node.get("frame_dataset", node)
            folder = str(frames.get("root") or frames.get("source") or "")
            if error := try_once(json.dumps(node), "datasets"):
                problem = _describe(error)
                if folder and not Path(folder).exists():
                    problem = absent.setdefault(folder, problem)
                yield config, problem
            # The dataset itself would only say this once it has its frames.
            flow = node.get("flow")
            if folder in absent and _is_absent_flow(flow):
                yield config, NO_FLOW.format(flow=flow, config=config)


def _is_absent_flow(flow: Any) -> bool:
    return isinstance(flow, str) and flow not in COMPUTED_FLOW and not Path(flow).exists()


def _find_missing_weights(
    stages: Sequence[Stage], *, may_download: bool
) -> Iterator[tuple[str, str, str]]:
    """Yield a config's name, a problem, and the option that does without those weights."""
    try_once = cache(_try_building)
    for config, prefix, cfg in stages:
        for name, node in cfg["losses"].items():
            if not may_download and not WEIGHTS_FILE.fullmatch(str(node.get("weights"))):
                continue
            error = try_once(json.dumps(node), "losses")
            # the trial step explains any other mistake
            if error and isinstance(error.__cause__, (MissingWeightsError, OSError)):
                yield config, _describe(error), f"{config}:{prefix}losses.{name}.weights=random"


def _list_stages(
    cfg: Mapping[str, Any], prefix: str = ""
) -> Iterator[tuple[str, Mapping[str, Any]]]:
    """Yield a config and all that it starts from, each after the prefix of its options."""
    yield prefix, cfg
    for name, origin in cfg.get("origins", {}).items():
        yield from _list_stages(origin, f"{prefix}origins.{name}.")


def _try_building(node: str, role: str) -> ConfigError | None:
    try:
        # each run gives the warnings again
        with warnings.catch_warnings(action="ignore"), keep_rng_state():
            build(json.loads(node), role, role)
    except ConfigError as error:
        return error
    return None


def _describe(error: ConfigError) -> str:
    """Return an error without its key in the config, so that those of all splits are equal."""
    return str(error).partition(": ")[2]
