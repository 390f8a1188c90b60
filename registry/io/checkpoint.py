"""Checkpoints of a training run: plain types, written atomically, read without running any code.

The file is torch's zip file. Its comment holds a digest of all bytes before the comment, which
every load checks. Files without a comment rely on the zip's CRCs.
"""

import hashlib
import json
import random
import re
import warnings
import zipfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, BinaryIO

import numpy as np
import torch
from torch import Tensor, nn

from registry.errors import ConfigError
from registry.framing import FRAMING_KEY
from registry.io.atomic import atomic_write
from registry.io.provenance import RELEASE
from registry.legacy_weights import is_legacy_file
from registry.migrations.configs import RELEASE_KEY, migrate_config
from registry.runtime import shell
from registry.runtime.device import select_device
from registry.signatures import accepts
from registry.wording import list_some

DIGEST_PREFIX = b"keypoint-zoo sha256 "  # followed by 64 hexadecimal digits
COMMENT_BYTES = len(DIGEST_PREFIX) + 64
ZIP_END_SIGNATURE = b"PK\x05\x06"  # begins the zip's end record: 22 bytes, then the comment
RESUME_KEYS = ("iteration", "config", "ranks", "ema_count")  # required along with "optimizer"
START_KEY = "start"  # see registry.io.start_weights
CONVERT_ADVICE = (
    "If a paper's official code wrote it, run `keypoint-zoo convert SOURCE FILE --install NAME`, "
    "and give that name instead."
)
DAMAGE_ADVICE = "Use a copy, or another checkpoint"
ADAM_MOMENTS = ("exp_avg", "exp_avg_sq")  # of Adam, besides its "step"


def save(state: Mapping[str, Any], path: Path) -> None:
    """Write ``state`` atomically: ``path`` holds either the old or the whole new checkpoint."""
    with atomic_write(path, sync=True) as temporary, temporary.open("w+b") as file:
        torch.save({**state, "sealed": True, RELEASE_KEY: RELEASE}, file)
        file.seek(-2, 2)  # the length of the comment, so far 0
        file.write(COMMENT_BYTES.to_bytes(2, "little"))
        digest = _hash_prefix(file, file.tell())
        file.write(DIGEST_PREFIX + digest)


def load(path: str | Path) -> dict[str, Any]:
    """Read a checkpoint written by :func:`save` onto the CPU, and validate digest and structure.

    Returns:
        ``model``: name -> tensor; and, unless only weights were saved, what
        :meth:`registry.training.job.Job.save` writes.

    Raises:
        ConfigError: the file does not exist, is damaged, or is not a checkpoint of this library.
    """
    path = Path(path)
    if not path.is_file():
        raise ConfigError(
            f"there is no checkpoint '{path}'. Train first: keypoint-zoo train CONFIG --work-dir "
            f"{shell.quote(str(path.parent))}"
        )
    if is_legacy_file(path):
        raise ConfigError(f"{path} is not a checkpoint of keypoint-zoo. {CONVERT_ADVICE}")
    with path.open("rb") as file:
        has_digest = _read_trailer(file)[22:].startswith(DIGEST_PREFIX)
        reason = _find_corruption(file, has_digest)
        file.seek(0)
        try:
            if not reason:
                with warnings.catch_warnings():  # torch warns of tensor types rejected below
                    warnings.simplefilter("ignore")
                    state = torch.load(file, map_location="cpu", weights_only=True)
        except Exception as error:
            reason = _describe_load_error(error)
    if reason:
        raise ConfigError(f"{path} cannot be read safely, so it is not loaded: {reason}.")
    if not isinstance(state, dict) or "model" not in state:
        raise ConfigError(
            f"{path} is not a checkpoint of keypoint-zoo: it has no 'model'. {CONVERT_ADVICE}"
        )
    if state.pop("sealed", False) and not has_digest:
        raise ConfigError(
            f"{path} was changed by another program: its digest is missing. {DAMAGE_ADVICE}."
        )
    for problem in _iter_problems(state):
        raise ConfigError(
            f"{path} is not a checkpoint of keypoint-zoo: {problem}. Use another checkpoint."
        )
    release = state.pop(RELEASE_KEY, None)
    if "config" in state:
        with suppress(RecursionError):  # loading such a config reports it
            state["config"] = json.dumps(migrate_config(json.loads(state["config"]), release))
    return state


