"""The description of one model in an index, and of the method that it follows."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal, NamedTuple

BUILTIN_PROVIDER = "keypoint-zoo"
# in the order in which they are listed
KINDS = {
    "paper": "The paper's experiments, at their published size",
    "small": "Small versions, for a CPU",
    "original": "Designs of this library, which no paper has",
    "ablation": "Ablations and variants of the paper's experiments",
    "stage": "Stages, which other configs train first",
}


class Entry(NamedTuple):  # not a dataclass: that import would slow listing down by half
    """One model of the zoo."""

    name: str  # what zoo.load takes
    task: str  # one of zoo.package.schema.TASK
    architecture: str  # the pipeline's registered name
    dataset: str  # short name of its training data
    summary: str  # one sentence
    paper: str = ""  # short citation
    data_licence: str = ""  # what the data may be used for
    paper_results: tuple[dict[str, Any], ...] = ()  # what papers report for this exact model
    results: tuple[dict[str, Any], ...] = ()  # measured with this library
    license: str | None = None  # of the weights
    weights: Literal["bundled", "installed", "hub", "folder", "none"] = "none"  # where they are
    how: str = ""  # how to train it or get weights, in one sentence
    converter: str | None = None  # SOURCE of keypoint-zoo convert, for files of the official code
    provider: str = BUILTIN_PROVIDER  # or a distribution with its version, or a registered file
    folder: Path | None = None  # of the package, if local
    config: Path | None = None  # the training config, if any
    options: Mapping[str, Any] = {}  # what to override in it
    repo_id: str | None = None  # of the package, if on the Hub
    commit: str | None = None
    digest: str | None = None
    download: tuple[str, ...] = ()  # addresses of the authors' checkpoint, if they released one
    origin: str = ""  # of weights that are installed, or in the user's Hub namespace
    scope: str = ""  # how far the weights carry: one of index_file.SCOPES, if stated
    checkpoint: Mapping[str, Any] = {}  # the authors' file; see index_file.CHECKPOINT_SCHEMA
    method: str = ""  # what ``list --method`` takes
    kind: str = ""  # one of zoo.catalog.entry.KINDS, if stated
    subject: str = ""  # what a model for users' recordings does, in a few words
    part_of: str = ""  # for a stage, an entry that starts from it
    scores: tuple[dict[str, Any], ...] = ()  # on benchmarks; see zoo.catalog.index_file
    finder: str = ""  # the subject finder for ``--crop``, if its package records none

    def __repr__(self) -> str:
        """Return name, task, dataset and weights; ``_asdict()`` has all fields."""
        return (
            f"Entry({self.name!r}, task={self.task!r}, dataset={self.dataset!r}, "
            f"weights={self.weights!r})"
        )


class Method(NamedTuple):
    """A paper's method, or a family of the library's own models."""

    name: str  # what ``list --method`` takes
    title: str
    learns: str = ""  # a few words
    authors: str = ""  # the first one and the year; empty if it has no paper of its own
    paper: str = ""  # short citation of its paper, or else of the one that it builds on
    paper_config: str = ""  # the entry of the paper's main experiment
    start: str = ""  # the entry whose config to train first on a CPU
