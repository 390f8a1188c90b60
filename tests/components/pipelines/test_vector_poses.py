"""Poses that are vectors or descriptors: X2Face, FAb-Net, DRNET, DVE, and adapted detectors."""

from types import SimpleNamespace

import pytest
import torch

from components.bottlenecks.references import References
from components.decoders.moved import Moved
from components.encoders.adapted import Adapted
from components.encoders.embedding import Embedding
from components.encoders.thewlis import Thewlis
from components.losses.adversarial import Adversarial
from components.losses.same_appearance import SameAppearance
from components.losses.vector_exchange import VectorExchange
from components.motions.fabnet import FabNet
from components.motions.x2face import X2Face
from components.ops.grid import plane
from registry import build, load_config
from registry.contract import Appearance, Batch, CriticScores, Landmarks, Motion, Outputs


def count(module):
    return sum(p.numel() for p in module.parameters())


@pytest.mark.slow
def test_x2face_has_the_official_code_s_layers():
    """Its U-Net's channels by hand: 64, 128, 256, then 512; kernels of 4 x 4 down, 3 x 3 up."""
    maps = [64, 128, 256, 512, 512, 512, 512]
    down = [16 * a * b for a, b in zip([3, *maps], [*maps, 128])]
    up = [9 * a * b for a, b in zip([128, *reversed(maps)], [*reversed(maps), 2])]
    norms = 2 * sum(maps[1:])  # not of the first map
    encoder = Embedding(out_channels=128, image_size=256)
    assert count(encoder) == sum(down) + norms
    motion = X2Face(num_landmarks=64, image_size=256)
    assert count(motion.drive) == sum(up) + 2 * sum(maps)


@pytest.mark.parametrize("kind", [X2Face, FabNet])
def test_an_untrained_last_layer_leaves_the_source_as_it_is(kind):
    torch.manual_seed(0)
    motion = kind(num_landmarks=3, image_size=16, width=2)
    for name, weight in motion.named_parameters():
        if "last" in name:
            torch.nn.init.zeros_(weight)
    source, points = torch.rand(2, 3, 16, 16), Landmarks(xy=torch.rand(2, 3, 2))
    moved = Moved()(source, motion(source, points, points))
    torch.testing.assert_close(moved, source, atol=1e-5, rtol=0)


def test_x2face_moves_first_by_the_driving_warp_then_by_the_source_s():
    """A shift by 2 pixels after one by 3 is one by 5."""
    torch.manual_seed(0)
    motion = X2Face(num_landmarks=3, image_size=16, width=2)
    for net, pixels in ((motion.embed, 2), (motion.drive, 3)):
        shift = torch.tensor([2 * pixels / 16, 0.0]).atanh()[:, None, None].expand(2, 2, 16, 16)
        net.forward = lambda *_, shift=shift: shift
    source, points = torch.rand(2, 3, 16, 16), Landmarks(xy=torch.rand(2, 3, 2))
    moved = Moved()(source, motion(source, points, points))
    torch.testing.assert_close(moved[..., :11], source[..., 5:], atol=1e-5, rtol=0)


def test_a_smaller_grid_is_enlarged():
    grid = plane(4, 4)[None] + torch.tensor([0.25, 0.0])
    source = torch.rand(1, 3, 16, 16)
    moved = Moved()(source, Motion(grid=grid))
    torch.testing.assert_close(moved[..., :14], source[..., 2:], atol=1e-5, rtol=0)


