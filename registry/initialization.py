"""Apply mmengine's ``init_cfg`` to built parts, and keep the weights that they have loaded."""

import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

import torch
from mmengine.logging import MMLogger
from mmengine.model import BaseModule, initialize
from torch import Tensor, nn
from torch.overrides import TorchFunctionMode

from registry.errors import ConfigError, format_error
from registry.findings import Finding, warn
from registry.legacy_weights import legacy_files_in_mmengine
from registry.signatures import accepts

# Their networks initialise themselves, and a second call of init_weights erases pretrained weights.
SELF_INITIALIZING = ("timm", "transformers")
# What the message hub in a checkpoint of mmengine's Runner is made of. None of it is needed.
MESSAGE_HUB_GLOBALS = (
    *(f"mmengine.logging.history_buffer.HistoryBuffer{m}" for m in ("", ".min", ".max")),
    *(f"mmengine.logging.history_buffer.HistoryBuffer.{m}" for m in ("mean", "current")),
    *(
        f"numpy.{core}.multiarray.{f}"
        for core in ("core", "_core")
        for f in ("_reconstruct", "scalar")
    ),
    *("numpy.ndarray", "numpy.dtype", "builtins.getattr"),
)


class _Placeholder:
    """Takes the place of a pickled object, and does nothing."""

    def __init__(self, *_: Any) -> None:
        pass

    def __setstate__(self, state: Any) -> None:
        pass


class LoadedTensors(TorchFunctionMode):
    """Within it, notes each tensor into which values are copied, as ``load_state_dict`` does."""

    def __init__(self) -> None:
        super().__init__()
        self.tensors: dict[int, Tensor] = {}  # by id; holding them keeps ids and addresses unique

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        if func is Tensor.copy_:
            self.tensors[id(args[0])] = args[0]
        return func(*args, **(kwargs or {}))

    def find(self, module: nn.Module) -> list[Tensor]:
        """Return the parameters and buffers of a module that were loaded."""
        loaded = set(map(_identify, self.tensors.values()))
        tensors = (*module.parameters(), *module.buffers())
        return [t for t in tensors if not nn.parameter.is_lazy(t) and _identify(t) in loaded]


def _identify(tensor: Tensor) -> int:
    """Return the address of a tensor's values, which ``x.data`` shares; a sparse one has none."""
    return tensor.data_ptr() if tensor.layout == torch.strided else id(tensor)


def init_weights(part: Any, path: str, loaded: LoadedTensors) -> None:
    """Apply ``init_cfg`` and ``init_weights`` in a part, as mmengine's ``Runner`` does.

    As there, ``Pretrained`` goes before any other initialiser. Here, so do loaded weights.

    Args:
        part: a module, an object that holds some, or a dict or list of these.
        path: where it is in the config, for error messages.
        loaded: what was loaded while the part was built.

    Raises:
        ConfigError: a checkpoint is missing, cannot be read safely or fits no tensor, or an
            initialiser has failed.
    """
    modules = list(_iter_modules(part, path))
    pending = [(name, module) for name, module in modules if _has_init(module)]
    for _, module in modules if pending else ():
        if _initializes_itself(module):
            module.is_init = True  # type: ignore[assignment]
    done = {id(module) for _, module in modules if _is_initialized(module)}
    for name, module in pending:
        if id(module) in done:
            continue
        reloaded = _init_module(module, name, loaded)
        for inner, child in _iter_initialized(module, name):
            if id(child) not in done:
                _check_pretrained(child, inner, reloaded, loaded)
                done.add(id(child))


def _init_module(module: Any, path: str, loaded: LoadedTensors) -> LoadedTensors:
    """Initialise a module, and restore what was loaded before; return what this has loaded."""
    kept = [(tensor, tensor.detach().clone()) for tensor in loaded.find(module)]
    reloaded = LoadedTensors()
    with _initializing(path), reloaded:
        if accepts(getattr(module, "init_weights", None)):
            module.init_weights()
        else:
            initialize(module, _init_configs(module))
    replaced = set(map(id, reloaded.find(module)))
    for tensor, value in kept:
        if id(tensor) not in replaced:
            tensor.detach().copy_(value)
    loaded.tensors |= reloaded.tensors
    return reloaded


