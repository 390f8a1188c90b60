"""Store what a release writes: ``python freeze_release.py CHECKOUT VERSION``.

CHECKOUT is a folder with that release's source. Its code, not that of this repository, writes
``releases/VERSION``: its resolved configs, and the files of each format that the tables below list
for it, with the points that it computes from them.
"""

import contextlib
import gzip
import io
import json
import os
import runpy
import shutil
import sys
import tempfile
from pathlib import Path
from unittest import mock

RELEASES = Path(__file__).resolve().parent / "releases"
SHORT = [
    *("image_size=32", "num_landmarks=3", "evaluate={}", "data.val=none", "train.amp=false"),
    *("train.iterations=2", "train.batch_size=2", "train.lr_factors=[]", "train.panels_every=0"),
]
NARROW = ["model.encoder.width=4", "model.encoder.max_width=8", "model.encoder.depth=2"]
NARROW_MOTION = ["model.motion.width=4", "model.motion.max_width=8", "model.motion.depth=2"]
NARROW_DECODER = ["model.decoder.width=4", "model.decoder.max_width=8", "model.decoder.blocks=1"]
FLOW = ["data.train.frame_dataset.clips=2", "data.train.frame_dataset.frames_per_clip=4"]
FOMM = [*NARROW, *NARROW_MOTION, *NARROW_DECODER, "losses.perceptual.width=2"]
FOMM_RUN = ["fomm_puppets_flow", *FOMM, *FLOW, "data.train.gaps=1,2", "data.train.flow=flow"]
LORENZ = ["lorenz_puppets", "width=4", "image_size=64", "num_landmarks=4"]
MMENGINE_KEYS = [
    "optim_wrapper.optimizer=dict(type='AdamW',lr=1e-3)",
    "param_scheduler=[dict(type='ExponentialLR',gamma=0.9,by_epoch=False)]",
    "custom_hooks=[dict(type='EMAHook',momentum=0.5)]",
]
NARROW_IMM = ["imm_puppets", "width=1", "losses.perceptual.width=1", "data.train.clips=2"]
# The loader works out the sizes that these swaps change.
OBLONG = [
    *NARROW_IMM,
    "image_size=(32,48)",
    *("model.encoder.type=encoders/light_unet", "model.encoder.width=2", "model.encoder.levels=1"),
    *("model.decoder.type=decoders/inpainting_unet", "model.decoder.width=1", "train.lr=0.02"),
    "train.measure_images=false",  # or 0.7.0 cannot publish an oblong model
]
BACKBONE = "dict(type='encoders/pretrained',name='test_resnet',weights='random',input_size=32)"
# The loader puts a head on the backbone. That runs in a lower precision, which the run records.
LOW_PRECISION = [
    *NARROW_IMM,
    *(f"model.encoder={BACKBONE}", "model.encoder.layers=(0,)", "data.views=1", "train.lr=0.005"),
]
# run -> the folder of its package
PACKAGES = {"fomm": "package", "oblong": "oblong_package"}
# version -> run -> config and options
RUNS = {
    "0.1.0": {
        "fomm": FOMM_RUN,
        "monkeynet": [
            *("monkeynet_puppets", *NARROW, *NARROW_MOTION, *NARROW_DECODER),
            *("model.decoder.depth=2", "model.image_critic.widths=2,2,2,2", "image_size=64"),
        ],
        "lorenz": LORENZ,
    },
    "0.2.0": {
        "fomm": FOMM_RUN,
        "lorenz": LORENZ,
    },
    "0.3.0": {"fomm": FOMM_RUN},
    "0.4.0": {"fomm": FOMM_RUN},
    "0.5.0": {"fomm": FOMM_RUN, "mmengine": [*LORENZ, *MMENGINE_KEYS]},
    "0.6.0": {"fomm": FOMM_RUN},
    "0.7.0": {"fomm": FOMM_RUN, "oblong": OBLONG, "low_precision": LOW_PRECISION},
    "0.8.0": {"fomm": FOMM_RUN},
    "0.9.0": {"fomm": FOMM_RUN},
    "0.10.0": {"fomm": FOMM_RUN},
}
SMALL_FIT = ["image_size=32", "width=4", "train.amp=false", "train.iterations=100"]
# version -> the options of its fit
FITS = {
    "0.3.0": [*SMALL_FIT, "model.encoder.levels=2"],
    "0.4.0": [*SMALL_FIT, "levels=2", "model.instance_detector.encoder.width=4"],
    "0.5.0": [*SMALL_FIT, "levels=2", "model.instance_detector.encoder.width=4"],
    "0.6.0": [*SMALL_FIT, "levels=2", "model.instance_detector.encoder.width=4"],
    "0.7.0": [*SMALL_FIT, "levels=2", "model.instance_detector.encoder.width=4"],
    "0.8.0": [*SMALL_FIT, "levels=2", "model.instance_detector.encoder.width=4"],
    "0.9.0": [*SMALL_FIT, "levels=2", "model.instance_detector.encoder.width=4"],
    "0.10.0": [*SMALL_FIT, "levels=2", "model.instance_detector.encoder.width=4"],
}
# Their runs record how frames were made, and their sets hold masks.
FRAMED_VERSIONS = ("0.8.0", "0.9.0")
# run -> its training set
FRAMED_RUNS = {
    "region": {"root": "frames", "crop": (16, 8, 80, 48), "fit": "pad"},
    "subject": {"root": "set"},
}
TINY_DETECTOR = {
    "model": {
        "type": "pipelines/detector",
        "encoder": {"type": "encoders/light_unet", "num_landmarks": 3, "width": 4, "levels": 1},
        "bottleneck": {"type": "bottlenecks/gaussian"},
    },
    "losses": {"concentration": {"type": "losses/concentration"}},
    "train": {"iterations": 20, "batch_size": 2, "lr": 0.01, "panels_every": 0},
}
TINY_BACKBONE = {"type": "encoders/pretrained", "name": "test_vit", "weights": "random"}
TINY_BACKBONE |= {"layers": [0, 1], "input_size": 160}
TYPED_REGIONS = """
width: 112
height: 80
regions:
  - {name: upper, polygon: [[0, 0], [111, 0], [111, 40], [0, 40]]}
  - {name: lower, polygon: [[0, 42], [111, 42], [111, 79], [0, 79]]}
"""
RECIPE = """
image_size = 32
model = dict(
    type="pipelines/ensemble",
    encoder=dict(type="encoders/light_unet", num_landmarks=3, width=4, levels=1),
    bottleneck=dict(type="bottlenecks/peak"),
)
data = dict(train=dict(type="datasets/frames", root="set", image_size=image_size))
train = dict(init=dict(encoder="part"))
"""


