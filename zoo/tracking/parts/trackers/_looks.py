"""Learn from a recording what its animals look like, and test whether that tells them apart."""

import math
from dataclasses import dataclass

import numpy as np

from registry.type_aliases import Array
from zoo.tracking.parts.trackers._encounters import CHUNK, Encounters, Evidence
from zoo.tracking.parts.trackers._tracklets import Poses

MIN_DISTANCE = 0.3  # in body lengths; beside a nearer animal, a pose may be partly the other's
NOISE = 0.015  # smaller differences of colour (0 to 1) or of length (in body lengths) mean nothing
SHRINKAGE = 0.3  # of the covariance towards its diagonal
NUM_FOLDS = 4  # stretches of time, each judged by a model of the others
MIN_SAMPLES = 6  # whole ones of each animal, for it to be judged by its looks
MAX_EVIDENCE = 2.0  # of one sample, in nats: the next one shares its light and its posture
NUM_ROUNDS = 2  # of assigning the segments and learning from them

Pair = tuple[int, int]  # two individuals, the lower number first


@dataclass(frozen=True, eq=False)
class Samples:
    """B means of one animal's features over a short time, in which it was clear of the others.

    Attributes:
        features: (B, D).
        places: (B,) complex, the mean position.
        weights: (B,), the share of that time in which it was seen so.
        segments: (B,), to which each belongs.
        times: (B,) int, which counts those short times.
        poses, colours: of the M detections of the recording.
        is_clear: (M,), which of these the samples consist of.
    """

    features: Array
    places: Array
    weights: Array
    segments: Array
    times: Array
    poses: Poses
    colours: Array | None
    is_clear: Array

    def sum_evidence(self, ratios: Array, num_segments: int) -> Array:
        """Return the evidence (S,) of each segment, from log likelihood ratios (B,)."""
        bounded = np.nan_to_num(ratios).clip(-MAX_EVIDENCE, MAX_EVIDENCE)
        return np.bincount(self.segments, self.weights * bounded, num_segments)


@dataclass(frozen=True, eq=False)
class Looks:
    """A linear discriminant of N individuals, and how it fares on samples that it has not seen.

    Attributes:
        samples: of the recording.
        individuals: (S,), to which it has assigned each segment.
        directions: (N, D), by which the features enter the log likelihood of each individual.
        held_out: (B, N), those log likelihoods by a discriminant of other stretches of time; NaN
            for an individual that these do not show.
    """

    samples: Samples
    individuals: Array
    directions: Array
    held_out: Array

    def evidence(self, a: int, b: int) -> Array:
        """Return the calibrated `Evidence` (S,); it is 0 unless the two are told apart."""
        ratios = self.ratios(a, b) * self.reliability(a, b)
        return self.samples.sum_evidence(ratios, len(self.individuals))

    def ratios(self, a: int, b: int) -> Array:
        """Return the held-out log likelihood ratios (B,) of two individuals."""
        return self.held_out[:, a] - self.held_out[:, b]

    def rows_of(self, a: int, b: int) -> tuple[Array, Array]:
        """Return the samples of each of two individuals that have such a ratio."""
        owners, is_known = self.individuals[self.samples.segments], np.isfinite(self.ratios(a, b))
        return np.flatnonzero(is_known & (owners == a)), np.flatnonzero(is_known & (owners == b))

    def margin(self, a: int, b: int) -> tuple[float, float]:
        """Return the mean and the variance of the ratios in favour of each sample's individual."""
        groups, ratios, weights = self.rows_of(a, b), self.ratios(a, b), self.samples.weights
        if min(weights[group].sum() for group in groups) < MIN_SAMPLES:
            return 0.0, 1.0
        margins = np.r_[ratios[groups[0]], -ratios[groups[1]]]
        shares = np.concatenate([weights[group] / weights[group].sum() for group in groups]) / 2
        mean = float(shares @ margins)
        # At least that of the discriminant's own model, in which it is twice the mean.
        return mean, max(float(shares @ (margins - mean) ** 2), 2 * abs(mean), 1e-6)

    def reliability(self, a: int, b: int) -> float:
        """Return the factor that calibrates the ratios."""
        mean, variance = self.margin(a, b)
        # These looks have assigned the segments, which lets even noise reach about one deviation.
        return 2 * max(mean - math.sqrt(variance), 0) / variance


def describe(poses: Poses, colours: Array | None, rows: Array) -> tuple[Array, Array]:
    """Return the shape and colours (n, D) of some detections, and their places (n,)."""
    centres = poses.points[rows].mean(axis=1)
    shape = np.abs(poses.points[rows] - centres[:, None])
    return shape if colours is None else np.hstack((shape, colours[rows])), centres


