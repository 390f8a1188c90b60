"""configs/: literal, loadable; each trains and is evaluated on its data, in the official layout.

Expected parameter counts were worked out by hand from the layer tables of the paper.
"""

import ast
import json
import math
import re
from functools import reduce
from itertools import product
from operator import getitem

import cv2
import numpy as np
import pytest
import torch
from PIL import Image

import zoo
from components.data.sources.native_datasets import SPLITS
from components.data.store.writer import prepare
from components.data.synthetic.figures.skeleton import read_skeleton
from registry import load_config
from registry.build import build, build_model, check_arguments, resolve, without_pretrained
from registry.config.inheritance import ConfigFile
from registry.config.init_from import GUIDED_START
from registry.config.sections import is_recipe
from registry.contract import Batch
from registry.data.loader import SeededDataset, collate
from registry.evaluation.evaluator import evaluate
from registry.io.provenance import RELEASE
from registry.migrations.configs import RELEASE_KEY
from registry.roles import READERS
from registry.training.step import ClippingOptimWrapper
from tests.support.cases import for_each, sweep
from tests.support.paths import ROOT
from tests.support.readers import deeplabcut, ibug_300w
from tests.support.runs import start_job
from tests.support.tiny.people import shrink_people, write_motion, write_poses
from tests.support.tiny.students import write_examples, write_masked_set
from zoo.catalog import index
from zoo.tracking.parts.readers.video import Video

CONFIGS = sorted((ROOT / "configs").glob("*.py"))
WIDTHS = ("width", "critic_width", "image_critic_width", "motion_width", "regressor_width")
SMALL = {"image_size": 64} | dict.fromkeys(WIDTHS, 4)
# their widths follow no variable, and no other part depends on them
WIDE = ("critics/clip", "predictors/gru", "predictors/lstm")
LITERAL = (
    *(ast.Constant, ast.Tuple, ast.List, ast.Dict, ast.Starred, ast.Name, ast.keyword),
    *(ast.Attribute, ast.BinOp, ast.UnaryOp, ast.operator, ast.unaryop, ast.expr_context),
)

BASELINE = ["encoder", "appearance_encoder", "decoder"]
FACTORIZED = [*BASELINE, "compositor"]

VGG = ("losses/perceptual", "losses/landmark_features", "losses/balanced_features")

# The quick tier trains one config of each pipeline for a step. The slow tier adds those that
# reach the other components, and the third tier trains the rest.
QUICK = {
    "pipelines/articulated": "factorized_people",
    "pipelines/detector": "hourglass_puppets",
    "pipelines/distillation": "distilled_frames",
    "pipelines/feature_reconstruction": "discovery_frames",
    "pipelines/forecast": "forecast_puppets",
    "pipelines/frozen_features": "named_features",
    "pipelines/instance_detection": "instance_detector",
    "pipelines/motion_transfer": "fomm_puppets",
    "pipelines/next_frames": "svg_puppets",
    "pipelines/pose_autoencoder": "keypointgan_puppets_regressor",
    "pipelines/pose_discovery": "discovery_pose",
    "pipelines/pose_forecast": "forecast_people",
    "pipelines/reconstruction": "keypointgan_puppets",
    "pipelines/student": "discovery_student",
}
# Each adds metrics that need large networks to a config that is trained here.
RESCORED = {"fomm_taichi_akd_aed": "fomm_taichi", "savp_bair_fvd": "savp_bair"}
# These only join parts, and have no step of their own.
RECIPES = (
    *("flow_portraits", "named_ensemble_v2", "named_student"),
    *("person_labeller", "named_person", "named_person_v2"),
    *("rodent_labeller", "named_rodent", "named_rodent_v2"),
    *("keypointgan_faces", "keypointgan_cats", "factorized_faces", "fomm_faces_flow_grid"),
)
# Each goes on from a config that is trained here, with other data and rates.
LATER_STAGES = {
    "person_detector_hard": "person_detector",
    "person_detector_v2": "person_detector",
    "person_head_v2": "person_head",
    "person_small_v2": "person_small",
    "rodent_detector_mixed": "rodent_detector_generated",
    "rodent_detector_v2": "rodent_detector_generated",
    "rodent_keypoints_mixed": "rodent_keypoints_generated",
    "rodent_keypoints_v2": "rodent_keypoints_generated",
}
# Their finders need real weights, so tests/zoo/training/test_tuning.py runs them.
FINDING = (
    *("factorized_photos", "keypointgan_photos"),
    *(path.stem for path in CONFIGS if path.stem.endswith("_tuning")),
)
UNTRAINED = {*FINDING, *RECIPES, *LATER_STAGES, *RESCORED}
TRAINED = [path.stem for path in CONFIGS if path.stem not in UNTRAINED]
PARTS_OF_BUNDLED = ("rodent_", "person_")  # here they learn from the sets of own_data
NEED_MASKS = ("factorized_people_clips",)  # which the set data/video lacks here


