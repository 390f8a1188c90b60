"""Video prediction for a person: a predictor continues the joints, and their parts are drawn."""

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn

from components.ops.flip_order import flip_order
from components.ops.grid import plane
from components.ops.image.foreground_mask import dilate
from components.ops.image.rescale import resize
from components.ops.landmark_states import constant_velocity, keep_grounded
from components.ops.stats.calibration import UNCALIBRATED
from components.ops.warp import warp
from components.rendering.context_background import context_background, measure_zoom
from registry.card_text import CardText
from registry.contract import Batch, Landmarks, Outputs, map_tensors, need
from registry.findings import Finding, warn
from registry.limits import MAX_FORECAST_SECONDS, check_forecast_length, refuse_above
from registry.protocols import (
    AppearanceEncoder,
    BatchPredictor,
    Bottleneck,
    Compositor,
    Encoder,
    InstanceDetector,
    MotionDecoder,
    MotionNetwork,
    Predictor,
)
from registry.roles import PIPELINES
from registry.runtime.allocator import release_freed_memory
from registry.type_aliases import Array
from zoo.drawing.bodies.entering import trace_entrance
from zoo.drawing.bodies.geometry import is_shown
from zoo.drawing.bodies.limits import measure_stray_legs
from zoo.drawing.bodies.painting import to_picture
from zoo.drawing.heads.crops import concatenate
from zoo.drawing.parts.pipelines.articulated import Articulated
from zoo.drawing.repeated_frames import skip_repeats
from zoo.tracking.people.anatomy import (
    ANKLES,
    ELBOWS,
    HIPS,
    JOINTS,
    KNEES,
    SHOULDERS,
    WRISTS,
)

MIN_STATES = 2  # the fewest states that show a motion
MARGIN = 0.04  # of the crop around a person; what the mask misses within it is removed too
ZOOM_SPAN = 3  # states over which the camera's zoom is measured
ZOOM_DECAY = 15  # states after which the zoom has slowed to 1/e
MIN_ZOOM = 0.002  # per state; a slower zoom cannot be told from camera shake
MAX_RISE = 0.1  # of a body's height, by which a runner's feet leave the ground
MAX_STRAY = 0.04  # the share of the legs' pixels that may lie far from their bones
# The most frames at the clip's end that are skipped because their legs are misdetected.
MAX_SKIPPED = 3
BORDER = 0.1  # in normalized coordinates; a joint this near the side may belong to a truncated limb
NOBODY = (
    "no person is found in the last frames of the clip. Give a clip that ends with the head, the "
    "shoulders and the arms of one in view, or --box around one who is small in the picture."
)
CARD_EXAMPLE = """\
frames = torch.zeros(1, 20, 3, 120, 160)  # yours: consecutive, RGB in [0, 1], any size
model.forecast(frames, 10, fps=30)  # (1, 10, 3, 120, 160) in [0, 1]
"""