def _hash_prefix(file: BinaryIO, size: int) -> bytes:
    """Return the SHA-256 of the first ``size`` bytes, and leave the position after them."""
    file.seek(0)
    hasher = hashlib.sha256()
    # if the file was truncated meanwhile, the digest will differ
    while block := file.read(min(size, 1 << 20)):
        hasher.update(block)
        size -= len(block)
    return hasher.hexdigest().encode()


def _read_trailer(file: BinaryIO) -> bytes:
    """Return the last bytes of a file: the zip's end record and the digest comment."""
    file.seek(max(file.seek(0, 2) - COMMENT_BYTES - 22, 0))
    return file.read()


def _find_corruption(file: BinaryIO, has_digest: bool) -> str:
    """Return what is wrong with the bytes of a checkpoint, or ''."""
    trailer, size = _read_trailer(file), file.tell()
    file.seek(0)
    if file.read(4) != b"PK\x03\x04":
        return "it is not a checkpoint"
    if (
        has_digest
        and _hash_prefix(file, size - COMMENT_BYTES) != trailer[22 + len(DIGEST_PREFIX) :]
    ):
        return f"it is damaged: its bytes do not match its digest. {DAMAGE_ADVICE}"
    if not has_digest and trailer[-22:-18] + trailer[-2:] != ZIP_END_SIGNATURE + b"\0\0":
        return f"it is damaged or incomplete. {DAMAGE_ADVICE}"
    try:
        archive = zipfile.ZipFile(file)
        records = archive.infolist()
        if any(record.compress_type != zipfile.ZIP_STORED for record in records):
            return "its records are compressed, which those of a checkpoint are not"
        if sum(record.file_size for record in records) > size:
            return "its records are stated to be larger than the file"
        if not has_digest and (bad_record := archive.testzip()) is not None:
            return f"it is damaged: {bad_record} does not match its sum. {DAMAGE_ADVICE}"
    except (zipfile.BadZipFile, ValueError, NotImplementedError, EOFError, RuntimeError) as error:
        return f"it is damaged ({error}). {DAMAGE_ADVICE}"
    return ""


def _describe_load_error(error: Exception) -> str:
    """Say why torch.load failed, without torch's advice to load the file unsafely."""
    text = str(error) or type(error).__name__
    if match := re.search(r"\bGLOBAL (\S+)", text):
        return f"it asks for '{match[1][:80]}', but may hold plain data only"
    if "weights_only" in text or "Weights" in text:
        return "it holds more than plain data"
    return text.splitlines()[0].rstrip(".")


def _iter_problems(state: Mapping[Any, Any]) -> Iterator[str]:
    """Yield each deviation from the structure that :class:`registry.training.job.Job` saves."""
    yield from _iter_tensor_problems(state["model"], "'model'")
    for key in ("ema", START_KEY):
        if state.get(key) is not None:
            yield from _iter_tensor_problems(state[key], f"'{key}'")
    for key in ("iteration", "ema_count", "batch"):
        if not _is_count(state.get(key, 0)):
            yield f"'{key}' must be a number of at least 0"
    if not isinstance(state.get(FRAMING_KEY, {}), dict):
        yield f"'{FRAMING_KEY}' must be a dict"
    config = None
    if "config" in state:
        text = state["config"]
        with suppress(ValueError, RecursionError):
            config = json.loads(text) if isinstance(text, str) else None
        if not isinstance(config, dict):
            yield "'config' must be the JSON text of a config"
    if "optimizer" not in state:
        return
    if missing := [key for key in RESUME_KEYS if key not in state]:
        yield f"it has no '{missing[0]}'"
    wrapper = config.get("optim_wrapper") if config else None
    is_adam = not (isinstance(wrapper, dict) and wrapper.get("optimizer"))
    yield from _iter_optimizer_problems(state["optimizer"], is_adam)
    if not isinstance(state.get("hooks", {}), dict):
        yield "'hooks' must be a dict"
    if not isinstance(state["ranks"], list) or not state["ranks"]:
        yield "'ranks' must be a list with an item for each process"
    for rank, rank_state in enumerate(state["ranks"]):
        if not isinstance(rank_state, dict) or not {"random", "buffers"} <= rank_state.keys():
            yield f"item {rank} of 'ranks' must have 'random' and 'buffers'"
        yield from _iter_tensor_problems(rank_state["buffers"], f"the buffers of process {rank}")
        try:
            states = _unpack_rng_state(rank_state["random"])
            torch.Generator().set_state(states[0])
            np.random.RandomState().set_state(states[2])
            random.Random().setstate(states[3])
        except TypeError, ValueError, KeyError, RuntimeError, OverflowError, AttributeError:
            yield f"the states of the random generators of process {rank} are not valid"


