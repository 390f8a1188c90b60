"""Models to packages and back: bit for bit, for every kind of pipeline."""

import json
import re
import stat
from concurrent.futures import ThreadPoolExecutor

import numpy as np
import pytest
import safetensors.torch
import torch

import zoo
from registry import PIPELINES, load_config
from registry.build import build_model
from registry.contract import Batch
from tests.project.test_configs import small
from tests.support.paths import ROOT
from tests.support.platforms import posix_only
from tests.support.tiny.component_arguments import CENTERNET, ENSEMBLE, EXAMPLES
from tests.support.tiny.discovery import BACKBONE
from zoo.drawing.portrait import feature_matching
from zoo.errors import IntegrityError, PublishRefusedError, UnknownEntryError, WeightsMismatchError
from zoo.models import load as load_module
from zoo.models import metadata, preprocess
from zoo.models.architecture import build_architecture, get_architecture
from zoo.models.metadata import find_types
from zoo.models.publishing import save as save_module
from zoo.tracking.fewshot.recipe import load_recipe
from zoo.tracking.fewshot.training.head_training import finetuning_config

CONFIGS = ROOT / "configs"
SMALL = ("keypointgan", "factorized", "fomm", "monkeynet", "imm", "lorenz", "forecast", "i2v")
SMALL += ("zhang", "thewlis", "svg")
SAVED = [f"{name}_puppets" for name in SMALL] + ["keypointgan_puppets_regressor", "ridge"]
SAVED += ["discovery_frames", "distilled_frames", "ensemble", "named_features", "instance_detector"]
SAVED += ["finetuning", "flow_portraits", "discovery_pose", "discovery_student"]
SAVED += ["factorized_people", "forecast_people", "heads", "head_forecast", "guided_start"]


def config(name):
    if name == "ridge":  # stored models have this config, but no file does
        inner = config("imm_puppets")
        sizes = {"num_landmarks": inner["num_landmarks"], "num_keypoints": 3}
        named = {"type": "pipelines/regression", "image_pipeline": inner["model"], **sizes}
        return {"model": named, "data": inner["data"], "train": inner["train"]}
    if name in ("heads", "head_forecast"):  # with small parts
        model = {"type": f"pipelines/{name}", **EXAMPLES[f"pipelines/{name}"]}
        return {
            **load_config("imm_puppets", {"image_size": 32}),
            "model": json.loads(json.dumps(model)),
        }
    if name == "ensemble":  # keypoint-zoo fit writes this one
        cfg = load_config("named_frames", {"image_size": 64, "num_landmarks": 3})
        model = {"type": "pipelines/ensemble", **ENSEMBLE}
        model["instance_detector"] = {"type": "detectors/centernet", **CENTERNET}
        model["tracker"] = {"type": "trackers/pose_motion", "memory_s": 3.0}
        return {**cfg, "model": json.loads(json.dumps(model))}
    if name in ("discovery_frames", "discovery_pose", "distilled_frames"):
        cfg = load_config(name, {"image_size": 64})
        head = cfg["model"].get("teacher", cfg["model"])["encoder"]
        head["encoder"] |= {"name": "test_vit", "layers": [0, 1], "input_size": 256}
        return {**cfg, "origins": {}}
    if name == "flow_portraits":  # it finds no face with these features, and so is quick
        encoder = {"type": "encoders/pretrained", **BACKBONE}
        options = {"model.encoder": encoder, "model.min_score": 2, "model.head_finder": None}
        return load_config(name, {"image_size": 64, **options})
    if name == "instance_detector":
        return load_config(name, {"image_size": 64})
    if name == "discovery_student":
        return load_config(name, {"image_size": 64, "model.encoder.name": "test_efficientnet"})
    if name == "finetuning":  # keypoint-zoo fit derives it
        return finetuning_config(config("named_features"), load_recipe(None, {}))
    if name == "guided_start":  # train.teacher derives it
        teacher = {"image_size": 64, "model.encoder.encoder": BACKBONE, "model.encoder.features": 8}
        options = {f"origins.discovery_teacher.{key}": value for key, value in teacher.items()}
        return load_config("factorized_video_paper", options)["origins"][name]
    if name == "named_features":
        return load_config(name, {"image_size": 64, "model.encoder.backbone": BACKBONE})
    if name == "fomm_puppets_flow":
        shallow = {"model.encoder.depth": 2, "model.motion.depth": 2, "model.decoder.blocks": 1}
        return load_config(name, {"width": 4, **shallow})
    cfg = small(CONFIGS / f"{name}.py")
    if name.endswith("_people"):
        cfg["model"]["instance_detector"]["encoder"]["name"] = "test_resnet"
    return cfg


