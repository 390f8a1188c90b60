"""Generated checkpoints in the formats of the official implementations."""

import json
import shutil
from collections.abc import Callable
from pathlib import Path

import torch

from registry.contract import Batch, Outputs
from tests.support.official import autolink as of_autolink
from tests.support.official import bkind as of_bkind
from tests.support.official import factorized as of_factorized
from tests.support.official import imm as of_imm
from tests.support.official import keypointgan as of_keypointgan
from tests.support.official import monkeynet as of_monkeynet
from tests.support.official import tpsm as of_tpsm
from tests.support.official.fomm import model_of, states
from tests.support.official.golden_file import GOLDEN, Golden
from zoo.convert import keypointgan

NAME = "fomm_forward"


def write_config(folder: Path, model: dict | None = None, size: int = 64) -> Path:
    rest = {
        "losses": {},
        "data": {"test": {"type": "datasets/standin", "image_size": size, "num_keypoints": 5}},
        "train": {"iterations": 1, "batch_size": 1, "lr": 1e-3},
    }
    path = folder / "small_model.json"
    path.write_text(json.dumps({"image_size": size, "model": model or model_of(NAME), **rest}))
    return path


def write_fomm(golden: Golden, folder: Path) -> Path:
    torch.save({**states(golden), "epoch": 99}, folder / "cpk.pth.tar")
    return folder / "cpk.pth.tar"


def write_monkeynet(golden: Golden, folder: Path) -> Path:
    networks = {name: golden.weights(name) for name in of_monkeynet.NETWORKS}
    torch.save({**networks, "epoch": 99}, folder / "cpk.pth.tar")
    return folder / "cpk.pth.tar"


def write_bkind(golden: Golden, folder: Path) -> Path:
    model = {f"module.{key}": value for key, value in golden.weights("model").items()}
    torch.save({"epoch": 15, "state_dict": model, "best_loss": 0.5}, folder / "checkpoint.pth.tar")
    return folder / "checkpoint.pth.tar"


def write_tpsm(golden: Golden, folder: Path) -> Path:
    torch.save({**of_tpsm.states(golden), "epoch": 99}, folder / "cpk.pth.tar")
    return folder / "cpk.pth.tar"


def write_factorized(golden: Golden, folder: Path) -> Path:
    networks = of_factorized.official_states(golden)
    model = {f"module.{key}": value for key, value in networks["model"].items()}
    torch.save({"a": model, "b": networks["discriminator"], "step": 4}, folder / "model.pth")
    return folder / "model.pth"


def write_keypointgan(golden: Golden, folder: Path) -> Path:
    (folder / "checkpoints").mkdir()
    for network in keypointgan.RULES:
        step = 580000 if network == "offline_regressor" else 400000
        torch.save(golden.weights(network), folder / f"checkpoints/{step}_net_{network}.pth")
    return folder / "checkpoints"


def write_autolink(golden: Golden, folder: Path) -> Path:
    file = {"state_dict": golden.weights("model"), "epoch": 3, "hyper_parameters": {"thick": 0.1}}
    torch.save(file, folder / "last.ckpt")
    return folder / "last.ckpt"


def write_imm(golden: Golden, folder: Path) -> Path:
    for file in GOLDEN.glob("imm_tensorflow.ckpt.*"):
        shutil.copy(file, folder / file.name.replace("imm_tensorflow.ckpt", "model.ckpt-4000"))
    return folder / "model.ckpt-4000"


def check_fomm(golden: Golden, infer: Callable[[Batch], Outputs]) -> None:
    out = infer(Batch(source=golden.image("source"), driving=golden.image("driving")))
    golden.check("prediction", out.render)


def check_monkeynet(golden: Golden, infer: Callable[[Batch], Outputs]) -> None:
    source, video = of_monkeynet.images(golden)
    out = infer(Batch(source=source.expand(2, -1, -1, -1), driving=video))
    golden.check("prediction", of_monkeynet.clip(out.render))


def check_autolink(golden: Golden, infer: Callable[[Batch], Outputs]) -> None:
    found = infer(Batch(driving=golden.image("image")))
    golden.check("keypoints", found.landmarks.xy.flip(-1))
    golden.check("edge_map_first", found.drawn[:1])


def check_bkind(golden: Golden, infer: Callable[[Batch], Outputs]) -> None:
    out = infer(Batch(source=golden.image("frame"), driving=golden.image("later_frame")))
    golden.check("later_frame/x", out.landmarks.xy[..., 0])
    golden.check("reconstruction_first", 2 * out.render[:1])


def check_factorized(golden: Golden, infer: Callable[[Batch], Outputs]) -> None:
    out = infer(Batch(driving=golden.image("jittered"), source=golden.image("warped")))
    golden.check("composite", 2 * out.render - 1)
    golden.check("mask_a", out.layers.mask)


def check_keypointgan(golden: Golden, infer: Callable[[Batch], Outputs]) -> None:
    out = infer(Batch(driving=golden.image("target"), source=golden.image("condition")))
    golden.check("points", out.landmarks.xy)
    golden.check("reconstruction", 2 * out.render - 1)


def check_imm(golden: Golden, infer: Callable[[Batch], Outputs]) -> None:
    out = infer(Batch(driving=golden.image("future"), source=golden.image("image")))
    golden.check("points_yx", out.landmarks.xy.flip(-1))
    golden.check("render", 255 * out.render.permute(0, 2, 3, 1))


CASES = {
    "autolink": (
        *("autolink_forward", of_autolink.model_of(7), 128),
        *(write_autolink, check_autolink),
    ),
    "fomm": (NAME, model_of(NAME), 64, write_fomm, check_fomm),
    "monkeynet": (
        *("monkeynet_forward", of_monkeynet.model_of(), 32),
        *(write_monkeynet, check_monkeynet),
    ),
    "bkind": ("bkind_forward", of_bkind.model_of(6, 16), 64, write_bkind, check_bkind),
    "tpsm": ("tpsm_forward", of_tpsm.model_of("tpsm_forward"), 64, write_tpsm, check_fomm),
    "factorized": (
        "factorized_forward",
        of_factorized.model_of(critic=True, **of_factorized.FORWARD["factorized_forward"]),
        64,
        *(write_factorized, check_factorized),
    ),
    "keypointgan": (
        *("keypointgan_forward", of_keypointgan.model_of(4), 128),
        *(write_keypointgan, check_keypointgan),
    ),
    "imm": ("imm_tensorflow", of_imm.MODEL, 32, write_imm, check_imm),
}
