"""The looks of two legs undo a crossing that their tracks have missed."""

import torch

from components.data.motion.crossings import find_misnamed

LENGTH, STRIDE = 96, 16


def walk():
    """Return leads, and differences in which the phase is ten times as strong as the side."""
    generator = torch.Generator().manual_seed(0)
    leads = 0.4 * torch.cos(2 * torch.pi * (torch.arange(LENGTH) + 0.5) / STRIDE)
    phase, side = torch.randn(2, 50, generator=generator)
    noise = 0.05 * torch.randn(LENGTH, 50, generator=generator)
    return leads, 5 * leads[:, None] * phase + 0.5 * side + noise


def test_all_steps_after_a_missed_crossing_are_exchanged_and_no_others():
    leads, differences = walk()
    is_labelled = torch.arange(LENGTH) == 0
    assert not find_misnamed(differences, leads, is_labelled, [range(LENGTH)]).any()

    is_wrong = torch.arange(LENGTH) >= 60  # where the legs meet
    signs = torch.where(is_wrong, -1.0, 1.0)
    found = find_misnamed(signs[:, None] * differences, signs * leads, is_labelled, [range(LENGTH)])
    assert torch.equal(found, is_wrong)


def test_a_labelled_step_is_never_exchanged():
    leads, differences = walk()
    signs = torch.where(torch.arange(LENGTH) >= 60, -1.0, 1.0)
    is_labelled = torch.isin(torch.arange(LENGTH), torch.tensor([0, 16, 24, 32, 40, 88]))
    found = find_misnamed(signs[:, None] * differences, signs * leads, is_labelled, [range(LENGTH)])
    assert not found[is_labelled].any()
