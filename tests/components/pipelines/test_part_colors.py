"""The parts that draw a body in flat colours, and the prior that judges its landmarks."""

import pytest
import torch

from components.decoders.part_colors import PartColors as PartColorsDecoder
from components.encoders.anchored import Anchored
from components.encoders.coarse import Coarse
from components.encoders.part_colors import PartColors as PartColorsEncoder
from components.rasterizers.coordinates import Coordinates
from components.rasterizers.gaussian import Gaussian
from components.rasterizers.limbs import Limbs
from components.rasterizers.part_masks import PartMasks
from registry import build, load_config
from registry.contract import Appearance, Batch, Encoding, Landmarks, Pose
from registry.errors import ConfigError

RED, BLUE = torch.tensor([1.0, 0, 0]), torch.tensor([0, 0, 1.0])
CENTRE = Landmarks(xy=torch.zeros(1, 1, 2))


def halves():
    """The masks (1, 2, 2, 4) of the left and the right half."""
    left = torch.tensor([1.0, 1, 0, 0]).expand(2, 4)
    return torch.stack((left, 1 - left))[None]


def test_a_part_gets_the_mean_of_its_pixels_and_a_black_one():
    image = torch.zeros(1, 3, 4, 8)
    image[0, 0, :, :4] = 1
    image[0, 2, :2, 4:] = 1
    drawn = torch.cat((halves(), torch.zeros(1, 1, 2, 4)), dim=1)
    pose = Pose(encoding=Encoding(), landmarks=CENTRE, drawn=drawn)
    codes = PartColorsEncoder()(image, pose).codes[0]
    torch.testing.assert_close(codes, torch.stack((4 / 5 * RED, 2 / 5 * BLUE, 0 * RED)))


def test_a_faint_part_keeps_its_colour_and_is_transparent():
    drawn = halves() * torch.tensor([1, 0.25])[:, None, None]
    appearance = Appearance(codes=torch.stack((RED, BLUE))[None])
    image = PartColorsDecoder(image_size=(4, 8), out_channels=4)(drawn, appearance)
    assert image.shape == (1, 4, 4, 8)
    assert image[0, :, 0, 0].tolist() == pytest.approx([1, 0, 0, 1], abs=0.01)
    assert image[0, :, 0, -1].tolist() == pytest.approx([0, 0, 1, 0.25], abs=0.01)


def test_the_subject_starts_at_the_landmarks_also_in_maps_of_odd_size():
    torch.manual_seed(0)
    gaussians = Gaussian(image_size=(15, 21), kernel="exponential", variance=0.05)
    rasterizer = PartMasks(rasterizer=gaussians, num_landmarks=26, num_parts=3).eval()
    masks = rasterizer(Landmarks(xy=torch.zeros(1, 26, 2)))
    assert masks.shape == (1, 3, 15, 21)
    subject = masks[0].sum(dim=0)
    assert 0.5 < subject[7, 10] <= 1
    assert subject[0, 0] < 0.2


def test_part_masks_keep_the_limbs_and_refuse_coordinates():
    limbs = Limbs(image_size=8, edges=[(0, 1)])
    assert PartMasks(rasterizer=limbs, num_landmarks=2).edges().tolist() == [[0, 1], [1, 0]]
    with pytest.raises(ValueError, match="must draw maps"):
        PartMasks(rasterizer=Coordinates(), num_landmarks=2)


def test_given_anchors_remain_after_training():
    inner = Coarse(num_landmarks=1, width=4, deep=True)
    anchored = Anchored(
        encoder=inner, num_landmarks=1, anchors=[(0.5, -0.5)], final_strength=3.0
    ).eval()
    image = torch.rand(1, 3, 8, 8)
    pull = (anchored(image).maps - inner(image).maps)[0, 0]
    # the four pixels lie at +-0.5, so their squared distances are 1, 0, 2 and 1
    torch.testing.assert_close(pull, -3 * torch.tensor([[1.0, 0], [2, 1]]))
    anchored = Anchored(
        encoder=inner, num_landmarks=1, anchors=[(0.5, -0.5)], steps=2, final_strength=3
    )
    fading = [(anchored(image).maps - inner(image).maps)[0, 0, 0, 0].item() for _ in range(3)]
    assert fading == pytest.approx([-5.5, -3, -3])
    with pytest.raises(ValueError, match="1 anchors for 2 landmarks"):
        Anchored(encoder=inner, num_landmarks=2, anchors=[(0, 0)])


def test_the_critic_of_a_prior_rasterizer_sees_the_landmarks_and_the_poses():
    node = load_config("keypointgan_gestures", {"image_size": 32, "width": 4})["model"]
    pipeline = build(node)
    seen = []
    pipeline.prior.register_forward_pre_hook(lambda _, inputs: seen.extend(inputs))
    images, poses = torch.rand(2, 3, 32, 32), torch.rand(2, 7, 2)
    outputs = pipeline(Batch(driving=images, source=images.flip(0), poses=poses))
    judged, real = (each.reshape(2, 7, 2) for each in seen)
    assert torch.equal(judged, outputs.landmarks.xy)
    assert torch.equal(real, poses)
    assert build(node | {"prior": None}).prior is None  # as a package has it
    with pytest.raises(ConfigError, match="Set prior_rasterizer=None"):
        build(node | {"prior_cycle": True})


def test_the_hands_are_found_by_their_names_among_the_poses(tmp_path):
    names = ["nose", "left_eye", "right_wrist", "left_wrist"]
    rows = [["file", *(f"{name}_{axis}" for name in names for axis in "xy")]]
    rows += [[f"{n}.png", *(str(5 + n + 7 * k) for k in range(8))] for n in range(4)]
    (tmp_path / "poses.csv").write_text("\n".join(map(",".join, rows)))
    options = {"data.prior.source": tmp_path / "poses.csv", "data.prior.size": (64, 64)}
    assert load_config("keypointgan_gestures", options)["losses"]["moving"]["landmarks"] == [3, 2]
    with pytest.raises(ConfigError, match=r"no keypoint 'paw'\. Choose among nose, left_eye"):
        load_config("keypointgan_gestures", options | {"hands": ["paw"]})
