"""What earlier releases called things. A rename is one line here.

Every table maps an old name to the current one, and is keyed by current names. After a second
rename, point the first line to the newest name, too. Never give an old name a new meaning.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

# Registered names.
COMPONENTS: dict[str, str] = {
    "compositors/dense_motion": "motions/dense_motion",
    "compositors/monkeynet_motion": "motions/monkeynet",
    "pipelines/centernet": "detectors/centernet",
    "transforms/tps_gaussian": "warps/tps_gaussian",
    "transforms/tps_l1": "warps/tps_l1",
    "transforms/tps_solved": "warps/tps_solved",
    "transforms/tps_uniform": "warps/tps_uniform",
    "transforms/zoom": "warps/zoom",
}

# Registered names without a successor -> the module that registers them. They are not listed.
RETIRED_COMPONENTS: dict[str, str] = {
    "datasets/penn_action_poses": "components._compat.penn_action_poses",
    "datasets/video_folder": "components._compat.video_folder",
    "losses/mask_entropy": "components._compat.mask_entropy",
}

# Built-in components since 0.8.0. A user's class that has such a name keeps it.
LATER_COMPONENTS = frozenset(
    """compositors/coarse decoders/coarse decoders/sanchez detectors/auto detectors/features
    detectors/motion detectors/sam2 encoders/coarse encoders/dve encoders/sanchez
    detectors/mask_files detectors/tracked transforms/center_weight datasets/point_tracks
    pipelines/pose_discovery decoders/part_colors encoders/part_colors losses/landmark_templates
    losses/mask_likelihood rasterizers/part_masks transforms/flow_mask transforms/recolor
    datasets/subject_examples datasets/subject_views detectors/student losses/subject
    pipelines/student datasets/body_parts decoders/cutouts encoders/body_parts losses/body_parts
    motions/body_parts pipelines/articulated datasets/motions losses/joint_motion
    pipelines/pose_forecast predictors/pose_mlp
    """.split()  # noqa: SIM905
)
# Optional attributes that roles have gained after 0.5.0. A user's class may have a submodule of
# such a name, so it gets a LaterDefault. Check the type of what you read.
LATER_DEFAULTS = frozenset({"differentiable", "hole", "in_precision", "prepare"})

# Arguments of a registered name, or keys of the section "data", "train" or "evaluate".
ARGUMENTS: dict[str, dict[str, str]] = {
    "bottlenecks/keypoint_rcnn": {"side": "input_size"},
    "bottlenecks/monkeynet": {"floor": "min_eigenvalue"},
    "bottlenecks/peak": {"reach": "radius"},
    "bottlenecks/pictorial": {
        "reach": "radius",
        "least_deviation": "min_std",
        "most": "max_penalty",
    },
    "compositors/add": {"first": "stem_width"},
    "compositors/mask_blend": {
        "first": "stem_width",
        "mask_downs": "mask_down_widths",
        "background_downs": "background_down_widths",
    },
    "datasets/frames": {"part": "fold", "without": "exclude_fold"},
    "decoders/imm": {"white": "white_level"},
    "decoders/inpainting": {"downs": "num_down_blocks"},
    "decoders/inpainting_unet": {"drawn_channels": "pose_channels"},
    "decoders/occlusion_aware": {"downs": "num_down_blocks"},
    "encoders/anchored": {"pull": "strength"},
    "encoders/part_appearance": {"first": "stem_width", "downs": "down_widths"},
    "encoders/unet": {"first": "stem_width", "downs": "down_widths"},
    "losses/balanced_features": {"usual": "layer_scales"},
    "losses/covering": {"soft": "temperature", "far": "max_sq_distance"},
    "losses/layers": {"rare": "pos_weight"},
    "losses/likelihood": {"rises": "milestones"},
    "losses/on_moving": {"reach": "radius"},
    "losses/perceptual": {"side": "input_size"},
    "losses/pixel": {"of": "output_key"},
    "metrics/embedding_distance": {"part": "submodule"},
    "motions/dense_motion": {"reach": "radius", "near": "prior_std"},
    "motions/thin_plate": {"dropout_first": "dropout_start", "dropout_rise": "dropout_warmup"},
    "pipelines/detector": {"turns": "tta_rotations"},
    "pipelines/forecast": {"seen": "train_context", "given": "context"},
    "pipelines/next_frames": {"given": "context"},
    "pipelines/reconstruction": {
        "prior_image_side": "prior_image_size",
        "bottleneck_apart": "isolate_bottleneck",
        "mutual": "symmetric_pairs",
    },
    "predictors/savp": {"seen": "train_context"},
    "predictors/svg": {"seen": "train_context"},
    "readers/deeplabcut": {"follow": "autocrop", "room": "crop_scale"},
    "readers/video": {"follow": "autocrop", "room": "crop_scale"},
    "transforms/mask_patches": {"of": "input_key", "missing": "mask_ratio"},
    "transforms/second_view": {"driving_transform": "driving_warp"},
    "transforms/tps_and_temporal": {"source_transform": "source_warp"},
    "transforms/tps_pair": {"source_transform": "source_warp", "driving_transform": "driving_warp"},
}

# Component -> its argument that a swap gave another value in 0.7.0 than in 0.8.0. It changes what
# weights compute, but not their shapes.
UNSTABLE_ARGUMENTS = {
    "decoders/imm": "white_level",
    "rasterizers/edge_graph": "stride",
    "rasterizers/shares": "stride",
}

# Top-level variables of configs.
VARIABLES: dict[str, str] = {"given": "context"}

# Shipped configs -> the config that replaces one, and its options.
CONFIGS: dict[str, tuple[str, dict[str, Any]]] = {
    "factorized_bbc_10": ("factorized_bbc", {"num_landmarks": 10, "data.test.split": "val"}),
    "factorized_bbc_20": ("factorized_bbc", {"num_landmarks": 20, "data.test.split": "val"}),
    "factorized_bbc_40": ("factorized_bbc", {"num_landmarks": 40, "data.test.split": "val"}),
    "factorized_h36m_8": ("factorized_h36m", {"num_landmarks": 8}),
    "factorized_h36m_12": ("factorized_h36m", {"num_landmarks": 12}),
    "factorized_h36m_baseline_temp_8": ("factorized_h36m_baseline_temp", {"num_landmarks": 8}),
    "factorized_h36m_baseline_temp_12": ("factorized_h36m_baseline_temp", {"num_landmarks": 12}),
    "factorized_puppets_binary": ("factorized_puppets", {}),
    "imm_celeba_30": ("imm_celeba", {"num_landmarks": 30}),
    "imm_celeba_50": ("imm_celeba", {"num_landmarks": 50}),
}

# Keyword arguments of functions, methods and classes that are decorated with `accepts_old_names`.
# The key is the top-level package and the qualified name, so it survives moving the module. The
# fields of a dataclass can also be read by their old names.
KEYWORDS: dict[str, dict[str, str]] = {
    "components.alignment": {
        "seen": "view_prob",
        "places": "positions",
        "carried": "view_positions",
    },
    "components.local_motions": {"reach": "radius"},
    "registry.import_local": {"saved": "saved_dirs"},
    "zoo.read": {"wanted": "select"},
    "registry.build": {"role": "slot"},
    "registry.Encoding": {"pose": "maps"},
    "registry.load_config": {"path": "ref"},
    "registry.resolve": {"role": "slot"},
    "registry.Data": ARGUMENTS.get("data", {}),
    "registry.Evaluate": ARGUMENTS.get("evaluate", {}),
    "registry.Train": ARGUMENTS.get("train", {}),
    "zoo.edit": {"picture": "image"},
    "zoo.save": {"usual": "ood_detector", "pictures": "images"},
    "zoo.swap": {"pictures": "images"},
}

# Attributes and methods of registered or decorated classes, keyed like KEYWORDS.
ATTRIBUTES: dict[str, dict[str, str]] = {
    "components.Detector": {"turns": "tta_rotations"},
    "components.Ensemble": {"sure_mass": "tta_skip_confidence"},
    "components.Forecast": {"given": "context", "seen": "train_context"},
    "components.Frames": {"room": "crop_scale"},
    "components.NextFrames": {"given": "context"},
    "components.Reconstruction": {
        "bottleneck_apart": "isolate_bottleneck",
        "mutual": "symmetric_pairs",
    },
    "components.Savp": {"seen": "train_context"},
    "components.Svg": {"seen": "train_context"},
    "zoo.Editor": {"find": "landmarks", "redraw": "reconstruct", "answer": "handle_request"},
    "zoo.Model": {"usual": "ood_detector"},
}


def _poses(node: dict[str, Any]) -> dict[str, Any]:
    """Drop ``format``, which the file's suffix implies; raw Penn Action labels have their class."""
    if node.pop("format", None) == "penn_action":
        return {**node, "type": "datasets/penn_action_poses"}
    no_filter: dict[str, Any] = {"actions": ([], ()), "views": ([], ()), "stride": (1,)}
    return {key: value for key, value in node.items() if value not in no_filter.get(key, ())}


