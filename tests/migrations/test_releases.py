"""What each release stored still opens; see freeze_release.py."""

import dataclasses
import gzip
import json
import shutil
from functools import cache
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch
from packaging.version import Version

import zoo
import zoo.cli
from components.data.formats.regions import read_regions
from components.data.store.reader import FrameStore
from registry import load_config
from registry.build import resolve
from registry.config.schedules import find_schedules
from registry.migrations.configs import migrate_config
from registry.typecheck import check_arguments
from tests.migrations.freeze_release import (
    FITS,
    FRAMED_RUNS,
    FRAMED_VERSIONS,
    PACKAGES,
    framed_points,
    landmarks,
    mask_areas,
    tracked_points,
)
from tests.support.cases import sweep
from zoo.tracking.inference.chain.zoom import choose_zoom

pytestmark = pytest.mark.usefixtures("short_summaries")

RELEASES = Path(__file__).parent / "releases"
VERSIONS = sorted((folder.name for folder in RELEASES.iterdir()), key=Version)


@cache
def frozen(version):
    return json.loads((RELEASES / version / "frozen.json").read_text())


def command(*words):
    return zoo.cli.main([str(word) for word in words])


def components_in(node):
    if isinstance(node, dict) and "type" in node:
        yield node
    if isinstance(node, (dict, list)):
        for child in node.values() if isinstance(node, dict) else node:
            yield from components_in(child)


@pytest.mark.parametrize(
    ("version", "run"),
    sweep(
        [(version, run) for version in VERSIONS for run in frozen(version)["landmarks"]],
        quick=[(VERSIONS[-1], "fomm")],
        slow=[
            *((version, "fomm") for version in VERSIONS),
            *(("0.5.0", "mmengine"), ("0.7.0", "oblong"), ("0.7.0", "low_precision")),
        ],
    ),
)
def test_a_run_opens_and_resumes(version, run, tmp_path, monkeypatch):
    expected = frozen(version)["landmarks"][run]
    for folder in (run, "flow"):
        shutil.copytree(RELEASES / version / folder, tmp_path / folder)
    monkeypatch.chdir(tmp_path)
    for ref in (run, f"{run}/last.pth"):
        np.testing.assert_allclose(landmarks(zoo.load(ref)), expected["stored"], atol=1e-4)
    words = ["--work-dir", run, "--resume", "--cfg-options", "train.iterations=4"]
    # the release has resumed with the schedules of the two steps
    schedules = find_schedules(load_config(f"{run}/config.json")).items()
    words += [f"{key}={each.value}" for key, each in schedules if each.value]
    assert command("train", f"{run}/config.json", *words) == 0
    resumed = np.array(landmarks(zoo.load(run)))
    atol = 2e-3
    if run == "low_precision":  # int8 differs between processors, and some have none
        atol = 1e-2
    np.testing.assert_allclose(resumed, expected["resumed"], atol=atol)
    # the steps were taken: the result is nearer to the release's than to where it started
    assert abs(resumed - expected["resumed"]).max() < abs(resumed - expected["stored"]).max()


PUBLISHED = [(v, run) for v in VERSIONS for run in PACKAGES if run in frozen(v)["landmarks"]]


@pytest.mark.parametrize(
    ("version", "run"), sweep(PUBLISHED, quick=[(VERSIONS[-1], "fomm")], slow=PUBLISHED)
)
def test_a_package_opens_verifies_and_can_be_saved_again(version, run, tmp_path):
    package, expected = RELEASES / version / PACKAGES[run], frozen(version)["landmarks"][run]
    model = zoo.load(package)
    np.testing.assert_allclose(landmarks(model), expected["stored"], atol=1e-4)
    report = zoo.verify(package, deep=True)
    assert report.ok, report.problems
    zoo.save(model, tmp_path / "again", name="again", license="apache-2.0")
    assert landmarks(zoo.load(tmp_path / "again")) == landmarks(model)


