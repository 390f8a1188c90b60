"""Small constructor arguments for each registered component."""

from tests.support.paths import PART_FILES, ROOT

EDGES = ((0, 1), (1, 2), (1, 3))
SKELETON = dict(type="rasterizers/skeleton", edges=EDGES, image_size=32)
LOGITS = dict(type="encoders/stem", takes="pose_image", out_channels=4, width=4, norm="instance")
REGRESSOR = dict(type="bottlenecks/skeleton_regressor", encoder=LOGITS)
POSE = dict(type="encoders/stem", takes="pose_image", out_channels=8, width=4)
PATCH = dict(type="critics/multiscale_patch", width=4, scales=1)
TPS = dict(type="warps/tps_gaussian")
SVG = dict(
    encoder=dict(type="encoders/embedding", out_channels=6, image_size=32, width=2),
    predictor=dict(
        type="predictors/learned_prior", num_landmarks=3, latent=2, width=4, state="points"
    ),
    decoder=dict(
        type="decoders/embedding", pose_channels=6, appearance_channels=0, image_size=32, width=2
    ),
)
BACKBONE = dict(name="test_vit", weights="random", layers=(0, 1), input_size=64)
HEAD = dict(
    encoder=dict(type="encoders/pretrained", **BACKBONE), num_landmarks=4, features=5, width=4
)
STUDENT = dict(
    encoder=dict(type="encoders/light_unet", num_landmarks=3, width=4),
    bottleneck=dict(type="bottlenecks/gaussian"),
)
FUSION = dict(backbone=dict(type="encoders/pretrained", **BACKBONE), num_landmarks=3, width=8)
CENTERNET = dict(encoder=dict(type="encoders/light_unet", num_landmarks=2, width=4, levels=1))
HEADS = dict(instance_detector=dict(type="detectors/centernet", **CENTERNET), image_size=32)
ENSEMBLE = dict(
    encoder=dict(type="encoders/light_unet", num_landmarks=3, width=4, levels=1),
    bottleneck=dict(type="bottlenecks/median"),
    feature_encoder=dict(type="encoders/fusion", **FUSION, num_heads=2),
    prior=dict(type="priors/exemplar_poses", num_landmarks=3),
    tta_flip_pairs=[[0, 1]],
)
ARTICULATED = dict(
    encoder=dict(type="encoders/fusion", **FUSION | dict(num_landmarks=14)),
    bottleneck=dict(type="bottlenecks/peak"),
    part_encoder=dict(type="encoders/body_parts", features=128, width=6),
    motion=dict(type="motions/body_parts"),
    decoder=dict(type="decoders/cutouts"),
    compositor=dict(type="compositors/inpaint"),
    image_size=64,
)
APPEARANCE = dict(
    type="encoders/part_appearance", num_landmarks=3, features=8, out_channels=5, widths=(4,)
)
RECONSTRUCTION = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/unet", num_landmarks=3, stem_width=2, widths=(8, 8, 4)),
    bottleneck=dict(type="bottlenecks/gaussian"),
    rasterizer=dict(type="rasterizers/gaussian", image_size=32),
    appearance_encoder=APPEARANCE,
    decoder=dict(type="decoders/spade", num_landmarks=3, appearance_channels=5, width=2),
)
MASK_BLEND = dict(
    type="compositors/mask_blend",
    num_landmarks=3,
    stem_width=2,
    mask_widths=(4, 4, 4),
    background_widths=(4, 4, 4),
)
POSE_MLP = dict(num_landmarks=15, context=2, horizon=2, width=8)
HOURGLASS = dict(width=4, max_width=8, depth=2)
# readers of datasets whose official layout tests/support/readers writes
RELEASES = sorted(
    file.stem
    for file in (ROOT / "tests/support/readers").glob("[!_]*.py")
    if f"readers/{file.stem}" in PART_FILES
)
FILE = {"coco": "/person_keypoints.json", "sleap": "/flies.slp"}
# One row per component: constructor arguments for registry.check, small enough for a CPU.
EXAMPLES = {
    "bottlenecks/affine": dict(num_landmarks=3),
    "bottlenecks/channel_softmax": dict(num_landmarks=3),
    "bottlenecks/coordinates": dict(num_landmarks=3, in_channels=8),
    "bottlenecks/direction": {},
    "bottlenecks/gaussian": {},
    "bottlenecks/keypoint_rcnn": dict(weights="random", input_size=32),
    "bottlenecks/monkeynet": {},
    "bottlenecks/near_prior": dict(num_landmarks=3),
    "bottlenecks/peak": {},
    "bottlenecks/median": {},
    "bottlenecks/pictorial": {"num_landmarks": 5},
    "bottlenecks/references": dict(num_landmarks=3, in_channels=5),
    "bottlenecks/regions": dict(shadow=True),
    "bottlenecks/separable": {},
    "bottlenecks/skeleton_regressor": dict(encoder=LOGITS),
    "compositors/add": dict(stem_width=2, background_widths=(4, 4, 4)),
    "compositors/inpaint": {},
    "motions/dis_flow": {},
    "motions/background": dict(encoder=dict(type="encoders/resnet", width=2, in_channels=6)),
    "motions/dense_motion": dict(num_landmarks=3, width=4, max_width=8, depth=2, dropout=0.3),
    "compositors/opacity": dict(num_landmarks=3, width=4),
    "compositors/mask_blend": dict(
        num_landmarks=3, stem_width=2, mask_widths=(4,), background_widths=(4, 4, 4)
    ),
    "motions/layered": dict(num_landmarks=3, map_size=8, width=4, levels=1, radius=0.5),
    "motions/regions": {},
    "motions/fabnet": dict(num_landmarks=3, image_size=32, width=2),
    "motions/x2face": dict(num_landmarks=3, image_size=32, width=2),
    "motions/monkeynet": dict(num_landmarks=3, width=4, max_width=8, depth=2),
    "motions/thin_plate": dict(
        num_landmarks=6, per_set=3, width=4, max_width=8, depth=2, dropout=0.3
    ),
    "critics/clip": dict(width=2),
    "critics/conditional_image": dict(width=4, image_size=64),
    "critics/feature_patch": dict(widths=(4, 6), num_landmarks=3, spectral=True),
    "critics/multiscale_patch": dict(width=4, scales=2),
    "critics/coordinates": dict(in_channels=6),
    "critics/pair": dict(in_channels=6),
    "critics/pix2pix": dict(width=4),
    "datasets/backgrounds": dict(
        frame_dataset=dict(type="datasets/standin", image_size=16, num_keypoints=4),
        encoder=dict(type="encoders/pretrained", **BACKBONE),
    ),
    "datasets/bbc_pose": dict(root="bbc_pose", split="val", image_size=16),
    "datasets/celeba": dict(root="celeba", image_size=16),
    "datasets/clips": dict(
        frame_dataset=dict(type="datasets/standin", image_size=16, num_keypoints=4), length=3
    ),
    "datasets/deepfashion": dict(root="deepfashion", image_size=16),
    "datasets/figures": dict(image_size=32, clips=2, frames_per_clip=2),
    "datasets/body_parts": dict(figures=[dict(type="datasets/figures", image_size=32, clips=4)]),
    "datasets/first_source": dict(
        frame_dataset=dict(type="datasets/standin", image_size=16, num_keypoints=4)
    ),
    "datasets/flow_pairs": dict(
        frame_dataset=dict(type="datasets/puppets", image_size=32, clips=2, frames_per_clip=5)
    ),
    "datasets/frames": dict(root="frames", image_size=16, annotations="points.csv"),
    "datasets/instance_patches": dict(annotations="boxes.json", image_size=16, instance_side=8),
    "datasets/self_training": dict(
        labelled=dict(type="datasets/standin", image_size=16, num_keypoints=4),
        pseudo_labelled=dict(type="datasets/standin", image_size=16, num_keypoints=4),
    ),
    "datasets/point_tracks": dict(
        frame_dataset=dict(type="datasets/puppets", image_size=32, clips=2, frames_per_clip=5),
        encoder=dict(type="encoders/feature_head", **HEAD),
        num_landmarks=4,
    ),
    "datasets/poses": dict(source="points.csv", fit="box", edges=((0, 1),)),
    "datasets/puppets": dict(image_size=32, clips=3, frames_per_clip=4),
    "datasets/rodents": dict(image_size=32, clips=3, frames_per_clip=2),
    "datasets/simple_h36m": dict(root="human_images", image_size=32),
    "datasets/subject_examples": dict(file="examples.npz", image_size=16),
    "datasets/subject_views": dict(
        frame_dataset=dict(type="datasets/frames", root="walk", image_size=16, pair="same"),
        image_size=16,
    ),
    "datasets/standin": dict(image_size=16, num_keypoints=4, edges=EDGES, flip_pairs=((2, 3),)),
    "decoders/conditional": dict(pose_encoder=POSE, appearance_channels=8, width=4),
    "decoders/features": dict(num_landmarks=3, appearance_channels=5, width=4),
    "decoders/imm": dict(num_landmarks=3, appearance_channels=8, width=4),
    "decoders/inpainting_unet": dict(width=4),
    "decoders/inpainting": dict(width=4, max_width=8, num_down_blocks=2),
    "decoders/light_unet": dict(num_landmarks=3, appearance_channels=5, width=4),
    "decoders/monkeynet": dict(num_landmarks=3, width=4, max_width=8, depth=2, blocks=1),
    "decoders/embedding": dict(pose_channels=6, appearance_channels=5, image_size=32, width=2),
    "decoders/layered": dict(num_landmarks=3, map_size=8, width=4, levels=1, opacity=True),
    "decoders/moved": {},
    "decoders/multiscale_parts": dict(
        num_landmarks=6, appearance_channels=5, widths=((8, 8), (8, 6), (6, 4))
    ),
    "decoders/occlusion_aware": dict(width=4, blocks=1),
    "decoders/pose_pyramid": dict(num_landmarks=3, appearance_channels=5, widths=(8, 6, 4)),
    "decoders/regions": dict(num_landmarks=3, width=4, levels=1),
    "decoders/spade": dict(num_landmarks=3, appearance_channels=5, width=2, hidden=4),
    "decoders/spade_modules": dict(num_landmarks=3, appearance_channels=5, widths=(8, 6), hidden=4),
    "decoders/coarse": dict(pose_channels=3, appearance_channels=4, width=4),
    "decoders/part_colors": dict(image_size=32, out_channels=4),
    "encoders/part_colors": {},
    "compositors/coarse": dict(num_landmarks=3, width=4),
    "encoders/coarse": dict(num_landmarks=3, width=4),
    "decoders/sanchez": dict(num_landmarks=3, appearance_channels=8, width=4, blocks=1),
    "decoders/zhang": dict(num_landmarks=3, levels=2, appearance_channels=5, width=4),
    "encoders/anchored": dict(
        num_landmarks=3, encoder=dict(type="encoders/light_unet", num_landmarks=3, width=4)
    ),
    "encoders/autolink": dict(num_landmarks=3, width=4),
    "encoders/adapted": dict(core=dict(type="encoders/thewlis", num_landmarks=3, widths=(4, 5))),
    "encoders/conv_head": dict(backbone=FUSION["backbone"], out_channels=3, width=8, upsamplings=1),
    "encoders/embedding": dict(out_channels=6, image_size=32, width=2),
    "encoders/faded_image": {},
    "encoders/head": dict(
        encoder=dict(type="encoders/resnet", width=2),
        map_channels=16,
        feature_channels=2,
        out_channels=3,
        upsamplings=2,
        width=4,
    ),
    "encoders/feature_head": HEAD,
    "encoders/body_parts": dict(features=4, width=6),
    "encoders/fusion": FUSION,
    "encoders/hourglass_appearance": dict(num_landmarks=3, features=8, out_channels=5),
    "encoders/image_to_skeleton": dict(width=4),
    "encoders/dve": dict(num_landmarks=3, widths=(4, 4, 4, 4, 4)),
    "encoders/imm": dict(num_landmarks=3, width=4),
    "encoders/keypoint_hourglass": dict(num_landmarks=3, width=4, max_width=8, depth=2),
    "encoders/landmark_features": dict(features=4, out_channels=5),
    "encoders/light_unet": dict(num_landmarks=3, width=4),
    "encoders/monkeynet": dict(num_landmarks=3, width=4, max_width=8, depth=2, stride=2),
    "encoders/part_appearance": dict(num_landmarks=3, features=6, out_channels=5, widths=(4,)),
    "encoders/pose_features": {},
    "encoders/pretrained_unet": dict(
        num_landmarks=3, name="test_resnet", weights="random", layers=(0, 1), widths=(4, 6)
    ),
    "encoders/pretrained": BACKBONE,
    "encoders/resnet": dict(width=4),
    "encoders/residual_hourglass": dict(num_landmarks=3, stride=4, width=8),
    "encoders/stacked_hourglass": dict(num_landmarks=3, stacks=2, width=8, depth=2),
    "encoders/region_appearance": dict(num_landmarks=3, features=6, out_channels=5, width=4),
    "encoders/stem": dict(width=4, out_channels=8),
    "encoders/timm_features": dict(
        num_landmarks=3, name="mobilenetv3_small_050", weights="random", frozen=True, width=4
    ),
    "encoders/timm_pyramid": dict(
        num_landmarks=3, name="mobilenetv3_small_050", weights="random", width=8
    ),
    "encoders/unet": dict(num_landmarks=3, stem_width=2, widths=(8, 8, 4)),
    "encoders/sanchez": dict(width=4),
    "encoders/thewlis": dict(num_landmarks=3, widths=(4, 5, 6, 7, 8)),
    "encoders/zhang": dict(num_landmarks=3, width=4),
    "hooks/panels": dict(every=1),
    "hooks/progress": dict(every=1),
    "hooks/stopwatch": dict(seconds=1.0),
    "hooks/summary": {},
    "hooks/validation": dict(every=1),
    "losses/adversarial": {},
    "losses/alignment": {},
    "losses/annotated": {},
    "losses/hidden": {},
    "losses/local_distance": {},
    "losses/center_focal": {},
    "losses/subject": {},
    "losses/concentration": {},
    "losses/background_cycle": {},
    "losses/critic": {},
    "losses/distillation": {},
    "losses/divergence": {},
    "losses/guide": {},
    "losses/diversity": {},
    "losses/frames": {},
    "losses/balanced_features": dict(weights="random", width=4),
    "losses/covering": {},
    "losses/delayed": dict(loss=dict(type="losses/pixel"), start=1),
    "losses/equivariance": {},
    "losses/equivariance_jacobian": {},
    "losses/equivariance_maps": dict(size=16),
    "losses/equivariance_points": {},
    "losses/equivariance_regions": {},
    "losses/same_appearance": {},
    "losses/vector_exchange": {},
    "losses/feature_matching": dict(weights=(10.0, 1.0)),
    "losses/feature_reconstruction": {},
    "losses/flow_agreement": {},
    "losses/flow_points": {},
    "losses/flow_strength": {},
    "losses/foreground_mask": {},
    "losses/frame_difference": dict(threshold=0.7),  # random images differ almost everywhere
    "losses/landmark_templates": dict(num_landmarks=4, name="test_resnet", weights="random"),
    "losses/mask_area": {},
    "losses/mask_likelihood": dict(landmarks=(0, 2)),
    "losses/landmark_features": dict(weights="random", width=4, taps=("conv1_1", "conv2_1")),
    "losses/layers": {},
    "losses/likelihood": dict(milestones=(1, 2)),
    "losses/motion_mask": {},
    "losses/moved_features": {},
    "losses/on_moving": {},
    "losses/part_window": {},
    "losses/perceptual": dict(weights="random", width=4, taps=("input", "conv1_2", "conv2_2")),
    "losses/pixel": dict(output_key="deformed"),
    "losses/prior_centre": {},
    "losses/prior_cycle": {},
    "losses/prior_mean": {},
    "losses/prior_points": {},
    "losses/redraw": {},
    "losses/regions": {},
    "losses/scored_state": {},
    "losses/separation": {},
    "losses/state": {},
    "metrics/consistency": {},
    "metrics/containment": {},
    "metrics/embedding_distance": dict(
        encoder=dict(type="encoders/stem", width=4, out_channels=8), weights="own"
    ),
    "metrics/equivariance": {},
    "metrics/fvd": dict(weights="random"),
    "metrics/health": {},
    "metrics/jitter": {},
    "metrics/motion_error": {},
    "metrics/keypoint_distance": dict(
        encoder=dict(type="encoders/unet", num_landmarks=3, stem_width=2, widths=(8, 8, 4)),
        bottleneck=dict(type="bottlenecks/gaussian"),
        weights="judge.pth",
    ),
    "metrics/keypoint_error": {},
    "metrics/l1": {},
    "metrics/lpips": dict(trunk="random"),
    "metrics/mask_iou": {},
    "metrics/moving_region": {},
    "metrics/pck": dict(reference=(0, 1)),
    "metrics/psnr": {},
    "metrics/regression": {},
    "metrics/ssim": {},
    "metrics/state_error": {},
    "pipelines/detector": dict(
        encoder=dict(type="encoders/unet", num_landmarks=3, stem_width=2, widths=(8, 8, 4)),
        bottleneck=dict(type="bottlenecks/gaussian"),
    ),
    "pipelines/distillation": dict(
        **STUDENT, input_size=32, teacher=dict(type="pipelines/detector", **STUDENT)
    ),
    "pipelines/guided": dict(
        **STUDENT, input_size=32, teacher=dict(type="pipelines/detector", **STUDENT)
    ),
    "detectors/centernet": CENTERNET,
    "detectors/drawn_face": {},
    "detectors/heads": dict(
        proposer=dict(type="detectors/centernet", **CENTERNET),
        encoder=dict(type="encoders/pretrained", **BACKBONE),
    ),
    "detectors/common_subject": dict(
        encoder=dict(type="encoders/pretrained", **BACKBONE), weights="random"
    ),
    "detectors/usual_pose": dict(model="keypointgan-upper-body"),
    "datasets/model_poses": dict(model="keypointgan-cats"),
    "detectors/auto": {},
    "detectors/features": dict(name="test_vit", weights="random", layers=(1,)),
    "detectors/mask_files": dict(folder="masks"),
    "detectors/motion": {},
    "detectors/student": {},
    "detectors/tracked": {},
    "detectors/sam2": dict(name="test_vit", weights="random", layers=(1,), interval=1.0),
    "pipelines/ensemble": ENSEMBLE,
    "pipelines/finetuning": dict(
        encoder=dict(type="encoders/fusion", **FUSION), bottleneck=dict(type="bottlenecks/peak")
    ),
    "pipelines/frozen_features": dict(
        encoder=dict(type="encoders/fusion", **FUSION), bottleneck=dict(type="bottlenecks/peak")
    ),
    "pipelines/articulated": ARTICULATED,
    "motions/landmark_spline": dict(openings=((0, 1, 2, 3),)),
    "pipelines/heads": dict(image_pipeline=RECONSTRUCTION, **HEADS),
    "pipelines/head_forecast": dict(
        image_pipeline=dict(
            type="pipelines/forecast",
            image_pipeline=RECONSTRUCTION,
            predictor=dict(type="predictors/lstm", num_landmarks=3, width=4, depth=2),
            train_context=2,
            steps=1,
        ),
        **HEADS,
    ),
    "pipelines/pose_forecast": dict(
        predictor=dict(type="predictors/pose_mlp", **POSE_MLP),  # first: the check takes its K
        **ARTICULATED,
        context=2,
    ),
    "predictors/pose_mlp": POSE_MLP,
    "datasets/motions": dict(source="motion.npz", windows=4, context=3, steps=2),
    "losses/joint_motion": dict(steps=2),
    **{name: {} for name in ("decoders/cutouts", "losses/body_parts", "motions/body_parts")},
    "pipelines/portrait": dict(
        encoder=dict(type="encoders/pretrained", **BACKBONE),
        flow=dict(type="motions/dis_flow"),
        compositor=dict(type="compositors/inpaint"),
        min_score=2.0,  # a search among random features would take long, and find nothing
    ),
    "pipelines/instance_detection": dict(detector=dict(type="detectors/centernet", **CENTERNET)),
    "pipelines/feature_reconstruction": dict(
        encoder=dict(type="encoders/feature_head", **HEAD),
        bottleneck=dict(type="bottlenecks/gaussian"),
        rasterizer=dict(type="rasterizers/gaussian", image_size=32, stride=8),
        decoder=dict(type="decoders/features", num_landmarks=4, appearance_channels=5, width=4),
        prior=dict(type="priors/unpaired_poses", critic=PATCH, image_size=32, history=0),
        prior_rasterizer=SKELETON,
    ),
    "pipelines/student": dict(
        encoder=dict(type="encoders/light_unet", num_landmarks=3, width=4),
        bottleneck=dict(type="bottlenecks/peak"),
        num_landmarks=3,
        feature_channels=4,
    ),
    "pipelines/pose_discovery": dict(
        encoder=dict(type="encoders/feature_head", **HEAD),
        bottleneck=dict(type="bottlenecks/gaussian"),
        rasterizer=dict(type="rasterizers/gaussian", image_size=32, stride=8),
        decoder=dict(type="decoders/features", num_landmarks=4, appearance_channels=5, width=4),
        num_landmarks=4,
    ),
    "pipelines/forecast": dict(
        image_pipeline=RECONSTRUCTION,
        predictor=dict(type="predictors/lstm", num_landmarks=3, width=4, depth=2),
        train_context=2,
        steps=1,
    ),
    "pipelines/motion_transfer": dict(
        encoder=dict(type="encoders/monkeynet", num_landmarks=3, **HOURGLASS),
        bottleneck=dict(type="bottlenecks/monkeynet"),
        motion=dict(type="motions/monkeynet", num_landmarks=3, **HOURGLASS),
        decoder=dict(type="decoders/monkeynet", num_landmarks=3, blocks=1, **HOURGLASS),
        rasterizer=dict(type="rasterizers/gaussian", image_size=32, normaliser="sum"),
        image_critic=dict(type="critics/feature_patch", widths=(4, 6), num_landmarks=3),
        through_critic=True,
        joint=True,
    ),
    "pipelines/regression": dict(
        image_pipeline=dict(
            type="pipelines/detector",
            encoder=dict(type="encoders/unet", num_landmarks=3, stem_width=2, widths=(8, 8, 4)),
            bottleneck=dict(type="bottlenecks/gaussian"),
        ),
        num_landmarks=3,
        num_keypoints=2,
    ),
    "pipelines/next_frames": dict(
        predictor=dict(type="predictors/svg", **SVG),
        context=2,
        samples=2,
        clip_critic=dict(type="critics/clip", width=2),
    ),
    "pipelines/pose_autoencoder": dict(rasterizer=SKELETON, bottleneck=REGRESSOR),
    "pipelines/reconstruction": dict(
        encoder=dict(type="encoders/image_to_skeleton", width=4),
        bottleneck=REGRESSOR,
        isolate_bottleneck=True,
        rasterizer=SKELETON,
        appearance_encoder=dict(type="encoders/stem", width=4, out_channels=8),
        decoder=dict(
            type="decoders/conditional", pose_encoder=POSE, appearance_channels=8, width=4
        ),
        prior=dict(type="priors/unpaired_poses", critic=PATCH, image_size=32, history=4),
    ),
    "predictors/gru": dict(num_landmarks=3, width=4, state="covariance", delay=1),
    "predictors/learned_prior": dict(num_landmarks=3, latent=2, width=4),
    "predictors/savp": dict(image_size=32, latent=2, width=2, posterior_width=2, train_context=2),
    "predictors/relative_lstm": dict(num_landmarks=3, width=4, horizon=1),
    "predictors/svg": SVG,
    "predictors/lstm": dict(num_landmarks=3, width=4, depth=2),
    "priors/exemplar_poses": dict(num_landmarks=3),
    "priors/shape_model": dict(num_landmarks=4, num_keypoints=3),
    "priors/unpaired_poses": dict(critic=PATCH, image_size=32, history=4),
    "rasterizers/coordinates": {},
    "rasterizers/silhouette": dict(map_size=16),
    "rasterizers/edge_graph": dict(num_landmarks=4, image_size=32),
    "rasterizers/gaussian": dict(image_size=32),
    "rasterizers/part_masks": dict(
        rasterizer=dict(type="rasterizers/gaussian", image_size=32), num_landmarks=4, width=4
    ),
    "rasterizers/shares": dict(image_size=32, deviations=(0.2, 0.4)),
    "rasterizers/gaussian_pyramid": dict(image_size=32),
    "rasterizers/limbs": dict(edges=EDGES, image_size=32, tip=0.4),
    "rasterizers/skeleton": dict(edges=EDGES, image_size=32),
    "readers/images": dict(raw="frames"),
    "readers/video": dict(raw="frames", annotations="points.csv", autocrop=False),
    **{f"readers/{name}": dict(raw=f"release{FILE.get(name, '')}") for name in RELEASES},
    "trackers/appearance": {},
    "trackers/pose_motion": {},
    "transforms/appearance_pair": {},
    "transforms/cut_and_paste": dict(shadow=0.5),
    "transforms/move_states": {},
    "transforms/both_ways": {},
    "transforms/color_jitter": {},
    "transforms/difference_target": {},
    "transforms/center_weight": {},
    "transforms/flow_mask": {},
    "transforms/recolor": {},
    "transforms/edge_weight": {},
    "transforms/flip_pair": dict(time=False),  # the example batch has flow
    "transforms/mask_patches": {},
    "transforms/lighting": dict(
        saturation=(0, 1.3), color=0.1, shadow=0.1, blur=0.5, noise=0.02, invert=0.5
    ),
    "transforms/paste_neighbour": {},
    "transforms/second_view": dict(driving_warp=TPS),
    "transforms/tps_and_temporal": dict(source_warp=TPS),
    "warps/quarter_turn": {},
    "warps/similarity": {},
    "warps/tps_gaussian": {},
    "warps/tps_l1": {},
    "warps/tps_offsets": {},
    "transforms/tps_pair": dict(source_warp=TPS, driving_warp=TPS),
    "warps/tps_solved": {},
    "warps/tps_uniform": {},
    "warps/zoom": {},
}
