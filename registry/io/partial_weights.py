"""Load stored weights layer by layer, into a model that may differ from their source."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import accumulate

from torch import Tensor, nn

from registry.errors import ConfigError
from registry.io import checkpoint

# If less than this share of the weights fits, the source is a mistake, such as another width.
MIN_FITTING_SHARE = 0.1
FROZEN_ADVICE = "These layers will not be trained, so give the part the settings of its source."

State = Mapping[str, Tensor]


def load_fitting_layers(
    module: nn.Module,
    saved: State,
    label: str,
    *,
    optional: Sequence[str] = (),
    will_train: bool = True,
    advice: str = "",
) -> tuple[list[str], list[str]]:
    """Load the layers that fit into a module, and leave its others as they are.

    Args:
        module: the one to load into.
        saved: the state dict of a similar module.
        label, advice: the beginning of error messages, and their end if hardly anything fits.
        optional: paths of submodules that need not fit, and are not reported.
        will_train: False if no layer may be left out, since nothing will train it.

    Returns:
        The paths of the module's layers that got no weights, and of the saved ones left over.

    Raises:
        ConfigError: hardly anything fits, or a layer that will not be trained does not.
    """
    own = module.state_dict()
    saved = checkpoint.upgrade_state_dict(module, saved)
    matched = _match_layers(module, saved)
    ignored = _select([*own, *saved], optional)
    wanted = {key: value for key, value in own.items() if key not in ignored}
    new = [key for key in wanted if key not in matched]

    stay_random = _find_frozen(module).intersection(new) if will_train else new
    fitting_size = _count(wanted) - _count({key: own[key] for key in new})
    if stay_random or fitting_size < MIN_FITTING_SHARE * min(_count(wanted), _count(saved)):
        offered = {key: value for key, value in saved.items() if key not in ignored}
        try:
            checkpoint.check_state_dict(offered, wanted, label)
        except ConfigError as error:
            raise ConfigError(f"{error} {FROZEN_ADVICE if stay_random else advice}") from error

    module.load_state_dict(own | {key: saved[stored] for key, stored in matched.items()})
    accounted_for = {*matched.values(), *new, *ignored}
    unused = [key for key in saved if key not in accounted_for]
    return name_modules(new, own), name_modules(unused, saved)


def _find_frozen(module: nn.Module) -> set[str]:
    """Return the frozen parameters, but not those of backbones, which fetch their own weights."""
    parts = module.named_modules()
    backbones = [name for name, part in parts if getattr(part, "fetches_weights", False) is True]
    frozen = {name for name, value in module.named_parameters() if not value.requires_grad}
    return frozen - _select(frozen, backbones)


def _select(keys: Iterable[str], paths: Iterable[str]) -> set[str]:
    prefixes = tuple(f"{path}." for path in paths)
    return {key for key in keys if key.startswith(prefixes)}


def _count(state: State) -> int:
    return sum(value.numel() for value in state.values())


def _match_layers(module: nn.Module, saved: State) -> dict[str, str]:
    """Return, for each key of a module's state dict whose layer fits, its key in ``saved``.

    A layer fits if it is stored with the same tensors and shapes. Where a head has been put on an
    encoder, so that this has become the head's ``encoder``, its weights are found too.
    """
    own = module.state_dict()
    matched = _match(own, saved, "", "")
    for path, _ in module.named_modules(remove_duplicate=False):
        if path.rpartition(".")[2] == "encoder":
            head = path.removesuffix("encoder")
            under_head = _match(own, saved, f"{path}.", head)
            if len(under_head) > sum(key.startswith(head) for key in matched):
                matched = {k: v for k, v in matched.items() if not k.startswith(head)} | under_head
    return matched


def _match(own: State, saved: State, prefix: str, saved_prefix: str) -> dict[str, str]:
    keys = {key: saved_prefix + key.removeprefix(prefix) for key in own if key.startswith(prefix)}
    unfit = {_layer(key) for key, stored in keys.items() if not _fits(saved.get(stored), own[key])}
    surplus = {_layer(stored) for stored in saved.keys() - keys.values()}  # such as a bias
    unfit |= {_layer(key) for key, stored in keys.items() if _layer(stored) in surplus}
    return {key: stored for key, stored in keys.items() if _layer(key) not in unfit}


def _fits(saved: Tensor | None, own: Tensor) -> bool:
    return saved is not None and _form(saved) == _form(own)


def _form(tensor: Tensor) -> tuple[object, ...]:
    return tensor.shape, tensor.is_complex(), tensor.is_floating_point()


def _layer(key: str) -> str:
    return key.rpartition(".")[0]


def name_modules(keys: Collection[str], all_keys: Iterable[str]) -> list[str]:
    """Return the largest modules all of whose tensors are among ``keys``.

    Example:
        >>> name_modules(["a.w", "a.b", "c.out.w"], ["a.w", "a.b", "c.in.w", "c.out.w"])
        ['a', 'c.out']
    """
    mixed = {path for key in all_keys if key not in keys for path in _paths(key)}
    names = (next(path for path in _paths(key) if path not in mixed) for key in keys)
    return list(dict.fromkeys(names))


def _paths(key: str) -> Iterable[str]:
    return accumulate(key.split("."), lambda parent, child: f"{parent}.{child}")