def with_other_components(names):
    """Return few configs that, with the given ones, name each component of any trained config."""
    texts = {name: (ROOT / f"configs/{name}.py").read_text("utf-8") for name in TRAINED}
    types = {name: set(re.findall(r'type="(\w+/[\w/]+)"', text)) for name, text in texts.items()}
    missing, chosen = set().union(*types.values()).difference(*map(types.get, names)), []
    while missing:
        chosen.append(max(types, key=lambda name: len(types[name] & missing)))
        missing -= types[chosen[-1]]
    return chosen


def nodes(cfg, place=""):
    """Every dict with a type, and where it is."""
    if isinstance(cfg, dict):
        if "type" in cfg:
            yield place, cfg
        for key, value in cfg.items():
            yield from nodes(value, f"{place}.{key}")
    elif isinstance(cfg, (list, tuple)):
        for i, value in enumerate(cfg):
            yield from nodes(value, f"{place}[{i}]")


def config(name, **numbers):
    return load_config(CONFIGS[0].parent / f"{name}.py", numbers)


def own_data(name, root, release):
    """Make the folder ``data/<name>`` of the configs for somebody's own data."""
    if name == "faces":
        (root / "images").mkdir(parents=True)
        points = ",".join(f"x{j},y{j}" for j in range(68))
        rows = {"landmarks": [f"file,identity,video,{points}"], "prior_landmarks": [f"id,{points}"]}
        for k in range(6):
            cv2.imwrite(str(root / f"images/{k}.jpg"), np.full((128, 128, 3), 40 * k, np.uint8))
            xy = ",".join(f"{x:.2f},{y:.2f}" for x, y in ibug_300w.points(0) * 0.6 + k)
            rows["landmarks"].append(f"{k}.jpg,{'AS'[k % 2]}nn,1,{xy}")
            rows["prior_landmarks"].append(f"{k},{xy}")
        for file, lines in rows.items():
            (root / f"{file}.csv").write_text("\n".join(lines))
    elif name == "people":
        for split in ("train", "fit", "test"):
            for t in range(4):
                (root / split / "a").mkdir(parents=True, exist_ok=True)
                image = np.full((60, 80, 3), 50 * t, np.uint8)
                cv2.imwrite(str(root / split / f"a/{t}.png"), image)
        names = ",".join(f"p{j}_x,p{j}_y" for j in range(15))
        rows = [
            f"a/{t}.png," + ",".join(f"{20 + 2 * j + t},{10 + 3 * j}" for j in range(15))
            for t in range(4)
        ]
        for split in ("fit", "test"):
            (root / f"{split}.csv").write_text("\n".join([f"file,{names}", *rows]))
    elif name == "examples":
        write_examples(root.with_suffix(".npz"))
    elif name == "teacher":
        rows = [f"walk/{t}.png," + ",".join(["10,20"] * 4) for t in range(3)]
        names = ",".join(f"p{j}_x,p{j}_y" for j in range(4))
        root.with_suffix(".csv").write_text("\n".join([f"file,{names}", *rows]))
    elif name == "mocap":
        root.mkdir()
        person = read_skeleton()
        np.save(root / "standing.npy", person.rest[None, list(person.keypoints)])
        write_poses(root / "poses.npz")
    elif name == "masked":
        write_masked_set(root)
    elif name == "motion":
        root.mkdir()
        write_motion(root / "motion.npz")
    elif name == "gestures":  # as tools/zoo/gesture_clips.py writes them
        write_clips_with_prior(root, joints=13)
        (root / "train").rename(root / "clips")
    elif name in ("fairface", "oxford_cats"):  # as tools/zoo/head_data.py writes them
        write_heads(root, 68 if name == "fairface" else 9)
        (root / "celeba").symlink_to(release("celeba"))
        own_data("instances", root / "scenes", release)
    elif name == "grid":
        for split, t in product(("train", "test"), range(34)):
            (root / split / "a").mkdir(parents=True, exist_ok=True)
            cv2.imwrite(str(root / split / f"a/{t}.png"), deeplabcut.scene(t))
    elif name == "instances":
        root.mkdir()
        cv2.imwrite(str(root / "a.png"), deeplabcut.scene(0))
        boxes = [{"image_id": 1, "bbox": [10, 10, 30, 20]}]
        coco = {"images": [{"id": 1, "file_name": "a.png"}], "annotations": boxes}
        (root / "instances.json").write_text(json.dumps(coco))
    else:  # videos, labelled frames and poses: four points on something that walks
        frames = root.parent / f"{name}_raw/walk"
        frames.mkdir(parents=True)
        for t in range(40):
            cv2.imwrite(str(frames / f"{t}.png"), deeplabcut.scene(t)[..., ::-1])
        table = frames.parent / "points.csv"
        names = ",".join(f"p{j}_x,p{j}_y" for j in range(4))
        rows = [
            f"walk/{t}.png,"
            + ",".join(f"{2 + 2 * t % 50 + 4 * j},{20 + j * t % 5}" for j in range(4))
            for t in range(40)
        ]
        table.write_text("\n".join([f"file,{names}", *rows]))
        reader = Video(raw=str(frames.parent), annotations=str(table))
        prepare(reader, root, origin={"reader": "video"}, image_size=64)


