"""One registry per role; a component's name is the path of the file that defines it.

``type="encoders/unet"`` is ``components/encoders/unet.py``. The parts of the two applications lie
below ``zoo/tracking/parts`` and ``zoo/drawing/parts`` in the same way. Looking up a name imports
that file; names with a third part (``encoders/acme/convnext``) come from plugins. As in mmengine,
the name of a class works too. The registries are flat: no parents, no scope switching, no dotted
import paths.
"""

import importlib
import importlib.util
from typing import Any

from mmengine.registry import Registry

from registry import plugins
from registry.errors import ConfigError, did_you_mean, explain_system_libraries
from registry.part_locations import check_origin, find_part_module, find_part_modules
from registry.protocols import role_defaults

check_origin("components")


class Role(Registry):  # type: ignore[misc]
    """The registry of one role, filled lazily from the folders of that name and from plugins.

    Args:
        folder: role name; also the name of its folders, and the first part of every name.
    """

    def __init__(self, folder: str) -> None:
        # a fixed scope keeps mmengine's scope machinery out of every look-up; registry/build.py
        # sets the builder
        super().__init__(folder, build_func=_missing_builder, scope="mmengine")

    def names(self) -> list[str]:
        """Return all known names, sorted, without importing any component."""
        plugin_names = plugins.component_names(self.name)
        return sorted({*self.built_in(), *plugin_names, *self.module_dict})

    def built_in(self) -> list[str]:
        """Return the names of the built-in components."""
        return list(find_part_modules(self.name))

    def class_names(self) -> list[str]:
        """Return the names without a role: those of users' classes, and of the built-in ones."""
        built_in = (name.partition("/")[2].title().replace("_", "") for name in self.built_in())
        return [*(name for name in self.module_dict if "/" not in name), *built_in]

    def find(self, class_name: str) -> str | None:
        """Return the registered name of a class, or None; nothing is imported."""
        if class_name in self.module_dict:
            return class_name
        owners = [name for name, cls in self.module_dict.items() if cls.__name__ == class_name]
        for name in self.built_in():
            if name.partition("/")[2].replace("_", "") == class_name.replace("_", "").lower():
                return name
        return str(owners[0]) if len(owners) == 1 else None

    def __contains__(self, key: str) -> bool:
        return key in self.names() or self.find(key) is not None

    @explain_system_libraries()
    def get(self, key: str) -> Any:
        """Return the class registered under ``key``.

        Raises:
            ConfigError: the name is unknown, its file registers another, or its plugin is broken.
        """
        key = key if "/" in key else self.find(key) or key
        if key not in self.module_dict:
            if key.count("/") > 1 and key not in self.names():
                plugins.refresh()
            if key not in self.names():
                other_roles = [role.name for role in ROLES.values() if key in role.names()]
                if other_roles:
                    raise ConfigError(f"'{key}' is one of {other_roles[0]}, not of {self.name}.")
                message = f"there is no {self.singular} '{key}'.{did_you_mean(key, self.names())}"
                prefix = key.rpartition("/")[0] + "/"  # such as encoders/acme/
                if not any(name.startswith(prefix) for name in self.names()) and key.count("/") > 1:
                    message += " Install the plugin that provides it, or import its module."
                raise ConfigError(message)
            if module := find_part_module(key):
                check_origin(module.partition(".")[0])
                importlib.import_module(module)
            else:
                try:
                    plugins.load_component(key)
                except ConfigError:
                    self.module_dict.pop(key, None)  # it may have registered before failing
                    raise
        if key not in self.module_dict:
            owners = [plugins.distribution_name(entry) for entry in plugins.find_entry_points(key)]
            provider = f" of the plugin {owners[0]}" if owners else ""
            raise ConfigError(
                f"the file of '{key}'{provider} does not register that name. Put it into the "
                "decorator."
            )
        if not isinstance(self.module_dict[key], type):
            raise ConfigError(
                f"'{key}' is registered, but {self.module_dict[key]!r} is not a class."
            )
        return self.module_dict[key]

    def _register_module(self, module: Any, module_name: Any = None, force: bool = False) -> None:
        """Register a class, and give it the optional attributes of its role that it lacks.

        Raises:
            ConfigError: it is not a class, or takes the name of a built-in component.
        """
        if not isinstance(module, type):
            label = getattr(module, "__qualname__", repr(module))
            raise ConfigError(f"'{label}' cannot be registered: it is not a class.")
        names = [module_name] if isinstance(module_name, str) else module_name or ()
        for name in names:
            module_path = find_part_modules(self.name).get(name)
            if module_path and module.__module__ != module_path:
                raise ConfigError(
                    f"'{name}' cannot be registered by {module.__module__}: it is {module_path}."
                )
        super()._register_module(module, module_name, force)
        for name, value in role_defaults(self.name).items():
            if not hasattr(module, name):
                setattr(module, name, value)

    @property
    def singular(self) -> str:
        """The singular of the role's name: ``encoder``."""
        return "loss" if self.name == "losses" else str(self.name).removesuffix("s")


def _missing_builder(cfg: Any, *, registry: Role) -> Any:
    raise RuntimeError("import registry first; registry/build.py builds.")


ENCODERS = Role("encoders")
BOTTLENECKS = Role("bottlenecks")
RASTERIZERS = Role("rasterizers")
DECODERS = Role("decoders")
COMPOSITORS = Role("compositors")
MOTIONS = Role("motions")
LOSSES = Role("losses")
PRIORS = Role("priors")
CRITICS = Role("critics")
PREDICTORS = Role("predictors")
DETECTORS = Role("detectors")
TRACKERS = Role("trackers")
PIPELINES = Role("pipelines")
DATASETS = Role("datasets")
READERS = Role("readers")
TRANSFORMS = Role("transforms")
WARPS = Role("warps")
METRICS = Role("metrics")
HOOKS = Role("hooks")

ROLES: dict[str, Role] = {
    role.name: role
    for role in (
        *(ENCODERS, BOTTLENECKS, RASTERIZERS, DECODERS, COMPOSITORS, MOTIONS, LOSSES, PRIORS),
        *(CRITICS, PREDICTORS, DETECTORS, TRACKERS, PIPELINES),
        *(DATASETS, READERS, TRANSFORMS, WARPS, METRICS, HOOKS),
    )
}
MODEL_ROLES = (  # the only roles whose components a package may name
    *("encoders", "bottlenecks", "rasterizers", "decoders", "compositors", "motions"),
    *("predictors", "priors", "detectors", "trackers", "pipelines"),
)