def _motion_transfer(node: dict[str, Any]) -> dict[str, Any]:
    """Read ``through_critic: null``, which packages of 0.1.0 hold, as false."""
    return {**node, "through_critic": False} if node["through_critic"] is None else node


def _perceptual(node: dict[str, Any]) -> dict[str, Any]:
    """Drop the timm model if options ask for the VGG that the CPU configs once had in its place.

    These configs keep its arguments. As their ``width`` is 16, a VGG's file always came with 64.
    """
    weights = str(node.get("weights"))
    if weights == "timm" or weights.startswith("hf:") or "width" not in node:
        return node
    if weights in ("random", "torchvision") or node["width"] == 64:
        return {key: value for key, value in node.items() if key not in ("name", "feature_scale")}
    return node


def _figures(node: dict[str, Any]) -> dict[str, Any]:
    """Drop the arguments that runs of 0.5.0 lack if they are empty, so that these runs resume."""
    return {k: v for k, v in node.items() if v or k not in ("up_axis", "joint_names")}


# Changes that are not plain renames: registered name -> the arguments that call for the
# adapter, and the adapter. It takes a copy of the config node and returns the current node.
ADAPTERS: dict[str, tuple[set[str], Callable[[dict[str, Any]], dict[str, Any]]]] = {
    "datasets/figures": ({"up_axis", "joint_names"}, _figures),
    "datasets/poses": ({"format", "actions", "views", "stride"}, _poses),
    "losses/balanced_features": ({"name"}, _perceptual),
    "losses/perceptual": ({"name"}, _perceptual),
    "pipelines/motion_transfer": ({"through_critic"}, _motion_transfer),
}