def write_heads(root, num_points):
    """Crops of 200 pixels with a disc in each, labels for the scored ones, and unpaired poses."""
    rng = np.random.default_rng(0)
    head = ",".join(["file", *(f"p{k}_{axis}" for k in range(num_points) for axis in "xy")])
    for split in ("train", "val", "test", "poses"):
        (root / split).mkdir(parents=True)
        rows = [head]
        for number in range(6):
            image = rng.integers(40, size=(200, 200, 3), dtype=np.uint8)
            cv2.circle(image, (95 + 2 * number, 100), 50, (120, 150, 200), -1)
            cv2.imwrite(str(root / split / f"{number}.jpg"), image)
            rows.append(
                ",".join([f"{number}.jpg", *map(str, rng.uniform(40, 160, 2 * num_points))])
            )
        (root / f"{split}.csv").write_text("\n".join(rows))


def write_clips_with_prior(root, joints=12):
    """Clips with labelled joints, and unpaired poses that have twelve joints and a head."""
    rng = np.random.default_rng(0)

    def write_table(name, files, count):
        head = ["file", *(f"p{k}_{axis}" for k in range(count) for axis in "xy")]
        rows = [[file, *map(str, rng.uniform(5, 60, 2 * count))] for file in files]
        (root / name).write_text("\n".join(",".join(row) for row in [head, *rows]))

    for split, table in (("train", "fit.csv"), ("test", "test.csv")):
        files = [f"{split}/{clip}/{t:03d}.png" for clip in "ab" for t in range(6)]
        for file in files:
            (root / file).parent.mkdir(parents=True, exist_ok=True)
            Image.fromarray(rng.integers(256, size=(64, 64, 3), dtype=np.uint8)).save(root / file)
        write_table(table, files, joints)
    write_table("poses.csv", [f"{number}.png" for number in range(8)], 13)


@pytest.fixture(scope="session")
def data(prepared, release, tmp_path_factory):
    """Return a function that makes a folder with all data that a config reads.

    Each set is written in its official layout, and prepared as ``keypoint-zoo prepare`` does.
    """
    root = tmp_path_factory.mktemp("configs")
    (root / "data").mkdir()

    def one(path):
        text = text_with_bases(path)
        if path.stem.startswith(PARTS_OF_BUNDLED):
            text = '"data/labelled "data/instances'
        if path.stem in NEED_MASKS:
            text = '"data/masked'
        for name in sorted(set(re.findall(r'"data/(\w+)', text)) - {"vox_flow"}):
            target = root / "data" / name
            if target.exists():
                continue
            if name in SPLITS:
                target.symlink_to(release(name))
            elif name == "jhmdb":
                write_clips_with_prior(target)
            elif name == "people_prior":
                target.symlink_to(prepared("penn_action"))
            elif f"readers/{name}" in READERS.names() and name != "video":
                target.symlink_to(prepared(name))
            else:
                own_data(name, target, release)
        return root

    return one


