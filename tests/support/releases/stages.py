"""What a user does with a stored run. Each stage returns arrays by name, to be compared."""

import pickle
from contextlib import suppress
from pathlib import Path

import numpy as np
import torch

import registry
import zoo
from registry.training.runner import train
from tests.support.journey.commands import command
from tests.support.releases.storing import list_intact, write_all
from tests.support.releases.subclasses import own_subclass
from zoo.models.preprocess import Preprocess

RUN = "runs/stored"
PACKAGE = "packages/stored"
KEPT = Path("runs/kept")  # what the program has stored by itself
OWN_FILE, OWN_TEXT = Path(RUN, "record.json"), '{"animal": "M17"}'
RAW_CLIP = Path("raw_clip")  # the recording of a set that is cropped to its subject
FORECAST_STEPS = 2
MAX_CHECKPOINT_SIZE = 10_000_000  # bytes; a part that cannot be made tiny would take a minute
# A new run may augment in another way, so this one learns nothing and shows what it has loaded.
FINE_TUNING = {
    "train.init.pipeline": f"{RUN}/last.pth",
    "train.iterations": 1,
    "train.lr": 1e-12,
    "train.measure_images": False,
    "train.panels_every": 0,
    "custom_hooks": [{"type": "hooks/own/fixed_statistics"}],
}
# These names stand for another model since 0.8.0, so the stored config is fine-tuned.
CORRECTED_MODELS = ("autolink_h36m", "dve_celeba", "mraa_taichi", "sanchez_celeba")


def run_stage(stage, project):
    torch.manual_seed(0)
    with own_subclass():
        return stage(project)


def start(project):
    """Train the first of two steps."""
    options = project.options | {"train.iterations": 1}
    train(registry.load_config(project.config, options), RUN)
    assert Path(RUN, "last.pth").stat().st_size < MAX_CHECKPOINT_SIZE, "the model is too large"


def load(project):
    return apply_model(RUN, project)


def predict(project):
    return {"points": zoo.predict(RUN, project.recordings[0]).xy}


def predict_crops(project):
    if not RAW_CLIP.exists():
        return {}
    return {"points": zoo.predict(RUN, RAW_CLIP, crop=True).xy}


def evaluate(project):
    rows = command(f"evaluate {RUN}")
    return {
        f"score {row['protocol']}/{row['metric']}": np.array(row["value"], float) for row in rows
    }


def publish(project):
    command(f"publish {RUN} --license mit --out {PACKAGE}")
    return load_package(project)


def load_package(project):
    return apply_model(PACKAGE, project)


def fine_tune(project):
    if project.config in CORRECTED_MODELS or _ignored_num_landmarks(project):
        cfg = registry.load_config(f"{RUN}/config.json", FINE_TUNING)
    else:
        cfg = registry.load_config(project.config, project.options | FINE_TUNING)
    train(cfg, "runs/tuned")
    return apply_model("runs/tuned", project)


def _ignored_num_landmarks(project):
    """Before 0.8.0, a user's config could get another number, which a new run does not repeat."""
    if not Path(project.config).is_file():
        return False
    return load(project)["points"].shape[1] != project.options["num_landmarks"]


def resume(project):
    train(registry.load_config(project.config, project.options), RUN, resume="auto")
    return apply_model(RUN, project)


def store(project, folder=KEPT):
    """Keep the config, the entry's scores and the tracks, and leave a file in the run's folder."""
    write_all(registry.load_config(project.config, project.options), folder / "config")
    write_all(zoo.list("factorized-puppets")[0].results, folder / "results")
    with suppress(Exception):  # the stage `predict` shows why
        tracks = zoo.predict(RUN, project.recordings[0])
        (folder / "tracks.pickle").write_bytes(pickle.dumps(tracks))
        tracks.save(folder / "tracks.npz")
    if not OWN_FILE.exists():
        OWN_FILE.write_text(OWN_TEXT)


def read_back(project, folder=KEPT):
    """Return what has survived of `store`, which the earlier release has called."""
    names = [
        f"{kind}/{name}" for kind in ("config", "results") for name in list_intact(folder / kind)
    ]
    if OWN_FILE.read_text() == OWN_TEXT:
        names.append("own file")
    results = dict.fromkeys(names, np.ones(1))
    if (folder / "tracks.npz").exists():
        tracks = pickle.loads((folder / "tracks.pickle").read_bytes())
        results["points"] = np.stack([tracks.xy, zoo.Tracks.load(folder / "tracks.npz").xy])
    return results


def store_again(project):
    """Store and read in one release. It precedes `resume`, which may train and then fail."""
    folder = KEPT / "again"
    store(project, folder)
    return read_back(project, folder)


STAGES = (
    *(load, predict, predict_crops, evaluate, publish),
    *(store_again, fine_tune, resume, read_back),
)


def apply_trained_network(project):
    """Train, and return what ``load`` must give if frames are stretched, without a stored file."""
    network = train(registry.load_config(project.config, project.options), RUN).evaluated().eval()
    inputs = Preprocess(image_size=project.options["image_size"])(project.images[::2])
    return {"points": inputs.to_original(network.predict(inputs.images).landmarks.xy)}


def start_beside_first_stage(project):
    """Train a forecast again; return what its frozen part draws, and its latest first stage."""
    stored = set(Path("runs").glob("*/last.pth"))
    train(registry.load_config(project.config, project.options), "runs/again")
    added = set(Path("runs").glob("*/last.pth")) - stored - {Path("runs/again/last.pth")}
    (file,) = added or stored - {Path(RUN, "last.pth")}
    first_stage = zoo.load(file)
    images = first_stage.preprocess(project.images).images
    models = (zoo.load("runs/again").image_pipeline, first_stage)
    return [{"pictures": model.reconstruct(images[:1], images[-1:]).numpy()} for model in models]


@torch.no_grad()
def apply_model(folder, project):
    """Return a stored model's points in pixels of the project's images, and what it draws."""
    model = zoo.load(folder)
    inputs = model.preprocess(project.images[::2])
    images = inputs.images
    torch.manual_seed(0)
    xy = model.predict(images.clone()).landmarks.xy  # a user's part may work in place
    results = {"points": inputs.to_original(xy)}
    if hasattr(model, "reconstruct"):
        results["pictures"] = model.reconstruct(images[:1].clone(), images[-1:].clone()).numpy()
    elif hasattr(model, "forecast"):
        results["pictures"] = model.forecast(images[None], FORECAST_STEPS).numpy()
    return results