def shaken(cfg, seed=0):
    """Return a pipeline whose every number was moved, running statistics too."""
    torch.manual_seed(seed)
    pipeline = build_model(cfg, to_fill=True).eval()
    with torch.no_grad():
        for value in pipeline.state_dict().values():
            if value.is_floating_point():
                value.mul_(1 + 0.1 * torch.rand_like(value)).add_(0.01 * torch.rand_like(value))
    return pipeline.to(memory_format=torch.channels_last)


def outputs(pipeline, size):
    """Return tensors that the pipeline computes from fixed images."""
    make = torch.Generator().manual_seed(3)
    if hasattr(pipeline, "forecast"):
        frames = torch.rand(1, pipeline.frames, 3, size, size, generator=make)
        return [pipeline.forecast(frames, 2), pipeline.predict(frames[:, 0]).landmarks.xy]
    if hasattr(pipeline, "infer"):
        source, driving = torch.rand(2, 2, 3, size, size, generator=make)
        actual = pipeline.infer(Batch(source=source, driving=driving))
        renders = [] if actual.render is None else [actual.render]
        return [actual.landmarks.xy, *renders, *actual.extra.values()]
    with torch.no_grad():
        return [pipeline(Batch(poses=torch.rand(2, 15, 2, generator=make))).prior_landmarks.xy]


def test_every_kind_of_pipeline_is_saved_here():
    saved = {type_ for name in SAVED for type_ in find_types(config(name)["model"])}
    assert saved >= set(PIPELINES.names())


@pytest.mark.slow
@pytest.mark.parametrize("name", SAVED)
def test_a_package_rebuilds_the_trained_model_bit_for_bit(name, tmp_path, monkeypatch):
    monkeypatch.setattr(feature_matching, "NUM_STEPS", 2)  # of each search for a portrait's face
    cfg = config(name)
    trained = shaken(cfg)
    folder = save_module.save(
        trained, tmp_path / name, name=name.replace("_", "-"), license="apache-2.0", cfg=cfg
    )
    again = load_module.load(folder)
    assert not again.training
    size = 32 if name.startswith("head") else 64
    for mine, reference in zip(outputs(again, size), outputs(trained, size)):
        assert torch.equal(mine, reference)
    own, loaded = trained.state_dict(), again.state_dict()
    assert all(torch.equal(value, own[key]) for key, value in loaded.items())
    left_out = {key.split(".")[0] for key in own if key not in loaded}
    assert left_out <= {"prior", "prior_image_critic", "image_critic", "teacher"}
    report = zoo.verify(folder, deep=True)
    assert report.ok, report.problems
    assert max(report.differences.values()) == 0


@pytest.mark.slow
def test_a_model_that_returns_a_view_of_its_parameter_is_saved(tmp_path):
    flops = []
    for scale in (5.0, None):  # without a scale, the references are the parameter itself
        cfg = load_config("dve_puppets", {"model.bottleneck.scale": scale})
        model = shaken(cfg)
        folder = zoo.save(model, tmp_path / str(scale), name="dve", license="mit", cfg=cfg)
        flops.append(zoo.info(folder).flops)
    assert flops[0] == flops[1] > 1e6


class NoInitialValues(torch.overrides.TorchFunctionMode):
    """Skips what only fills a tensor: on the meta device, torch emulates that slowly in Python."""

    def __torch_function__(self, function, types, args=(), kwargs=None):
        name, kwargs = getattr(function, "__name__", ""), kwargs or {}
        if name.endswith(("uniform_", "normal_")) or name in ("erfinv_", "clamp_", "mul_", "add_"):
            return args[0] if args else kwargs["tensor"]
        return function(*args, **kwargs)


