"""Stacked hourglasses: every one of them learns, and the last one answers."""

import torch

from registry import build
from registry.contract import Batch, Outputs

NODE = dict(
    type="pipelines/detector",
    encoder=dict(
        type="encoders/stacked_hourglass", num_landmarks=3, stacks=3, width=8, stride=2, depth=2
    ),
    bottleneck=dict(type="bottlenecks/peak"),
)


def test_every_stack_is_compared_with_the_annotation():
    torch.manual_seed(0)
    pipeline = build(NODE, "model")
    loss = build({"type": "losses/annotated"}, "loss", "losses")
    points, visible = torch.rand(2, 3, 2) - 0.5, torch.ones(2, 3)
    batch = Batch(driving=torch.rand(2, 3, 32, 32), keypoints=points, visible=visible)
    outputs = pipeline(batch)
    assert len(outputs.earlier_landmarks) == 2
    stages = (*outputs.earlier_landmarks, outputs.landmarks)
    single = [loss(Outputs(landmarks=stage), batch) for stage in stages]
    total = loss(outputs, batch)
    assert torch.allclose(total, sum(single))
    total.backward()
    assert all(head.weight.grad.abs().sum() > 0 for head in pipeline.encoder.heads)


def test_only_the_last_one_answers():
    pipeline = build(NODE, "model").eval()
    image = torch.rand(1, 3, 32, 32)
    found, maps = pipeline.predict(image), pipeline.encoder(image).maps
    assert found.earlier_landmarks is None
    assert torch.equal(found.landmarks.xy, pipeline.bottleneck(maps).xy)


def test_a_later_hourglass_sees_what_the_one_before_has_found():
    encoder = build(NODE["encoder"], "encoder").eval()
    image = torch.rand(1, 3, 32, 32)
    before = encoder(image)
    with torch.no_grad():
        encoder.heads[0].bias += 1
    after = encoder(image)
    assert torch.allclose(after.earlier[0], before.earlier[0] + 1, atol=1e-5)
    assert not torch.allclose(after.maps, before.maps)
