"""Masks, cut-outs and plots of a generated clip, whose true masks are known."""

import pickle
import shutil
import tracemalloc
from dataclasses import replace

import av
import cv2
import numpy as np
import pytest
from matplotlib.figure import Figure
from PIL import Image

import zoo
from components.data.formats.frame_names import FrameNames
from components.data.media.own_results import name_of_drawn
from components.data.media.video_writer import write_video
from components.datasets.puppets import Puppets
from registry.data.out_of_distribution import OodDetector
from zoo.cli.app import main
from zoo.tracking.results.masks import ABSENT, Masks, MaskSpool
from zoo.tracking.results.result_files import ResultFiles

LENGTH = 12
COLOURS = ((220, 40, 40), (40, 40, 220))


def iou(first, second):
    return (first & second).sum() / (first | second).sum()


@pytest.fixture(scope="module")
def truth():
    masks = np.zeros((LENGTH, 2, 120, 200), np.uint8)
    for t in range(LENGTH):
        cv2.ellipse(masks[t, 0], (40 + 2 * t, 40), (24, 14), 20, 0, 360, 1, -1)
        cv2.ellipse(masks[t, 1], (150, 85 - t), (12, 22), 0, 0, 360, 1, -1)
    return masks > 0


@pytest.fixture(scope="module")
def root(tmp_path_factory, truth):
    root = tmp_path_factory.mktemp("masks")
    frames = np.full((LENGTH, 120, 200, 3), 128, np.uint8)
    for individual, colour in enumerate(COLOURS):
        frames[truth[:, individual]] = colour
    write_video(root / "clip.mp4", frames, 10)
    (root / "given").mkdir()
    for t, (first, second) in enumerate(truth):
        cv2.imwrite(str(root / "given" / f"{t}.png"), np.uint8(100 * first + 200 * second))
    return root


@pytest.fixture(scope="module")
def data(root):
    return zoo.prepare(root / "clip.mp4", root / "set", masks=root / "given", size=np.int64(96))


@pytest.fixture(scope="module")
def model():
    return zoo.load("factorized-puppets")


@pytest.fixture(scope="module")
def tracks(model, data):
    return zoo.predict(model, data)


def test_a_set_and_its_tracks_have_the_masks_in_pixels_of_the_recording(data, tracks, truth):
    assert (data.clips, data.frames) == (2, 2 * LENGTH)
    for masks in (data.read_masks(), tracks.masks, pickle.loads(pickle.dumps(tracks)).masks):
        assert masks.shape == truth.shape
        assert iou(np.asarray(masks), truth) > 0.96


@pytest.mark.parametrize(
    "index",
    [
        *(-1, np.int64(3), (2, 1), np.s_[2:9:3, 0], [4, 1], np.s_[:0], (..., 50), ([1, 2], [1, 0])),
        *(
            (),
            np.s_[::-5, 1, 70:90, 150],
            np.s_[:3, [1, 0]],
            [[4, 4], [1, 0]],
            np.eye(LENGTH, 2) > 0,
        ),
    ],
)
def test_masks_are_indexed_like_an_array(tracks, index):
    np.testing.assert_array_equal(tracks.masks[index], np.stack(list(tracks.masks))[index])


def test_a_detail_of_all_frames_is_read_without_holding_them(tracks):
    masks = replace(tracks.masks, _keys=np.full((1000, 2), ABSENT))
    masks = replace(masks, sizes=np.broadcast_to((200, 120), (1000, 2)))
    tracemalloc.start()
    detail = masks[:, 0, 40, 50]
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert (detail.shape, detail.dtype) == ((1000,), masks.dtype)
    assert peak < np.prod(masks.shape) / 20


def test_masks_stay_with_their_individuals(tracks, truth):
    assert iou(tracks.individual(1).masks[:, 0], truth[:, 1]) > 0.96
    swapped = tracks.swapped(0, 1, 5).masks
    assert iou(swapped[:5], truth[:5]) > 0.96
    assert iou(swapped[5:], truth[5:, ::-1]) > 0.96


def test_a_model_that_crops_by_itself_keeps_masks_of_the_chosen_frames(
    root, truth, tmp_path, capsys
):
    model = zoo.load("factorized-puppets")
    finder = {"type": "detectors/mask_files", "folder": str(root / "given")}
    model.preprocess = replace(model.preprocess, finder=finder)
    model.ood_detector = OodDetector(1, {}, 2.0)
    masks = zoo.predict(model, root / "clip.mp4", frames=slice(2, 9, 3)).masks
    assert "give crop=False" in capsys.readouterr().err
    assert iou(masks[2:9:3], truth[2:9:3]) > 0.93
    assert not masks[3].any()
    files = masks.save(tmp_path / "masks").glob("*.png")
    assert sorted(file.stem for file in files) == ["000002", "000005", "000008"]
    assert zoo.predict(model, root / "clip.mp4", crop=False).xy.shape[1] == 1


