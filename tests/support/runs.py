"""A tiny KeypointGAN run that training tests share: GAN, pool, augmentation, averaged weights."""

import json
import os
import socket
import struct
import sys
from pathlib import Path

from registry import load_config
from registry.training.job import Job
from registry.training.job_builder import build_job
from registry.training.stages import Stage, list_stages
from registry.training.trial.dry_run import dry_run
from registry.training.trial.preflight import try_stages
from tests.support import processes
from tests.support.paths import ROOT

CONFIG = '''"""Tiny KeypointGAN on puppets."""
image_size = 32
edges = ((0, 1), (1, 2), (1, 3), (1, 4), (0, 9), (0, 10))
stem = 2

model = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/image_to_skeleton", width=stem),
    bottleneck=dict(
        type="bottlenecks/skeleton_regressor",
        encoder=dict(type="encoders/stem", takes="pose_image", width=2, norm="instance",
                     out_channels=15)),
    isolate_bottleneck=True,
    rasterizer=dict(type="rasterizers/skeleton", edges=edges, image_size=image_size),
    appearance_encoder=dict(type="encoders/stem", width=stem, out_channels=8),
    decoder=dict(
        type="decoders/conditional", width=stem, appearance_channels=8,
        pose_encoder=dict(type="encoders/stem", takes="pose_image", width=stem, out_channels=8)),
    prior=dict(
        type="priors/unpaired_poses", image_size=image_size, history=6,
        critic=dict(type="critics/multiscale_patch", width=4, scales=1)),
)
losses = dict(
    perceptual=dict(type="losses/perceptual", weights="random", width=4, taps=("input", "conv1_2")),
    adversarial=dict(type="losses/adversarial"),
    critic=dict(type="losses/critic"),
    redraw=dict(type="losses/redraw"),
    points=dict(type="losses/prior_points"),
)
data = dict(
    train=dict(type="datasets/puppets", image_size=image_size, clips=3, frames_per_clip=8),
    prior=dict(type="datasets/puppets", split="prior", image_size=image_size, clips=3),
    test=dict(type="datasets/puppets", split="test", image_size=image_size, clips=2),
    transforms=[
        dict(
            type="transforms/tps_pair",
            driving_warp=dict(type="warps/tps_gaussian"),
            source_warp=dict(type="warps/tps_gaussian")),
        dict(type="transforms/color_jitter"),
    ],
)
train = dict(
    iterations=16, batch_size=4, lr=1e-3, betas=(0.5, 0.999), clip=1.0, ema=0.9,
    lr_factors=((4, 1.0), (16, 0.1)), log_every=1, panels_every=8, checkpoint_every=3,
)
evaluate = dict(metrics=dict(direct=dict(type="metrics/keypoint_error")), max_items=8)
'''

THREE_POINTS = '''"""A tiny pipeline with three landmarks; data, train and evaluate follow."""
image_size = 32
model = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/stem", width=2, out_channels=3),
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed"),
    rasterizer=dict(type="rasterizers/gaussian", image_size=image_size),
    appearance_encoder=dict(type="encoders/stem", width=2, out_channels=4),
    decoder=dict(
        type="decoders/conditional", width=2, appearance_channels=4,
        pose_encoder=dict(type="encoders/stem", width=2, out_channels=4)),
)
losses = dict(pixel=dict(type="losses/pixel"))
'''

# For tests of what surrounds a run: few layers, two frames and a score.
SHORTEST = f"""{THREE_POINTS}
frames = dict(type="datasets/puppets", image_size=image_size, clips=1, frames_per_clip=2)
data = dict(train=frames, test=dict(frames, split="test"))
train = dict(iterations=2, batch_size=2, lr=1e-3, panels_every=0, measure_images=False)
evaluate = dict(metrics=dict(equivariance=dict(type="metrics/equivariance")))
"""

# A run takes a time in proportion to the layers, of which this has a fifth of ``THREE_POINTS``.
FEW_LAYERS = '''"""A pipeline with few layers; data, train and evaluate follow."""
image_size = 32
num_landmarks = 3
model = dict(
    type="pipelines/reconstruction",
    encoder=dict(type="encoders/light_unet", num_landmarks=num_landmarks, width=2, levels=1),
    bottleneck=dict(type="bottlenecks/gaussian", covariance="fixed"),
    rasterizer=dict(type="rasterizers/gaussian", image_size=image_size, stride=4),
    appearance_encoder=dict(type="encoders/part_colors"),
    decoder=dict(
        type="decoders/coarse", pose_channels=num_landmarks, appearance_channels=3, width=2),
)
losses = dict(pixel=dict(type="losses/pixel"))
'''