@pytest.mark.exhaustive
def test_every_config_can_be_built_from_json_without_memory():
    """Of configs whose models differ in nothing but numbers, the first."""
    seen = set()
    for file in sorted(CONFIGS.glob("*.py")):
        cfg = load_config(file)
        if cfg.get("keypoint_names") == "prior" and "edges" in cfg:  # poses would give these
            cfg = load_config(file, {"num_landmarks": 2, "edges": [[0, 1]]})
        text = json.dumps(get_architecture(cfg))
        if (kind := re.sub(r"\d[\d.e, -]*", "", text)) in seen:
            continue
        seen.add(kind)
        with torch.device("meta"), NoInitialValues():
            whole = build_model(cfg, to_fill=True).state_dict()
            rebuilt = build_architecture(json.loads(text), file.stem).state_dict()
        training_only = {key for key in whole if key not in rebuilt}
        assert all(re.search("prior|critic|teacher", key) for key in training_only), file.stem
        assert all(rebuilt[key].shape == whole[key].shape for key in rebuilt), file.stem
        assert all(value.device.type == "meta" for value in rebuilt.values()), file.stem


def test_defaults_are_written_out_so_that_later_ones_change_nothing():
    written = metadata.inference_config(config("fomm_puppets_flow")["model"])
    assert written["bottleneck"]["grid"] == "half_pixel"  # stated nowhere in the config
    assert written["image_critic"] is None
    assert json.loads(json.dumps(written)) == written


@pytest.fixture(scope="module")
def saved(tmp_path_factory):
    cfg = config("fomm_puppets_flow")
    folder = tmp_path_factory.mktemp("saved") / "fomm"
    save_module.save(shaken(cfg), folder, name="fomm", license="apache-2.0", cfg=cfg)
    return folder


def test_load_leaves_the_callers_random_numbers_alone(saved):
    torch.manual_seed(7)
    expected = torch.rand(3)
    torch.manual_seed(7)
    load_module.load(saved)
    assert torch.equal(torch.rand(3), expected)


@pytest.mark.slow
def test_half_precision_files_give_exactly_their_rounded_numbers(tmp_path):
    cfg = config("keypointgan_puppets")
    trained = shaken(cfg)
    folder = save_module.save(
        trained, tmp_path / "k", name="k", license="mit", cfg=cfg, dtype=torch.float16
    )
    again, own = load_module.load(folder), trained.state_dict()
    for key, value in again.state_dict().items():
        if value.is_floating_point():
            assert value.dtype == torch.float32
            assert torch.equal(value, own[key].half().float())
    again = load_module.load(folder, dtype=torch.float64)
    assert {p.dtype for p in again.parameters()} == {torch.float64}
    # float16 halves it: two bytes a number, eight for each counter, and the header
    size = (folder / "model.safetensors").stat().st_size
    state = again.state_dict()
    numbers = sum(v.numel() * (2 if v.is_floating_point() else 8) for v in state.values())
    assert 0 < size - numbers < 130 * len(state)


def test_modes_and_overrides(saved):
    assert load_module.load(saved, train=True).training
    untrained = load_module.load(saved, pretrained=False)
    trained = load_module.load(saved)
    assert not torch.equal(
        untrained.encoder.head.weight.float(), trained.encoder.head.weight.float()
    )
    with pytest.raises(UnknownEntryError, match=r"no argument 'encoder\.widht'"):
        load_module.load(saved, overrides={"encoder.widht": 3})


def test_weights_that_do_not_fit_are_listed_and_nothing_is_loaded(saved):
    with pytest.raises(WeightsMismatchError) as caught:
        load_module.load(saved, overrides={"encoder.num_landmarks": 12})
    text = str(caught.value)
    assert "'fomm': the weights do not fit the model" in text
    assert "encoder.head.weight is (50, 19, 7, 7), needs (60, 19, 7, 7)" in text
    assert "Overrides: {'encoder.num_landmarks': 12}. Nothing was loaded." in text


