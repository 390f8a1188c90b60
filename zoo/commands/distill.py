"""Distil a model into a fast network, or adapt it to a video.

  keypoint-zoo distill named-person-v2 clip.mp4 --out work_dirs/my
  keypoint-zoo predict work_dirs/my clip.mp4 --out results

For a video, the result is a student: one small network that finds, masks
and poses the subject of these recordings, and needs no other network. A student
as the teacher is adapted to them.

  keypoint-zoo train discovery_pose --cfg-options data.train.root=photos
  keypoint-zoo distill work_dirs/discovery_pose photos --out work_dirs/small
  keypoint-zoo predict work_dirs/small clip.mp4 --out results

For photographs, it trains a U-Net with the config distilled_frames, which takes
crops if its teacher does. If their subject faces any direction, add
--cfg-options rotation=180. Repeat the command to resume after an interruption.

  keypoint-zoo distill named-rodent-v2 clip.mp4 --out work_dirs/adapted

A model with a detector of animals is adapted to whole frames instead, unless
--subject chooses one: it goes on learning from the points that it is sure of,
with the config named_frames.
"""

import os
from collections.abc import Sequence
from typing import Any

from zoo.cli.output import CommandResult, add_out_folder, add_shared, notice
from zoo.cli.parser import Parser


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add("REF", "the model that teaches", dest="teacher")
    parser.add("DATA", "folder of images, video, or dataset made by `prepare`")
    add_out_folder(parser, "work_dirs/distilled")
    add_shared(parser, "--subject", "--cfg-options", "--device", "--precision")


def run(cfg_options: Sequence[str], **arguments: Any) -> CommandResult:
    """Run the command."""
    notice("importing torch ...", passing=True)
    from registry.training.runner import Interrupted
    from zoo.tracking.distillation.distill import distill

    try:
        job = distill(options=cfg_options, **arguments)
    except Interrupted as stop:
        document = {"checkpoint": os.path.normpath(stop.checkpoint)}
        return CommandResult(document, ["Stopped. The same command continues."], 128 + stop.signal)
    return CommandResult({"work_dir": job.work_dir, "results": job.rows}, job.summary.splitlines())