def images(size):
    """Return two smooth images (2, 3, H, W) in [0, 1] of a side, or of (H, W); none is random."""
    import torch

    height, width = (size, size) if isinstance(size, int) else size
    y, x = torch.arange(height) / height, torch.arange(width) / width
    waves = [torch.sin(k * y[:, None] * 3 + (7 - k) * x**2 * 4) for k in range(1, 7)]
    return (torch.stack(waves).view(2, 3, height, width) + 1) / 2


def landmarks(model):
    return model.predict(images(model.preprocess.image_size)).landmarks.xy.tolist()


def run_command(checkout, name, *words):
    """Run a command in this process and return what it prints."""
    from zoo.cli import main

    tool, printed = checkout / "tools" / f"{name}.py", io.StringIO()
    with contextlib.redirect_stdout(printed), mock.patch("sys.argv", [name, *map(str, words)]):
        try:
            if not tool.is_file() or "zoo.cli" in tool.read_text():
                status = main([name, *map(str, words)])
            else:
                status = runpy.run_path(str(tool))["main"]()
        except SystemExit as stop:
            status = stop.code
    assert not status, (name, words)
    return printed.getvalue()


def store_runs(checkout, version, out):
    import zoo

    load = getattr(zoo, "open_model", zoo.load) if version == "0.1.0" else zoo.load
    expected = {}
    for name, (config, *options) in RUNS[version].items():
        given = [checkout / "configs" / f"{config}.py", "--cfg-options", *SHORT, *options]
        if name == "fomm":
            run_command(checkout, "prepare", "flow", *given)
            shutil.copytree("flow", out / "flow")
        run_command(checkout, "train", *given, "--work-dir", name)
        (out / name).mkdir()
        for file in ("config.json", "last.pth"):
            shutil.copy(Path(name, file), out / name)
        expected[name] = {"stored": landmarks(load(name))}
        if name in PACKAGES:
            publish = ["--name", "frozen", "--license", "apache-2.0", "--hardware", "a CPU"]
            run_command(checkout, "publish", name, *publish, "--out", PACKAGES[name])
            shutil.copytree(PACKAGES[name], out / PACKAGES[name])
        resume = ["--work-dir", name, "--resume", "--cfg-options", "train.iterations=4"]
        run_command(checkout, "train", f"{name}/config.json", *resume)
        expected[name]["resumed"] = landmarks(load(name))
    return expected