@pytest.fixture(scope="module")
def zooms():
    """The zooms that have been chosen, by the release and by all settings that they depend on."""
    return {}


@pytest.fixture(params=FITS)
def project(request, tmp_path, monkeypatch, zooms):
    """Unpack a release's frames, set, fit, package and results; return its record of them.

    The search for a zoom takes most of a prediction, so the fit and its package share it while
    their settings agree. If their networks differed, so would their points.
    """

    def choose_once(detection, pose, frames, *args):
        detector = detection.detector
        key = (
            *(
                request.param,
                repr(detection.thresholds),
                detection.min_mean_score,
                detection.image_size,
            ),
            *(detection.num_individuals, detector.any_size, repr(detector.crop_sides), *args),
            *(frame.image.tobytes() for frame in frames),
        )
        if key not in zooms:
            zooms[key] = choose_zoom(detection, pose, frames, *args)
        return zooms[key]

    for module in ("predictor", "chain.locating"):
        monkeypatch.setattr(f"zoo.tracking.inference.{module}.choose_zoom", choose_once)
    shutil.unpack_archive(RELEASES / request.param / "fit.zip", tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_OFFLINE", True)
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path / "no_cache"))
    return frozen(request.param)["fit"]


def assert_same_points(actual, expected):
    np.testing.assert_allclose(np.array(actual, float), np.array(expected, float), atol=0.05)


@pytest.mark.slow
def test_a_model_of_fit_and_its_results_give_the_same_points(project):
    for ref in ("fitted", "dir:package"):
        assert_same_points(tracked_points(ref), project["points"])
    assert_same_points(zoo.Tracks.load("results/frames_landmarks.csv").xy, project["points"])
    assert zoo.verify("dir:package", deep=True).ok


@pytest.mark.slow
def test_a_folder_of_fit_is_saved_with_other_thresholds(project):
    overrides = {"predict_thresholds.min_instance_score": 0.125}
    zoo.save(zoo.load("fitted", overrides=overrides), "mine", name="mine", license="mit")
    own, saved = (zoo.load(ref).predict_thresholds for ref in ("fitted", "dir:mine"))
    assert saved == dataclasses.replace(own, min_instance_score=0.125) != own


@pytest.mark.parametrize(
    "project", sweep([v for v in FITS if v != "0.3.0"], slow=["0.4.0", "0.10.0"]), indirect=True
)
def test_a_moved_folder_of_fit_is_found_finished(project):
    files = list(Path("fitted/trials").glob("*/last.pth"))
    weights = [zoo.load(file).state_dict() for file in files]
    assert len(weights) == 8
    assert command("fit", *project["words"]) == 0
    torch.testing.assert_close([zoo.load(f).state_dict() for f in files], weights, rtol=0, atol=0)
    assert_same_points(tracked_points("fitted"), project["points"])


@pytest.mark.slow
@pytest.mark.parametrize("version", FRAMED_VERSIONS)
def test_a_set_keeps_its_masks_and_a_model_its_framing(version, tmp_path, monkeypatch):
    shutil.unpack_archive(RELEASES / version / "framed.zip", tmp_path)
    monkeypatch.chdir(tmp_path)
    expected = frozen(version)["framed"]
    assert mask_areas() == pytest.approx(expected["mask_areas"], rel=0.01)
    for run in FRAMED_RUNS:
        for ref in (run, f"{run}/package"):
            assert_same_points(framed_points(ref, run), expected[run])


@pytest.mark.slow
@pytest.mark.parametrize("project", ["0.3.0"], indirect=True)
def test_fit_leaves_a_folder_without_a_plan_as_it_is(project, capsys):
    def read_files():
        return {file: file.read_bytes() for file in Path("fitted").rglob("*") if file.is_file()}

    before = read_files()
    assert command("fit", *project["words"]) == 2
    assert "give another --out" in capsys.readouterr().err
    assert read_files() == before