def collect_samples(poses: Poses, colours: Array | None, segments: Array, length: int) -> Samples:
    """Average the shape and the colours (M, C) of the clear detections over ``length`` frames."""
    is_clear, frames = segments >= 0, poses.frames
    if colours is not None:
        is_clear &= np.isfinite(colours).all(axis=1)
    for start in range(0, len(frames), CHUNK):
        rows = np.arange(start, min(start + CHUNK, len(frames)))
        offset = 1
        while len(rows := rows[frames.take(rows + offset, mode="clip") == frames[rows]]):
            rows = rows[rows + offset < len(frames)]
            near = rows[poses.distance(rows, rows + offset) < MIN_DISTANCE]
            is_clear[near] = is_clear[near + offset] = False
            offset += 1
    clear, stride = np.flatnonzero(is_clear), int(frames[-1]) // length + 1
    keys = segments[clear] * stride + frames[clear] // length
    keys, index, counts = np.unique(keys, return_inverse=True, return_counts=True)
    sums = np.zeros((len(keys), poses.points.shape[1] + (0 if colours is None else len(colours.T))))
    places = np.zeros(len(keys), complex)
    for start in range(0, len(clear), CHUNK):
        features, centres = describe(poses, colours, clear[start : start + CHUNK])
        np.add.at(sums, index[start : start + CHUNK], features)
        np.add.at(places, index[start : start + CHUNK], centres)
    means = sums / counts[:, None], places / counts
    return Samples(*means, counts / length, keys // stride, keys % stride, poses, colours, is_clear)


def learn_looks(samples: Samples, encounters: Encounters, count: int, known: Evidence) -> Looks:
    """Return the looks of the individuals, with a first guess of each segment's individual.

    A linear discriminant learns from the segments of one moment, which are different animals for
    certain. It then assigns the other segments, and learns from these too.

    Args:
        samples: of the recording.
        encounters: its segments.
        count: the number of individuals.
        known: the evidence of the anchors.
    """
    individuals = encounters.resolve(encounters.tracks, count, known)
    if samples.weights.sum() < 2 * MIN_SAMPLES:
        directions = np.zeros((count, samples.features.shape[1]))
        return Looks(samples, individuals, directions, samples.features @ directions.T)
    everything, learned = np.ones(len(samples.weights), bool), _clearest_moment(samples)
    precision = _precision(samples)

    def discriminate(learned: Array) -> tuple[Array, Array]:
        """Return log likelihoods (B, count) and directions; NaN for an unseen individual."""
        members = np.eye(count)[individuals[samples.segments]].T * samples.weights * learned
        totals = members.sum(axis=1, keepdims=True)
        means = members @ samples.features / np.where(totals > 0, totals, np.nan)
        directions = means @ precision
        return samples.features @ directions.T - (directions * means).sum(axis=1) / 2, directions

    def guess(fits: Array) -> Evidence:
        return lambda a, b: (
            samples.sum_evidence(fits[:, a] - fits[:, b], len(individuals)) + known(a, b)
        )

    for _ in range(NUM_ROUNDS):
        individuals = encounters.resolve(individuals, count, guess(discriminate(learned)[0]))
        learned = everything
    order = np.argsort(samples.times, kind="stable")
    held_out = np.empty((len(order), count))
    for fold in np.array_split(order, NUM_FOLDS):
        held_out[fold] = discriminate(~np.isin(samples.times, samples.times[fold]))[0][fold]
    return Looks(samples, individuals, discriminate(everything)[1], held_out)


def _clearest_moment(samples: Samples) -> Array:
    """Return which samples (B,) belong to the segments of the moment whose segments are longest."""
    lengths = np.log1p(np.bincount(samples.segments, samples.weights))[samples.segments]
    # Only whole samples count, since a segment that is cut at that time is followed by another.
    best = np.bincount(samples.times, lengths * samples.weights).argmax()
    is_then = (samples.times == best) & (samples.weights > 0.5)
    return np.isin(samples.segments, samples.segments[is_then])


def _precision(samples: Samples) -> Array:
    """Return the inverse covariance (D, D) of one animal's features, as it is within segments."""
    totals = np.bincount(samples.segments, samples.weights)
    sums = np.zeros((len(totals), samples.features.shape[1]))
    np.add.at(sums, samples.segments, samples.features * samples.weights[:, None])
    residuals = samples.features - sums[samples.segments] / totals[samples.segments, None]
    degrees = max((totals - 1).clip(0).sum(), 1)
    covariance = (residuals.T * samples.weights) @ residuals / degrees
    diagonal = np.diag(SHRINKAGE * covariance.diagonal() + NOISE**2)
    return np.linalg.inv((1 - SHRINKAGE) * covariance + diagonal)
