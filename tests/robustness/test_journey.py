"""The whole way from a config to an exported model, for combinations that Hypothesis draws.

Either the config is refused before its first step, or every stage finds the same points in the
same frame, in the configured number. `tests/support/journey/choices.py` lists what is drawn.
JOURNEY_EXAMPLES and SEED set the number and the seed of the draws in the third tier.
"""

import os
import shutil
import tempfile
import traceback
from collections import Counter
from pathlib import Path
from unittest import mock

import cv2
import numpy as np
import pytest
import torch
from hypothesis import HealthCheck, Phase, given, seed, settings

import registry
import zoo
from registry.training.runner import train, train_and_evaluate
from tests.support.journey.choices import JOURNEYS, Journey
from tests.support.journey.commands import command
from tests.support.journey.methods import METHODS, SWAPS
from tests.support.journey.plugin import COMPONENTS
from tests.support.journey.project import write_project
from tests.support.journey.reference import make_reference

EXAMPLES = int(os.environ.get("JOURNEY_EXAMPLES", "40"))
SEED = int(os.environ.get("SEED", "0"))

TOLERANCE = 0.002  # pixels
COMPRESSION_ERROR = 4 / 255  # between a prepared image and its original, on average

# Combinations in which features meet; the last one must be refused.
CHOSEN = [
    Journey("detector", num_landmarks=12, framing="pad", frames_test_set=True),
    Journey("forecast", swap="separable", swaps_in_child=True, framing="region", has_test_set=True),
    Journey("own with noise", framing="crop", transparent="black", layout="prepared video"),
    Journey("own with a part for training", transparent="scene", layout="video", has_test_set=True),
    Journey("own forecast", shape="tall", layout="clips", has_test_set=True),
    Journey("forecast", layout="prepared by a finder"),
    Journey(
        "fomm", shape="wide", framing="pad", layout="prepared by a finder", frames_test_set=True
    ),
    Journey("own renderer", transparent="black", exports_renderer=True),
    Journey("keypointgan", framing="region", layout="prepared"),
]

# Two steps on eight frames deserve several warnings.
pytestmark = [
    pytest.mark.filterwarnings("ignore::UserWarning"),
    pytest.mark.usefixtures("plugin", "short_summaries", "short_verdicts"),
]


@pytest.fixture(scope="module")
def plugin():
    roles = {name: registry.ROLES[name.partition("/")[0]] for name in COMPONENTS}
    for name, role in roles.items():
        role.register_module(name)(COMPONENTS[name])
    yield
    for name, role in roles.items():
        del role.module_dict[name]


