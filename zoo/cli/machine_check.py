"""Checks of this machine for ``keypoint-zoo doctor``: device, results, video, Hub and backbones.

Each check imports what it needs, so that a broken library fails only the checks that use it.
"""

import contextlib
import getpass
import os
import platform
import re
import tempfile
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from importlib import metadata
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from registry.errors import as_library_error, format_error
from registry.io import folders
from registry.io.hub_models import COMMITS, WEIGHTS_FILE, download_command
from zoo.package.schema import LIBRARY_VERSION

if TYPE_CHECKING:
    from torch import Tensor

Status = Literal["ok", "note", "failed"]
Outcome = tuple[Status, str]

DISTRIBUTIONS = (
    *("torch", "torchvision", "triton", "timm", "mmengine", "numpy", "av", "huggingface-hub"),
    "transformers",
)
# The builds of each library install the same files, so that the last one overwrites the others.
# The first is the one that dependencies bring; the later a build stands, the more it adds.
BUILDS = {
    "OpenCV": (
        *("opencv-python", "opencv-python-headless"),
        *("opencv-contrib-python", "opencv-contrib-python-headless"),
    ),
    "ONNX Runtime": (
        *("onnxruntime", "onnxruntime-openvino", "onnxruntime-directml", "onnxruntime-qnn"),
        *("onnxruntime-migraphx", "onnxruntime-rocm", "onnxruntime-gpu"),
    ),
}
CONFIG, MODEL = "keypointgan_puppets", "keypointgan-puppets"  # they need no download
# From the CPU's results. Rounding switches some ReLUs, so gradients differ far more than losses.
MAX_LOSS_DIFFERENCE, MAX_GRADIENT_DIFFERENCE, MAX_PIXELS = 0.001, 0.05, 0.25
MAX_GREY_LEVELS = 8  # that H.264 may change a flat colour by


@dataclass(frozen=True)
class Check:
    """The result of one check.

    Attributes:
        name: what was checked.
        status: ``note`` is no fault of the installation, such as a machine without a network.
        text: one line, without tokens and user names.
    """

    name: str
    status: Status
    text: str


def check_machine(device: str | None = None) -> Iterator[Check]:
    """Run the checks one by one; an error in one is its result, and the others still run.

    Args:
        device: as for :func:`registry.runtime.device.select_device`.
    """
    checks: dict[str, Callable[[], Outcome]] = {
        "system": _describe_system,
        "packages": _list_packages,
        **{library: partial(_check_builds, library) for library in BUILDS},
        "device": partial(_check_device, device),
        "training": partial(_check_training, device),
        "prediction": partial(_check_prediction, device),
        "video": _check_video,
        "Hub": _check_hub,
        **{repo_id: partial(_check_backbone, repo_id) for repo_id in COMMITS},
    }
    for name, check in checks.items():
        try:
            status, text = check()
        except Exception as error:  # whatever breaks belongs in the report
            status, text = "failed", format_error(as_library_error(error) or error)
        yield Check(name, status, redact(text))


def redact(text: str) -> str:
    """Remove the Hub's token, the passwords of URLs and the user's name in paths from a text."""
    with contextlib.suppress(Exception):  # a broken client has not read a token either
        from huggingface_hub import get_token

        if token := get_token():
            text = text.replace(token, "***")
    text = re.sub(r"(?<=://)[^/\s]*@", "***@", text)
    with contextlib.suppress(RuntimeError):  # containers may have no home folder
        for home in {Path.home(), Path.home().resolve()} - {Path("/")}:
            text = re.sub(rf"(?<![\w/\\]){re.escape(str(home))}(?![\w-])", "~", text)
    with contextlib.suppress(KeyError, OSError, ImportError):  # ... and no name for the user
        # also as a part of a folder's name, as in /tmp/torchinductor_NAME
        user = re.compile(rf"(?<![^\W_]){re.escape(getpass.getuser())}(?![^\W_])")
        text = re.sub(
            r"(?<![\w.])(?:[A-Z]:)?[~/\\]\S+", lambda path: user.sub("USER", path[0]), text
        )
    return text


def _describe_system() -> Outcome:
    python = f"{platform.python_implementation()} {platform.python_version()}"
    return "ok", f"keypoint-zoo {LIBRARY_VERSION}, {python}, {platform.platform()}"


def _find_versions(names: Iterable[str]) -> dict[str, str]:
    versions = {}
    for name in names:
        with contextlib.suppress(metadata.PackageNotFoundError):
            versions[name] = metadata.version(name)
    return versions


