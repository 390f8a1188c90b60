"""The search of one region of a recording, or of its whole frames, and the loop over several."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice

import numpy as np

from components.data.formats.regions import Region
from components.data.motion.cuts import CutDetector
from registry.findings import Finding
from registry.image_size import as_pair
from registry.runtime.progress import write_line
from zoo.inference.chain.cuts import watch_cuts
from zoo.inference.chain.detection import TopDown
from zoo.inference.chain.estimates import Estimates
from zoo.inference.chain.loop import Chain, frames_per_task, stream_together
from zoo.inference.chain.tracking import Tracking, is_continuous
from zoo.inference.diagnostics import Diagnostics
from zoo.inference.people import PERSON, find_turn, noun_of
from zoo.recordings.frame import Array, Frame
from zoo.recordings.recording import Recording


@dataclass
class Search:
    """The stages for one region of a recording, or for its whole frames, and what they noticed."""

    chain: Chain
    tracking: Tracking
    diagnostics: Diagnostics
    scores: list[Array] = field(default_factory=list)  # by clip, the mean of each kept instance

    @property
    def name(self) -> str:
        """What messages call the recording and its region."""
        return self.diagnostics.name

    def keeps_identities(self) -> bool:
        """Return whether an individual is the same animal in all images."""
        region = self.chain.region
        is_alone = not self.chain.detection.is_top_down or (
            region is not None and region.animals == 1
        )
        return is_alone or self.tracking.tracker is not None

    def check(self, recording: Recording, estimates: Estimates, is_video: bool) -> None:
        """Say if no animal was found, and give up tracking in images that seem unrelated."""
        name, tracking = self.name, self.tracking
        noun = noun_of(self.chain.pose.model)
        if not len(estimates.scores):
            message = "{name}: no {noun} was found. If it shows one, it needs labels."
            if noun is PERSON:
                message += " The bundled models often miss people whose waist is not in the frame."
            write_line(Finding("nothing_found", message, "info", name=name, noun=noun.one))
        is_whole = is_video and not recording.is_prepared and self.chain.region is None
        if is_whole and (turn := find_turn(self.chain, estimates, recording.sample)):
            message = (
                "{name} seems to lie on its side: its people are upright only after a quarter "
                "turn {turn}. Unless they lie or bend over, turn the video and predict it again."
            )
            finding = Finding("sideways_video", message, "info", name=name, turn=turn)
            self.diagnostics.doubt(finding, "the video seems to lie on its side")
        if not is_video and not (tracking.tracker and self._is_sequence(recording, estimates)):
            self.tracking = replace(tracking, tracker=None)
            if len(estimates.counts) > 1 and estimates.counts.max() > 1:
                message = (
                    "{name}: the {noun} are not tracked, since the images seem "
                    "unrelated. If they are the frames of one recording, add --fps."
                )
                write_line(Finding("not_tracked", message, "info", name=name, noun=noun.many))

    def _is_sequence(self, recording: Recording, estimates: Estimates) -> bool:
        """Return whether images have one size, and their animals move little between two."""
        sizes = recording.frame_sizes(len(estimates.counts))
        if sizes is None or np.ptp(sizes, axis=0).any():
            return False
        thresholds = self.chain.pose.model.predict_thresholds
        return is_continuous(estimates, thresholds.max_sequence_step)


def iter_estimates(
    searches: Sequence[Search],
    check_scores: Callable[[Array], None],
    recording: Recording,
    clip: int,
    cut_detector: CutDetector,
    start: int,
) -> Iterator[Estimates]:
    """Yield the estimates of a clip, a few frames at a time, but for the first ``start``.

    With regions, each region of a frame counts as a frame of the estimates.
    """
    chains = [search.chain for search in searches]
    first = start // len(chains)
    # A resumed run begins where a task does, so that it has the same keyframes.
    if chains[0].detection.is_top_down and recording.size is not None:
        first -= first % frames_per_task(chains, recording.size)
    elif chains[0].flow_interval > 1:
        preprocess = chains[0].pose.model.preprocess
        assert preprocess is not None
        first -= first % frames_per_task(chains, as_pair(preprocess.image_size))
    frames: Iterator[Frame]
    if chains[0].films_people:  # cuts are not stored, so a resumed run finds them again
        frames = islice(watch_cuts(recording.iter_frames(clip, 0), cut_detector), first, None)
    else:
        frames = recording.iter_frames(clip, first)
    for steps in stream_together(chains, frames):
        found = [each for frame in zip(*(step.estimates for step in steps)) for each in frame]
        if new := found[max(start - first * len(chains), 0) :]:
            estimates = Estimates.concatenate(new)
            check_scores(estimates.keypoint_scores)
            yield estimates
        for search, step in zip(searches, steps):
            search.diagnostics.add(step, first)
        first += len(steps[0].estimates)


def with_shortcuts(chain: Chain, looks_ahead: bool) -> Chain:
    """Return a chain with a detector that, in a video, spares it where the animals allow."""
    detection, pose = chain.detection, chain.pose
    assert isinstance(detection, TopDown)
    is_single = detection.num_individuals == 1
    can_follow = detection.detector.resolves_contacts and pose.takes_guides
    return replace(
        chain,
        use_keyframes=looks_ahead and pose.num_peaks > 1 and is_single,
        follows=looks_ahead and can_follow and not is_single,
    )


def in_region(chain: Chain, region: Region, is_video: bool) -> Chain:
    """Return a chain that sees only a region, and keeps at most its number of animals."""
    if not isinstance(chain.detection, TopDown):
        return replace(chain, region=region)
    detection = replace(chain.detection, given_count=region.animals)
    return with_shortcuts(replace(chain, detection=detection, region=region), is_video)
