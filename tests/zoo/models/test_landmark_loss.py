"""A model as a loss."""

import pytest
import torch

import zoo
from registry.build import build
from zoo.models import landmark_loss


@pytest.fixture(scope="module")
def model():
    return zoo.load("factorized-puppets")


@pytest.fixture(scope="module")
def images():
    puppets = build({"type": "datasets/puppets", "split": "test", "clips": 4})
    return torch.stack([torch.tensor(puppets.image(32 * i)) for i in range(4)]).movedim(-1, 1) / 255


def test_it_is_the_mean_distance_of_the_predicted_points_in_any_mode(model, images):
    first, second = (model.predict(each).landmarks.xy for each in (images[:2], images[2:]))
    loss = zoo.LandmarkLoss(model, crops=True)
    for mode in (False, True):
        value = loss.train(mode)(images[:2], images[2:])
        assert value.item() == pytest.approx((first - second).norm(dim=-1).mean().item() / 2)
    assert not any(parameter.requires_grad for parameter in loss.parameters())
    assert any(parameter.requires_grad for parameter in model.parameters())


def test_its_gradient_moves_the_points_to_the_target(model, images):
    loss, moved = zoo.LandmarkLoss(model, crops=True), images[:2].clone().requires_grad_()
    before = loss(moved, images[2:])
    before.backward()
    assert loss((moved - 0.01 * moved.grad.sign()).clamp(0, 1), images[2:]) < before


def test_pictures_without_a_subject_are_left_out(model, monkeypatch):
    def find_unless_black(_, pictures):
        brightness = pictures.mean(dim=(1, 2, 3))[:, None, None].expand(-1, 3, 2)
        return brightness + torch.where(brightness > 0, 0, torch.nan)

    monkeypatch.setattr(landmark_loss, "find_in_pictures", find_unless_black)
    loss = zoo.LandmarkLoss(model, crops=False)
    levels = torch.tensor([0.0, 0.2], requires_grad=True)
    pictures, targets = levels.view(2, 1, 1, 1).expand(2, 3, 30, 40), torch.ones(2, 3, 30, 40)
    value = loss(pictures, targets)
    value.backward()
    assert value.item() == pytest.approx(0.4 * 50 / 40)  # 0.4 of the diagonal of 50 pixels
    assert loss.valid.tolist() == [False, True]
    assert levels.grad[0] == 0
    assert loss(0 * pictures, targets) == 0


def test_targets_on_another_scale_are_refused(model, images):
    with pytest.raises(ValueError, match=r"\(images \+ 1\) / 2"):
        zoo.LandmarkLoss(model, crops=True)(2 * images - 1, 2 * images - 1)


def test_other_shapes_are_refused(model, images):
    with pytest.raises(ValueError, match="one shape"):
        zoo.LandmarkLoss(model, crops=True)(images, images[:2])