def write_labelled_frames():
    """Write the folder ``frames``, of two animals, and ``labels.csv`` for five of them."""
    import cv2
    import numpy as np

    Path("frames").mkdir()
    rows = ["file,individual,head_x,head_y,tail_x,tail_y"]
    for t in range(10):
        image = np.full((80, 112, 3), 210, np.uint8)
        for name, x, y, heading in (("a", 20 + 7 * t, 20 + t, 1), ("b", 92 - 7 * t, 60, -1)):
            head, tail = (x + 9 * heading, y), (x - 9 * heading, y + t % 3)
            cv2.line(image, head, tail, (60, 60, 60), 5)
            cv2.circle(image, head, 4, (0, 0, 160), -1)
            if t % 2 == 0:
                rows.append(",".join(map(str, (f"{t}.png", name, *head, *tail))))
        cv2.imwrite(f"frames/{t}.png", image)
    Path("labels.csv").write_text("\n".join(rows) + "\n")


def tracked_points(ref):
    """Return the points that a model finds in ``frames``; None stands for a missing one."""
    import numpy as np

    import zoo

    xy = zoo.predict(ref, "frames", num_individuals=2).xy.astype(float).round(3)
    return np.where(np.isnan(xy), None, xy).tolist()


def store_fit(checkout, version, out):
    """Store a prepared set, the folder of a ``fit`` on it, its package, and results of it."""
    Path("project").mkdir()
    os.chdir("project")
    write_labelled_frames()
    settings = ["--size", 32, "--workers", 0, "--set", "autocrop=false", "annotations=labels.csv"]
    run_command(checkout, "prepare", "video", "frames", "--out", "set", *settings)
    words = ["set", "--out", "fitted", "--json", "--cfg-options", *FITS[version]]
    result = json.loads(run_command(checkout, "fit", *words))
    assert result["has_detector"]
    publish = ["--name", "frozen-fit", "--license", "apache-2.0", "--hardware", "a CPU"]
    run_command(checkout, "publish", "fitted", *publish, "--out", "package")
    run_command(checkout, "predict", "fitted", "frames", "--out", "results", "--individuals", 2)
    points = tracked_points("fitted")
    # Logs name the machine, and figures would double the size.
    for pattern in ("*log*", "events.*", "training.png", "keypoints.png", "*.gif", "panels/*"):
        for file in list(Path("fitted").rglob(pattern)):
            file.unlink()
    shutil.make_archive(str(out / "fit"), "zip", ".")
    return {"words": words, "points": points}


def write_subject_frames():
    """Write the folder ``frames``, of one animal before a static camera."""
    import cv2
    import numpy as np

    Path("frames").mkdir()
    for t in range(10):
        image = np.full((80, 112, 3), 210, np.uint8)
        cv2.ellipse(image, (22 + 7 * t, 30 + t), (10, 5), 10 * t, 0, 360, (0, 0, 160), -1)
        cv2.imwrite(f"frames/{t}.png", image)


def framed_points(ref, run):
    """Return the points that a model of ``FRAMED_RUNS`` finds in the whole ``frames``."""
    import zoo

    return zoo.predict(ref, "frames", crop=run == "subject").xy.astype(float).round(3).tolist()


def mask_areas():
    """Return the sum of each mask in ``set``."""
    import registry

    frames = registry.build({"type": "datasets/frames", "root": "set", "image_size": 32})
    return [float(frames.subject_mask(index).sum()) for index in range(len(frames))]


def store_framed_runs(checkout, out):
    """Store a prepared set with masks, and the runs of ``FRAMED_RUNS`` with their packages."""
    from registry.training.runner import train

    Path("framed").mkdir()
    os.chdir("framed")
    write_subject_frames()
    settings = ["--size", 32, "--workers", 0, "--finder", "motion"]
    run_command(checkout, "prepare", "video", "frames", "--out", "set", *settings)
    expected = {"mask_areas": mask_areas()}
    for run, arguments in FRAMED_RUNS.items():
        dataset = {"type": "datasets/frames", "image_size": 32, **arguments}
        train({**TINY_DETECTOR, "data": {"train": dataset}}, run)
        run_command(checkout, "publish", run, "--license", "apache-2.0", "--hardware", "a CPU")
        expected[run] = framed_points(run, run)
        for pattern in ("*log*", "tensorboard/events.*", "*.png"):
            for file in list(Path(run).glob(pattern)):
                file.unlink()
    shutil.make_archive(str(out / "framed"), "zip", ".")
    os.chdir("..")
    return expected


def store_set(checkout):
    write_subject_frames()
    options = ["--size", 32, "--workers", 0, "--set", "room=1.5"]
    run_command(checkout, "prepare", "video", "frames", "--out", "set", *options)


def store_regions(checkout):
    """Write two regions as ``annotate`` does, and the result of a model in them."""
    from components.data.formats.regions import read_regions, write_regions

    write_labelled_frames()
    Path("typed.yaml").write_text(TYPED_REGIONS)
    write_regions("rig.yaml", read_regions("typed.yaml"))
    shutil.unpack_archive(RELEASES / "0.5.0/fit.zip", "../fit")
    words = ["../fit/fitted", "frames", "--regions", "rig.yaml", "--out", "results"]
    run_command(checkout, "predict", *words)


