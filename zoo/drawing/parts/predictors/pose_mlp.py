"""A perceptron that continues the motion of named joints, from the poses that a detector found."""

from collections.abc import Sequence

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.backend.transfer import indices
from components.ops.grid import at_least_float32
from components.ops.landmark_states import StateType
from components.ops.regions import weighted_mean, weighted_median
from registry.roles import PREDICTORS

EPSILON = 1e-6
MIN_SIZE = 1e-3
STEPS_PER_KNOT = 2  # the poses between are interpolated, which keeps a forecast smooth
RECENT_STEPS = 8  # the age at which a pose counts 1/e in the body's velocity
# In sizes of the body: the speed per step from which it travels, and the mean distance from its
# last place from which a joint is free to move on.
TRAVELLING, RESTLESS = 0.02, 0.1
VELOCITY_GAIN, OFFSET_GAIN = 10.0, 3.0  # which give these inputs about the range of the others


@PREDICTORS.register_module("predictors/pose_mlp")
class PoseMlp(nn.Module):
    """Measure the body's velocity, then predict how its path and its joints deviate from that.

    It sees poses relative to the body, in units of its size, so the place and the size of the
    subject do not matter. A joint that is not seen has a confidence of 0, and so has every joint of
    the states that a short context lacks.

    Args:
        num_landmarks: K.
        context: the most states that it reads.
        horizon: steps that are predicted at once. For more, it reads its own predictions.
        width: channels of its layers.
        blocks: number of residual blocks.
        partners: pairs of limbs, each a list of landmarks, such as both legs. A detector often
            exchanges them in a view from the side, so each is traced back from the last state.

    Shapes:
        ``weighted`` states (B, T, K, 3), steps -> (B, T - 1 + steps, K, 3), for the times 2 ... T +
        steps. Only the last ``steps`` are predictions; the others repeat the state before them.
    Source: factorized sec D
    Differs: the paper's predictor is an LSTM, which reads absolute positions and feeds back each
        prediction
    """

    state: StateType = "weighted"

    def __init__(
        self,
        *,
        num_landmarks: int,
        context: int = 20,
        horizon: int = 20,
        width: int = 320,
        blocks: int = 2,
        partners: Sequence[tuple[Sequence[int], Sequence[int]]] = (),
    ) -> None:
        super().__init__()
        if context < 2 or horizon < 1:
            raise ValueError(f"context={context} must be at least 2, and horizon={horizon} 1.")
        self.context, self.horizon = context, horizon
        self.partners = [(list(first), list(second)) for first, second in partners]
        self.num_knots = -(-horizon // STEPS_PER_KNOT)
        self.embed = nn.Linear(3 * context * num_landmarks + 2 * num_landmarks + 2, width)
        self.blocks = nn.ModuleList(
            nn.Sequential(
                nn.LayerNorm(width), nn.Linear(width, width), nn.GELU(), nn.Linear(width, width)
            )
            for _ in range(blocks)
        )
        self.offsets = nn.Linear(width, 2 * self.num_knots * (1 + num_landmarks))
        self.gates = nn.Linear(width, 2 + num_landmarks)
        with torch.no_grad():
            self.offsets.weight.mul_(0.1)
            self.offsets.bias.zero_()

    def forward(self, states: Tensor, steps: int) -> Tensor:
        context = at_least_float32(states)
        results = [context[:, :-1]]
        missing = max(self.context - context.shape[1], 0)
        context = F.pad(context[:, -self.context :], (0, 0, 0, 0, missing, 0))
        with torch.autocast(states.device.type, enabled=False):
            context = self._trace_partners(context)
            for done in range(0, steps, self.horizon):
                future = self._predict(context)[:, : min(self.horizon, steps - done)]
                results.append(future)
                context = torch.cat((context, future), dim=1)[:, -self.context :]
        return torch.cat(results, dim=1)

    def _trace_partners(self, states: Tensor) -> Tensor:
        """Name the limbs of each state (B, T, K, 3) as the nearest ones of the next are named."""
        for first, second in self.partners:
            order = list(range(states.shape[2]))
            for one, other in zip(first, second):
                order[one], order[other] = other, one
            exchanged = states[:, :, indices(order, states)]
            traced = [states[:, -1]]
            for t in reversed(range(states.shape[1] - 1)):
                kept, other_way = states[:, t], exchanged[:, t]
                costs = [_measure_distance(each, traced[-1]) for each in (kept, other_way)]
                traced.append(torch.where(costs[1] < costs[0], other_way, kept))
            states = torch.stack(traced[::-1], dim=1)
        return states

    def _predict(self, states: Tensor) -> Tensor:
        """Return the states (B, at least horizon, K, 3) after a whole context."""
        xy, confidence = states.split((2, 1), dim=-1)
        last, is_seen = xy[:, -1:], confidence[:, -1:]
        pose = last - weighted_mean(last, is_seen)
        size = weighted_mean(pose.square().sum(dim=-1, keepdim=True), is_seen).sqrt()
        size = size.clamp_min(MIN_SIZE)

        times = torch.arange(1 - self.context, 1, device=xy.device).to(xy)[:, None, None]
        weights, moved = confidence * is_seen, (xy - last) / size
        velocity = _measure_velocity(moved, weights, times)
        history = OFFSET_GAIN * weights * (moved - velocity * times)
        inputs = (history, weights, is_seen * pose / size, VELOCITY_GAIN * velocity)
        hidden = self.embed(
            torch.cat([each.flatten(1) for each in inputs], dim=1).to(self.embed.weight)
        )
        for block in self.blocks:
            hidden = hidden + block(hidden)

        gates = at_least_float32(self.gates(hidden)).sigmoid()[:, None, :, None]
        knots = at_least_float32(self.offsets(hidden)).unflatten(1, (-1, self.num_knots))
        length = STEPS_PER_KNOT * self.num_knots
        curves = F.interpolate(F.pad(knots, (1, 0)), length + 1, mode="linear", align_corners=True)
        offsets = gates[:, :, 1:] * curves[..., 1:].mT.unflatten(2, (-1, 2))
        ahead = torch.arange(1, length + 1, device=xy.device).to(xy)[:, None, None]
        path = 2 * gates[:, :, :1] * velocity * ahead + offsets[:, :, :1]
        # Gross errors of the detector in one limb must not set the rest of the body in motion.
        travels = (velocity.norm(dim=-1, keepdim=True) / TRAVELLING).square().tanh()
        distances = weighted_mean(moved.norm(dim=-1), weights[..., 0])[..., None]
        is_free = ((distances / RESTLESS).square() + travels).tanh()
        future = last + size * (travels * path + is_free * offsets[:, :, 1:])
        return torch.cat((future, is_seen.expand(-1, length, -1, -1)), dim=-1)


def _measure_distance(states: Tensor, others: Tensor) -> Tensor:
    """Return the mean distance (B, 1, 1) of the joints that both states (B, K, 3) have."""
    offsets, weights = states[..., :2] - others[..., :2], states[..., 2:] * others[..., 2:]
    offsets = offsets - weighted_mean(offsets, weights)
    return weighted_mean(offsets.norm(dim=-1, keepdim=True), weights)


def _measure_velocity(xy: Tensor, weights: Tensor, times: Tensor) -> Tensor:
    """Return the median (B, 1, 1, 2) of the slopes of lines through each joint (B, T, K, 2)."""
    weights = weights * (times / RECENT_STEPS).exp()
    total = weights.sum(dim=1, keepdim=True)
    times = times - (weights * times).sum(dim=1, keepdim=True) / (total + EPSILON)
    spread = (weights * times.square()).sum(dim=1, keepdim=True)
    slopes = (weights * times * xy).sum(dim=1, keepdim=True) / (spread + EPSILON)
    return weighted_median(slopes, spread + EPSILON)
