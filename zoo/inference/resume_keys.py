"""What an unfinished prediction depends on; it is resumed only if none of that has changed."""

from __future__ import annotations

import hashlib
import json
from functools import cached_property
from pathlib import Path

from registry.io.provenance import digest_files
from registry.thresholds import DEFAULT_THRESHOLDS
from zoo.inference.chain.appearance import VALUES_PER_KEYPOINT
from zoo.inference.chain.detection import TopDown
from zoo.inference.chain.loop import Chain
from zoo.inference.chain.resume_file import ResumeFile
from zoo.models.model import Model
from zoo.recordings.recording import Recording


class ResumeKeys:
    """Keys the resume files of one model. Stored files hold these keys, so they must not change.

    Args:
        model: its weights are digested when the first file is made.
        top_down: the stage that detects, with the user's number of animals; None without one.
    """

    def __init__(self, model: Model, top_down: TopDown | None) -> None:
        self._model, self._top_down = model, top_down
        self._input_digests: dict[Path, str] = {}  # all clips of a prepared set share one file

    def make_file(self, path: Path, chain: Chain, recording: Recording, clip: int) -> ResumeFile:
        """Return the file for the estimates of a chain in one clip."""
        file, rest = recording.data_file.absolute(), self._describe(chain, recording, clip)
        if file not in self._input_digests:
            self._input_digests[file] = digest_files([file])
        key, status = f"{self._weights_digest} {self._input_digests[file]}{rest}", file.stat()
        former_key = f"{self._weights_digest} {file} {status.st_size} {status.st_mtime_ns}{rest}"
        shape, is_top_down = chain.pose.shape, chain.detection.is_top_down
        appearance_length = chain.describes * VALUES_PER_KEYPOINT * shape[0]
        return ResumeFile(path, key, shape, is_top_down, former_key, appearance_length)

    def _describe(self, chain: Chain, recording: Recording, clip: int) -> str:
        text = f" {chain.pose.num_peaks} peaks" if chain.pose.num_peaks > 1 else ""
        if recording.is_prepared:
            text += f" {clip}"
        elif top_down := self._top_down:
            text += f" {chain.zoom} {top_down.num_individuals} {top_down.given_count is not None}"
        reader = None if recording.is_prepared else recording.reader
        if reader and reader.is_mirrored_or_oblique:
            text += " as displayed"  # the keys without this are of frames in another orientation
        if self._model.predict_thresholds != DEFAULT_THRESHOLDS:
            text += f" {self._model.predict_thresholds}"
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
