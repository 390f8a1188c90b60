"""Pictures as phones and editors save them, and those that a model cannot handle."""

import struct
import sys
from pathlib import Path

import cv2
import numpy as np
import pytest
from PIL import Image, ImageCms

from components.data.media.displayed import read_displayed
from components.data.media.images import image_size, read_image
from components.data.media.transparency import read_rgba
from zoo.cli import main
from zoo.drawing.clip_files import open_clip, read_opacity

pytestmark = pytest.mark.filterwarnings("always::UserWarning")
COMMANDS = {
    "animate": "animate fomm-puppets clip/0.png clip --side-by-side --out out.mp4",
    "edit": "edit fomm-puppets clip/0.png --move 0:1,1 --out out.png",
    "swap": "swap fomm-puppets clip/0.png clip/1.png --out out.png",
    "forecast": "forecast forecast-puppets clip --frames 1 --out out.mp4",
    "predict": "predict fomm-puppets clip --no-video --out out",
}


@pytest.fixture
def run(tmp_path, monkeypatch, capsys):
    def run(command, image):
        for t in range(10 if command == "forecast" else 2):
            image.save(f"clip/{t}.png")
        assert main(COMMANDS[command].split()) == 0
        return capsys.readouterr().err

    monkeypatch.chdir(tmp_path)
    (tmp_path / "clip").mkdir()
    return run


def swapped_profile():
    """Return the profile of sRGB, with its red and blue primaries exchanged."""
    profile = bytearray(ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB")).tobytes())
    for offset, tag in ((profile.index(b"rXYZ"), b"bXYZ"), (profile.index(b"bXYZ"), b"rXYZ")):
        struct.pack_into("4s", profile, offset, tag)
    return bytes(profile)


@pytest.mark.parametrize(
    ("mode", "suffix"),
    [("RGBA", "png"), ("LA", "png"), ("P", "png"), ("RGBA", "webp"), ("RGBA", "tif")],
)
def test_transparent_parts_are_white(tmp_path, mode, suffix):
    pixels = np.uint8([[[55, 55, 55, alpha] for alpha in (0, 128, 255)]])
    Image.fromarray(pixels).convert(mode).save(file := tmp_path / f"a.{suffix}", lossless=True)
    np.testing.assert_allclose(read_displayed(file)[0, :, 0], (255, 155, 55), atol=1)


@pytest.mark.parametrize("suffix", ["jpg", "png", "heic"])
def test_a_profile_is_applied_to_the_upright_image_but_not_for_training(tmp_path, suffix):
    file = tmp_path / f"a.{suffix}"
    image = Image.new("RGB", (64, 32), (200, 90, 30))
    exif = image.getexif()
    exif[0x0112] = 6
    if suffix == "heic":
        image = pytest.importorskip("pillow_heif").from_bytes("RGB", image.size, image.tobytes())
    image.save(file, icc_profile=swapped_profile(), exif=exif.tobytes(), quality=95)
    [shown] = open_clip(file)
    np.testing.assert_allclose(shown, np.full((64, 32, 3), (30, 90, 200)), atol=3)
    np.testing.assert_allclose(read_image(file)[0, 0], (200, 90, 30), atol=3)
    assert image_size(file) == (32, 64)


def test_a_broken_profile_is_named(tmp_path):
    Image.new("RGB", (2, 2), (9, 8, 7)).save(file := tmp_path / "a.png", icc_profile=b"broken")
    with pytest.warns(UserWarning, match="colour profile of .* cannot be used"):
        assert read_displayed(file)[0, 0].tolist() == [9, 8, 7]


def test_heic_without_its_plugin_gets_advice(tmp_path, monkeypatch):
    (file := tmp_path / "a.jpg").write_bytes(b"\0\0\0\x1cftypheic" + bytes(40))
    monkeypatch.setitem(sys.modules, "pillow_heif", None)
    with pytest.raises(OSError, match="pillow-heif`, or convert the image to JPEG"):
        read_displayed(file)


@pytest.mark.slow
@pytest.mark.parametrize("command", ["animate", "edit", "swap", "forecast"])
def test_no_command_draws_what_is_hidden(run, command):
    results = []
    for colour in ((255, 0, 0, 0), (255, 255, 255, 255)):
        run(command, Image.new("RGBA", (64, 64), colour))
        results.append(list(open_clip(Path(COMMANDS[command].split()[-1]))))
    np.testing.assert_array_equal(*results)


@pytest.mark.slow
@pytest.mark.parametrize("command", COMMANDS)
def test_each_command_doubts_unknown_and_squeezed_images(run, command):
    noise = np.random.default_rng(0).integers(0, 2, (64, 128, 3), np.uint8) * 255
    said = run(command, Image.fromarray(noise[:, :64]))
    assert "unlike those that the model was trained on" in said
    assert "squeezed" not in said
    assert "128 x 64 pixels are squeezed" in run(command, Image.fromarray(noise))


def test_a_png_that_has_lost_its_palette_is_not_transparent(tmp_path):
    Image.new("P", (4, 4), (9, 9, 9)).save(file := tmp_path / "a.png")
    data = file.read_bytes()
    start, end = (data.index(chunk) - 4 for chunk in (b"PLTE", b"IDAT"))  # the length comes first
    file.write_bytes(data[:start] + data[end:])
    assert read_rgba(file) is None


@pytest.mark.parametrize("kind", ["floats", "bytes", "file", "folder", "opaque"])
def test_the_opacity_is_read_however_a_picture_is_given(kind, tmp_path):
    rgba = np.random.default_rng(0).integers(0, 256, (6, 5, 4), np.uint8)
    cv2.imwrite(file := tmp_path / "cut.png", cv2.cvtColor(rgba, cv2.COLOR_RGBA2BGRA))
    sources = {"floats": rgba / 255, "bytes": file.read_bytes(), "file": file, "folder": tmp_path}
    clip = open_clip(sources.get(kind, rgba[..., :3]))
    opacity = read_opacity(clip, 0, clip.read(0))
    if kind == "opaque":
        assert opacity is None
    else:
        np.testing.assert_allclose(opacity.astype(int), rgba[..., 3], atol=1)
