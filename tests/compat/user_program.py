"""A program for 0.5.0 with parts of its own, which trains, loads, predicts and draws.

It runs on every release since then. Its classes can be given further members, and they note which
names the library looks for in vain, or adds to them.
"""

import sys
from collections import defaultdict

import numpy as np
import torch
from PIL import Image, ImageSequence
from torch import nn

import registry
import zoo
import zoo.cli
from registry.contract import Landmarks, Layers, Outputs

SIZE = 16
NUM_LANDMARKS = 3
LIBRARY = ("registry.", "components.", "zoo.")


class Dataset:
    keypoint_names = ("a", "b", "c")
    edges = flip_pairs = ()
    generated = True

    def __init__(self, image_size=SIZE):
        self.image_size = image_size

    def __len__(self):
        return 2

    def keypoints(self, index):
        return np.random.default_rng(index).random((NUM_LANDMARKS, 2), np.float32)

    def sample(self, index, rng):
        images = np.random.default_rng(index).integers(0, 256, (2, SIZE, SIZE, 3), np.uint8)
        return {"target": images[0], "source": images[1], "keypoints": self.keypoints(index)}


class Transform:
    def __call__(self, batch, seeds):
        return batch


class Encoder(nn.Module):
    def __init__(self):
        super().__init__()
        self.conv = nn.Conv2d(3, NUM_LANDMARKS, 1)

    def forward(self, image):
        return self.conv(image)


class Bottleneck(nn.Module):
    def forward(self, maps):
        return Landmarks(xy=maps[:, :, 0, :2].tanh())


class Rasterizer(nn.Module):
    def forward(self, landmarks):
        return landmarks.xy.sum(dim=2)[..., None, None].expand(-1, -1, SIZE, SIZE)


class Decoder(Encoder):
    def forward(self, drawn, appearance):
        return self.conv(drawn).sigmoid()


class Compositor(nn.Module):
    def forward(self, foreground, drawn, source, source_drawn):
        return (foreground + source) / 2, Layers(foreground=foreground, background=source)


class Loss(nn.Module):
    def forward(self, outputs, batch):
        return (outputs.render - batch.driving).square().mean()


class Metric:
    total = 0.0

    def update(self, outputs, batch):
        self.total += float(outputs.landmarks.xy.sum())

    def compute(self):
        return {"metric": "sum", "unit": "", "value": self.total, "interval": (0, 1), "n": 2}


class Pipeline(Encoder):
    fills = frozenset({"landmarks", "render"})
    infers = frozenset({"landmarks"})

    def forward(self, batch):
        maps = self.conv(batch.driving)
        return Outputs(landmarks=Landmarks(xy=maps[:, :, 0, :2].tanh()), render=maps)

    def parameter_groups(self):
        return {"all": list(self.conv.parameters())}

    @torch.no_grad()
    def predict(self, images):
        return Outputs(landmarks=Landmarks(xy=self.conv(images)[:, :, 0, :2].tanh()))

    def infer(self, batch):
        return self.predict(batch.driving)

    def animator(self, source, initial=None, adapt_scale=False):
        return lambda frames: (source + frames) / 2

    def edit(self, image, landmarks):
        return 1 - image


class Forecaster(Pipeline):
    working_size = SIZE

    def read(self, frames):
        return frames.mean(dim=(3, 4))[:, :, None]

    def predictor(self, states, steps):
        return states[:, -1:].expand(-1, steps, -1, -1)

    def render(self, last, states):
        return last[:, None] * states.mean(dim=(2, 3))[..., None, None, None]

    def forecast(self, frames, steps):
        return self.render(frames[:, -1], self.predictor(self.read(frames), steps))


SLOTS = {
    "encoder": ("encoders", Encoder),
    "bottleneck": ("bottlenecks", Bottleneck),
    "rasterizer": ("rasterizers", Rasterizer),
    "decoder": ("decoders", Decoder),
    "compositor": ("compositors", Compositor),
}