def test_another_version_of_an_architecture_is_refused(saved, monkeypatch):
    monkeypatch.setattr(PIPELINES.get("pipelines/motion_transfer"), "version", 2, raising=False)
    with pytest.raises(WeightsMismatchError, match="made with version 1 of pipelines/motion"):
        load_module.load(saved)


def test_drift_that_no_checksum_sees_fails_the_fingerprint(saved, monkeypatch):
    from components.bottlenecks.affine import Affine

    forward = Affine.forward

    def drifted(self, maps):
        self.temperature = 0.7 * 0.5
        return forward(self, maps)

    monkeypatch.setattr(Affine, "forward", drifted)
    report = zoo.verify(saved, deep=True)
    assert not report.ok
    assert any("landmarks.xy differs by" in problem for problem in report.problems)


@pytest.mark.slow
def test_a_model_is_saved_again_as_it_was(saved, tmp_path):
    again = save_module.save(
        load_module.load(saved), tmp_path / "b", name="fomm", license="apache-2.0"
    )
    for name in ("model.safetensors", "golden.safetensors", "README.md"):
        assert (again / name).read_bytes() == (saved / name).read_bytes()


@pytest.mark.slow
def test_overrides_are_saved_with_the_model(saved, tmp_path):
    loaded = load_module.load(saved, overrides={"bottleneck.temperature": 2.0})
    folder = save_module.save(loaded, tmp_path / "b", name="fomm", license="mit")
    again = load_module.load(folder)
    assert again.bottleneck.temperature == 2.0
    for mine, reference in zip(outputs(again, 64), outputs(loaded, 64)):
        assert torch.equal(mine, reference)


@pytest.mark.slow
def test_a_config_of_another_model_is_refused(saved, tmp_path):
    other = config("fomm_puppets_flow")
    other["model"]["bottleneck"]["temperature"] = 3.0
    with pytest.raises(IntegrityError, match="the model computes something else"):
        save_module.save(
            load_module.load(saved), tmp_path / "b", name="b", license="mit", cfg=other
        )
    other["model"]["encoder"]["width"] = 8
    with pytest.raises(WeightsMismatchError, match="does not match its cfg"):
        save_module.save(
            load_module.load(saved), tmp_path / "b", name="b", license="mit", cfg=other
        )
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
def test_threads_do_not_count_each_others_parameters(saved):
    expected = load_module.load(saved).state_dict()
    with ThreadPoolExecutor(4) as pool:
        for loaded in pool.map(lambda _: load_module.load(saved), range(8)):
            assert all(torch.equal(v, expected[k]) for k, v in loaded.state_dict().items())


def test_preprocessing_that_changed_is_seen(saved, monkeypatch):
    fitted = preprocess.fit_image

    def upside_down(*args, **options):
        image, affine = fitted(*args, **options)
        return image[::-1], affine

    monkeypatch.setattr(preprocess, "fit_image", upside_down)
    report = zoo.verify(saved, deep=True)
    assert [problem.split()[0] for problem in report.problems] == ["preprocess"]


@pytest.mark.slow
def test_the_card_keeps_what_people_wrote(saved, tmp_path):
    loaded, folder = load_module.load(saved), tmp_path / "card"
    save_module.save(loaded, folder, name="fomm", license="mit", notes="Mind the legs.")
    save_module.save(loaded, folder, name="fomm", license="mit", overwrite=True)
    assert "Mind the legs." in (folder / "README.md").read_text()


