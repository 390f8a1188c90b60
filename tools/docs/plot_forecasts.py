"""Score folders of forecast videos against the true ones, and plot the scores over time.

    python tools/docs/plot_forecasts.py SEEN FUTURE "forecast_subject=FOLDER" "SVG-LP=FOLDER" ...

Videos of the same name belong together, and a forecast's last frames count. All are compared in
grey, at the size of the true ones. It prints the table of docs/results/papers.md and writes its
figure. Needs matplotlib and scikit-image, and downloads timm's VGG16 (553 MB).
"""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import cv2
import lpips
import numpy as np
import timm
import torch
from matplotlib.figure import Figure
from matplotlib.ticker import MultipleLocator
from skimage.metrics import peak_signal_noise_ratio, structural_similarity

from components.data.media.video import iter_frames
from registry.type_aliases import Array

FIGURE = Path(__file__).resolve().parents[2] / "docs/figures/forecasts.png"
METRICS = ("PSNR, dB", "SSIM", "LPIPS")
LPIPS_STEP = 5  # it is slow, so only every fifth frame is scored
COLORS = ("#0072b2", "#56b4e9", "#e69f00", "#009e73", "#cc79a7", "#d55e00")


def read(path: Path) -> Array:
    """Return a video in grey, (T, H, W) from 0 to 255."""
    return np.stack([frame.mean(axis=-1, dtype=np.float32) for frame in iter_frames(path)])


def load_lpips() -> Any:
    """Return LPIPS on VGG16, whose weights come from the Hub."""
    network = lpips.LPIPS(net="vgg", pnet_rand=True, verbose=False).eval()
    weights = timm.create_model("vgg16.tv_in1k", pretrained=True).features.state_dict()
    names = network.net.state_dict()
    network.net.load_state_dict({name: weights[name.partition(".")[2]] for name in names})
    return network.requires_grad_(False).to(memory_format=torch.channels_last)


def score(forecast: Array, truth: Array, network: Any) -> Array:
    """Return the three scores of each frame, (3, T); NaN where LPIPS is left out."""
    frames = np.stack([cv2.resize(frame, truth.shape[:0:-1]) for frame in forecast[-len(truth) :]])
    scores = np.full((len(METRICS), len(truth)), np.nan)
    for row, metric in enumerate((peak_signal_noise_ratio, structural_similarity)):
        scores[row] = [metric(a, b, data_range=255) for a, b in zip(truth, frames, strict=True)]
    picks = slice(LPIPS_STEP - 1, None, LPIPS_STEP)
    pair = (torch.tensor(x[picks] / 255)[:, None].expand(-1, 3, -1, -1) for x in (frames, truth))
    scores[2, picks] = network(*pair, normalize=True).flatten().numpy()
    return scores


def plot(results: dict[str, Array]) -> Figure:
    """Draw one panel per metric, from each method's scores (windows, 3, T); the last is dashed."""
    figure = Figure(figsize=(10, 3.6), layout="constrained")
    panels = figure.subplots(1, len(METRICS))
    for number, (name, scores) in enumerate(results.items()):
        is_baseline = number == len(results) - 1
        style: dict[str, Any] = {"linewidth": 1.2 if number else 2.5, "label": name}
        style |= {"color": "#555555", "linestyle": "--"} if is_baseline else {}
        for axes, means in zip(panels, scores.mean(axis=0), strict=True):
            [steps] = np.nonzero(np.isfinite(means))
            axes.plot(steps + 1, means[steps], **{"color": COLORS[number % len(COLORS)]} | style)
    for axes, metric in zip(panels, METRICS, strict=True):
        better = "lower" if metric == "LPIPS" else "higher"
        axes.set(title=f"{metric} ({better} is better)", xlabel="frames ahead")
        axes.xaxis.set_major_locator(MultipleLocator(LPIPS_STEP))
        axes.grid(alpha=0.25)
    handles, names = panels[0].get_legend_handles_labels()
    figure.legend(handles, names, loc="outside lower center", ncols=4, frameon=False)
    return figure


def main(seen: str, future: str, *methods: str) -> None:
    """Print a row for each ``NAME=FOLDER`` and for the last frame, and write the figure."""
    truths = {path.name: read(path) for path in sorted(Path(future).glob("*.mp4"))}
    network, results = load_lpips(), {}
    for name, _, folder in (method.partition("=") for method in (*methods, "last frame")):
        rows = []
        for file, truth in truths.items():
            frames = read(Path(folder or seen, file))
            rows.append(score(frames if folder else frames[[-1] * len(truth)], truth, network))
        results[name] = np.stack(rows)
        psnr, ssim, distance = np.nanmean(results[name], axis=(0, 2))
        print(f"| {name} | {psnr:.2f} | {ssim:.3f} | {distance:.3f} |", flush=True)
    plot(results).savefig(FIGURE, dpi=90)


if __name__ == "__main__":
    main(*sys.argv[1:])