@pytest.fixture
def unpack(tmp_path, monkeypatch):
    """Return a function that unpacks the format of a release, and returns its stored values."""
    monkeypatch.chdir(tmp_path)

    def unpack_format(version):
        shutil.unpack_archive(RELEASES / version / "format.zip")
        return frozen(version)["format"]

    return unpack_format


def test_a_set_with_a_former_option_gives_its_crops_and_can_be_continued(unpack):
    unpack("0.2.0")
    store = FrameStore("set")
    assert (store.crop_scale, store.finders) == (1.5, ["detectors/motion"])
    red, _, blue = store.image(0, 5)[16, 16].tolist()  # the animal is in the middle
    assert red > 120 > 40 > blue
    words = [shutil.copytree("frames", "more"), "--out", "set", "--size", 32, "--workers", 0]
    assert command("prepare", "video", *words, "--set", "crop_scale=2.0") == 2
    assert command("prepare", "video", *words, "--set", "crop_scale=1.5") == 0
    assert FrameStore("set").lengths.tolist() == [10, 10]


def test_regions_and_a_result_within_them_open(unpack):
    unpack("0.5.0")
    regions = {region.name: region for region in read_regions("rig.yaml").regions}
    assert regions.keys() == {"upper", "lower"}
    np.testing.assert_array_equal(
        regions["lower"].corners, [[0, 42], [111, 42], [111, 79], [0, 79]]
    )
    tracks = zoo.Tracks.load("results/frames_tracks.npz")
    heights = dict(zip(tracks.individuals, tracks.xy[..., 1].swapaxes(0, 1)))
    assert np.nanmax(heights["upper"]) < 41 < np.nanmin(heights["lower"])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("version", "ref"), [("0.6.0", "run"), ("0.10.0", "run"), ("0.10.0", "run/package")]
)
def test_a_recipe_and_a_student_give_their_points(version, ref, unpack):
    expected = unpack(version)["landmarks"]
    np.testing.assert_allclose(landmarks(zoo.load(ref)), expected, atol=1e-4)


@pytest.mark.slow
def test_saved_masks_make_a_set(unpack):
    unpack("0.9.0")
    data = zoo.prepare("frames", "set", masks="results/frames_masks", size=32, workers=0)
    saved = cv2.imread(str(sorted(Path("results/frames_masks").glob("*.png"))[5]), 0) > 0
    found = np.asarray(zoo.predict("factorized-puppets", data, masks=True).masks[5, 0])
    assert saved[35, 57]  # the animal's centre in that frame
    assert (found & saved).sum() > 0.8 * (found | saved).sum()


@pytest.mark.parametrize("version", sweep(VERSIONS, slow=[VERSIONS[0], VERSIONS[-1]]))
def test_the_model_of_each_shipped_config_has_its_parts_and_arguments(version):
    configs = json.loads(gzip.decompress((RELEASES / version / "configs.json.gz").read_bytes()))
    assert len(configs) >= 88
    for name, stored in configs.items():
        for node in components_in(migrate_config(stored)["model"]):
            arguments = {key: value for key, value in node.items() if key != "type"}
            check_arguments(resolve(node["type"], name), arguments, name, node["type"])


@pytest.mark.slow
def test_a_run_whose_dataset_and_loss_are_gone_is_loaded_and_published(tmp_path):
    run = shutil.copytree(RELEASES / "0.1.0/fomm", tmp_path / "run")
    cfg = json.loads((run / "config.json").read_text())
    cfg["data"]["train"] = {"type": "datasets/video_folder", "root": "data", "image_size": 32}
    cfg["losses"]["entropy"] = {"type": "losses/mask_entropy"}
    (run / "config.json").write_text(json.dumps(cfg))
    zoo.save(zoo.load(run), tmp_path / "package", name="old", license="mit")
    expected = frozen("0.1.0")["landmarks"]["fomm"]["stored"]
    np.testing.assert_allclose(landmarks(zoo.load(tmp_path / "package")), expected, atol=1e-4)
