"""Make the tracks follow the identities that a person has given, and name them accordingly."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from components.data.formats.labels import Labels
from components.data.formats.regions import Region
from components.data.media.recording import Recording
from registry.errors import ConfigError
from registry.instances import Identities
from registry.runtime.progress import write_line
from zoo.tracking.inference.anchors import (
    assign_anchors,
    check_fits_regions,
    complete_names,
    read_identities,
    select_part,
    select_recording,
    select_region,
)
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.tracking import Tracking


class Followed(NamedTuple):
    """What became of the identities that a person has given in one region or recording."""

    num_poses: int  # that the tracks pass through
    names: dict[int, str]  # of the individuals that have such a pose


@dataclass(frozen=True)
class GivenIdentities:
    """The file of ``--identities`` and its labels. Without one, proofreading may give some."""

    file: str | Path = ""
    labels: Labels | None = None

    @classmethod
    def read(
        cls, file: str | Path, keypoints: Sequence[str], count: int | None, has_regions: bool
    ) -> GivenIdentities:
        """Read a label file for a model with these keypoints.

        Raises:
            ConfigError: neither the file, ``count`` nor regions tell the number of all animals.
        """
        given = cls(file, labels := read_identities(file, keypoints))
        is_counted = count is not None or has_regions
        if (not is_counted and given.num_named < 2) or (count or math.inf) < given.num_named:
            raise ConfigError(
                f"'{file}' names the individuals {', '.join(labels.individuals)}. Give the "
                "number of all individuals with --individuals."
            )
        return given

    @property
    def num_named(self) -> int:
        """The number of individuals in the file."""
        return 0 if self.labels is None else len(self.labels.individuals)

    def select(self, recording: Recording, length: int, proofread: Labels | None) -> Labels | None:
        """Return the poses that the tracks must follow in the ``length`` frames that were read."""
        given = proofread
        if self.labels is not None:
            given = select_recording(self.labels, self.file, recording, length)
            if recording.regions is not None:
                check_fits_regions(given, recording.regions, self.file)
        return None if given is None else select_part(given, recording.predicted_frames(length))

    def track(
        self,
        tracking: Tracking,
        estimates: Estimates,
        given: Labels | None,
        fps: float | None,
        region: Region | None,
        name: str,
    ) -> tuple[Identities, Followed]:
        """Return the identities in one region, and how they follow those from :meth:`select`."""
        if given is not None and region is not None:
            given = select_region(
                given, region, region.individuals if self.labels is None else None
            )
        if given is not None and region is not None and region.animals == 1:
            names = dict(enumerate(given.individuals))
            return tracking.track(estimates, fps), Followed(len(given), names)
        if given is None or not getattr(tracking.tracker, "uses_anchors", False):
            if self.labels is not None:
                write_line(f"{name}: --identities is ignored, since nothing is tracked.")
            return tracking.track(estimates, fps), Followed(0, {})
        anchors = assign_anchors(given, estimates)
        anchors[anchors >= (tracking.num_individuals or math.inf)] = -1
        identities = tracking.track(estimates, fps, anchors)
        kept = anchors[(anchors >= 0) & (anchors == identities.individuals)].tolist()
        return identities, Followed(len(kept), {i: given.individuals[i] for i in kept})

    def name(
        self, recording: Recording, count: int, given: Labels | None, followed: Sequence[Followed]
    ) -> Sequence[str]:
        """Return the tracks' names; one takes a given name only if it follows such a pose."""
        numbers = [str(index + 1) for index in range(count)]
        names = numbers if recording.regions is None else recording.regions.individuals
        if self.labels is not None and given is not None:
            known = {index: name for each in followed for index, name in each.names.items()}
            names = complete_names([known.get(index) for index in range(len(names))], names)
            write_line(
                f"{recording.path}: {self.file} has {len(given)} poses in it, and the "
                f"tracks follow {sum(each.num_poses for each in followed)}. The individuals are, "
                f"in order: {', '.join(names)}."
            )
        return () if names == numbers and recording.regions is None else tuple(names)