def text_with_bases(path):
    return "".join(file.path.read_text() for file in ConfigFile.parse(path).walk())


def small(path):
    """The config at a small size, as its config.json holds it, with few puppets."""
    names, text = ConfigFile.parse(path).assigned_names(), text_with_bases(path)
    # landmarks that are discovered may be any number; those of a skeleton may not
    skeleton = {"edges", "skeleton", "anchors"} & set(names) or "metrics/keypoint_error" in text
    skeleton = skeleton or "pipelines/articulated" in text
    numbers = SMALL if skeleton else SMALL | {"num_landmarks": 4}
    if "critics/multiscale_patch" in text and "scales=2" not in text:  # three scales
        numbers = numbers | {"image_size": 96}
    if "pipelines/motion_transfer" in text or "/embedding" in text:  # halved again and again
        numbers = numbers | {"image_size": min(128, load_config(path)["image_size"])}
    numbers = numbers | {"context": 2, "num_figures": 4}  # frames before a forecast
    numbers = numbers | {"hands": (1, 2)}
    if is_part := path.stem.startswith(PARTS_OF_BUNDLED):
        numbers = numbers | {"flip_pairs": ((1, 2),)}
    cfg = load_config(path, {key: value for key, value in numbers.items() if key in names})
    if is_part:
        own = {"root": "data/labelled", "annotations": "data/instances/instances.json"}
        cfg["data"]["train"] |= {key: own[key] for key in own if key in cfg["data"]["train"]}
    if path.stem in NEED_MASKS:
        cfg["data"]["train"]["root"] = "data/masked"
    clips = "length" in (cfg["data"].get("test") or {})
    for _, node in nodes(cfg["data"]):
        if node["type"] == "datasets/puppets":
            node |= (
                {"clips": 2} if clips else {"clips": 2, "frames_per_clip": 8, "pair_range": None}
            )
        if node["type"] == "encoders/pretrained":
            node |= {"name": "test_vit", "weights": "random", "layers": [0, 1]}
        if "sample_window" in node:  # the sequences written here are short
            node["sample_window"] = [min(3, distance) for distance in node["sample_window"]]
        if "flow" in node:
            node |= {"flow": "dis", "gaps": [1]}
    metrics = cfg.get("evaluate", {}).get("metrics", {})
    if "num_figures" in names and "data/labelled" in text:  # which has four points, not 14
        metrics["error"] |= {"landmarks": [0, 1, 2, 3], "keypoints": [0, 1, 2, 3]}
    if "data/mgif" in text:  # the few frames that are scored here are not consecutive
        metrics.pop("jitter", None)
    if clips:  # each frame is drawn several times
        model = cfg["model"]
        if (spare := model.get("train_context", 0) - 3) > 0:  # a clip that was too short stays so
            model["train_context"] -= spare
            cfg["data"]["train"]["length"] -= spare
            if model.get("context"):
                model["context"] = min(model["context"], 3)
        cfg["data"]["test"]["length"] = (
            model.get("train_context", model["predictor"].get("train_context")) + 3
        )
        if "samples" in model:
            model["samples"] = 1
            if "posterior_width" in model["predictor"]:  # a minute for two frames
                model["predictor"] |= {"width": 4, "posterior_width": 8}
            cfg["data"]["train"]["length"] = model["context"] + 2
        metrics.pop("lpips", None)  # slow; others have it, too
    if "judge" in metrics.get("akd", {}):  # it would search these frames for a face, in vain
        del metrics["akd"]
    for metric in metrics.values():
        if metric["type"] == "metrics/lpips":
            metric["trunk"] = "random"
    cfg["model"] = without_pretrained(cfg["model"])
    for _, node in nodes([cfg["model"], cfg["data"]]):
        shrink_people(node)
    for _, node in nodes(cfg["model"]):
        if node["type"] == "encoders/pretrained":  # as many patches and features, in a tiny network
            node |= {"name": "test_vit", "layers": [0, 1], "input_size": 256}
        if node["type"] in WIDE:
            node["width"] = 4
        if node["type"] in ("encoders/thewlis", "encoders/dve"):  # no variable sets their widths
            node["widths"] = [4] * len(node.get("widths", range(5)))
    for loss in cfg["losses"].values():
        if "weights" in loss and "name" in loss and "width" not in loss:  # a timm model only
            loss["weights"] = "random"
        elif loss["type"] in VGG:
            loss |= {"weights": "random", "width": 4}
            if loss.get("input_size"):
                loss["input_size"] = 48
        if loss["type"] == "losses/flow_agreement" and loss.get("weights"):
            loss |= {"weights": "random", "updates": 1}
    cfg["data"] |= {"val": None, "workers": 0}
    cfg["train"] |= {"init": {}, "iterations": 1, "batch_size": 2, "total_batch_size": None}
    if cfg.get("evaluate"):
        activities = sum(len(metric.get("activities", ())) for metric in metrics.values())
        few = 12 if "metrics/jitter" in text else 4  # it needs consecutive frames
        few = max(few, 2 * activities)  # of which none may be missing
        cfg["evaluate"] |= {"fit_items": 6, "max_items": 1 if clips else few}
    return json.loads(json.dumps(cfg))


