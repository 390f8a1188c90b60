"""What stored configs call things. A rename is one line here.

Every table maps an old name to the current one, and is keyed by current names. After a second
rename, point the first line to the newest name, too. Never give an old name a new meaning.
"""

# Registered names.
COMPONENTS: dict[str, str] = {
    "compositors/dense_motion": "motions/dense_motion",
    "compositors/monkeynet_motion": "motions/monkeynet",
    "pipelines/centernet": "detectors/centernet",
    "readers/imglab": "readers/coco",
    "transforms/tps_gaussian": "warps/tps_gaussian",
    "transforms/tps_l1": "warps/tps_l1",
    "transforms/tps_solved": "warps/tps_solved",
    "transforms/tps_uniform": "warps/tps_uniform",
    "transforms/zoom": "warps/zoom",
}

# The arguments of each registered name.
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

# Top-level variables of configs.
VARIABLES: dict[str, str] = {"given": "context"}
