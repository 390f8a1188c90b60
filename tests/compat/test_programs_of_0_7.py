"""Runs that 0.7.0 and 0.8.0 really wrote go on as in their release, also where the two disagree."""

from dataclasses import replace

import pytest

from tests.support.cases import sweep
from tests.support.journey.choices import REGION, Journey
from tests.support.journey.project import write_project
from tests.support.journey.recordings import make_frames, write_images
from tests.support.releases import projects
from tests.support.releases.comparison import compare_stages, iter_differences, record_stages
from tests.support.releases.draws import apply_change
from tests.support.releases.process import LATER_RELEASE
from tests.support.releases.stages import (
    apply_trained_network,
    evaluate,
    fine_tune,
    load,
    predict,
    predict_crops,
    resume,
    run_stage,
    start_beside_first_stage,
)

pytestmark = pytest.mark.slow

QUIET = {"train.panels_every": 0, "train.measure_images": False}
DETECTOR = Journey("own with noise")


@pytest.fixture(params=["0.7.0", pytest.param("0.8.0", marks=pytest.mark.exhaustive)])
def earlier(request, open_release, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return open_release(request.param)


@pytest.fixture
def later(open_release):
    return open_release(LATER_RELEASE)


@pytest.fixture
def check(earlier, later):
    """Return a function that starts a project in the earlier release, and compares some stages."""

    def check(project, options, *stages):
        project = apply_change(project, QUIET | options)
        expected, refusals = record_stages(earlier, project, stages)
        assert not refusals
        differences = compare_stages(later, project, expected)
        assert not differences, "\n".join(f"{stage}: {text}" for stage, text in differences.items())

    return check


def test_a_swapped_imm_decoder_keeps_its_brightness(check):
    project = write_project(Journey("factorized"))
    check(project, {"model.decoder.type": "decoders/imm"}, fine_tune, resume)


def test_a_new_forecast_draws_like_its_first_stage_with_an_imm_decoder(earlier, later):
    """It may take the stored first stage or train another one."""
    swap = {"model.image_pipeline.decoder.type": "decoders/imm"}
    project = apply_change(write_project(Journey("forecast", has_test_set=True)), QUIET | swap)
    record_stages(earlier, project, ())
    forecast, first_stage = later.call(run_stage, start_beside_first_stage, project)
    assert not list(iter_differences(forecast, first_stage))


@pytest.mark.parametrize("dataset", [name for name in projects.OWN_DATASETS if name != "plain"])
def test_the_arguments_of_a_users_dataset_do_not_frame_new_images(earlier, later, dataset):
    """0.8.0 misreads its own run here, so the network that it has trained is the reference."""
    project = projects.with_own_dataset(write_project(DETECTOR), dataset)
    project = apply_change(project, QUIET)
    expected = earlier.call(run_stage, apply_trained_network, project)
    if dataset == "four margins as crop":  # nothing tells these from a crop that was recorded
        expected = earlier.call(run_stage, load, project)
    assert not list(iter_differences(later.call(run_stage, load, project), expected))


def test_a_recording_is_cropped_like_the_set_that_was_prepared_from_it(earlier, check):
    project = write_project(DETECTOR)
    project = earlier.call(projects.with_cropped_set, project, "data.train", "moving")
    check(project, {}, predict, predict_crops)


@pytest.mark.parametrize("rasterizer", ["rasterizers/edge_graph", "rasterizers/shares"])
def test_a_swapped_rasterizer_keeps_its_resolution(check, rasterizer):
    project = write_project(Journey("factorized"))
    check(project, {"model.rasterizer.type": rasterizer}, resume)


ABLATIONS = {
    "loss": ("zhang_puppets", {"losses.likelihood": {"type": "losses/pixel"}}),
    "warp": ("lorenz_puppets", {"data.transforms.1.driving_warp.type": "warps/similarity"}),
    "betas": ("dve_celeba", {"train.betas": (0.8, 0.9)}),
    "weight decay": ("dve_celeba", {"train.weight_decay": 0.01}),
    "encoder": ("autolink_h36m", {"model.encoder.type": "encoders/imm"}),
}


@pytest.mark.parametrize(
    ("earlier", "ablation"),
    sweep(
        [*(("0.7.0", name) for name in ABLATIONS), ("0.8.0", "loss"), ("0.8.0", "warp")],
        slow=[("0.7.0", name) for name in ABLATIONS],
    ),
    indirect=["earlier"],
)
def test_an_ablation_of_a_corrected_config_resumes_with_its_command(check, ablation):
    config, options = ABLATIONS[ablation]
    check(projects.write_paper_project(config), options, resume)


@pytest.mark.parametrize("earlier", ["0.7.0"], indirect=True)
def test_a_run_with_a_crop_takes_its_test_images_which_are_cropped_already(check):
    left, top, width, height = REGION
    frames = make_frames(seed=1)[:, top : top + height, left : left + width]
    images = write_images(frames, "cropped")
    project = write_project(replace(DETECTOR, framing="region"))
    project = replace(project, recordings=["cropped"], images=images)
    check(project, {"data.test.root": "cropped"}, load, predict, evaluate)
