"""Parts and pipelines as a user would write them from the manual."""

import torch
from mmengine.hooks import Hook
from torch import nn

from components.base_pipeline import BasePipeline, RenderingPipeline
from components.ops.soft_argmax import soft_argmax
from registry.contract import Encoding, Landmarks, Outputs, need
from registry.protocols import Bottleneck, Encoder, Rasterizer


class LatestStatistics(Hook):
    """Lets batch normalization keep the statistics of the latest batch.

    After two steps, running averages are still near their initial values. A deep network then
    gives the same landmarks for every image, and would hide a wrong framing.
    """

    def before_train(self, runner):
        for layer in runner.model.modules():
            if isinstance(layer, nn.BatchNorm2d):
                layer.momentum = 1.0


class OneLayer(nn.Module):
    """An encoder that states nothing about its sizes."""

    def __init__(self, *, out_channels: int = 15):
        super().__init__()
        self.out_channels = out_channels
        self.conv = nn.Conv2d(3, out_channels, 3, padding=1)

    def forward(self, image):
        return Encoding(maps=self.conv(image))


class Sharpened(nn.Module):
    """A bottleneck with a weight, which gives nothing but coordinates."""

    def __init__(self):
        super().__init__()
        self.sharpness = nn.Parameter(torch.tensor(5.0))

    def forward(self, maps):
        return Landmarks(xy=soft_argmax(self.sharpness * maps))


class Noisy(BasePipeline):
    """Draws random numbers in every step."""

    def __init__(self, *, encoder: Encoder, bottleneck: Bottleneck):
        super().__init__()
        self.encoder = encoder
        self.bottleneck = bottleneck

    def forward(self, batch):
        images = need(batch, "driving")
        return Outputs(landmarks=self.find_landmarks(images + torch.rand_like(images) / 4))


class Denoised(BasePipeline):
    """Trains on images that have passed through a part which is not published."""

    training_only = ("denoiser",)

    def __init__(
        self, *, encoder: Encoder, bottleneck: Bottleneck, denoiser: Encoder | None = None
    ):
        super().__init__()
        self.encoder = encoder
        self.bottleneck = bottleneck
        self.denoiser = denoiser

    def forward(self, batch):
        images = self.denoiser(need(batch, "driving")).maps.sigmoid()
        return Outputs(landmarks=self.find_landmarks(images))


class Spotlight(RenderingPipeline):
    """Lights the source at the landmarks. Its training also needs a second view."""

    def __init__(self, *, encoder: Encoder, bottleneck: Bottleneck, rasterizer: Rasterizer):
        super().__init__()
        self.encoder = encoder
        self.bottleneck = bottleneck
        self.rasterizer = rasterizer

    def renderer(self, source):
        def render(landmarks):
            light = self.rasterizer(landmarks).mean(dim=1, keepdim=True)
            return Outputs(render=source * light.sigmoid())

        return render

    def forward(self, batch):
        landmarks = self.find_landmarks(need(batch, "driving"))
        return Outputs(
            landmarks=landmarks,
            warped_landmarks=self.find_landmarks(need(batch, "warped")),
            render=self.renderer(need(batch, "source"))(landmarks).render,
        )


class Fading(BasePipeline):
    """Forecasts that the last frame fades, at a rate that follows from its landmarks."""

    task = "forecasting"
    frames = 2

    def __init__(self, *, encoder: Encoder, bottleneck: Bottleneck):
        super().__init__()
        self.encoder = encoder
        self.bottleneck = bottleneck

    def forecast(self, frames, steps):
        last = frames[:, -1]
        rate = self.find_landmarks(last).xy.mean(dim=(1, 2)).sigmoid().view(-1, 1, 1, 1)
        return torch.stack([last * rate ** (step + 1) for step in range(steps)], dim=1)

    def forward(self, batch):
        clip = need(batch, "frames")
        return Outputs(frames=self.forecast(clip[:, : self.frames], clip.shape[1] - self.frames))


COMPONENTS = {
    "hooks/journey/latest_statistics": LatestStatistics,
    "encoders/journey/one_layer": OneLayer,
    "bottlenecks/journey/sharpened": Sharpened,
    "pipelines/journey/noisy": Noisy,
    "pipelines/journey/denoised": Denoised,
    "pipelines/journey/spotlight": Spotlight,
    "pipelines/journey/fading": Fading,
}
