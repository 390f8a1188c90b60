"""Build the inference chain for a model and a recording, and run it to get ``Tracks``."""

import hashlib
import math
import os
import warnings
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache, cached_property, partial
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor

from components.data.formats.labels import Labels
from components.data.formats.regions import Regions, read_regions
from components.data.media.frame import Frame
from components.data.media.grayscale import expand_gray
from components.data.media.part import to_part
from components.data.media.recording import Recording
from components.data.media.video import DEFAULT_FPS
from registry.build import build
from registry.contract import need
from registry.errors import ConfigError
from registry.findings import Finding, KeypointZooWarning
from registry.image_size import as_pair
from registry.instances import PossibleIdSwitch
from registry.io.provenance import digest_files
from registry.limits import MAX_BATCH_SIZE, MAX_INDIVIDUALS, MAX_SMOOTHED_FRAMES, refuse_above
from registry.protocols import InstanceDetector, Tracker, with_defaults
from registry.runtime.allocator import release_freed_memory
from registry.runtime.modules import eval_mode
from registry.runtime.precision import (
    EXACT,
    NetworkPrecision,
    PrecisionPlan,
    choose_precision,
    use_precision,
)
from registry.runtime.progress import write_line
from registry.subject_selection import SubjectLike, format_selection
from registry.thresholds import MAX_FLOW_INTERVAL
from registry.type_aliases import Array
from registry.wording import format_count
from zoo.models.model import Model
from zoo.models.preprocess import Preprocess
from zoo.tracking.finders.students.following import Follower, Observer
from zoo.tracking.inference.assembly import (
    filter_tracks,
    list_problems,
    make_tracks,
    predicted_sizes,
    renumber_switch,
    report_crossing,
    report_cuts,
    report_pauses,
)
from zoo.tracking.inference.chain.backend import MIN_PASSES, accelerate
from zoo.tracking.inference.chain.counting import count_individuals
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.locating import Locator
from zoo.tracking.inference.chain.locators import DetectionStage, TopDown, WholeFrames
from zoo.tracking.inference.chain.loop import Chain
from zoo.tracking.inference.chain.mask_following import (
    CroppedMaskLocator,
    MaskLocator,
    make_observer,
)
from zoo.tracking.inference.chain.one_person import drop_intruders, has_skeleton, mend_bones
from zoo.tracking.inference.chain.outside import clear_cut_off, score_shown_keypoints
from zoo.tracking.inference.chain.pose import PoseEstimator, video_options
from zoo.tracking.inference.chain.presence import find_present
from zoo.tracking.inference.chain.resume_file import EstimateLog, read_precision
from zoo.tracking.inference.chain.searching import MiddleSquare, SearchLocator
from zoo.tracking.inference.chain.temporal_decoding import NUM_PEAKS, decode
from zoo.tracking.inference.chain.tracking import Tracking, put_main_first
from zoo.tracking.inference.chain.zoom import NUM_ZOOM_FRAMES, choose_zoom
from zoo.tracking.inference.crops.cropping import Cropping, has_learned_crops
from zoo.tracking.inference.crops.prepared import PreparedRecording
from zoo.tracking.inference.diagnostics import Diagnostics
from zoo.tracking.inference.identities import Followed, GivenIdentities
from zoo.tracking.inference.people import ANIMAL, noun_of
from zoo.tracking.inference.search import (
    Search,
    choose_pose_search,
    estimate_clip,
    in_region,
    with_count,
    with_shortcuts,
)
from zoo.tracking.inference.student_findings import add_findings
from zoo.tracking.inference.timing import report_ignored
from zoo.tracking.results.crossings import find_crossings
from zoo.tracking.results.tracks import Tracks

DEFAULT_TRACKER = "trackers/appearance"
MIN_FLOW_FPS = 10  # below it, a hand moves further between two frames than the flow can follow


@dataclass(frozen=True, slots=True)
class Prediction:
    """The tracks of one recording, with their diagnostics."""

    tracks: Tracks
    smoothing_distance: float | None  # mean, in pixels; None if the tracks were not smoothed
    ood_remarks: list[str]  # per frame that was checked: why it is out of distribution, or ""
    needs_labels: bool  # the mean score is below the model's `min_mean_score`
    is_proofread: bool = False  # the tracks follow the identities of an earlier, proofread result
    precision: str = EXACT  # the lowest precision that any network used
    networks: tuple[NetworkPrecision, ...] = ()  # each network's precision, with its reason
    problems: tuple[str, ...] = ()  # a few words on each reason to distrust the points


