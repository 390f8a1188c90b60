"""Named keypoints from discovered landmarks, learned from poses that belong to other images.

Letters: N images with K landmarks each, and P poses with J keypoints each. Poses are matched in
float64, in units in which the diagonal of the subject's box is about 2.
"""

from collections.abc import Sequence

import torch
from torch import Tensor, nn

from components.ops.flips import flip_order
from components.ops.grid import at_least_float32
from registry.data.loader import evenly_spaced
from registry.roles import PRIORS

MIN_SAMPLES = 2  # images, and poses, for a covariance
MAX_MATCHED = 300  # poses that are compared with every image
NUM_ROUNDS = 4  # alternations of fitting the landmark weights and estimating the poses
RIDGE = 0.002
OUTLINE_TEMPERATURE = 0.006  # in units of the Chamfer distance between two point sets
NUM_SINKHORN_STEPS = 30
TIE_RADIUS = 0.25  # a landmark is explained by the keypoints within about this distance
TIE_PENALTY = 0.01
SUM_PENALTY = 100.0  # makes a landmark's weights sum to one, so that it translates with the pose
EXEMPLAR_SHARE = 0.9  # shrinks each pose towards the mean to give a mixture component's centre
MIN_STD = 0.005
NUM_MODES = 20  # principal components of the poses that are kept
MODE_NOISE = 0.003  # a mode with a smaller variance is mostly noise in the estimates


@PRIORS.register_module("priors/shape_model")
class ShapeModel(nn.Module):
    """A linear map from landmarks to keypoints, fitted without any image that has keypoints.

    Each image is first matched to poses by the Chamfer distance to its landmarks. Two steps then
    alternate: each landmark is fitted as an affine combination of nearby keypoints, and each
    image's pose is estimated from these weights. Finally, the estimates are given the mean and
    covariance of the poses, and regressed from the landmarks relative to their centre and size. The
    map is thus equivariant to translation and scale.

    The poses must cover the same views and directions as the images, in similar proportions. Fifty
    poses and a hundred images are a reasonable minimum.

    Args:
        num_landmarks: K, the number of discovered landmarks; 30 or more work best.
        num_keypoints: J, the number of keypoints of a pose.
        same_crop: whether the poses and the images are cropped alike, as when both come from one
            benchmark. If False, each pose is fitted into the bounding box of an image's landmarks,
            which suits keypoints that reach the subject's extremities, as an animal's do.
        flip_pairs: left and right keypoints. If given, each pose is also used mirrored, which helps
            with few poses; the images must then show both sides about equally often.

    Shapes:
        landmarks (B, K, 2) -> keypoints (B, J, 2)
    Source: keypointgan sec 3.2
    Differs: the poses are a statistical shape model, not the real samples of a critic
    """

    weight: Tensor
    bias: Tensor

    def __init__(
        self,
        *,
        num_landmarks: int,
        num_keypoints: int,
        same_crop: bool = False,
        flip_pairs: Sequence[Sequence[int]] = (),
    ) -> None:
        super().__init__()
        self.same_crop = same_crop
        self.mirror_order = flip_order(num_keypoints, flip_pairs) if flip_pairs else None
        self.register_buffer("weight", torch.zeros(2 * num_landmarks, 2 * num_keypoints))
        self.register_buffer("bias", torch.zeros(2 * num_keypoints))

    def forward(self, landmarks: Tensor) -> Tensor:
        landmarks = at_least_float32(landmarks)
        with torch.autocast(landmarks.device.type, enabled=False):
            centre, size = _centroid_and_size(landmarks)
            shape = ((landmarks - centre) / size).flatten(1) @ self.weight + self.bias
        return centre + size * shape.unflatten(1, (-1, 2))

    def learn_unpaired(self, landmarks: Tensor, poses: Tensor) -> None:
        """Fit the map to the landmarks of N images, and P poses of other images.

        Shapes:
            landmarks (N, K, 2), poses (P, J, 2) without missing keypoints

        Raises:
            ValueError: there are fewer than two of either, or K or J is not as declared.
        """
        names = ("num_landmarks", "images"), ("num_keypoints", "complete poses")
        for (argument, noun), points, side in zip(names, (landmarks, poses), self.weight.shape):
            if len(points) < MIN_SAMPLES:
                raise ValueError(f"it needs at least {MIN_SAMPLES} {noun}, and has {len(points)}")
            if 2 * points.shape[1] != side:
                raise ValueError(f"the {noun} need {argument}={points.shape[1]}, not {side // 2}")
        landmarks, poses = landmarks.cpu().double(), poses.cpu().double()
        if self.mirror_order is not None:
            mirrored = poses[:, self.mirror_order] * poses.new_tensor([-1, 1])
            poses = torch.cat((poses, mirrored))
        centre, size = _box(landmarks)
        pose_centre, pose_size = _box(poses)
        if self.same_crop:
            centre, size = pose_centre, pose_size = pose_centre.mean(dim=0), pose_size.mean(dim=0)
        seen = (landmarks - centre) / size
        poses = (poses - pose_centre) / pose_size
        exemplars = poses[evenly_spaced(len(poses), MAX_MATCHED)]
        estimates = match_outlines(seen, exemplars)
        for _ in range(NUM_ROUNDS):
            estimates = posterior_poses(seen, exemplars, *tie_landmarks(seen, estimates))
        self._regress(landmarks, centre + size * match_moments(estimates, poses))

    def _regress(self, landmarks: Tensor, keypoints: Tensor) -> None:
        centre, size = _centroid_and_size(landmarks)
        x, y = (((points - centre) / size).flatten(1) for points in (landmarks, keypoints))
        centred = x - x.mean(dim=0)
        gram = centred.T @ centred + RIDGE * len(x) * torch.eye(x.shape[1], dtype=x.dtype)
        weight = torch.linalg.solve(gram, centred.T @ y)
        self.weight.copy_(weight)
        self.bias.copy_(y.mean(dim=0) - x.mean(dim=0) @ weight)


