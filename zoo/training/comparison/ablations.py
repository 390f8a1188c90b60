"""The papers' central ablations, each as the one option that takes a part out of a config."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from registry.composition.misfit import get_node


class Ablation(NamedTuple):
    """A part that can be taken out.

    Attributes:
        part: its name in ``--ablate``.
        needs: the dotted keys that a config must have, each with its type, or None for any.
        key, value: the option that takes it out.
    """

    part: str
    needs: Mapping[str, str | None]
    key: str
    value: Any

    def suits(self, cfg: Mapping[str, Any]) -> bool:
        """Return whether a resolved config has this part."""
        for key, wanted in self.needs.items():
            found = get_node(cfg, f"{key}.type")
            if found is None or wanted not in (None, found):
                return False
        return self.value is None or get_node(cfg, self.key) != self.value

    def options(self, cfg: Mapping[str, Any]) -> dict[str, Any]:
        """Return the options that take the part out of a config and of all its first stages.

        A run would otherwise inherit the part's effect through its initial weights.
        """
        options = {self.key: self.value} if self.suits(cfg) else {}
        for name, stage in cfg.get("origins", {}).items():
            options |= {f"origins.{name}.{k}": v for k, v in self.options(stage).items()}
        return options


SKELETON = {
    "model": "pipelines/reconstruction",
    "model.bottleneck": "bottlenecks/skeleton_regressor",
}
ABLATIONS = (
    # Dundar, Shih et al., table 2
    Ablation(
        "background",
        {"model": "pipelines/reconstruction", "model.compositor": None},
        "model.compositor",
        None,
    ),
    Ablation(
        "mask",
        {"model.compositor": "compositors/mask_blend"},
        "model.compositor.type",
        "compositors/add",
    ),
    Ablation(
        "mask",
        {"model": "pipelines/reconstruction", "model.compositor": "compositors/opacity"},
        "model.compositor.masked",
        False,
    ),
    # Jakab et al., table 4
    Ablation("skeleton", SKELETON, "model.through_bottleneck", False),
    Ablation(
        "appearance",
        {**SKELETON, "model.appearance_encoder": None},
        "model.appearance_encoder",
        None,
    ),
    # Lee et al., table 1
    Ablation("flow", {"losses.flow": None}, "losses.flow", None),
)
PARTS = tuple(dict.fromkeys(ablation.part for ablation in ABLATIONS))