@PIPELINES.register_module("pipelines/pose_forecast")
class PoseForecast(Articulated):
    """Follow the main person back from the last frame -> continue the joints -> draw that frame.

    It is a ``pipelines/articulated`` with a predictor, and only the predictor is trained. That can
    learn from states without images, such as those of ``datasets/motions``. Frames may have any
    size and rate. What lies behind the person comes from the earlier frames, where they show it.
    A frame that only repeats the one before does not count as a pause.
    If the legs are misread in the last frame, the forecast starts up to three frames earlier.
    A camera that zooms goes on doing so, ever more slowly; one that pans stops.

    Args:
        predictor: continues ``weighted`` states, as ``predictors/pose_mlp`` does.
        context: the most states that the predictor is given. A shorter clip gives fewer.
        frame_rate: states per second, as in training.
        encoder, bottleneck, part_encoder, motion, decoder, compositor, instance_detector: as for
            ``pipelines/articulated``.
        image_size, calibration, min_mean_score, predict_thresholds, edges: as for
            ``pipelines/articulated``.

    Shapes:
        Batch with states (B, T, 15, 3) or frames (B, T, 3, H, W) -> Outputs with the states and the
        true_states after the context. For frames, ``infer`` also draws them.

    Source: factorized sec 4.3
    Differs: the joints are named and supervised, and the last frame's own pixels are moved
    """

    task = "forecasting"
    frozen_parts = (*Articulated.frozen_parts, "part_encoder")
    main_group = "predictor"
    context_background = True
    card_text = CardText(
        summary="finds the main person in whole frames, and continues their clip",
        commands=("forecast {} clip.mp4 --out next.mp4",),
        example=CARD_EXAMPLE,
        imports="import torch\n\nimport zoo",
    )

    def __init__(
        self,
        *,
        encoder: Encoder,
        bottleneck: Bottleneck,
        part_encoder: AppearanceEncoder,
        motion: MotionNetwork,
        decoder: MotionDecoder,
        compositor: Compositor,
        predictor: Predictor,
        instance_detector: InstanceDetector | None = None,
        image_size: int = 256,
        calibration: tuple[float, float, float] = UNCALIBRATED,
        min_mean_score: float = 0.0,
        predict_thresholds: Mapping[str, float | bool | Sequence[float] | None] | None = None,
        edges: Sequence[tuple[int, int]] = (),
        context: int = 20,
        frame_rate: float = 25.0,
    ) -> None:
        super().__init__(
            encoder=encoder,
            bottleneck=bottleneck,
            part_encoder=part_encoder,
            motion=motion,
            decoder=decoder,
            compositor=compositor,
            instance_detector=instance_detector,
            image_size=image_size,
            calibration=calibration,
            min_mean_score=min_mean_score,
            predict_thresholds=predict_thresholds,
            edges=edges,
        )
        if predictor.state != "weighted":
            raise ValueError(
                "the predictor must take weighted states, as predictors/pose_mlp does."
            )
        self.predictor = predictor
        self.frame_rate = frame_rate
        self.context = self.frames = context
        self.fills = frozenset({"states", "true_states"})
        self.infers = self.fills | {"frames"}

    def forward(self, batch: Batch) -> Outputs:
        """Predict the states of a window that follow its context."""
        return self._roll_out(batch, self.predictor)

    @torch.no_grad()
    def infer(self, batch: Batch) -> Outputs:
        """Return what ``forward`` does, with the frames if the batch has some."""
        outputs = self(batch)
        if batch.frames is None:
            return outputs
        steps = batch.frames.shape[1] - self.context
        return replace(outputs, frames=self.forecast(batch.frames[:, : self.context], steps))

    def baselines(self, untrained: nn.Module) -> dict[str, BatchPredictor]:
        """Return forecasts that keep the last pose, or the last velocity of each joint."""
        return {
            "copy_last": self._copy_last,
            "constant_velocity": partial(self._roll_out, predictor=constant_velocity),
        }

    def _copy_last(self, batch: Batch) -> Outputs:
        outputs = self._roll_out(batch, _stand_still)
        if batch.frames is None:
            return outputs
        last = batch.frames[:, self.context - 1 : self.context]
        return replace(outputs, frames=last.expand_as(batch.frames[:, self.context :]))

    def _roll_out(self, batch: Batch, predictor: Callable[[Tensor, int], Tensor]) -> Outputs:
        states = batch.states
        if states is None:
            clips = need(batch, "frames", "a dataset of clips, or datasets/motions")
            states = torch.stack([_to_states(self._follow(clip), clip) for clip in clips])
        steps = states.shape[1] - self.context
        if steps < 1:
            raise ValueError(
                f"pipelines/pose_forecast: nothing is left to predict in {states.shape[1]} states, "
                f"of which {self.context} are given. Use longer windows, or lower model.context."
            )
        predicted = predictor(states[:, : self.context], steps)[:, -steps:]
        return Outputs(states=predicted, true_states=states[:, self.context :])

    def choose_frames(self, fps: float) -> tuple[int, int, int]:
        """Return the frame stride for a clip at ``fps``, and the fewest and most frames to pass."""
        stride = max(int(fps / self.frame_rate), 1)
        spacing = stride * self.frame_rate / fps
        least, most = (_count_frames(each, spacing) for each in (MIN_STATES, self.context))
        return stride, stride * (least - 1) + 1, stride * (most - 1) + 1

    @torch.no_grad()
    def forecast(self, frames: Tensor, steps: int, fps: float | None = None) -> Tensor:
        """Predict the frames after clips whose rate is ``fps``, by default ``frame_rate``.

        A clip without a person stands still, with a warning, so that a whole batch can be scored.

        Shapes:
            (B, T, 3, H, W) in [0, 1] -> (B, steps, 3, H, W)

        Raises:
            ValueError: the frames have another shape or type, or span less than 1 / frame_rate, or
                the forecast would be too long.
        """
        if frames.ndim != 5 or frames.shape[2] != 3 or not frames.is_floating_point():
            raise ValueError(
                f"frames of the shape {tuple(frames.shape)} and the type {frames.dtype} cannot be "
                "forecast. Give floats in [0, 1] of the shape (clips, frames, 3, height, width)."
            )
        future = self.iter_forecast(frames, steps, frames[:, -1], fps=fps, is_strict=False)
        return torch.stack(list(future), dim=1)

    def iter_forecast(
        self, frames: Tensor, steps: int, last: Tensor, **options: Any
    ) -> Iterator[Tensor]:
        """Yield the renders (B, 3, H, W) of `iter_predictions`, with the same arguments."""
        for outputs in self.iter_predictions(frames, steps, last, **options):
            yield need(outputs, "render")

    @torch.no_grad()
    def iter_predictions(
        self,
        frames: Tensor,
        steps: int,
        last: Tensor,
        *,
        fps: float | None = None,
        stride: int = 1,
        times: Array | None = None,
        is_strict: bool = True,
        read_earlier: Callable[[int], Tensor] | None = None,
    ) -> Iterator[Outputs]:
        """Yield the steps of ``forecast`` one by one; ``frames`` are every stride-th of the clip.

        If the frames are unevenly spaced, ``times`` (T,) has their timestamps in seconds.
        With ``is_strict``, a clip without a person in its last frames raises ValueError.
        ``frames`` may be smaller than ``last``, the frame that is rendered. For a single clip,
        ``read_earlier(n)`` returns the frame (1, 3, H, W) that is n frames before ``last``, in case
        the forecast starts from an earlier frame.

        Shapes:
            (B, T, 3, h, w), steps, (B, 3, H, W) -> steps of Outputs with render (B, 3, H, W). If
            all clips show a person, they also have landmarks and layers.
        """
        check_forecast_length(steps)
        fps = self.frame_rate if fps is None else fps
        if not fps > 0:
            raise ValueError(f"fps={fps} must be above 0.")
        name = f"{steps:,} frames at {fps:g} per second"
        refuse_above(MAX_FORECAST_SECONDS, round(steps / fps, 1), name, "seconds of a forecast")
        interval = self.frame_rate / fps  # of frames, in states
        if frames.shape[1] < (least := _count_frames(MIN_STATES, interval * stride)):
            raise ValueError(
                f"the clip is too short to show a motion. Give at least {least} frames, not "
                f"{frames.shape[1]}."
            )
        count = _count_frames(self.context, interval * stride)
        clips = torch.cat((frames[:, -count:-1], resize(last, frames.shape[-2:])[:, None]), dim=1)
        del frames
        moments = np.arange(count) * interval * stride if times is None else times * self.frame_rate
        moments = moments[-clips.shape[1] :] - moments[-1]
        each = [
            self._iter_frames(
                clip,
                moments,
                steps,
                interval,
                stride,
                is_strict,
                partial(_read_whole, clip, own, read_earlier),
            )
            for clip, own in zip(clips, last.split(1))
        ]
        # Unlike `zip`, this lets go of a large picture's outputs before the next are drawn.
        yield from map(lambda *outputs: concatenate(outputs), *each)

    def _iter_frames(
        self,
        clip: Tensor,
        moments: Array,
        steps: int,
        interval: float,
        stride: int,
        is_strict: bool,
        read_whole: Callable[[int], Tensor],
    ) -> Iterator[Outputs]:
        """Yield the forecast of a clip; ``moments`` (T,) are its times in states, ending at 0."""
        least = _count_frames(MIN_STATES, interval * stride)
        length = len(clip)
        numbers, moments = skip_repeats(clip, moments, least)
        clip = clip[numbers] if len(numbers) < length else clip
        if poses := self._follow(clip):
            earlier = clip[: len(clip) - len(poses) + 1]
            poses = [*trace_entrance(earlier, poses[0], _draw_mask(poses[0], clip)), *poses]
        if len(poses) < least:
            if is_strict:
                raise ValueError(NOBODY)
            warn(Finding("no_person", NOBODY), stacklevel=3)
            yield from [Outputs(render=read_whole(0))] * steps
            return
        span = math.ceil(ZOOM_SPAN / (interval * stride))
        spacing = float(np.diff(moments[-1 - span :]).mean())
        zoom = measure_zoom(clip[-1 - span :]) / spacing if spacing else 0.0
        skipped = _count_misread(poses[least - 1 :])
        clip = clip[-len(poses) :][: len(poses) - skipped]
        poses, moments = poses[: len(clip)], moments[-len(poses) :][: len(clip)]
        pose = poses[-1]
        times = interval * torch.arange(1, steps + 1) - float(moments[-1])
        seen = _to_states(poses, clip)
        count = max(int(round(np.ptp(moments), 6)) + 1, MIN_STATES)
        wanted = moments[-1] - np.arange(count)[::-1]
        context = _interpolate(seen, torch.tensor(np.interp(wanted, moments, range(len(seen)))))
        ahead = math.ceil(steps * interval - moments[-1])
        predicted = self._predict_both_ways(context, ahead)
        future = torch.cat((seen[-1:], keep_grounded(context, predicted, ANKLES, MAX_RISE)))
        path = _interpolate(future, times)

        masks = torch.cat([_draw_mask(each, clip) for each in poses])
        crop_height = masks.shape[-2] * float(pose.extra["window"][0, 1, 1])
        holes = dilate(masks, round(MARGIN * crop_height))
        reveal = partial(context_background, clip[None], holes[None])
        source = read_whole(length - 1 - numbers[-1 - skipped] if skipped else 0)
        release_freed_memory()  # of the networks, before a large picture needs it
        render = self._make_renderer(source, pose, reveal)
        for time, state in zip(times.tolist(), path):
            xy = state[None, :, :2] / _get_axis_scales(pose)
            moved = replace(pose, xy=xy, prob=None)
            yield _finish(_continue_zoom(render(moved), moved.xy, zoom, time), clip)

    def _predict_both_ways(self, states: Tensor, steps: int) -> Tensor:
        """Return the mean of the futures (steps, K, 3) of states and of their mirror image."""
        future, mirrored = self.predictor(torch.stack((states, _mirror(states))), steps)[:, -steps:]
        return (future + _mirror(mirrored)) / 2

    @torch.no_grad()
    def _follow(self, clip: Tensor) -> list[Landmarks]:
        """Return the poses of the last frames (T, 3, H, W), as far back as the person is found."""
        finder = self._make_finder()
        poses = list[Landmarks]()
        pose = finder.find(clip[-1:])
        for earlier in reversed(range(len(clip) - 1)):
            if pose is None:
                break
            poses.append(pose)
            pose = finder.find_near(clip[earlier : earlier + 1], pose)
        return [each for each in (pose, *poses[::-1]) if each is not None]


