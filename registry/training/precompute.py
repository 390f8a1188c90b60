"""What a run computes once, before its first step: derived training data and frozen features."""

import json
from collections.abc import Hashable
from typing import Any

import torch

from registry.data.deferred_images import identify_images
from registry.data.loader import RunCache, collate, to_batch, training_items
from registry.field_checks import adds_source_landmarks
from registry.runtime.distributed import cpu_barrier
from registry.runtime.progress import progress_bar
from registry.signatures import call_optional
from registry.training.job import Job


def prepare_training_data(job: Job, rank: int, world_size: int) -> None:
    """Let the pipeline derive its training data from ``data.train``, cached in the run's folder."""
    pipeline: Any = job.module.pipeline
    # The preview comes first, so that users notice misread data before they wait for features.
    if rank == 0:
        dataset = job.datasets("train")
        line = call_optional(dataset, "write_preview", job.work_dir)
        if isinstance(line, str) and line:
            job.progress.say(line)
    job.state.preload_pipeline()  # prepare needs the weights now; the loop restores the rest later
    # The cache key includes the model config, since the weights alone do not fix the landmarks.
    source = json.dumps([job.data.train, job.cfg["model"]], sort_keys=True)
    cache = RunCache(
        job.work_dir,
        source,
        job.data.workers,
        lambda text, _: job.progress.say(text),
        job.data.train_size,
        job.datasets("prior"),
        job.data.prior_size,
        job.settings.seed,
    )
    for turn in range(min(world_size, 2)):  # the first process writes the file, the others read it
        if turn == min(rank, 1):
            call_optional(job.datasets("train"), "prepare", cache)
            job.datasets.replace("train", pipeline.prepare(job.datasets("train"), cache))
        if world_size > 1:
            cpu_barrier()


def fill_feature_cache(job: Job, rank: int, world_size: int) -> None:
    """Pass every view of the training images (``data.views``) through the pipeline once.

    Training would also fill the feature cache, but could then not estimate its remaining time. The
    images are split across the processes.
    """
    pipeline: Any = getattr(job.module.pipeline, "trained_pipeline", job.module.pipeline)
    if job.data.views is None or job.datasets("train") is None or not hasattr(pipeline, "predict"):
        return
    device = next(pipeline.parameters()).device
    was_training = pipeline.training
    if not job.setup.feature_cache.stores(device):
        return
    items = training_items(job.datasets, job.settings.seed)
    batch_size = job.settings.pass_size
    num_used = job.settings.iterations * job.settings.batch_size * world_size
    indices = range(rank, min(len(items.item_indices) * job.data.views, num_used), world_size)
    losses = dict(job.module.losses.items())
    reads_source = hasattr(pipeline, "reconstruct") or adds_source_landmarks(pipeline, losses)
    reads_source = reads_source or "source_landmarks" in pipeline.fills
    pipeline.eval()
    seen: set[Hashable] = set()
    with progress_bar(len(indices), "features of data.train", "items") as progress, torch.no_grad():
        for start in range(0, len(indices), batch_size):
            chunk = indices[start : start + batch_size]
            arrays = collate([items[i] for i in chunk])
            batch = to_batch(arrays, device, job.module.transforms, defers=job.module.defers_pixels)
            source = batch.source if reads_source else None
            views = [x for x in (source, batch.driving, batch.warped) if x is not None]
            for images in views:
                if not seen.issuperset(keys := identify_images(images)):  # pairs share frames
                    seen.update(keys)
                    pipeline.predict(images)
            if rank == 0:
                progress.update(len(chunk))
    pipeline.train(was_training)