@pytest.mark.slow
def test_cropping_a_folder_again_skips_only_the_results(root, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    shutil.copy(root / "clip.mp4", "paper_cutout.mp4")
    command = ["predict", "factorized-puppets", ".", "--finder", "motion", "--masks", "--out", "."]
    assert main(command) == main(command) == 0
    assert "paper_cutout.mp4'" not in capsys.readouterr().err
    tables = [file.name for file in tmp_path.glob("*_landmarks.csv")]
    assert tables == ["paper_cutout_landmarks.csv"]


def test_a_factorized_model_draws_masks_for_images_of_any_size(model):
    image = Puppets(split="test", image_size=64).image(0)
    batch = model.preprocess(image).images
    small = model.compose(batch, model.predict(batch).drawn).layers.mask[0, 0].detach().numpy()
    sizes = [(192, 128), (64, 64)]
    images = [cv2.resize(image, size, interpolation=cv2.INTER_NEAREST) for size in sizes]
    masks = zoo.predict(model, images, masks=True).masks
    for t, size in enumerate(sizes):
        assert iou(masks[t, 0], cv2.resize(small, size) > 0.5) > 0.9
    with pytest.raises(ValueError, match="differ in size"):
        np.asarray(masks)


def test_advice_names_arguments(root):
    with pytest.raises(ValueError, match="Add crop=True"):
        zoo.predict("keypointgan-puppets", root / "clip.mp4", masks=True)
    with pytest.raises(ValueError, match="Leave out `num_individuals`"):
        zoo.LivePredictor("keypointgan-puppets", num_individuals=2)


def test_saved_masks_can_be_prepared_again(tracks, root, truth, tmp_path):
    folder = tracks.masks.save(tmp_path / "masks")
    again = zoo.prepare(root / "clip.mp4", tmp_path / "set", masks=folder, size=96)
    assert iou(again.read_masks(root / "clip.mp4")[:], truth) > 0.95


def test_only_an_unedited_folder_of_masks_is_replaced(tracks, root, tmp_path):
    folder = tracks.masks.save(tmp_path / "masks")
    tracks.individual(0).masks.save(folder)
    assert np.unique(cv2.imread(str(folder / "000000.png"))).tolist() == [0, 255]
    (folder / "000003.png").write_bytes(b"my correction")
    for target in (folder, root / "given"):
        with pytest.raises(FileExistsError, match="Move it away"):
            tracks.masks.save(target)
    assert (folder / "000003.png").read_bytes() == b"my correction"
    with pytest.raises(ValueError, match="would be a folder"):
        tracks.masks.save(tmp_path / "mask.png")


def test_only_masks_beside_their_table_are_taken_for_results(tmp_path):
    (tmp_path / "day.1_landmarks.csv").touch()
    for name in ("day.1_masks", "day.1_cutout", "day.1_cutout.webm", "day.1_landmarks.mp4"):
        assert name_of_drawn(tmp_path / name) == "day.1"
    for name in ("day.1_masks.mp4", "face_masks", "paper_cutout.mov"):
        assert name_of_drawn(tmp_path / name) is None


@pytest.mark.parametrize(("suffix", "decoder"), [(".webm", "libvpx-vp9"), (".mov", "prores")])
def test_a_cutout_is_transparent_around_the_subjects(tracks, truth, tmp_path, suffix, decoder):
    with av.open(tracks.save_cutout(tmp_path / f"cut{suffix}")) as video:
        [stream] = video.streams
        assert stream.guessed_rate == 10
        codec = av.CodecContext.create(decoder, "r") if suffix == ".webm" else stream
        decoded = [frame for packet in video.demux() for frame in codec.decode(packet)]
        frames = np.stack([frame.to_ndarray(format="rgba") for frame in decoded])
    assert iou(frames[..., 3] > 127, truth.any(axis=1)) > 0.96
    np.testing.assert_allclose(frames[0, 40, 40], (*COLOURS[0], 255), atol=12)


@pytest.mark.parametrize("suffix", [".webm", ".mov"])
def test_a_cutout_keeps_a_variable_frame_rate(tracks, tmp_path, suffix):
    times = np.arange(LENGTH) ** 2 / 100
    with av.open(replace(tracks, times=times).save_cutout(tmp_path / f"cut{suffix}")) as video:
        shown = [frame.time for frame in video.decode(video=0)]
    np.testing.assert_allclose(shown, times, atol=1e-3)


@pytest.mark.slow
def test_the_command_writes_masks_that_follow_a_corrected_identity(data, truth, tmp_path):
    command = ["predict", "factorized-puppets", str(data), "--out", str(tmp_path), "--no-video"]
    assert main(command) == 0
    result = ResultFiles(tmp_path / "clip_landmarks.csv")
    result.swap(0, 1, 5)
    assert main([*command, "--masks", "--cutout", "png"]) == 0
    for t, individual in ((4, 0), (5, 1)):
        with Image.open(tmp_path / "clip_masks" / f"{t:06d}.png") as image:
            assert iou(np.asarray(image) == 1, truth[t, individual]) > 0.95
    cutout = cv2.imread(str(tmp_path / "clip_cutout" / "000011.png"), cv2.IMREAD_UNCHANGED)
    assert iou(cutout[..., 3] == 255, truth[11].any(axis=0)) > 0.95


@pytest.mark.slow
def test_writing_ten_times_the_masks_takes_no_more_memory(tmp_path):
    noise = np.random.default_rng(0).integers(0, 256, (128, 128), np.uint8)
    png = cv2.imencode(".png", noise)[1].tobytes()

    def measure_peak(length):
        tracemalloc.start()
        spool = MaskSpool()
        keys = np.array([[spool.append(png, (0, 0, 128, 128))] for _ in range(length)])
        sizes = np.broadcast_to((480, 360), (length, 2))
        masks = Masks("", FrameNames("clip", length), sizes, None, spool, keys)
        masks.save(tmp_path / str(length))
        peak = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
        return peak

    measure_peak(1)  # which imports the encoder
    assert measure_peak(200) < 1.1 * measure_peak(20)


def test_a_plot_has_the_frame_its_mask_and_its_points(data, tracks, truth):
    ax = tracks.plot(np.int64(9), source=data, ax=Figure().subplots())
    image, mask = (each.get_array() for each in ax.images)
    assert iou(image[..., 0] > 174, truth[9, 0]) > 0.9
    assert iou(mask[..., 3] > 0, truth[9].any(axis=0)) > 0.95
    np.testing.assert_array_equal([each.get_offsets() for each in ax.collections], tracks.xy[9])
    assert ax.get_ylim() == (119.5, -0.5)
    with pytest.raises(ValueError, match="from 0 to 11"):
        tracks.plot(12)


def test_a_plot_writes_mere_numbers_only_on_request(tracks):
    single = replace(tracks.individual(0), names=("nose", *tracks.names[1:]))
    for names, expected in ((None, ["nose"]), (False, []), (True, list(single.names))):
        ax = single.plot(names=names, ax=Figure().subplots())
        assert [text.get_text() for text in ax.texts] == expected


def test_a_warning_of_unusual_images_names_the_line_of_the_call():
    with pytest.warns(UserWarning, match="unlike") as caught:
        zoo.predict("factorized-puppets", np.zeros((64, 64, 3), np.uint8))
    assert [each.filename for each in caught] == [__file__]


def test_trajectories_are_chosen_by_name_or_index(tracks):
    for keypoint in (tracks.names[2], 2, np.array([2])):
        ax = tracks.plot_trajectories(keypoint, ax=Figure().subplots())
        np.testing.assert_array_equal(ax.lines[1].get_xydata(), tracks.xy[:, 1, 2])
    with pytest.raises(ValueError, match="no keypoint 'tail'"):
        tracks.plot_trajectories("tail")


@pytest.mark.slow
def test_a_notebook_shows_tracks_whatever_their_names_and_source(tracks):
    odd = replace(tracks, source="gone.mp4", individuals=("$\\bad$", "<script>"))
    page = odd._repr_html_()
    assert "data:image/png" in page
    assert "<script>" not in page


def test_an_overlay_needs_the_right_recording_and_never_replaces_it(tracks, root, tmp_path):
    moved = shutil.copy(root / "clip.mp4", tmp_path / "moved.mp4")
    lost = replace(tracks, source="gone.mp4")
    with pytest.raises(FileNotFoundError, match="`source`"):
        lost.save_overlay(tmp_path / "a.mp4")
    with pytest.raises(ValueError, match="is an input"):
        lost.save_overlay(moved, source=moved)
    with pytest.raises(ValueError, match="has no frame 2"):
        lost.save_overlay(tmp_path / "frames", source=np.zeros((2, 120, 200, 3), np.uint8))
    assert [file.name for file in tmp_path.iterdir()] == ["moved.mp4"]
    with Image.open(lost.save_overlay(tmp_path / "a.gif", source=moved)) as gif:
        assert (gif.n_frames, gif.size) == (LENGTH, (200, 120))