class _Tracked(NamedTuple):
    """The tracked individuals of one clip, and how the tracks match the user's identity labels."""

    points: Array  # (length, N, K, 3)
    switches: list[PossibleIdSwitch]
    given: Labels | None
    followed: list[Followed]


class Predictor:
    """A model with the user's options: locator -> crop -> network -> tracker -> ``Tracks``.

    The model chooses the stages, by the attributes of :class:`registry.protocols.TopDownModel`.

    Args:
        model: a loaded model; it runs on the device that it is on.
        name: the model's name, for messages.
        batch_size, crop, fps, min_score, smooth, num_individuals, identities, regions, frames,
            fill_gaps, flow_interval, finder, subject: as for :func:`zoo.predict`.
        amp: whether to autocast to bfloat16.

    Attributes:
        top_down: the stage that detects and crops; None if the model has no detector.
        noun: what messages call the model's subjects.
        cropping: the subject finder that crops the frames for the model; None if none is needed.
        regions, part: the regions and the frame range that :meth:`restrict` applies to a recording
            before :meth:`run`.

    Raises:
        ConfigError: the model does not find landmarks in images, or ``num_individuals`` is not
            positive or is given for a model without a detector, or its tracker takes no
            ``identities``.
        ValueError: ``fps`` is not a positive number, or another option is invalid.
    """

    def __init__(
        self,
        model: Model,
        name: str = "the model",
        *,
        batch_size: int = 16,
        crop: bool | None = None,
        fps: float | None = None,
        min_score: float = 0.0,
        smooth: int = 0,
        num_individuals: int | None = None,
        amp: bool = False,
        identities: str | Path | None = None,
        regions: str | Path | Regions | None = None,
        frames: slice | range | None = None,
        fill_gaps: int = 0,
        flow_interval: int | None = None,
        finder: str | Mapping[str, Any] | None = None,
        subject: SubjectLike | None = None,
    ) -> None:
        if flow_interval is not None and flow_interval not in range(1, MAX_FLOW_INTERVAL + 1):
            raise ValueError(
                f"--flow-interval must be a number of frames from 1 to {MAX_FLOW_INTERVAL}, not "
                f"{flow_interval!r}. With 1, the model sees every frame."
            )
        refuse_above(MAX_BATCH_SIZE, batch_size, "--batch-size", "frames in a batch")
        refuse_above(MAX_INDIVIDUALS, num_individuals, "--individuals", "individuals")
        refuse_above(MAX_SMOOTHED_FRAMES, smooth, "--smooth", "frames")
        if fill_gaps < 0:
            raise ValueError(f"--fill-gaps must be a number of frames, not {fill_gaps}.")
        self.noun = noun = noun_of(model)
        self._layout = read_regions(regions) if isinstance(regions, (str, os.PathLike)) else regions
        self.regions = regions = self._layout and self._layout.for_tracking()
        if regions is not None and num_individuals is not None:
            raise ConfigError(
                f"each region has its own number of {noun.many}. Leave out --individuals."
            )
        self.part = to_part(frames)
        self.fill_gaps = fill_gaps
        if fps is not None and not 0 < fps < math.inf:
            raise ValueError(f"--fps must be a positive number of frames per second, not {fps}.")
        preprocess = model.preprocess
        if preprocess is None or not model.keypoints["count"] or not hasattr(model, "predict"):
            raise ConfigError(
                f"{name} does not find landmarks in images. Give a model of images with an "
                "image_size."
            )
        if min_score and not _has_scores(model, preprocess):
            raise ConfigError("this model has no confidence scores. Leave out --min-score.")
        self.model = model
        self.preprocess = preprocess
        self.given_subject = None if subject is None else format_selection(subject)
        self.is_finder_given = finder is not None or subject is not None
        if crop is False and self.is_finder_given:
            raise ValueError("--finder and --subject choose what to crop. Leave out --no-crop.")
        has_detector = model.instance_detector is not None
        # Without a detector, --no-crop says that the frames are the model's crops.
        self._pose_search = choose_pose_search(model) if has_detector or crop is not False else None
        self.finds_subjects = has_detector or model.follows_mask or self._pose_search is not None
        is_asked = bool(crop) or self.is_finder_given
        if is_asked and model.needs_own_crops:
            raise ConfigError(
                f"{name} finds the {_name_subjects(model)} by itself. Leave out --crop, --finder "
                f"and --subject. To choose among several {_name_subjects(model)}, give --regions."
            )
        self.cropping: Cropping | None = None
        if is_asked or (crop is None and has_learned_crops(model) and not self.finds_subjects):
            self.cropping = Cropping.of_model(model, finder, self.given_subject, regions)
            self.cropping.is_implied = not is_asked
        self.batch_size = max(batch_size, 1)
        self.amp = amp
        self.fps = fps
        self.min_score = min_score
        self.smooth = smooth
        self.flow_interval = flow_interval and int(flow_interval)
        self._accelerated: dict[str, Model] = {}
        # all clips of a set share one file
        self._digest_files = cache(lambda *files: digest_files(files))
        self.top_down: TopDown | None = None
        self._identities = GivenIdentities()
        if identities is not None:
            if model.instance_detector is None or not self._tracker.uses_anchors:
                raise ConfigError(
                    f"{name} needs a detector and a tracker such as {DEFAULT_TRACKER} to use "
                    "--identities. Leave that out, or fit the model again."
                )
            keypoints = list(model.keypoints["names"])
            has_regions = regions is not None
            self._identities = GivenIdentities.read(
                identities, keypoints, num_individuals, has_regions
            )
            if num_individuals is None and not has_regions:
                num_individuals = self._identities.num_named
        if model.instance_detector is not None:
            if num_individuals is not None and num_individuals < 1:
                raise ConfigError(f"--individuals must be 1 or more, not {num_individuals}.")
            self.top_down = TopDown.of_model(model, num_individuals)
        elif model.follows_mask:
            if (flow_interval or 1) > 1:
                raise ConfigError(f"{name} is faster than the flow. Leave out --flow-interval.")
            if num_individuals not in (None, 1):
                raise ConfigError(
                    f"{name} is a student, which follows one subject. In place of --individuals, "
                    "give --regions, or --subject all."
                )
        elif num_individuals is not None:
            raise ConfigError(
                f"{name} has no detector, so it cannot count {noun.many}. Leave out --individuals."
            )

    @cached_property
    def _tracker(self) -> Any:
        if self.model.tracker is not None:
            return with_defaults(self.model.tracker, Tracker)
        return build({"type": DEFAULT_TRACKER}, "tracker", "trackers")

    @property
    def _device(self) -> torch.device:
        return next(self.model.parameters()).device

    def restrict(self, recording: Recording) -> None:
        """Apply the user's regions and frames; raise ValueError if they do not suit a recording."""
        if recording.is_prepared and self.model.needs_own_crops:
            raise ValueError(
                f"this model cuts its own crops of {_name_subjects(self.model)}, and cannot use "
                f"those of a prepared set. Give the recording itself: '{recording.path}'."
            )
        if self.regions is not None and self.top_down is None and not recording.is_prepared:
            for region in (region for region in self.regions.regions if region.animals > 1):
                raise ValueError(
                    f"the region '{region.name}' has {region.animals} {self.noun.many}, but this "
                    "model has no detector to tell them apart. Add --crop, or use a model from "
                    "`keypoint-zoo fit`."
                )
        recording.restrict(self.regions, self.part)

    def make_chain(
        self,
        num_frames: int | None = 0,
        *,
        is_video: bool = False,
        look_ahead: bool = False,
        detect: bool = True,
        sample: Callable[[int], list[Frame]] | None = None,
        plan: PrecisionPlan | None = None,
        follows: bool = False,
        fps: float | None = None,
    ) -> Chain:
        """Return the stages that find the poses in frames.

        Args:
            num_frames: the length of the whole recording, so that a resumed run computes the same
                points. If the length is large or None (unknown), an accelerated copy of the model
                runs.
            is_video: whether the frames are consecutive.
            look_ahead: whether later frames are available, for keyframes and decoding over time.
            detect: whether to use the model's detector, if it has one; not for crops.
            sample: ``sample(n)`` returns up to n frames, on which the size of the animals is
                measured. If None, the animals are assumed to be as large as in training.
            plan: the precision of each network. By default, the model's own precision is kept.
            follows: whether a model with ``follows_mask`` tracks its subject by the mask. If False,
                each image is treated as a crop.
            fps: the frame rate. Keyframes of people are no further apart in time than at 25 fps.
        """
        if follows and self.model.follows_mask:
            locator: Locator = CroppedMaskLocator(self._observer)
            if detect:
                locator = MaskLocator(self._observer, Follower(self._observer), is_video)
            whole = WholeFrames(self.preprocess, 1)
            return Chain(whole, PoseEstimator(self.model), locator=locator)
        if plan is None:
            with use_precision(EXACT):
                plan = choose_precision(self.model, self._device, amp=self.amp)
        model = self._accelerate(plan, num_frames)
        decodes = look_ahead and model.decode_over_time
        options = video_options(model) if is_video else {}
        num_peaks = NUM_PEAKS if decodes else 1
        pose = PoseEstimator(
            model, self.batch_size, num_peaks, plan.autocasts, options, plan.precision
        )
        thresholds = model.predict_thresholds
        num_samples = NUM_ZOOM_FRAMES
        interval = (
            (self.flow_interval or thresholds.flow_interval) if is_video and look_ahead else 1
        )
        search = choose_pose_search(model) if self._pose_search and detect else None
        if self.top_down is None or not detect:
            if search is None:
                whole = WholeFrames(self.preprocess, self.batch_size)
                return Chain(whole, pose, flow_interval=interval)
            middle: Any = with_defaults(MiddleSquare(), InstanceDetector)
            one = TopDown(middle, self.preprocess.image_size)
            locator = SearchLocator(search=search, is_ordered=is_video)
            return Chain(one, pose, locator=locator, flow_interval=interval)
        detection = TopDown.of_model(model, self.top_down.given_count)
        if search is not None:
            if not is_video:
                return Chain(detection, pose, locator=SearchLocator(search=search))
            detection = replace(detection, min_confidence=search.min_confidence)
        if is_video and num_frames and thresholds.zoom_frame_interval > 1:
            num_samples = min(num_samples, math.ceil(num_frames / thresholds.zoom_frame_interval))
        zoom = choose_zoom(detection, pose, sample(num_samples) if sample else [], is_video)
        films_people = is_video and look_ahead and self.noun is not ANIMAL
        if films_people and fps and self.flow_interval is None:
            scaled = round(interval * fps / DEFAULT_FPS) if fps >= MIN_FLOW_FPS else 1
            interval = min(interval, max(scaled, 1))
        chain = Chain(detection, pose, zoom=zoom, flow_interval=interval, films_people=films_people)
        return with_shortcuts(chain, is_video and look_ahead)

    def make_tracking(self, chain: Chain, is_video: bool) -> Tracking:
        """Return the tracking stage for a chain; only a video of several animals has a tracker."""
        count = chain.detection.num_individuals
        return Tracking(self._tracker if is_video and count != 1 else None, count)

    def run(
        self,
        recording: Recording,
        name: str,
        resume_files: Mapping[int, Path] | None = None,
        proofread: Labels | None = None,
    ) -> Prediction:
        """Find the landmarks in all frames of a recording.

        Args:
            recording: from :func:`zoo.tracking.inference.inputs.locate`.
            name: the prefix of the frame names.
            resume_files: by clip, a file to which points are appended as they are found, and from
                which an interrupted call resumes. The caller deletes them.
            proofread: identities from an earlier result, used unless the labels give identities.
        """
        if self._layout is not None and recording.size is not None:
            self._layout.check_size(recording.size, recording.path)
        with eval_mode(self.model):
            prediction = self._run(recording, name, resume_files or {}, proofread)
        tracks = prediction.tracks
        problems = prediction.problems
        if self._layout is not None:
            for size in () if tracks.sizes is None else np.unique(tracks.sizes, axis=0).tolist():
                self._layout.check_size(size, recording.path)
            tracks = replace(tracks, zones=self._layout.zones)
            report_pauses(recording, tracks)
        if crossing := next(find_crossings(tracks), None):
            problems += (report_crossing(recording, *crossing),)
        return replace(prediction, tracks=tracks, problems=problems)

    def _run(
        self,
        recording: Recording,
        name: str,
        resume_files: Mapping[int, Path],
        proofread: Labels | None,
    ) -> Prediction:
        is_video = self.fps is not None or recording.is_from_video
        if (self.flow_interval or 1) > 1 and not is_video and not recording.is_single_image:
            reason = "the flow follows images only as a recording, with --fps."
            report_ignored(recording.path, "--flow-interval", reason)
        plan = self._choose_precision(recording, resume_files)
        searches = self._make_searches(recording, is_video, plan)
        points = []
        seen = []
        for clip in recording.clips:
            log = self._open_log(searches[0].chain, recording, clip, resume_files.get(clip))
            by_region, cuts = estimate_clip(searches, recording, clip, log, is_video)
            del log
            release_freed_memory()  # of the threads, whose heaps the later stages cannot use
            if isinstance(recording, PreparedRecording):
                lost = recording.find_lost_frames(clip)
                by_region = [each.select(~np.isin(each.frames, lost)) for each in by_region]
            seen += [by_region.copy()] if self.model.follows_mask else []
            tracked = self._track(searches, by_region, cuts, recording, is_video, proofread)
            points.append(tracked.points)
        tracks = make_tracks(
            self.model, recording, name, recording.merge_clips(points), self.fps, self.min_score
        )
        count = tracks.xy.shape[1]
        tracks = replace(
            tracks,
            tracked=is_video or all(search.keeps_identities() for search in searches),
            doubtful=(*tracked.switches, *recording.doubtful),
            individuals=self._identities.name(recording, count, tracked.given, tracked.followed),
            predicted_frames=recording.predicted_frames(len(tracked.points)),
        )
        if self.model.follows_mask:
            is_from_fit = self.model.min_mean_score is not None
            tracks, problems, needs_labels = add_findings(tracks, seen, recording, is_from_fit)
        else:
            problems, needs_labels = self._diagnose(searches, tracks, recording, is_video)
        problems += list_problems(recording, tracks)
        tracks, distance = filter_tracks(tracks, recording, self.fps, self.smooth, self.fill_gaps)
        num_followed = sum(each.num_poses for each in tracked.followed)
        return Prediction(
            tracks,
            distance,
            [remark for search in searches for remark in search.diagnostics.ood_remarks],
            needs_labels,
            self._identities.labels is None and 0 < num_followed == len(proofread or ()),
            plan.precision,
            plan.networks,
            tuple(dict.fromkeys(problems)),
        )

    def _choose_precision(
        self, recording: Recording, resume_files: Mapping[int, Path]
    ) -> PrecisionPlan:
        if self.model.follows_mask:  # the Observer runs the model itself
            return PrecisionPlan(self.model)
        return choose_precision(
            self.model,
            self._device,
            begun=read_precision(resume_files.values()),
            sample=partial(self._sample_inputs, recording),
            num_frames=_count_frames(recording),
            amp=self.amp,
        )

    def _open_log(
        self, chain: Chain, recording: Recording, clip: int, file: Path | None
    ) -> EstimateLog:
        """Return the log of estimates, resumed from an earlier call if that had the same inputs."""
        if file is None:
            return EstimateLog(chain.pose.shape)
        regions = recording.regions and recording.regions.to_dict()
        key = (
            *(self._weights_digest, self.model.predict_thresholds),
            *(self._digest_files(*recording.files), clip, regions, recording.part),
            *(chain.pose.num_peaks, chain.zoom, chain.flow_interval, chain.describes),
            chain.locator.ranks_instances,
            *(chain.detection.num_individuals, getattr(chain.detection, "given_count", None)),
        )
        return EstimateLog(chain.pose.shape, file, ascii(key), chain.pose.precision)

    @property
    def discovered_by(self) -> str:
        """The digest of the weights if the keypoints are discovered; '' for named keypoints."""
        return self._weights_digest if self.model.keypoints.get("semantics") == "discovered" else ""

    @cached_property
    def _weights_digest(self) -> str:
        digest = hashlib.sha256()  # stored in the resume files of interrupted predictions
        for name, value in sorted(self.model.state_dict().items()):
            digest.update(name.encode() + value.detach().cpu().contiguous().numpy().tobytes())
        return digest.hexdigest()

    def _track(
        self,
        searches: Sequence[Search],
        by_region: list[Estimates],
        cuts: Sequence[int],
        recording: Recording,
        is_video: bool,
        proofread: Labels | None,
    ) -> _Tracked:
        """Assign a clip's estimates to individuals; ``by_region`` is emptied to free memory."""
        length = len(by_region[0].counts)
        thresholds = self.model.predict_thresholds
        predicted = recording.predicted_frames(length)
        report_cuts(recording, cuts if predicted is None else predicted[list(cuts)].tolist())
        given = self._identities.select(recording, length, proofread)
        sizes = (
            predicted_sizes(recording, length) if searches[0].chain.detection.is_top_down else None
        )
        fps = self._find_fps(recording)
        columns = list[Array]()
        followed = []
        switches = list[tuple[int, PossibleIdSwitch]]()
        for search in searches:
            estimates = by_region.pop(0)  # an hour has hundreds of MB
            chain = search.chain
            estimates = estimates.select(find_present(estimates, thresholds, is_video, cuts))
            search.check(recording, estimates, is_video)
            tracking = replace(search.tracking, cuts=cuts)
            identities, own = self._identities.track(
                tracking, estimates, given, fps, chain.region, search.name
            )
            is_sorted = chain.locator.ranks_instances and tracking.tracker is None
            if given is None and chain.region is None and not is_sorted:
                identities = put_main_first(identities, estimates, tracking.tracker is not None)
            first = sum(column.shape[1] for column in columns)
            # Switches from different regions are not comparable, so they are merged by rank.
            moments = identities.possible_switches
            switches += enumerate(renumber_switch(each, predicted, first) for each in moments)
            individuals = identities.individuals
            count = tracking.num_individuals
            names = self.model.keypoints["names"]
            is_person = self._checks_skeleton(chain)
            if is_person and given is None:
                individuals = drop_intruders(
                    estimates, individuals, names, fps or DEFAULT_FPS, cuts
                )
            fused_fps = fps or DEFAULT_FPS if chain.flow_interval > 1 else None
            options = thresholds, chain.pairs, cuts, fused_fps
            columns.append(decode(estimates, individuals, count, is_video, *options))
            if is_person:
                mend_bones(columns[-1], names, fps or DEFAULT_FPS, cuts)
            clear_cut_off(columns[-1], estimates, individuals, sizes)
            search.scores.append(score_shown_keypoints(estimates, sizes)[individuals >= 0])
            followed.append(own._replace(names={first + i: n for i, n in own.names.items()}))
        points = columns[0] if len(columns) == 1 else np.concatenate(columns, axis=1)
        ranked = [moment for _, moment in sorted(switches, key=lambda item: item[0])]
        return _Tracked(points, ranked, given, followed)

    def _find_fps(self, recording: Recording) -> float | None:
        """Return the predicted frames per second; None if the recording states no rate."""
        fps = self.fps or recording.stated_fps
        return fps / recording.part.step if fps and recording.part is not None else fps

    def _checks_skeleton(self, chain: Chain) -> bool:
        return bool(chain.pairs) and has_skeleton(self.model.keypoints["names"])

    def _diagnose(
        self, searches: Sequence[Search], tracks: Tracks, recording: Recording, is_video: bool
    ) -> tuple[list[str], bool]:
        """Report the diagnostics; return the problems, and whether labels are needed."""
        if len(searches) == 1:
            searches[0].diagnostics.compare_with_training(tracks, is_video)
        lacks_crops = self.model.crop_scale and not (self.top_down or self.cropping)
        hint = "Do without --no-crop: it has learned from crops." if lacks_crops else ""
        needs_labels = [s.diagnostics.report(np.concatenate(s.scores), hint) for s in searches]
        return [each for s in searches for each in s.diagnostics.problems], any(needs_labels)

    @cached_property
    def _observer(self) -> Observer:
        return make_observer(self.model)

    def _make_searches(
        self, recording: Recording, is_video: bool, plan: PrecisionPlan
    ) -> list[Search]:
        """Return the stages for each region; for the whole frame if there are none."""
        # A prepared set is already cropped.
        regions = None if recording.is_prepared else recording.regions

        @cache
        def sample(count: int) -> list[Frame]:
            frames = recording.sample(count)
            if regions is None:
                return frames
            # All regions share one zoom, since an empty region has no animals to measure.
            fitting = (f.image for f in frames if f.image.shape[1::-1] == regions.frame_size)
            return [Frame(regions.paint_outside(image)) for image in fitting]

        whole = self.make_chain(
            _count_frames(recording),
            is_video=is_video,
            look_ahead=True,
            detect=not recording.is_prepared,
            sample=sample,
            plan=plan,
            follows=True,
            fps=self._find_fps(recording),
        )
        if (zoom := whole.zoom) != 1 and not (self.top_down and self.top_down.detector.any_size):
            write_line(
                f"{recording.path}: the {self.noun.many} seem {zoom:g} times as large as in "
                "training."
            )
        chains = [in_region(whole, r, is_video) for r in regions.regions] if regions else [whole]
        is_open = not (regions or whole.detection.num_individuals or whole.films_people)
        fps = (self.fps or recording.fps) / (recording.part.step if recording.part else 1)
        if is_video and is_open and (count := count_individuals(whole, recording, fps)):
            message = "{name}: following {subjects}. If it shows more, give --individuals."
            subjects = format_count(count, "animal")
            write_line(Finding("counted", message, "info", name=recording.path, subjects=subjects))
            chains = [with_count(whole, count, is_video)]
        has_scenery = is_video and self.model.predict_thresholds.scenery_tolerance
        if has_scenery and whole.detection.is_top_down and (frames := sample(NUM_ZOOM_FRAMES)):
            chains = [chain.with_scenery(frames) for chain in chains]
        is_ordered = is_video or recording.is_numbered
        trackings = [self.make_tracking(chain, is_ordered) for chain in chains]
        has_several_images = recording.is_images and recording.expected_length > 1
        is_tracked = any(tracking.tracker is not None for tracking in trackings)
        zoom_each = whole.detection.is_top_down and not is_video and has_several_images
        describes = (is_tracked and self._tracker.uses_appearance) or self._checks_skeleton(whole)
        chains = [replace(chain, zoom_each=zoom_each, describes=describes) for chain in chains]
        return [Search(c, t, Diagnostics(c, recording)) for c, t in zip(chains, trackings)]

    def _sample_inputs(self, recording: Recording, count: int) -> list[Tensor]:
        """Return up to ``count`` images (3, H, W) of a recording, cropped as the model's input."""
        detection: DetectionStage = self.top_down or WholeFrames(self.preprocess, 1)
        if isinstance(recording, PreparedRecording):
            crops = recording.sample_crops(count)
        else:
            frames = recording.sample(count)
            pairs = zip(frames, detection.detect(frames, 1.0))
            crops = [crop for frame, found in pairs for crop in detection.crop(frame, found[:1])]
            crops = crops or frames
        return [torch.from_numpy(expand_gray(crop.image)).movedim(-1, 0) / 255 for crop in crops]

    def _accelerate(self, plan: PrecisionPlan, num_frames: int | None) -> Model:
        """Return the plan's model, with accelerated light U-Nets if ``num_frames`` is large."""
        model: Model = plan.model
        is_long = num_frames is None or num_frames * model.tta_rotations >= MIN_PASSES
        if plan.autocasts or not is_long:
            return model
        if plan.precision not in self._accelerated:
            self._accelerated[plan.precision] = accelerate(model)
        return self._accelerated[plan.precision]


def _name_subjects(model: Model) -> str:
    """Return what messages call the subjects of a model's detector, in the plural."""
    return "heads" if hasattr(model.instance_detector, "noun") else "subjects"


def _has_scores(model: Model, preprocess: Preprocess) -> bool:
    """Return whether a model outputs scores; if it declares none, run it on a blank image."""
    if "landmarks.score" in model.infers:
        return True
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", KeypointZooWarning)  # they would be about this blank image
        blank = np.zeros((*as_pair(preprocess.image_size), 3), np.uint8)
        return need(model.predict(blank), "landmarks").score is not None


def _count_frames(recording: Recording) -> int | None:
    """Return the expected number of frames times the number of regions; None if unknown."""
    regions = None if recording.is_prepared else recording.regions
    return recording.expected_length * (len(regions.regions) if regions else 1) or None