def _list_packages(names: Iterable[str] = DISTRIBUTIONS) -> Outcome:
    return "ok", ", ".join(map(" ".join, _find_versions(names).items())) or "not installed"


def _check_builds(library: str) -> Outcome:
    """Report builds that overwrite each other, with the line that restores the user's own."""
    versions = _find_versions(BUILDS[library])
    status, listed = _list_packages(versions)
    if len(versions) < 2:
        return status, listed
    *_, own = versions
    # Uninstalling the others instead would delete the shared files, and fail `pip check`.
    return "note", (
        f"{listed} share their files, so the one that was installed last is in use. To restore "
        f"{own}, run `pip install --force-reinstall --no-deps {own}=={versions[own]}`"
    )


def _check_device(name: str | None) -> Outcome:
    import torch

    from registry.runtime.device import default_device, fast_bfloat16, select_device

    device, reason = default_device() if name is None else (select_device(name), "it was asked for")
    bfloat16 = "native" if fast_bfloat16(str(device), backward=False) else "not used"
    if bfloat16 == "native" and not fast_bfloat16(str(device)):
        bfloat16 = "native for inference, but not for training"
    facts = [
        f"{device}, because {reason}",
        f"bfloat16 is {bfloat16}",
        f"{torch.get_num_threads()} of {os.cpu_count()} CPU threads",
    ]
    if torch.version.cuda:
        facts.append(f"torch is built for CUDA {torch.version.cuda}")
    if (visible := os.environ.get("CUDA_VISIBLE_DEVICES")) is not None:
        facts.append(f"CUDA_VISIBLE_DEVICES={visible}")
    has_gpu = torch.cuda.is_available()
    for index in range(torch.cuda.device_count() if has_gpu else 0):
        with contextlib.suppress(RuntimeError):  # the reason above has the driver's error
            gpu = torch.cuda.get_device_properties(index)
            memory = f"{gpu.total_memory / 2**30:.0f} GiB"
            facts.append(f"cuda:{index} is {gpu.name}, sm_{gpu.major}{gpu.minor}, {memory}")
    is_fallback = has_gpu and name is None and device.type == "cpu"
    return "failed" if is_fallback else "ok", "; ".join(facts)


def _check_training(name: str | None) -> Outcome:
    from registry.runtime.device import select_device

    device = select_device(name)
    loss, gradient = _take_step(str(device))
    text = f"a step of {CONFIG} on {device} has the loss {loss:.4f}"
    if device.type == "cpu":
        return "ok", text
    cpu_loss, cpu_gradient = _take_step("cpu")
    loss_difference = abs(loss - cpu_loss) / abs(cpu_loss)
    difference = float((gradient - cpu_gradient).norm() / cpu_gradient.norm())
    agrees = loss_difference <= MAX_LOSS_DIFFERENCE and difference <= MAX_GRADIENT_DIFFERENCE
    return "ok" if agrees else "failed", (
        f"{text}; with --precision float32, it differs from the CPU's by {loss_difference:.3%} "
        f"(allowed: {MAX_LOSS_DIFFERENCE:.1%}), its gradient by {difference:.2%} "
        f"({MAX_GRADIENT_DIFFERENCE:.0%})"
    )


def _take_step(device: str) -> tuple[float, Tensor]:
    """Train fresh, seeded weights for one step in float32; return its loss and its gradient."""
    import torch

    from registry.build import build, build_model
    from registry.config.loader import load_config
    from registry.config.sections import parse_section
    from registry.data.loader import LazyDatasets, train_loader
    from registry.runtime.device import use_device
    from registry.runtime.modules import to_channels_last
    from registry.runtime.precision import EXACT, use_precision
    from registry.training.optim.optimizer import build_optimizer
    from registry.training.step import TrainModule, build_optim_wrapper

    cfg = load_config(CONFIG, {"train.amp": False})
    settings, data = parse_section(cfg, "train"), parse_section(cfg, "data")
    batch = {"batch_size": settings.batch_size, "seed": settings.seed}
    # TF32, which recent GPUs use for convolutions, would change this gradient by an eighth
    with use_device(device) as selected, use_precision(EXACT), torch.random.fork_rng(devices=[]):
        torch.default_generator.manual_seed(0)
        transforms = build(list(data.transforms), "data.transforms", "transforms")
        losses = build(cfg["losses"], "losses", "losses")
        module = TrainModule(build_model(cfg), losses, transforms)
        to_channels_last(module.to(selected.type)).train()
        optimizer = build_optim_wrapper(build_optimizer(module, settings), settings)
        [inputs] = train_loader(LazyDatasets(data), iterations=1, **batch, rank=0, ranks=1)
        loss, _ = module.parse_losses(module(**inputs))
        loss.backward()  # type: ignore[no-untyped-call]
        parameters = list(module.parameters())
        gradient = torch.cat([p.grad.flatten() for p in parameters if p.grad is not None]).cpu()
        optimizer.step()
        if not all(parameter.isfinite().all() for parameter in parameters):
            raise FloatingPointError("the optimizer has made weights that are not finite.")
    return loss.item(), gradient