# Parameter groups that were once the first part of the group after them -> that group.
SPLIT_GROUPS: dict[str, str] = {"motion": "generator"}
# Last parameter groups, which the optimizers of runs up to 0.6.0 lack.
ADDED_GROUPS = ("other", "losses")
# Pipeline -> its group that had only the parameters of one part up to 0.6.0, and that part.
WIDENED_GROUPS = {
    "pipelines/next_frames": ("predictor", "predictor"),
    "pipelines/regression": ("regression", "linear"),
}

_ENCODERS_WITH_LATER_FEATURES = (
    *("autolink", "embedding", "fusion", "image_to_skeleton", "imm", "keypoint_hourglass"),
    *("monkeynet", "pretrained", "resnet", "stem", "thewlis", "zhang"),
)
# Component -> the field that it did not give up to 0.6.0.
LATER_FILLS = {
    **{f"encoders/{name}": "features" for name in _ENCODERS_WITH_LATER_FEATURES},
    "bottlenecks/separable": "prob",
    "bottlenecks/skeleton_regressor": "prob",
    "motions/layered": "weights",
    "transforms/both_ways": "both_ways",
}
# Loss -> its ``reads`` up to 0.6.0.
FORMER_READS = {
    "losses/flow_points": ("landmarks", "source_landmarks", "batch.flow"),
    "losses/layers": (
        *("layers.mask", "batch.target", "batch.scene", "batch.source", "batch.source_scene"),
    ),
}

REGRESSOR = "keypointgan_puppets_regressor"
# Its section train: key -> its value up to 0.5.0 (None: missing), and now.
REGRESSOR_TRAIN: dict[str, tuple[Any, Any]] = {
    "iterations": (800, 400),
    "batch_size": (32, 16),
    "lr": (2e-3, 2e-2),
    "muon": (None, 1.5),
    "betas": (None, [0.9, 0.99]),
    "lr_factors": ([[400, 1.0], [800, 0.05]], [[100, 1.0], [400, 0.02]]),
}