def _initializes_itself(module: nn.Module) -> bool:
    owner = getattr(getattr(module, "init_weights", None), "__module__", "")
    return owner.partition(".")[0] in SELF_INITIALIZING


def _is_initialized(module: nn.Module) -> bool:
    """Return mmengine's ``is_init``; a plain module may mean something else by that name."""
    has_flag = isinstance(module, BaseModule) or _initializes_itself(module)
    return has_flag and bool(getattr(module, "is_init", False))


def _has_init(module: nn.Module) -> bool:
    """Return whether to initialise a module; a plain one may have an ``init_cfg`` of any form."""
    has_method = accepts(getattr(module, "init_weights", None))
    return hasattr(module, "init_cfg") and (has_method or bool(_init_configs(module)))


def _init_configs(module: Any) -> list[Any]:
    """Return the dicts with a type in a module's ``init_cfg``; ``Pretrained`` comes last."""
    node = getattr(module, "init_cfg", None)
    nodes = node if isinstance(node, (list, tuple)) else [node]
    typed = [each for each in nodes if isinstance(each, Mapping) and "type" in each]
    return sorted(typed, key=lambda each: each["type"] == "Pretrained")


def _iter_modules(part: Any, path: str) -> Iterator[tuple[str, nn.Module]]:
    if isinstance(part, nn.Module):
        yield from part.named_modules(prefix=path)
    elif isinstance(part, (Mapping, list, tuple)):
        for key, value in part.items() if isinstance(part, Mapping) else enumerate(part):
            yield from _iter_modules(value, f"{path}.{key}")
    else:
        for key, value in getattr(part, "__dict__", {}).items():
            if isinstance(value, nn.Module):
                yield from value.named_modules(prefix=f"{path}.{key}")


def _iter_initialized(module: nn.Module, path: str) -> Iterator[tuple[str, nn.Module]]:
    """Yield a module, and the children whose ``init_weights`` mmengine has called with its own."""
    yield path, module
    for name, child in module.named_children() if _is_initialized(module) else ():
        if hasattr(child, "init_weights"):
            yield from _iter_initialized(child, f"{path}.{name}")


def _check_pretrained(
    module: Any, path: str, reloaded: LoadedTensors, loaded: LoadedTensors
) -> None:
    """Raise ConfigError if a checkpoint gave a module nothing; mmengine would only log that."""
    files = [n.get("checkpoint") for n in _init_configs(module) if n["type"] == "Pretrained"]
    if files and (names := list(module.state_dict())) and not reloaded.find(module):
        message = (
            f"{path}.init_cfg: no tensor of '{files[0]}' fits this module, whose first is "
            f"'{names[0]}'. Give the prefix of its names in that file. For a checkpoint of a run "
            "of keypoint-zoo, set train.init instead."
        )
        # A plain module may have read the file in a way of its own.
        may_have_read = hasattr(module, "init_weights") or loaded.find(module)
        if isinstance(module, BaseModule) or not may_have_read:
            raise ConfigError(message)
        template = "{problem} Ignore this if the module loads the file itself."
        warn(Finding("unused_checkpoint", template, problem=message), stacklevel=2)


@contextmanager
def _initializing(path: str) -> Iterator[None]:
    """Let mmengine read its own checkpoints safely and quietly, and explain its errors."""
    logger = MMLogger.get_current_instance()
    level = logger.level
    logger.setLevel("WARNING")  # or it lists every parameter on stdout
    allowed: list[Any] = [(_Placeholder, name) for name in MESSAGE_HUB_GLOBALS]
    try:
        with torch.serialization.safe_globals(allowed), legacy_files_in_mmengine():
            yield
    except Exception as error:
        reason = format_error(error)
        if reason.startswith("UnpicklingError"):  # torch would advise to load it unsafely
            name = re.search(r"\bGLOBAL (\S+)", reason)
            found = f" ({name[1]})" if name else ""
            reason = (
                f"the checkpoint is damaged, or holds more than tensors{found}. Where you trust "
                "it, load it yourself, and save only its state_dict."
            )
        raise ConfigError(f"{path}.init_cfg: {reason}") from error
    finally:
        logger.setLevel(level)