def _centroid_and_size(points: Tensor) -> tuple[Tensor, Tensor]:
    """Return the means (B, 1, 2) of sets of points, and their RMS distances (B, 1, 1) from them."""
    centre = points.mean(dim=1, keepdim=True)
    return centre, (2 * (points - centre).square().mean(dim=(1, 2), keepdim=True) + 1e-8).sqrt()


def _box(points: Tensor) -> tuple[Tensor, Tensor]:
    """Return the centres (B, 1, 2) of the points' boxes, and half their diagonals (B, 1, 1)."""
    low, high = points.amin(dim=1, keepdim=True), points.amax(dim=1, keepdim=True)
    return (low + high) / 2, ((high - low).norm(dim=-1, keepdim=True) / 2).clamp_min(1e-4)


def match_outlines(landmarks: Tensor, poses: Tensor) -> Tensor:
    """Return for each image the mean of the poses, weighted by their match with its landmarks.

    The Chamfer distance needs no point correspondences. Sinkhorn normalisation uses all poses
    equally often, so that poses that loosely resemble every outline do not attract all images.

    Shapes:
        (N, K, 2), (P, J, 2) -> (N, J, 2)
    """
    keypoints = poses.flatten(0, 1).float()
    costs = []
    for points in landmarks.float():
        squared = torch.cdist(keypoints, points).square().view(*poses.shape[:2], -1)
        costs.append(squared.amin(dim=1).mean(dim=1) + squared.amin(dim=2).mean(dim=1))
    log_plan = -torch.stack(costs).to(poses.dtype) / OUTLINE_TEMPERATURE
    for _ in range(NUM_SINKHORN_STEPS):
        log_plan = log_plan.log_softmax(dim=0).log_softmax(dim=1)
    return torch.einsum("np,pjc->njc", log_plan.exp(), poses)