@pytest.mark.slow
def test_what_must_not_be_saved_is_refused_before_anything_is_written(saved, tmp_path):
    cfg, folder = config("fomm_puppets_flow"), tmp_path / "x"
    broken = shaken(cfg)
    with torch.no_grad():
        broken.decoder.last.bias[0] = float("nan")
    with pytest.raises(PublishRefusedError, match=r"weights of 'decoder.last.bias' are not all"):
        save_module.save(broken, folder, name="x", license="mit", cfg=cfg)
    with pytest.raises(PublishRefusedError, match="the licence of the weights is missing"):
        save_module.save(load_module.load(saved), folder, name="x", license="")
    with pytest.raises(PublishRefusedError, match=r"license 'other' needs a LICENSE file"):
        save_module.save(load_module.load(saved), folder, name="x", license="other")
    with pytest.raises(PublishRefusedError, match="Give cfg="):
        save_module.save(shaken(cfg), folder, name="x", license="mit")
    with pytest.raises(IntegrityError, match="cannot be the name of an entry"):
        save_module.save(load_module.load(saved), folder, name="My Model", license="mit")
    big = load_module.load(saved)
    with torch.no_grad():
        big.decoder.last.bias[0] = 1e6
    with pytest.raises(PublishRefusedError, match=r"too large for torch\.float16"):
        save_module.save(big, folder, name="x", license="mit", dtype=torch.float16)
    assert not list(tmp_path.iterdir())


@posix_only
def test_files_follow_the_umask(saved):
    for file in saved.iterdir():
        mode = stat.S_IMODE(file.stat().st_mode)
        assert mode == stat.S_IMODE((saved / "config.json").stat().st_mode), file
        assert mode & stat.S_IRUSR


def test_preprocess_and_back_by_hand(saved):
    preprocessed = load_module.load(saved).preprocess
    assert (preprocessed.image_size, preprocessed.fit, preprocessed.crop) == (64, "stretch", None)
    image = np.zeros((32, 128, 3), np.uint8)
    image[:, 64:] = (255, 51, 0)
    prepared = preprocessed([image, image[:16, :16]])
    assert prepared.images.shape == (2, 3, 64, 64)
    assert prepared.images[0, :, 30, 40].tolist() == pytest.approx([1.0, 0.2, 0.0])
    # centre of pixel i of S is (2 i + 1) / S - 1: pixel 100 of 128, pixel 3 of 32
    xy = torch.tensor([[[201 / 128 - 1, 7 / 32 - 1]], [[1 / 16 - 1, 31 / 16 - 1]]])
    assert prepared.to_original(xy).round(4).tolist() == [[[100.0, 3.0]], [[0.0, 15.0]]]
    with pytest.raises(ValueError, match="landmarks of 2 images must be"):
        prepared.to_original(xy[1:])
    with pytest.raises(ValueError, match=r"an image must be \(H, W, 3\) uint8 RGB"):
        preprocessed(torch.zeros(3, 64, 64))


def test_discovered_landmarks_borrow_no_names(saved, tmp_path):
    kinds = {}
    for name in SMALL[:3]:
        cfg = config(f"{name}_puppets")
        kinds[name] = metadata.describe_keypoints(build_model(cfg, to_fill=True), cfg, 15)
    assert kinds["keypointgan"]["semantics"] == "annotated"
    assert kinds["keypointgan"]["names"][:4] == ["pelvis", "neck", "head_top", "left_shoulder"]
    assert len(kinds["keypointgan"]["edges"]) == 14
    assert [3, 4] in kinds["keypointgan"]["flip_pairs"]
    assert kinds["factorized"]["names"][:2] == ["fg00", "fg01"]
    assert kinds["factorized"]["groups"] == {"foreground": list(range(15))}
    assert kinds["fomm"]["names"][0] == "kp00"
    assert kinds["fomm"]["semantics"] == "discovered"


def test_stored_bytes_are_those_that_were_hashed(saved):
    actual = load_module.load(saved).package
    declared = actual.manifest["files"]["model.safetensors"]["size"]
    assert (saved / "model.safetensors").stat().st_size == declared
    tensors = safetensors.torch.load_file(saved / "model.safetensors")
    assert sum(value.numel() for value in tensors.values()) == actual.num_values


def test_weights_that_are_not_finite_are_not_saved(saved, tmp_path):
    model = load_module.load(saved)
    model.encoder.head.bias.data[0] = torch.nan
    with pytest.raises(zoo.ZooError, match=r"'encoder\.head\.bias' are not all finite"):
        zoo.save(model, tmp_path / "out", name="out", license="mit")