class Program:
    """Runs in the current folder.

    Args:
        names: by role, the names of further members of the classes.
        value: the source code of each such member's value.

    Attributes:
        touched: by role, the public names that the library has looked for in vain, or has added.
        results: its landmarks and pictures.
        hidden: the further members that no longer have their values.
    """

    def __init__(self, names=None, value="None"):
        self._names = names or {}
        self._value = value
        self._parts = []
        self._registered = set()
        self.touched = defaultdict(set)
        self.results = {}
        try:
            self._run()
        finally:
            for role, name in self._registered:
                del registry.ROLES[role].module_dict[name]
        self.hidden = set()
        for role, part, own, members in self._parts:
            self.touched[role] |= {name for name in set(dir(part)) - own if name[0] != "_"}
            self.hidden |= {f"{role}: {n}" for n in members if getattr(part, n) is not members[n]}

    def _register(self, role, base):
        """Register a subclass that has the further members, and return its config."""

        def missing(owner, name):
            if isinstance(owner, nn.Module) and name in vars(owner).get("_modules", ()):
                return owner._modules[name]
            if name[0] != "_" and sys._getframe(1).f_globals["__name__"].startswith(LIBRARY):
                self.touched[role].add(name)
            raise AttributeError(name)

        def built(part, members):
            self._parts.append((role, part, {*dir(base), *vars(part), "conv"}, members))

        lines = ["def __init__(self, image_size=None):", "base.__init__(self)", "members = {}"]
        scope = {"base": base, "built": built, "nn": nn, "__name__": __name__}
        body = {"__getattr__": missing, "__module__": __name__}
        for name in sorted(self._names.get(role, ())):
            if self._value.startswith("lambda self"):
                body[name] = eval(self._value, scope)
            else:
                lines.append(f"self.{name} = members['{name}'] = {self._value}")
        exec("\n    ".join([*lines, "built(self, members)"]), scope, body)
        cls = type("Noting", (type,), {"__getattr__": missing})(base.__name__, (base,), body)
        name = f"{role}/acme/noting"
        registry.ROLES[role].register_module(name, force=True, module=cls)
        self._registered.add((role, name))
        self.touched[role] |= {each for each in set(dir(cls)) - set(dir(base)) if each[0] != "_"}
        return {"type": name}

    def _run(self):
        for role in registry.ROLES:  # for the defaults of the roles that have no part below
            self._register(role, object)
        dataset = self._register("datasets", Dataset) | {"image_size": SIZE}
        transform = self._register("transforms", Transform)
        cfg = {
            "image_size": SIZE,
            "num_landmarks": NUM_LANDMARKS,
            "data": dict(train=dataset, test=dataset, transforms=[transform], workers=0),
            "losses": dict(own=self._register("losses", Loss)),
            "evaluate": dict(metrics=dict(own=self._register("metrics", Metric))),
            "train": dict(iterations=1, batch_size=2, lr=0.1, amp=False, measure_images=False),
        }
        parts = {slot: self._register(*pair) for slot, pair in SLOTS.items()}
        models = {
            "parts": {"type": "pipelines/reconstruction", **parts},
            "whole": self._register("pipelines", Pipeline),
        }
        Image.fromarray(Dataset().sample(0, None)["target"]).save("in.png")
        for run, model in models.items():
            job = registry.train(registry.load_config({**cfg, "model": model}), run)
            self.results[f"{run} score"] = job.rows[0]["value"]
            self.results[f"{run} points"] = zoo.predict(run, "in.png").xy
            self._draw(f"animate {run} in.png in.png --out {run}.gif")
            self._draw(f"edit {run} in.png --move 0:1,1 --out {run}.png")
        self._register("pipelines", Forecaster)  # it takes the name, and so the run, of Pipeline
        self._draw("forecast whole in.png --frames 1 --out next.gif")

    def _draw(self, line):
        words = line.split()
        assert zoo.cli.main(words) == 0, line
        with Image.open(words[-1]) as file:
            self.results[line] = [np.array(f.convert("RGB")) for f in ImageSequence.Iterator(file)]