# The schedule and the score of ``CONFIG``, for tests that need neither its GAN nor its transforms.
PLAIN = f"""{FEW_LAYERS.replace("num_landmarks = 3", "num_landmarks = 15")}
frames = dict(type="datasets/puppets", image_size=image_size, clips=1, frames_per_clip=4)
data = dict(train=frames, test=dict(frames, split="test"))
{CONFIG[CONFIG.index("train = dict(") :]}"""


def write_config(folder: Path, name: str = "tiny.py", text: str = CONFIG) -> Path:
    """Write the config into ``folder``."""
    path = folder / name
    path.write_text(text)
    return path


def tiny_config(folder: Path, text: str = CONFIG, **options):
    """Return the config with two iterations and these keys of its train section."""
    options = {"iterations": 2, "panels_every": 0, **options}
    options = {f"train.{key}": value for key, value in options.items()}
    return load_config(write_config(folder, text=text), options)


def train_command(config: Path, work_dir: Path, *options: str) -> list[str]:
    """Return the command line of a run."""
    return [
        sys.executable,
        str(ROOT / "tools/train.py"),
        str(config),
        "--work-dir",
        str(work_dir),
        *options,
    ]


def read_losses(work_dir: Path) -> list[float]:
    """Return the sum of the losses in each record of a run."""
    lines = (work_dir / "scalars.jsonl").read_text().splitlines()
    return [json.loads(line)["loss"] for line in lines]


def environment() -> dict[str, str]:
    """Return an environment in which a child computes exactly as this process: one thread."""
    return {**os.environ, "OMP_NUM_THREADS": "1", "CUDA_VISIBLE_DEVICES": ""}


def free_port() -> str:
    """Return a port of the loopback interface that nothing uses now."""
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        return str(free.getsockname()[1])


def start_two_ranks(words: list, **variables: str) -> list:
    return start_ranks(words, 2, **variables)


def start_ranks(words: list, count: int, **variables: str) -> list:
    """Start a command several times, with the variables by which the processes find each other."""
    env = {**environment(), "MASTER_ADDR": "127.0.0.1", "MASTER_PORT": free_port()}
    env["WORLD_SIZE"] = str(count)
    return [
        processes.start(words, env={**env, "RANK": rank, "LOCAL_RANK": rank, **variables}, cwd=ROOT)
        for rank in map(str, range(count))
    ]


def await_success(ranks: list) -> None:
    try:
        for process in ranks:
            _, said = process.communicate(timeout=300)
            assert process.returncode == 0, said
    finally:
        for process in ranks:
            process.kill()


def on_terminal(words: list[str], columns: int = 80) -> tuple[int, str]:
    """Run a command whose output is a terminal of that width; return status and what it showed."""
    import fcntl  # not on Windows; callers are marked posix_only
    import pty
    import termios

    ours, theirs = pty.openpty()
    fcntl.ioctl(
        theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 24 if columns else 0, columns, 0, 0)
    )
    env = {k: v for k, v in environment().items() if k not in ("COLUMNS", "LINES")}
    process = processes.start(words, env=env, stdout=theirs, stderr=theirs)
    os.close(theirs)
    shown = b""
    try:
        while block := os.read(ours, 65536):
            shown += block
    except OSError:  # Linux's way to say that the other end is closed
        pass
    os.close(ours)
    return process.wait(), shown.decode().replace("\r\n", "\n")


def check_inputs(cfg, work_dir, resuming):
    """Do all that precedes the first step of a run, except its own trial step."""
    stage = Stage(cfg, work_dir, work_dir.parent, trial_step=False, is_new=not resuming)
    try_stages([stage] if resuming else list_stages(stage))


def start_job(cfg, work_dir: Path) -> Job:
    """Do what a new run does before it writes anything: take the trial step, and build its job."""
    dry_run(cfg)
    return build_job(cfg, work_dir)