def _check_prediction(name: str | None) -> Outcome:
    import numpy as np

    from registry.build import build
    from registry.data.loader import sample_fixed
    from registry.runtime.device import select_device
    from zoo.models.load import load
    from zoo.models.verify import verify

    device = select_device(name)
    if problems := verify(MODEL, deep=True).problems:
        return "failed", f"{MODEL} on the CPU: {' '.join(problems)}"
    text = f"{MODEL} gives its stored outputs on the CPU"
    if device.type == "cpu":
        return "ok", text
    puppets = build({"type": "datasets/puppets", "split": "test", "image_size": 64}, "doctor")
    images, points = [sample_fixed(puppets, index)["target"] for index in range(4)], []
    for each in ("cpu", str(device)):
        model: Any = load(MODEL, device=each)
        batch = model.preprocess(images)
        points.append(batch.to_original(model.predict(batch).landmarks.xy))
    pixels = np.linalg.norm(points[0] - points[1], axis=-1).max()
    return "ok" if pixels <= MAX_PIXELS else "failed", (
        f"{text}; on {device}, its landmarks differ by {pixels:.3f} pixels (allowed: {MAX_PIXELS})"
    )


def _check_video() -> Outcome:
    import av
    import numpy as np

    from components.data.media.video import VideoReader
    from components.data.media.video_writer import write_video

    colours = np.array([(30 * i, 220 - 25 * i, 60) for i in range(8)], np.uint8)
    frames = np.tile(colours[:, None, None], (1, 48, 64, 1))
    with tempfile.TemporaryDirectory() as folder:
        write_video(Path(folder, "check.mp4"), frames, 25)
        decoded = list(VideoReader(Path(folder, "check.mp4")))
    if len(decoded) != len(frames):
        return "failed", f"of {len(frames)} frames written as H.264, {len(decoded)} are read back"
    levels = np.abs(np.stack(decoded).astype(int) - frames).max()
    return "ok" if levels <= MAX_GREY_LEVELS else "failed", (
        f"FFmpeg {av.ffmpeg_version_info} writes and reads H.264 to within {levels} grey levels"
    )


def _check_hub() -> Outcome:
    """Ask for the size of a backbone, as its download would; nothing is fetched."""
    import huggingface_hub as hub
    from huggingface_hub import constants

    from registry.io.downloads import fetch_hub_size

    if constants.HF_HUB_OFFLINE:
        return "note", "not asked, because HF_HUB_OFFLINE is set"
    repo_id, revision = next(iter(COMMITS.items()))
    url = hub.hf_hub_url(repo_id, WEIGHTS_FILE, revision=revision)
    token = "a token is set" if hub.get_token() else "no token is set"
    try:
        fetch_hub_size(url)
    except Exception as error:  # of the client's HTTP library
        reason = redact(format_error(error))[:200]  # in this order: a cut token would be missed
        return "note", f"{constants.ENDPOINT} does not serve {repo_id} ({reason}); {token}"
    return "ok", f"{constants.ENDPOINT} serves {repo_id}; {token}"


def _check_backbone(repo_id: str) -> Outcome:
    from safetensors import SafetensorError, safe_open

    from zoo.hub import cache

    revision = COMMITS[repo_id]
    file = cache.find_file(repo_id, revision, WEIGHTS_FILE, None)
    if file is None:
        when = f"when first needed, or by `{download_command(repo_id, revision)}`"
        return "note", f"not in {cache.cache_root()}; it is downloaded {when}"
    # the client names a file by its sha256, except on systems without symbolic links
    blob = file.resolve()
    is_intact = not re.fullmatch("[0-9a-f]{64}", blob.name) or folders.sha256(blob) == blob.name
    try:
        with safe_open(file, "numpy"):
            pass
    except SafetensorError:
        is_intact = False
    if not is_intact:
        return "failed", f"damaged. Delete {file.parents[2]} to download it again."
    return "ok", f"cached in {cache.cache_root()} ({file.stat().st_size / 1e6:.0f} MB)"