def _finish(outputs: Outputs, like: Tensor) -> Outputs:
    return replace(outputs, render=need(outputs, "render").clamp_(0, 1).to(like))


def _count_frames(states: int, spacing: float) -> int:
    """Return the number of frames, ``spacing`` states apart, that span ``states`` states."""
    return math.ceil((states - 1) / spacing) + 1


def _read_whole(
    clip: Tensor, last: Tensor, read_earlier: Callable[[int], Tensor] | None, age: int
) -> Tensor:
    """Return the frame (1, 3, H, W) ``age`` frames before ``last``, at the size of ``last``."""
    if not age:
        return last
    return read_earlier(age) if read_earlier else resize(clip[-1 - age][None], last.shape[-2:])


def _count_misread(poses: Sequence[Landmarks]) -> int:
    """Return how many poses to skip at the end, because their legs cannot be cut out."""
    for count, pose in enumerate(poses[::-1][: MAX_SKIPPED + 1]):
        if pose.xy[..., 0].abs().max() > 1 - BORDER:  # earlier frames would show less of them
            break
        if measure_stray_legs(pose) <= MAX_STRAY:
            return count
    return 0


def _draw_mask(pose: Landmarks, clip: Tensor) -> Tensor:
    """Return the person's mask (1, 1, h, w) in a frame of the clip."""
    return to_picture(pose.extra["mask"], pose.extra["window"], clip[-1:])


