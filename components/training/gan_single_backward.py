"""Training a critic and its generator in one backward pass."""

from collections.abc import Callable
from typing import Any, cast

import torch
from torch import Tensor, nn
from torch.func import functional_call

from registry.contract import CriticScores, as_judgement
from registry.protocols import Critic


def frozen_call(module: Callable[..., Any], *args: Any) -> Any:
    """Call ``module`` so that gradients pass through it to its inputs but not to its weights.

    Buffers (batch statistics, spectral-norm vectors) are updated as in an ordinary call.

    Args:
        module: an nn.Module, even if the protocol of its slot does not show it.
        args: its inputs.
    """
    if not torch.is_grad_enabled():  # nothing to detach, and exporters need a plain call
        return module(*args)
    net = cast(nn.Module, module)
    return functional_call(net, {k: p.detach() for k, p in net.named_parameters()}, args)


def critic_scores(
    critic: Critic | None,
    fake: Tensor,
    real: Tensor,
    *condition: Tensor,
    replay: Callable[[Tensor], Tensor] | None = None,
) -> Any:
    """Score a generated and a real batch for both the generator's and the critic's loss.

    Args:
        critic: maps an image and conditions to a Judgement.
        fake: generated batch, with its graph.
        real: real batch.
        condition: further inputs of the critic, the same for both; they receive no gradient from
            the critic's own scores.
        replay: pool of earlier fakes, each with its conditions as further channels, used for the
            critic's own fake scores.

    Returns:
        CriticScores; None without a critic, which a loaded model no longer has.

    Shapes:
        fake, real (B, ...), as the critic takes them
    """
    if critic is None:
        return None
    detached_condition = [value.detach() for value in condition]
    fake_inputs = [fake.detach(), *detached_condition]
    if replay is not None:
        channels = [value.shape[1] for value in fake_inputs]
        fake_inputs = list(replay(torch.cat(fake_inputs, dim=1)).split(channels, dim=1))
    generator = as_judgement(frozen_call(critic, fake, *condition))
    real_features: tuple[Tensor, ...] = ()
    if generator.features:
        # in this order: spectral normalisation makes one step per call
        real_features = frozen_call(critic, real, *condition).features
    return CriticScores(
        generator=generator.scores,
        generator_features=generator.features,
        real_features=real_features,
        fake=as_judgement(critic(*fake_inputs)).scores,
        real=as_judgement(critic(real.detach(), *detached_condition)).scores,
    )