def _is_count(value: Any) -> bool:
    return isinstance(value, int) and not isinstance(value, bool) and value >= 0


def _iter_tensor_problems(tensors: Any, label: str) -> Iterator[str]:
    if not isinstance(tensors, dict):
        yield f"{label} must be a dict of names and tensors"
        return
    for name, value in tensors.items():
        if not isinstance(name, str):
            yield f"{label} must have names as keys, but has {str(name)[:40]!r}"
        if not is_dense_tensor(value):
            yield f"{label} must hold plain tensors, but '{str(name)[:80]}' is not one"


def is_dense_tensor(value: Any) -> bool:
    """Return whether this is a dense CPU tensor: not sparse, quantized or on the meta device."""
    return (
        isinstance(value, Tensor)
        and value.layout is torch.strided
        and value.device.type == "cpu"
        and not value.is_quantized
        and not value.is_nested
    )


def _iter_optimizer_problems(optimizer: Any, is_adam: bool) -> Iterator[str]:
    if not isinstance(optimizer, dict) or not {"state", "param_groups"} <= optimizer.keys():
        yield "'optimizer' must have 'state' and 'param_groups'"
        return
    state, groups = optimizer["state"], optimizer["param_groups"]
    if not isinstance(groups, list) or not all(
        isinstance(group, dict) and isinstance(group.get("params"), list) for group in groups
    ):
        yield "the optimizer's 'param_groups' must be a list of dicts with 'params'"
    if not is_adam:
        if not isinstance(state, dict) or not all(isinstance(v, dict) for v in state.values()):
            yield "the optimizer's 'state' must hold a dict for each parameter"
    elif not isinstance(state, dict) or not all(
        _is_count(key)
        and isinstance(parameter_state, dict)
        and parameter_state.keys()
        in ({"step", *ADAM_MOMENTS}, {"step", "momentum"})  # Adam's, Muon's
        and all(map(is_dense_tensor, parameter_state.values()))
        for key, parameter_state in state.items()
    ):
        yield f"the optimizer's 'state' must hold step, {', '.join(ADAM_MOMENTS)} of each parameter"


def model_weights(state: Mapping[str, Any]) -> dict[str, Any]:
    """Return the pipeline's state dict, with averaged weights if the run kept them."""
    if state.get("ema"):
        return dict(state["ema"])
    prefix = "pipeline."
    return {k.removeprefix(prefix): v for k, v in state["model"].items() if k.startswith(prefix)}


def load_submodule(module: nn.Module, state: Mapping[str, Any], part: str, label: str) -> None:
    """Load the weights of one part of a trained pipeline, strictly.

    Args:
        module: the part to load into.
        state: a loaded checkpoint.
        part: its name in that checkpoint's pipeline; ``pipeline`` for all of it.
        label: prefix of error messages.

    Raises:
        ConfigError: names or shapes differ.
    """
    prefix = "" if part == "pipeline" else f"{part}."
    weights = {
        k.removeprefix(prefix): v for k, v in model_weights(state).items() if k.startswith(prefix)
    }
    weights = upgrade_state_dict(module, weights)
    check_state_dict(weights, module.state_dict(), label)
    module.load_state_dict(weights)


def upgrade_state_dict(module: nn.Module, state: Mapping[str, Tensor]) -> dict[str, Tensor]:
    """Return stored tensors under the names that the parts of a module now save them with."""
    upgraded = dict(state)
    for name, part in module.named_modules():
        upgrade: Any = getattr(type(part), "upgrade_state_dict", None)
        # Modules of other libraries have a method of this name that takes other arguments.
        if accepts(upgrade, part, upgraded, prefix=""):
            upgrade(part, upgraded, prefix=f"{name}." if name else "")
    return upgraded