def tie_landmarks(landmarks: Tensor, estimates: Tensor) -> tuple[Tensor, Tensor]:
    """Fit each landmark as an affine combination of the keypoints near it.

    Returns:
        The weights (K, J), and the variance (K,) per axis that they leave unexplained.

    Shapes:
        landmarks (N, K, 2), estimates (N, J, 2)
    """
    gram = torch.einsum("nic,njc->ij", estimates, estimates) / len(landmarks)
    cross = torch.einsum("nkc,njc->kj", landmarks, estimates) / len(landmarks)
    squared = landmarks.square().sum(dim=-1).mean(dim=0)[:, None] - 2 * cross + gram.diagonal()
    penalty = torch.diag_embed(TIE_PENALTY * (squared / TIE_RADIUS**2).square() + 1e-6)
    weights = torch.linalg.solve(gram + penalty + SUM_PENALTY, (cross + SUM_PENALTY)[..., None])
    residuals = landmarks - weights[..., 0] @ estimates
    return weights[..., 0], residuals.square().mean(dim=(0, 2)) + MIN_STD**2


def posterior_poses(landmarks: Tensor, poses: Tensor, weights: Tensor, variance: Tensor) -> Tensor:
    """Return each image's posterior mean pose, given the result of :func:`tie_landmarks`.

    The prior is a mixture of Gaussians, one near each pose, with the mean and covariance of all
    poses. Unlike one Gaussian, it does not blend a subject that faces left with one facing right.

    Shapes:
        (N, K, 2), (P, J, 2), (K, J), (K,) -> (N, J, 2)
    """
    seen = landmarks.flatten(1)
    flat = poses.flatten(1)
    centres = torch.lerp(flat.mean(dim=0), flat, EXEMPLAR_SHARE)
    covariance = (1 - EXEMPLAR_SHARE**2) * torch.cov(flat.T)
    covariance += MIN_STD**2 * torch.eye(flat.shape[1], dtype=flat.dtype)
    ties = torch.kron(weights.contiguous(), torch.eye(2, dtype=flat.dtype))
    precision = torch.linalg.inv(ties @ covariance @ ties.T + variance.repeat_interleave(2).diag())
    expected = centres @ ties.T
    scores = seen @ precision @ expected.T - (expected @ precision * expected).sum(dim=1) / 2
    shares = scores.softmax(dim=1)
    corrections = (seen - shares @ expected) @ precision @ ties @ covariance
    return (shares @ centres + corrections).view(len(seen), -1, 2)


def match_moments(estimates: Tensor, poses: Tensor) -> Tensor:
    """Transform the estimates minimally to match the mean and covariance of the poses.

    This is the optimal transport between two Gaussians, within the poses' principal components. It
    restores variation that landmarks from coarse features underestimate, such as how far a head
    turns.

    Shapes:
        (N, J, 2), (P, J, 2) -> (N, J, 2)
    """
    flat = poses.flatten(1)
    variances, modes = torch.linalg.eigh(torch.cov(flat.T))
    variances, modes = variances[-NUM_MODES:].clamp_min(0), modes[:, -NUM_MODES:]
    codes = (estimates - estimates.mean(dim=0)).flatten(1) @ modes
    covariance = torch.cov(codes.T)
    root, inverse_root = _power(covariance, 0.5), _power(covariance, -0.5)
    transport = inverse_root @ _power(root * variances @ root, 0.5) @ inverse_root
    codes = codes @ transport * variances / (variances + MODE_NOISE)
    return (flat.mean(dim=0) + codes @ modes.T).view_as(estimates)


def _power(matrix: Tensor, exponent: float) -> Tensor:
    """Return a power of a symmetric matrix, ignoring its null space."""
    values, vectors = torch.linalg.eigh(matrix)
    is_kept = values > 1e-12 * values[-1].clamp_min(1e-12)
    return vectors[:, is_kept] * values[is_kept] ** exponent @ vectors[:, is_kept].T