def _continue_zoom(drawn: Outputs, xy: Tensor, zoom: float, time: float) -> Outputs:
    """Return a render, its layers and its joints (1, K, 2) after a zoom has gone on for a time."""
    image = need(drawn, "render")
    layers = drawn.layers
    if abs(zoom) < MIN_ZOOM:
        return Outputs(render=image, layers=layers, landmarks=Landmarks(xy=xy))
    scale = math.exp(zoom * ZOOM_DECAY * (1 - math.exp(-time / ZOOM_DECAY)))
    grid = plane(image.shape[-2], image.shape[-1], like=image)[None] / scale
    return Outputs(
        render=warp(image, grid, "reflection", mode="bicubic"),
        layers=layers and map_tensors(layers, lambda layer: warp(layer, grid, "reflection")),
        landmarks=Landmarks(xy=scale * xy),
    )


def _get_axis_scales(pose: Landmarks) -> Tensor:
    """Return the factors (2,) that give x the unit of y."""
    half = pose.extra["half_size"][0]
    return half / half[1]


def _to_states(poses: Sequence[Landmarks], clip: Tensor) -> Tensor:
    """Return the states (T, 15, 3) of a clip, whose last frames have these poses."""
    states = clip.new_zeros((len(clip), len(JOINTS), 3), dtype=torch.float32)
    for t, pose in enumerate(poses, len(clip) - len(poses)):
        states[t, :, :2] = pose.xy[0] * _get_axis_scales(pose)
        states[t, :, 2] = (is_shown(pose) * pose.extra["confidence"])[0]
    return states


def _mirror(states: Tensor) -> Tensor:
    """Return the mirror image of states (T, 15, 3)."""
    order = flip_order(len(JOINTS), (SHOULDERS, ELBOWS, WRISTS, HIPS, KNEES, ANKLES))
    return states[:, order] * states.new_tensor((-1, 1, 1))


def _interpolate(states: Tensor, times: Tensor) -> Tensor:
    """Return states (T, K, 3) at times (N,) from 0 to T - 1, as (N, K, 3)."""
    times = times.to(states).clamp(0, len(states) - 1)
    before = times.long().clamp_max(len(states) - 2)
    return torch.lerp(states[before], states[before + 1], (times - before)[:, None, None])


def _stand_still(states: Tensor, steps: int) -> Tensor:
    return states[:, -1:].expand(-1, steps, -1, -1)
