"""Wrong batch norm statistics are replaced, and right ones are left exactly as they are."""

import pytest
import torch

from components.datasets.puppets import Puppets
from tests.support.tiny.rodent_model import load_without_detector
from zoo.tracking.fewshot.training.assembly import correct_batch_norm


@pytest.fixture
def case():
    """A trained model, images whose statistics it has, and its points there as the labels."""
    model, puppets = load_without_detector(), Puppets(clips=4, frames_per_clip=2, image_size=128)
    images = model.preprocess([puppets.image(i).copy() for i in range(8)]).images
    torch.optim.swa_utils.update_bn([images], model.encoder)
    return model, images, model.predict(images).landmarks.xy.clone()


@pytest.mark.slow
def test_statistics_of_other_images_are_replaced(case):
    model, images, labels = case
    torch.optim.swa_utils.update_bn([0.5 + 0.1 * images], model.encoder)
    assert not torch.allclose(model.predict(images).landmarks.xy, labels, atol=0.05)
    with_gap = labels.clone()
    with_gap[0, 0] = torch.nan
    assert correct_batch_norm(model, images, with_gap)
    torch.testing.assert_close(model.predict(images).landmarks.xy, labels)
    assert not any(module.training for module in model.modules())


@pytest.mark.slow
def test_statistics_stay_if_new_ones_gain_little(case):
    model, images, labels = case
    before = {key: value.clone() for key, value in model.state_dict().items()}
    assert not correct_batch_norm(model, images[:4], labels[:4] + 0.01)
    torch.testing.assert_close(model.state_dict(), before, rtol=0, atol=0)