def check_is_literal(path):
    text = path.read_text()
    assert re.fullmatch(r"[a-z0-9]+(_[a-z0-9]+)+", path.stem)
    tree = ast.parse(text)
    assert ast.get_docstring(tree)
    for statement in tree.body[1:]:
        if isinstance(statement, ast.Delete):  # of what a variant inherits
            continue
        assert isinstance(statement, ast.Assign), ast.unparse(statement)
        for node in ast.walk(statement.value):
            if isinstance(node, ast.Call):
                assert ast.unparse(node.func) == "dict", ast.unparse(node)
                assert not node.args
            else:
                assert isinstance(node, LITERAL), ast.unparse(node)


def check_types_exist_and_take_their_arguments(cfg):
    found = dict(nodes(cfg | {"optim_wrapper": None}))  # an optimizer is no component
    assert ".model" in found
    for place, node in found.items():
        cls = resolve(node["type"], place)
        given = {key: value for key, value in node.items() if key != "type"}
        check_arguments(cls, given, place, node["type"])


def check_one_number_changes_every_image_size(path):
    sizes = [
        node["image_size"]
        for _, node in nodes(load_config(path, {"image_size": 192}))
        if "image_size" in node
    ]
    assert sizes
    assert set(sizes) == {192}


def check_saved_json_is_the_same_config(cfg, file):
    file.write_text(json.dumps({**cfg, RELEASE_KEY: RELEASE}))
    assert load_config(file) == json.loads(json.dumps(cfg))


def check_what_it_starts_from_fits(cfg):
    for part, origin in cfg["train"].get("init", {}).items():
        name, _, source = origin.partition(":")
        if name not in cfg.get("origins", {}):
            stored, own = zoo.info(name).config["architecture"], cfg["model"]
            if part != "pipeline":
                stored, own = stored["args"][source or part], own[part]
            assert stored["type"] == own["type"]
            continue
        first = cfg["origins"][name] if name == GUIDED_START else config(name)
        # a prior may name landmarks afterwards, and a guided start learns from images alone
        if part not in ("teacher", "instance_detector") and name != GUIDED_START:
            assert first["data"].get("prior") == cfg.get("data", {}).get("prior")
        if "pipeline" in (part, source):  # the whole of it
            assert first["model"] == (cfg["model"] if part == "pipeline" else cfg["model"][part])
        else:
            own = reduce(getitem, part.split("."), cfg["model"])
            # these only tell `predict` how to search and crop
            learned = {k: own[k] for k in own if k not in ("any_size", "margin")}
            assert first["model"][source or part] == learned
            drawn = [model.get("rasterizer") for model in (first["model"], cfg["model"])]
            # an encoder reads images, not drawings
            assert drawn[0] == drawn[1] or None in drawn or part == "encoder"


@for_each("path", CONFIGS)
def test_every_config_is_literal(path):
    check_is_literal(path)


@pytest.mark.slow
@for_each("path", CONFIGS)
def test_every_config_is_consistent(path, tmp_path):
    cfg = load_config(path)
    check_types_exist_and_take_their_arguments(cfg)
    check_saved_json_is_the_same_config(cfg, tmp_path / f"{path.stem}.json")
    check_what_it_starts_from_fits(cfg)
    assert is_recipe(cfg) == (path.stem in RECIPES)
    if not is_recipe(cfg):  # its parts have their own sizes
        check_one_number_changes_every_image_size(path)
        is_run = cfg["model"]["type"] in QUICK or path.stem in FINDING
        assert is_run, "name a config of this pipeline in QUICK"