def store_recipe(checkout):
    """Train the part of a recipe, and join and calibrate it."""
    write_subject_frames()
    rows = [f"{t}.png,{22 + 7 * t},{30 + t},{14 + 7 * t},30,{28 + 7 * t},34" for t in range(10)]
    Path("labels.csv").write_text("\n".join(["file,a_x,a_y,b_x,b_y,c_x,c_y", *rows]))
    settings = ["--size", 32, "--workers", 0, "--set", "annotations=labels.csv"]
    run_command(checkout, "prepare", "video", "frames", "--out", "set", *settings)
    part = {**TINY_DETECTOR, "data": {"train": {"type": "datasets/frames", "root": "set"}}}
    part["data"]["train"]["image_size"] = 32
    Path("part.py").write_text("".join(f"{key} = {value!r}\n" for key, value in part.items()))
    Path("joined.py").write_text(RECIPE)
    run_command(checkout, "train", "joined.py", "--work-dir", "run")


def store_masks(checkout):
    write_subject_frames()
    shutil.unpack_archive(RELEASES / "0.9.0/framed.zip", "../framed")
    run_command(
        checkout, "predict", "../framed/subject", "../framed/set", "--masks", "--out", "results"
    )


def store_student(checkout):
    import zoo
    from tests.support.tiny.students import small_student, write_masked_set

    write_masked_set(Path("set"))
    options = {**small_student(4, 60), "num_landmarks": 4, "train.amp": False}
    options["data.train.frame_dataset.encoder.encoder"] = TINY_BACKBONE
    options["data.train.frame_dataset.encoder.features"] = 16
    zoo.train("discovery_student", "set", work_dir="run", options=options)
    run_command(checkout, "publish", "run", "--license", "apache-2.0", "--hardware", "a CPU")


# version -> the function that writes a format which it introduced, and the model among its files
FORMATS = {
    "0.2.0": (store_set, None),
    "0.5.0": (store_regions, None),
    "0.6.0": (store_recipe, "run"),
    "0.9.0": (store_masks, None),
    "0.10.0": (store_student, "run"),
}


def store_format(checkout, version, out):
    import zoo

    store, model = FORMATS[version]
    Path("format").mkdir()
    os.chdir("format")
    store(checkout)
    expected = {"landmarks": landmarks(zoo.load(model))} if model else {}
    for pattern in ("*log*", "events.*", "*.gif", "results/*.mp4", "training.png", "sheets/*"):
        for file in list(Path().rglob(pattern)):
            file.unlink()
    shutil.make_archive(str(out / "format"), "zip", ".")
    os.chdir("..")
    return expected


def store_defaults(version):
    """Add the release's defaults to those that the migrations write into stored settings."""
    from registry import ROLES
    from registry.migrations.defaults import get_defaults

    file = RELEASES.parents[2] / "registry/migrations/defaults.json"
    owners = ["data", "train", "evaluate", "predict_thresholds"]
    owners += [name for role in ROLES.values() for name in role.built_in()]
    defaults = {owner: values for owner in sorted(owners) if (values := get_defaults(owner))}
    write_sections({**json.loads(file.read_text()), version: defaults}, file)


def write_sections(frozen, file):
    """Write the sections as JSON, with one line for each of their items."""
    sections = []
    for title, content in frozen.items():
        rows = (f"  {json.dumps(key)}: {json.dumps(value)}" for key, value in content.items())
        sections.append(f' "{title}": {{\n' + ",\n".join(rows) + "\n }")
    file.write_text("{\n" + ",\n".join(sections) + "\n}\n")


def main(checkout, version):
    sys.path.insert(0, str(checkout))
    os.environ.update(HF_HUB_OFFLINE="1", HF_HUB_CACHE="no_cache")  # so that fit uses no backbone
    import registry

    assert Path(registry.__file__).parents[1] == checkout
    out = RELEASES / version
    out.mkdir(parents=True)
    files = sorted((checkout / "configs").glob("[a-z]*.py"))
    configs = {file.stem: registry.load_config(file) for file in files}
    (out / "configs.json.gz").write_bytes(gzip.compress(json.dumps(configs).encode(), mtime=0))
    with tempfile.TemporaryDirectory() as temporary:
        os.chdir(temporary)
        frozen = {"landmarks": store_runs(checkout, version, out)}
        if version in FRAMED_VERSIONS:
            frozen["framed"] = store_framed_runs(checkout, out)
        if version in FORMATS:
            frozen["format"] = store_format(checkout, version, out)
        if version in FITS:
            frozen["fit"] = store_fit(checkout, version, out)
        os.chdir(out)
    write_sections(frozen, out / "frozen.json")
    if (checkout / "registry/migrations").is_dir():
        store_defaults(version)


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), sys.argv[2])
