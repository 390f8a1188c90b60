"""What an unfinished prediction depends on; it is resumed only if none of that has changed."""

from __future__ import annotations

import hashlib
import json
from functools import cached_property
from pathlib import Path

from registry.io.provenance import digest_files
from zoo.inference.chain.appearance import VALUES_PER_KEYPOINT
from zoo.inference.chain.detection import TopDown
from zoo.inference.chain.loop import Chain
from zoo.inference.chain.resume_file import ResumeFile
from zoo.models.model import Model
from zoo.recordings.recording import Recording


class ResumeKeys:
    """Keys the resume files of one model.

    Args:
        model: its weights are digested when the first file is made.
        top_down: the stage that detects, with the user's number of animals; None without one.
    """

    def __init__(self, model: Model, top_down: TopDown | None) -> None:
        self._model, self._top_down = model, top_down
        self._input_digests: dict[Path, str] = {}  # all clips of a prepared set share one file

    def make_file(self, path: Path, chain: Chain, recording: Recording, clip: int) -> ResumeFile:
        """Return the file for the estimates of a chain in one clip."""
        changed = self._model.predict_thresholds.changed()
        thresholds = f" {json.dumps(changed, default=float)}" if changed else ""
        settings = self._describe(chain, recording, clip, thresholds)
        key = f"{self._weights_digest} {self._digest_input(recording)}{settings}"
        shape, is_top_down = chain.pose.shape, chain.detection.is_top_down
        appearance_length = chain.describes * VALUES_PER_KEYPOINT * shape[0]
        return ResumeFile(path, key, shape, is_top_down, appearance_length, chain.pose.precision)

    def make_student_key(self, recording: Recording, clip: int) -> str:
        """Return the key of a student's sightings in one clip."""
        regions = recording.regions and recording.regions.to_dict()
        settings = json.dumps([clip, regions, str(recording.part)])
        return f"{self._weights_digest} {self._digest_input(recording)} student {settings}"

    def _digest_input(self, recording: Recording) -> str:
        file = recording.data_file.absolute()
        if file not in self._input_digests:
            self._input_digests[file] = digest_files([file])
        return self._input_digests[file]

    def _describe(self, chain: Chain, recording: Recording, clip: int, thresholds: str) -> str:
        text = f" {chain.pose.num_peaks} peaks" if chain.pose.num_peaks > 1 else ""
        if recording.is_prepared:
            text += f" {clip}"
        elif top_down := self._top_down:
            text += f" {chain.zoom} {top_down.num_individuals} {top_down.given_count is not None}"
        reader = None if recording.is_prepared else recording.reader
        if reader and reader.is_mirrored_or_oblique:
            text += " as displayed"
        text += thresholds
        if chain.flow_interval > 1:
            text += f" flow {chain.flow_interval}"
        if recording.regions is not None:
            text += f" {json.dumps(recording.regions.to_dict())}"
        if recording.part is not None:
            text += f" {recording.part}"
        return text

    @cached_property
    def _weights_digest(self) -> str:
        digest = hashlib.sha256()
        for name, value in sorted(self._model.state_dict().items()):
            digest.update(name.encode() + value.detach().cpu().contiguous().numpy().tobytes())
        return digest.hexdigest()
