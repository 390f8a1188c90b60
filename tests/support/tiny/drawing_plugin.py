"""A plugin that draws: it shifts a picture as the centre of its dark pixels moves."""

import torch
from torch import nn

from components.ops.grid import plane
from registry.contract import Landmarks, Outputs


class Shift(nn.Module):
    working_size = 32
    infers = frozenset({"landmarks"})

    def __init__(self, *, fades: bool = False):
        super().__init__()
        self.threshold, self.fades = nn.Parameter(torch.tensor(0.5)), fades

    def forward(self, batch):
        return self.predict(batch.driving)

    infer = forward

    def parameter_groups(self):
        return {"all": [self.threshold]}

    def predict(self, images):
        dark = (self.threshold - images[:, 0]).clamp(min=0)[..., None] + 1e-9
        centre = (dark * plane(*images.shape[2:])).sum(dim=(1, 2)) / dark.sum(dim=(1, 2))
        return Outputs(landmarks=Landmarks(xy=centre[:, None].detach()))

    def renderer(self, source):
        start, size = self.predict(source).landmarks.xy, torch.tensor(source.shape[:1:-1])

        def render(pose):
            shifts = ((pose.xy - start)[:, 0] * size / 2).round().int().tolist()
            images = torch.stack([source[0].roll((y, x), (1, 2)) for x, y in shifts])
            return Outputs(render=images * pose.extra.get("brightness", 1))

        return render

    def driver(self, source, initial, adapt_scale):
        """Copy the poses, and darken each frame by a tenth more than the one before it."""
        count = 0

        def drive(frames):
            nonlocal count
            numbers, count = count + torch.arange(len(frames)), count + len(frames)
            brightness = (1 - 0.1 * self.fades * numbers).view(-1, 1, 1, 1)
            return Landmarks(xy=self.predict(frames).landmarks.xy, extra={"brightness": brightness})

        return drive