@for_each(("pipeline", "name"), QUICK.items())
def test_the_configs_of_the_quick_tier_have_their_pipelines(pipeline, name):
    assert config(name)["model"]["type"] == pipeline


@for_each(("name", "first"), LATER_STAGES.items())
def test_a_later_stage_leads_back_to_a_config_that_is_trained_here(name, first):
    cfg = config(name)
    while "origins" in cfg:
        [(name, cfg)] = cfg["origins"].items()
    assert name == first
    assert first in TRAINED


@for_each(("name", "original"), RESCORED.items())
def test_a_rescored_config_only_adds_metrics(name, original):
    cfg, expected = config(name), config(original)
    for section in ("model", "losses", "data", "train"):
        assert cfg[section] == expected[section]
    assert cfg["evaluate"]["metrics"].items() > expected["evaluate"]["metrics"].items()


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "stem", sweep(TRAINED, quick=QUICK.values(), slow=with_other_components(QUICK.values()))
)
def test_from_the_official_layout_to_one_step_and_one_evaluation(stem, tmp_path, data, monkeypatch):
    path = ROOT / f"configs/{stem}.py"
    monkeypatch.chdir(data(path))
    cfg = small(path)
    job = start_job(cfg, tmp_path)
    images, prior = (build(cfg["data"].get(key), "data", "datasets") for key in ("train", "prior"))
    draws = SeededDataset(images, prior, None, seed=0, annotated=job.data.annotated)
    job.module.train()
    losses = job.module(**collate([draws[0], draws[1]]))
    found = {name for name in losses if name.startswith("loss_")}  # beside what is only shown
    assert found == {f"loss_{name}" for name in cfg["losses"]}
    total, _ = job.module.parse_losses(losses)  # refuses what is not finite
    total.backward()

    pipeline = job.module.pipeline
    trained = {name: p for name, p in pipeline.named_parameters() if p.requires_grad}
    grouped = [p for group in pipeline.parameter_groups().values() for p in group]
    assert sorted(map(id, grouped)) == sorted(map(id, trained.values()))
    for name, parameter in trained.items():
        assert parameter.grad is not None, name
        assert parameter.grad.isfinite().all(), name
    ClippingOptimWrapper(
        torch.optim.Adam(grouped, job.settings.lr), job.settings.clip, amp=False
    ).step()
    assert all(parameter.isfinite().all() for parameter in grouped)

    if cfg.get("evaluate"):
        # without train the mean pose is that of the prior: one point per landmark, not per keypoint
        kept = ("prior", "fit", "test")
        cfg["data"] = {key: cfg["data"][key] for key in kept if key in cfg["data"]}
        for row in evaluate(pipeline, cfg, "last"):
            missing = {name for name, value in row["baselines"].items() if value is None}
            assert missing <= set(row.get("baseline_notes", {}))  # which say why
            given = [value for name, value in row["baselines"].items() if name not in missing]
            assert all(math.isfinite(value) and value >= 0 for value in (row["value"], *given))
            # landmarks may stand still or lie beside the mask, and a mask may be empty
            may_be_0 = ("accuracy", "pck", "jitter", "containment", "mask_iou")
            zero = any(word in row["metric"] for word in may_be_0)
            assert row["value"] > 0 or zero


