"""The description of one method in an index, and the kinds of entry that a method has."""

from __future__ import annotations

from typing import NamedTuple

# in the order in which they are listed
KINDS = {
    "paper": "The paper's experiments, at their published size",
    "small": "Small versions, for a CPU",
    "original": "Designs of this library, which no paper has",
    "ablation": "Ablations and variants of the paper's experiments",
    "stage": "Stages, which other configs train first",
}


class Method(NamedTuple):
    """A paper's method, or a family of the library's own models."""

    name: str  # what ``list --method`` takes
    title: str
    learns: str = ""  # a few words
    authors: str = ""  # the first one and the year; empty if it has no paper of its own
    paper: str = ""  # short citation of its paper, or else of the one that it builds on
    paper_config: str = ""  # the entry of the paper's main experiment
    start: str = ""  # the entry whose config to train first on a CPU
