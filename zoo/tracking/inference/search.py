"""The inference stages for one region or for whole frames, and the loop over the frames."""

import math
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice

import numpy as np

from components.data.formats.regions import Region
from components.data.media.frame import Frame
from components.data.media.recording import Recording
from components.data.motion.cuts import CutDetector
from registry.findings import Finding
from registry.protocols import InstanceDetector, with_defaults
from registry.runtime.progress import write_line
from registry.runtime.threads import is_thread_safe
from registry.type_aliases import Array
from zoo.models.model import Model
from zoo.tracking.finders.pose_search import PersonSearch, PoseSearch, UsualPoseSearch
from zoo.tracking.inference.chain.backend import share_cores
from zoo.tracking.inference.chain.cuts import OpeningFrame, watch_cuts
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.locators import TopDown
from zoo.tracking.inference.chain.loop import Chain
from zoo.tracking.inference.chain.resume_file import EstimateLog
from zoo.tracking.inference.chain.tracking import Tracking, is_continuous
from zoo.tracking.inference.diagnostics import Diagnostics
from zoo.tracking.inference.people import PERSON, find_turn, noun_of

NO_HEAD_FOUND = (
    "{name}: no {noun} was found. Its head must be upright, look roughly ahead, and be at least a "
    "twentieth as wide as the picture's longer side."
)


@dataclass
class Search:
    """The inference stages and diagnostics for one region of a recording, or for whole frames."""

    chain: Chain
    tracking: Tracking
    diagnostics: Diagnostics
    # By clip, the mean score of each kept instance.
    scores: list[Array] = field(default_factory=list)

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
        """Report missing animals or a sideways video; disable tracking for unrelated images."""
        name = self.name
        tracking = self.tracking
        noun = noun_of(self.chain.pose.model)
        if not len(estimates.scores) and self.chain.detection.is_top_down:
            message = "{name}: no {noun} was found. If it shows one, it needs labels."
            if head := getattr(self.chain.pose.model.instance_detector, "noun", None):
                noun = noun._replace(one=head)
                message = NO_HEAD_FOUND
            if noun is PERSON:
                message += " The bundled models often miss people whose chest is not in the frame."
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
        """Return whether all images have one size, and the animals move little between images."""
        sizes = recording.frame_sizes(len(estimates.counts))
        if sizes is None or np.ptp(sizes, axis=0).any():
            return False
        thresholds = self.chain.pose.model.predict_thresholds
        return is_continuous(estimates, thresholds.max_sequence_step)


def estimate_clip(
    searches: Sequence[Search], recording: Recording, clip: int, log: EstimateLog, is_video: bool
) -> tuple[list[Estimates], list[int]]:
    """Run each search's chain on the frames of a clip that are not yet in ``log``.

    This is the only loop over the frames of a prediction; each is decoded once for all regions.
    Any video may have cuts, whatever it shows. Only a finder's clips already end at them.

    Returns:
        The estimates of each search, and the frames that follow a cut.
    """
    count = len(searches)
    num_stored = len(log)
    chains = [search.chain for search in searches]
    # A resumed run starts at a task boundary, so that it has the same keyframes.
    size = recording.size or (1, 1)  # the tasks of crops do not depend on it
    first = num_stored // count
    first -= first % math.lcm(*(chain.frames_per_task(size) for chain in chains))
    cuts = CutDetector()
    opening = 0
    if is_video and not recording.is_prepared:
        frames = watch_cuts(recording.iter_frames(clip, 0), cuts)
        # Cuts are not stored, so a resumed run finds them again.
        done = enumerate(islice(frames, first))
        opening = max((t for t, frame in done if isinstance(frame, OpeningFrame)), default=0)
    else:
        frames = recording.iter_frames(clip, first)
    chains = [
        chain.restart(log.to_estimates().take_frames(i, count).head(first).take_frames(opening, 1))
        for i, chain in enumerate(chains)
    ]
    with share_cores(is_thread_safe(chains[0].pose.model)) as mapper:
        columns = [
            search.diagnostics.watch(chain.stream(own, mapper), first)
            for search, chain, own in zip(searches, chains, _share(frames, count))
        ]
        in_turns = (each for row in zip(*columns, strict=True) for each in row)
        log.extend(islice(in_turns, num_stored - first * count, None))
    everywhere = log.to_estimates()
    return [everywhere.take_frames(i, count) for i in range(count)], cuts.frames


def _share(frames: Iterator[Frame], count: int) -> list[Iterator[Frame]]:
    """Return copies of an iterator. ``itertools.tee`` would hold dozens of frames that are done."""
    queues = [deque[Frame]() for _ in range(count)]

    def follow(own: deque[Frame]) -> Iterator[Frame]:
        while True:
            if not own:
                if (frame := next(frames, None)) is None:
                    return
                for queue in queues:
                    queue.append(frame)
            yield own.popleft()

    return list(map(follow, queues))


def choose_pose_search(model: Model) -> PoseSearch | None:
    """Return the search that locates a model's subjects in a picture; None if it has none."""
    if model.instance_detector is not None:
        detector = with_defaults(model.instance_detector, InstanceDetector)
        is_for_people = noun_of(model) is PERSON and detector.any_size and model.calibrated
        return PersonSearch(detector=detector) if is_for_people else None
    if not model.min_rating or model.usual_pose is None:
        return None
    usual = model.usual_pose.float().cpu().numpy()
    return UsualPoseSearch(
        min_confidence=model.min_rating, usual_xy=usual[:, :2], weights=usual[:, 2]
    )


def with_shortcuts(chain: Chain, looks_ahead: bool) -> Chain:
    """Return the chain with the options that skip the detector on some frames of a video."""
    detection = chain.detection
    pose = chain.pose
    assert isinstance(detection, TopDown)
    is_single = detection.num_individuals == 1
    can_follow = detection.detector.resolves_contacts and pose.takes_guides
    return replace(
        chain,
        use_keyframes=looks_ahead and pose.num_peaks > 1 and is_single,
        follows=looks_ahead and can_follow and not is_single,
    )


def in_region(chain: Chain, region: Region, is_video: bool) -> Chain:
    """Return the chain restricted to ``region``, and to at most ``region.animals`` animals."""
    return with_count(replace(chain, region=region), region.animals, is_video)


def with_count(chain: Chain, count: int, is_video: bool) -> Chain:
    """Return the chain set to ``count`` individuals; unchanged if it has no detector."""
    if not isinstance(chain.detection, TopDown):
        return chain
    detection = replace(chain.detection, given_count=count)
    return with_shortcuts(replace(chain, detection=detection), is_video)