@pytest.mark.exhaustive
@for_each(
    ("name", "parts", "expected"),
    [
        ("keypointgan_h36m", ["encoder"], 3_124_801),  # Phi
        ("keypointgan_h36m", ["appearance_encoder", "decoder"], 4_825_635),  # Psi
        ("keypointgan_h36m", ["bottleneck"], 1_181_184),  # eta, 32 joints
        ("keypointgan_h36m", ["reference_bottleneck"], 1_181_184),
        ("keypointgan_h36m", ["prior"], 8_288_067),  # D_Y
        ("keypointgan_h36m_image_critic", ["prior_image_critic"], 12_321_153),  # D_X
        ("keypointgan_300w", ["bottleneck"], 1_190_436),  # 68 points
        ("keypointgan_h36m_full_3dhp", ["bottleneck"], 1_180_156),  # 28 joints
        ("keypointgan_cathead", ["bottleneck"], 1_174_759),  # 7 points
        ("factorized_celeba", FACTORIZED, 29_285_777),  # 10 landmarks
        ("factorized_celeba_baseline_tps", BASELINE, 18_244_461),
        ("factorized_celeba_no_mask", FACTORIZED, 29_285_777 - 5_399_489),  # no mask net
        ("factorized_h36m", FACTORIZED, 29_900_243),  # 16
        ("factorized_h36m_baseline_temp", BASELINE, 18_857_199),
        ("factorized_h36m_baseline_temp_tps", BASELINE, 18_857_199),
        ("factorized_bbc", FACTORIZED, 31_636_957),  # 30
        ("factorized-bbc-10", FACTORIZED, 29_285_777),
        ("factorized-bbc-40", FACTORIZED, 33_137_147),
        ("factorized_bbc_baseline_temp", BASELINE, 20_589_881),
        ("factorized_bbc_baseline_temp_tps", BASELINE, 20_589_881),
        ("factorized_kth", BASELINE, 22_087_191),  # 40
        ("factorized_kth", FACTORIZED, 33_137_147 - 5_408_129 + 5_358_785),  # low-resolution mask
        ("factorized_kth", ["image_critic"], 2 * 2_764_737),
        ("factorized_bair", FACTORIZED, 33_137_147),
        ("fomm_vox", ["encoder"], 14_215_368),
        ("fomm_mgif", ["encoder"], 14_215_368 - 36 * (35 * 49 + 1)),  # one map of matrices
        ("fomm_vox", ["motion"], 37_730_268),
        ("fomm_vox", ["motion", "decoder"], 45_575_391),
        ("fomm_fashion", ["image_critic"], 2_758_849),
        ("fomm_vox_adv", ["image_critic"], 2_758_849 + 10 * 16 * 64),  # ten maps of landmarks
        # the hourglass of FOMM's detector has 14 215 368 - 85 800 of its two heads
        ("monkeynet_taichi", ["encoder"], 14_129_568 + 10 * (35 * 9 + 1)),
        ("monkeynet_vox", ["encoder"], 14_132_728),
        ("monkeynet_taichi", ["motion"], 14_129_568 + 41 * 64 * 9 + 2 * 308 + 13 * (76 * 9 + 1)),
        ("monkeynet_taichi", ["decoder"], 14_129_568 + 992 * 90 + 4 * 36_720 + 3 * 46),
        ("monkeynet_taichi", ["image_critic"], 1_719_489),
        ("i2v_taichi", ["predictor"], 3_397_692),
        ("autolink_celeba", ["encoder"], 7_717_824 + 1153 * 10),
        # the lines' matrix and the factor of the image beside the layers
        ("autolink_h36m", ["rasterizer", "appearance_encoder", "decoder"], 17_972_803 + 16**2 + 1),
        # ResNet50 without its classifier, and the pyramid without three of four heads
        ("bkind_calms21", ["encoder"], 23_508_032 + 1_539_664 - 3 * 89_108),
        ("bkind_calms21", ["decoder"], 38_077_123),
        # ResNet-18 has 11 176 512 without its last layer
        ("tpsm_vox", ["encoder", "bottleneck"], 11_176_512 + 100 * 513),
        ("tpsm_vox", ["background"], 11_176_512 + 3 * 64 * 49 + 6 * 513),
        ("tpsm_vox", ["motion"], 37_941_397),  # both as in the official state dicts
        ("tpsm_vox", ["decoder"], 24_737_283),
    ],
)
def test_parameter_counts_of_the_published_sizes(name, parts, expected):
    entry = index.find_entry(name.replace("_", "-"))
    model = without_pretrained(load_config(entry.config, entry.options)["model"])
    with torch.device("meta"):
        built = [build(model[part], part) for part in parts]
    assert sum(p.numel() for part in built for p in part.parameters()) == expected


@pytest.mark.slow
@pytest.mark.parametrize("size", [64, 128, 256])
def test_one_number_changes_the_resolution(size):
    pipeline = build_model(config("factorized_puppets", image_size=size))
    images = torch.rand(2, 3, size, size, generator=torch.Generator().manual_seed(0))
    outputs = pipeline(Batch(source=images, driving=images.flip(0), target=images.flip(0)))
    outputs.render.mean().backward()
    assert outputs.render.shape == images.shape
    assert outputs.layers.mask.shape == (2, 1, size, size)
    assert outputs.landmarks.prob.shape == (2, 16, size // 2, size // 2)