@pytest.mark.slow
@pytest.mark.parametrize("journey", CHOSEN, ids=lambda journey: journey.method)
def test_a_chosen_journey_gives_the_same_points_at_every_stage(journey, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    refusal = travel(journey)
    assert (refusal is not None) == journey.may_be_refused


@pytest.mark.parametrize(
    "examples",
    [
        pytest.param(2, marks=pytest.mark.slow, id="few"),
        pytest.param(EXAMPLES, marks=pytest.mark.exhaustive, id="many"),
    ],
)
def test_a_drawn_journey_is_refused_or_gives_the_same_points(examples, tmp_path, monkeypatch):
    """Shrinking would take hours, so all draws run, and each failure is named for ``CHOSEN``."""
    endings, failures = Counter(), []

    @seed(SEED)
    @settings(
        max_examples=examples,
        phases=[Phase.generate],
        database=None,
        deadline=None,
        suppress_health_check=list(HealthCheck),
    )
    @given(JOURNEYS)
    def attempt(journey):
        with tempfile.TemporaryDirectory(dir=tmp_path) as folder, monkeypatch.context() as patch:
            patch.chdir(folder)
            try:
                ending = "complete" if travel(journey) is None else "refused"
            except Exception:
                ending = "failed"
                failures.append(f"{journey}\n{traceback.format_exc(limit=-3, chain=False)}")
        endings[ending] += 1
        print(f"journey {endings.total()} {ending}: {journey}", flush=True)

    attempt()
    summary = f"journeys: {dict(endings)}"
    print(summary)
    if failures:
        pytest.fail("\n".join([summary, *failures]), pytrace=False)


def travel(journey):
    """Go through all stages in the current folder, and return the refusal if there is one."""
    method = METHODS[journey.method]
    project = write_project(journey)
    inputs = set(Path().rglob("*"))
    try:
        whole = registry.train(registry.load_config(project.config, project.options), "runs/whole")
    except registry.ConfigError as error:
        check_refusal(journey, str(error), inputs)
        return str(error)
    first_stages = [file.parent for file in Path("runs").rglob("last.pth")]
    first_stages.remove(Path("runs/whole"))

    network = whole.evaluated().eval()
    reference = make_reference(journey, network, whole.datasets("train"))
    check_network(journey, network, reference)
    check_resumed_run(journey, project, network)

    check_model("the run", zoo.load("runs/resumed"), journey, project, reference)
    if method.freezes_first_stage:
        (first_stage,) = first_stages
        check_model("the first stage", zoo.load(first_stage), journey, project, reference)
    check_table(project, reference)

    command("publish runs/resumed --license mit --out package")
    shutil.rmtree("runs")  # the package must stand alone
    package = zoo.load("package")
    check_model("the package", package, journey, project, reference)
    check_export(package, project, reference)
    if method.draws and journey.exports_renderer:
        check_exported_renderer(network, reference)
    if method.draws and not journey.is_prepared:  # whose images are compressed
        check_edit(project, reference)
    return None


def check_refusal(journey, message, inputs):
    """Only a config with a mistake is refused, in one line, and before anything is written."""
    assert journey.may_be_refused, f"a sound config is refused: {message}"
    assert len(message.splitlines()) == 1
    written = [path for path in set(Path().rglob("*")) - inputs if path.is_file()]
    assert not written, f"the refusal leaves files behind: {message}"


def check_network(journey, network, reference):
    """The network is the one that was asked for, and would reveal a wrong framing."""
    count = reference.points.shape[1]
    assert count == journey.num_landmarks, f"{journey.num_landmarks} landmarks became {count}"
    if journey.swap:
        slot, part = SWAPS[journey.swap]
        swapped = registry.ROLES[f"{slot}s"].get(part["type"])
        assert swapped in map(type, network.modules()), f"the model has no {part['type']}"
    assert reference.sensitivity > 10 * TOLERANCE, "the points hardly depend on the framing"


def check_resumed_run(journey, project, network):
    """A run that ends after one step and is continued equals the whole one, and is scored."""
    one_step = project.options | {"train.iterations": 1}
    train(registry.load_config(project.config, one_step), "runs/resumed", trial_step=False)
    cfg = registry.load_config(project.config, project.options)
    resumed = train_and_evaluate(cfg, "runs/resumed", resume="auto")
    weights = resumed.evaluated().state_dict()
    changed = [key for key, value in network.state_dict().items() if not value.equal(weights[key])]
    assert not changed, f"the resumed run differs from the whole one in {changed[0]}"
    assert Path("runs/resumed/metrics.json").exists() == journey.has_test_set


def check_model(stage, model, journey, project, reference):
    """A loaded model frames images as its training did, and maps its points back."""
    inputs = model.preprocess(project.images)
    error = float((inputs.images - reference.images).abs().mean())
    allowed = COMPRESSION_ERROR if journey.is_prepared else 1e-6
    assert error <= allowed, (
        f"{stage} sees frames {255 * error:.1f} grey levels from the training's"
    )
    xy = model.predict(reference.images).landmarks.xy
    assert_same_points(stage, inputs.to_original(xy), reference.points)


def check_table(project, reference):
    command(
        f"predict runs/resumed {' '.join(map(str, project.recordings))} --no-video --out points"
    )
    tables = sorted(Path("points").glob("*_landmarks.csv"))
    points = np.concatenate([zoo.Tracks.load(table).xy[:, 0] for table in tables])
    # A model that sees padding may put a point there, and the table has none outside the picture.
    size = np.array(cv2.imread(str(project.images[0])).shape[1::-1])
    is_outside = ((reference.points < -0.5) | (reference.points > size - 0.5)).any(axis=-1)
    points = np.where(is_outside[..., None] & np.isnan(points), reference.points, points)
    assert_same_points("the table of predict", points, reference.points)


def check_export(package, project, reference):
    xy = export("detector")(reference.images)[0]
    points = package.preprocess(project.images).to_original(xy)
    assert_same_points("the export", points, reference.points)


def check_exported_renderer(network, reference):
    source, driving = reference.images[:1], reference.images[-1:]
    (render,) = export("renderer")(source, driving)
    expected = network.renderer(source)(network.predict(driving).landmarks).render
    torch.testing.assert_close(render, expected, atol=1e-3, rtol=0)


def check_edit(project, reference):
    """The commands that draw read a picture in their own way."""
    result = command(f"edit package {project.images[0]} --move 0:0,0 --out edited.png")
    assert_same_points("edit", np.array(result["landmarks"]), reference.points[0])


def assert_same_points(stage, points, expected):
    assert points.shape == expected.shape, f"{stage} has points of shape {points.shape}"
    distance = np.abs(points - expected).max()
    assert distance <= TOLERANCE, f"the points of {stage} are off by {distance:.3f} pixels"


def export(part):
    """Export a part of the package, and return the network in that file."""
    programs, load = {}, torch.export.load

    def load_once(file):  # the command also reads its file, which takes as long as a training
        if (content := Path(file).read_bytes()) not in programs:
            programs[content] = load(file)
        return programs[content]

    with mock.patch("torch.export.load", load_once):
        command(f"export package --format torch_export --part {part} --out {part}.pt2")
    return load_once(f"{part}.pt2").module()