def check_state_dict(
    saved: Mapping[str, Tensor], expected: Mapping[str, Tensor], label: str
) -> None:
    """Check that a saved state dict matches that of a module.

    Args:
        saved: the saved tensors.
        expected: the state dict of the module.
        label: prefix of error messages.

    Raises:
        ConfigError: names, shapes or dtype categories (integer, float, complex) differ.
    """
    problems = [f"missing {k}" for k in expected if k not in saved]
    problems += [f"unexpected {k}" for k in saved if k not in expected]
    common = [(k, saved[k], v) for k, v in expected.items() if k in saved]
    problems += [
        f"{k} is {tuple(a.shape)}, needs {tuple(b.shape)}"
        for k, a, b in common
        if a.shape != b.shape
    ]
    problems += [
        f"{k} is {a.dtype}, needs {b.dtype}"
        for k, a, b in common
        if (a.is_complex(), a.is_floating_point()) != (b.is_complex(), b.is_floating_point())
    ]
    if problems:
        listed = list_some(problems, separator="; ")
        raise ConfigError(f"{label}: the weights do not fit the model: {listed}.")


def get_rng_state() -> dict[str, Any]:
    """Return the state of every random generator that training may use, as plain types."""
    algorithm, keys, position, has_gauss, gauss = np.random.get_state(legacy=True)  # noqa: NPY002
    device = select_device()
    return {
        "torch": torch.get_rng_state(),
        "cuda": torch.cuda.get_rng_state_all() if device.type == "cuda" else [],
        **({"mps": torch.mps.get_rng_state()} if device.type == "mps" else {}),
        "numpy": [
            algorithm,
            torch.from_numpy(np.asarray(keys).astype(np.int64)),
            int(position),
            int(has_gauss),
            float(gauss),
        ],
        "python": list(random.getstate()),
    }


def set_rng_state(state: Mapping[str, Any]) -> None:
    """Restore what :func:`get_rng_state` returned."""
    torch_state, cuda_states, numpy_state, python_state = _unpack_rng_state(state)
    torch.set_rng_state(torch_state)
    if select_device().type == "mps" and "mps" in state:
        torch.mps.set_rng_state(state["mps"])
    if select_device().type == "cuda":
        for device, device_state in zip(range(torch.cuda.device_count()), cuda_states):
            torch.cuda.set_rng_state(device_state, device)
    np.random.set_state(numpy_state)  # noqa: NPY002
    random.setstate(python_state)


@contextmanager
def keep_rng_state() -> Iterator[None]:
    """Let a block, or a decorated function, draw random numbers without using up training's."""
    state = get_rng_state()
    try:
        yield
    finally:
        set_rng_state(state)


def _unpack_rng_state(state: Any) -> tuple[Tensor, list[Tensor], Any, Any]:
    """Return the states of torch, CUDA, NumPy and Python in the form that their setters take.

    Raises:
        TypeError, ValueError, KeyError, AttributeError: ``state`` is malformed.
    """
    algorithm, keys, position, has_gauss, gauss = state["numpy"]
    version, internal_state, gauss_next = state["python"]
    cuda = state["cuda"]
    valid = (
        is_dense_tensor(state["torch"])
        and isinstance(cuda, list)
        and all(is_dense_tensor(v) and (v.dtype, v.shape) == (torch.uint8, (16,)) for v in cuda)
        and (
            "mps" not in state
            or (is_dense_tensor(state["mps"]) and state["mps"].dtype == torch.uint8)
        )
        and is_dense_tensor(keys)
        and (keys.dtype, keys.shape) == (torch.int64, (624,))
        and 0 <= int(keys.min()) <= int(keys.max()) < 2**32
        and _is_count(position)
        and position <= 624  # NumPy would read beyond its state
        and has_gauss in (0, 1)
        and isinstance(gauss, float)
        and isinstance(gauss_next, float | None)
    )
    if not valid:
        raise ValueError
    numpy = (algorithm, keys.numpy().astype(np.uint32), position, has_gauss, gauss)
    return state["torch"], cuda, numpy, (version, tuple(internal_state), gauss_next)
