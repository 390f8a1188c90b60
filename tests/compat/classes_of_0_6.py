"""Parts as they were written for 0.6.0, and tiny configs of them; later releases run them too."""

from dataclasses import replace

import torch
from torch import nn

import registry
from registry.contract import Landmarks, Outputs

NETWORK_FILE = "network.pth"
TRAIN = dict(iterations=2, batch_size=2, lr=0.01, panels_every=0, measure_images=False)
PUPPETS = dict(type="datasets/puppets", image_size=32, clips=2, frames_per_clip=4)
HOURGLASS = dict(num_landmarks=2, width=1, max_width=2, depth=1)
DETECTOR = dict(
    encoder=dict(type="encoders/monkeynet", **HOURGLASS),
    bottleneck=dict(type="bottlenecks/monkeynet"),
)
WARPING = dict(
    **DETECTOR,
    motion=dict(type="motions/monkeynet", **HOURGLASS),
    decoder=dict(type="decoders/monkeynet", blocks=1, **HOURGLASS),
)
REGRESSION = dict(
    image_pipeline=dict(type="pipelines/detector", **DETECTOR), num_landmarks=2, num_keypoints=2
)


def make_network():
    return nn.Sequential(nn.Conv2d(3, 2, 3), nn.GroupNorm(1, 2), nn.Conv2d(2, 2, 3))


class Brightness(nn.Module):
    fills = frozenset({"landmarks", "render"})

    def __init__(self):
        super().__init__()
        self.mix = nn.Conv2d(3, 3, 1)

    def forward(self, batch):
        xy = torch.zeros(len(batch.driving), 1, 2)
        return Outputs(landmarks=Landmarks(xy=xy), render=self.mix(batch.source))

    def parameter_groups(self):
        return {"all": list(self.parameters())}


class Perceptual(nn.Module):
    """Has a network from a file, which it does not freeze, and a parameter of its own."""

    reads = ("render", "batch.target")

    def __init__(self):
        super().__init__()
        self.network = make_network()
        self.network.load_state_dict(torch.load(NETWORK_FILE))
        self.offset = nn.Parameter(torch.ones(1))

    def forward(self, outputs, batch):
        difference = self.network(outputs.render) - self.network(batch.target)
        return difference.abs().mean() + self.offset.sum()


class Tinted(registry.PIPELINES.get("pipelines/motion_transfer")):
    """Leaves its parameter out of the groups."""

    def __init__(self, **parts):
        super().__init__(**parts)
        self.offset = nn.Parameter(torch.zeros(3, 1, 1))

    def forward(self, batch):
        outputs = super().forward(batch)
        return replace(outputs, render=outputs.render + self.offset)


class Grouped(Tinted):
    def parameter_groups(self):
        return {**super().parameter_groups(), "tint": [self.offset]}


class Shifted(registry.PIPELINES.get("pipelines/regression")):
    """Leaves its parameter out of the groups."""

    def __init__(self, **parts):
        super().__init__(**parts)
        self.offset = nn.Parameter(torch.zeros(2))

    def forward(self, batch):
        return Outputs(landmarks=Landmarks(xy=super().forward(batch).landmarks.xy + self.offset))


class Distance(nn.Module):
    reads = ("landmarks",)

    def forward(self, outputs, batch):
        return (outputs.landmarks.xy - 2).square().mean()


def make_configs(register):
    """Return the configs of the stored runs; ``register(role, cls)`` gives a class's config."""
    pixel = dict(type="losses/pixel")
    methods = {
        "perceptual": (register("pipelines", Brightness), register("losses", Perceptual)),
        "grouped": (register("pipelines", Grouped) | WARPING, pixel),
        "tinted": (register("pipelines", Tinted) | WARPING, pixel),
        "shifted": (register("pipelines", Shifted) | REGRESSION, register("losses", Distance)),
    }
    return {
        name: dict(model=model, losses=dict(own=loss), data=dict(train=PUPPETS), train=dict(TRAIN))
        for name, (model, loss) in methods.items()
    }


def register_class(role, cls):
    name = f"{role}/acme/{cls.__name__.lower()}"
    registry.ROLES[role].register_module(name, force=True, module=cls)
    return {"type": name}