def test_vector_exchange_is_the_sum_over_all_places():
    torch.manual_seed(0)
    shape, side = (2, 5, 3, 4), 8
    image, view, references = torch.randn(shape), torch.randn(shape), torch.randn(2, 6, 5)

    def landmarks(maps):
        return Landmarks(xy=torch.zeros(2, 6, 2), descriptors=maps, references=references)

    shift = torch.tensor([0.1, -0.2])
    warp = SimpleNamespace(grid=lambda h, w: (plane(h, w) + shift).expand(2, -1, -1, -1))
    batch = Batch(warped=torch.zeros(2, 3, side, side), warp=warp)
    found = VectorExchange()(
        Outputs(landmarks=landmarks(image), warped_landmarks=landmarks(view)), batch
    )
    places = [plane(3, 4)[y, x] for y in range(3) for x in range(4)]
    total = 0.0
    for b in range(2):
        here = image[b].flatten(1).T
        for others in (image[1 - b].flatten(1).T, references[b]):
            for u, place in enumerate(places):
                own = view[b].flatten(1)[:, u]
                weights = torch.stack([own @ other for other in others]).softmax(0)
                mean = sum(w * other for w, other in zip(weights, others))
                there = torch.stack([mean @ other for other in here]).softmax(0)
                for share, other in zip(there, places):
                    total += share * ((place + shift - other).norm() * side / 2) ** 0.5
    torch.testing.assert_close(found, total / 24)


def test_a_landmark_lies_where_its_reference_is():
    neck = References(num_landmarks=2, in_channels=3)
    maps = torch.zeros(1, 3, 4, 4)
    maps[:, 0] = 1.0
    maps[0, :, 1, 2], maps[0, :, 3, 0] = neck.references.detach()
    found = neck(maps)
    torch.testing.assert_close(found.xy[0], torch.stack([plane(4, 4)[1, 2], plane(4, 4)[3, 0]]))


def test_the_same_appearance_costs_nothing():
    maps = torch.rand(4, 5, 1, 1)
    same = torch.cat((maps, maps))
    assert SameAppearance()(Outputs(appearance=Appearance(image=same)), Batch()) == 0
    other = torch.cat((maps, maps + 0.1))
    value = SameAppearance(weight=2.0)(Outputs(appearance=Appearance(image=other)), Batch())
    assert float(value) == pytest.approx(2 * 5 * 0.01, rel=1e-4)


def test_a_confused_critic_costs_nothing():
    scores = CriticScores(generator=(torch.full((2, 1), 0.5),), fake=(), real=())
    loss = Adversarial(scores="scene_critic", target=0.5)
    assert loss(Outputs(scene_critic=scores), Batch()) == 0


def test_drnet_s_critic_sees_both_frames_of_a_clip():
    cfg = load_config("drnet_puppets", {"width": 2, "image_size": 16, "content": 4})
    pipeline = build(cfg["model"], "model")
    frames = torch.rand(4, 3, 16, 16)
    seen = []
    pipeline.scene_critic.register_forward_pre_hook(lambda _, given: seen.append(given))
    out = pipeline(Batch(driving=frames, source=frames.roll(2, 0), target=frames))
    (other, one), *_, (different, again) = seen  # the generator's call, then fake and real
    numbers = out.landmarks.xy.flatten(1)[..., None, None]
    torch.testing.assert_close((one, other), (numbers[:2], numbers[2:]))
    torch.testing.assert_close((again, different), (numbers[:2], numbers[2:].flip(0)))


def test_an_adapted_detector_starts_as_its_core_and_keeps_its_kernels():
    core = Thewlis(num_landmarks=3, widths=(4, 5))
    image = torch.rand(2, 3, 16, 16)
    wanted = core(image).maps.detach()
    adapted = Adapted(core=core)
    torch.testing.assert_close(adapted(image).maps, wanted)
    learned = {name for name, p in adapted.named_parameters() if p.requires_grad}
    assert not any(name.endswith("0.weight") for name in learned)  # kernels
    assert {name for name in learned if name.startswith("matrices")} == {
        f"matrices.{i}" for i in range(3)
    }
    with torch.no_grad():
        adapted.matrices[-1].mul_(2)  # of the last layer, which has a bias
    bias = core.layers[-1].bias[:, None, None]
    torch.testing.assert_close(adapted(image).maps - bias, 2 * (wanted - bias))
