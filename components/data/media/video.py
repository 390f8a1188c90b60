"""Read and write images, videos and animated GIFs as (H, W, 3) uint8 RGB arrays."""

from __future__ import annotations

import contextlib
import errno
import io
import itertools
import os
import re
import struct
import subprocess
import tempfile
import warnings
import zlib
from array import array
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, cast

import cv2
import numpy as np
from imageio_ffmpeg import get_ffmpeg_exe
from numpy.typing import NDArray
from PIL import GifImagePlugin, Image

from components.data.media.video_container import END, container_duration, has_missing_frames
from registry.io.atomic import atomic_write

IMAGE_SUFFIXES = (".jpg", ".jpeg", ".png", ".bmp", ".ppm", ".pgm", ".webp", ".tif", ".tiff")
VIDEO_SUFFIXES = (".mp4", ".m4v", ".avi", ".mov", ".mkv", ".webm", ".mpg", ".mpeg", ".gif")

FAR = 6000  # frames: half a minute, if they are large
SEEK = 100  # frames that are decoded sooner than sought
_AGAIN = "Copy or download it again, or move it away."
_BROKEN = f"'{{}}' cannot be decoded as an image. {_AGAIN}"

# what Pillow raises for damaged files
_DAMAGED = (
    *(OSError, EOFError, ValueError, LookupError, ArithmeticError, SyntaxError, struct.error),
    *(zlib.error, Image.DecompressionBombError),
)

Frame = NDArray[np.uint8]

# Captures opened before a fork. FFmpeg's threads do not survive it, and releasing the capture in
# the child would wait for them forever: the child keeps it here and opens its own.
_inherited: list[Any] = []


def natural_sort_key(path: str | os.PathLike[str]) -> list[tuple[bool, int | str]]:
    """Return a sort key under which frame 10 follows frame 9, zero-padded or not."""
    return [
        (not word.isdecimal(), int(word) if word.isdecimal() else word)
        for word in re.split(r"(\d+)", str(path))
        if word
    ]


def _checked(path: str | os.PathLike[str]) -> Path:
    path = Path(path)
    if path.is_dir():
        raise IsADirectoryError(f"'{path}' is a folder. Pass one of its files.")
    if not path.is_file():
        if path.exists():  # reading it could wait forever
            raise OSError(f"'{path}' is a pipe or a device. Copy its content to a file.")
        raise FileNotFoundError(f"no file '{path}'. Check the path.")
    try:
        with path.open("rb") as file:  # OpenCV would not say that it may not be read
            first = file.read(1)
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from error
    if not first:
        raise OSError(f"'{path}' is empty (0 bytes). {_AGAIN}")
    return path


@contextlib.contextmanager
def openable_path(path: str | os.PathLike[str]) -> Iterator[str]:
    """Yield a name under which OpenCV and FFmpeg open a file, which may be yet to be written.

    They take UTF-8, and crash on what is not; and they see protocols in names with a colon.
    """
    path = Path(path).absolute()
    try:
        name = os.fsencode(path).decode("utf-8")
    except UnicodeDecodeError:
        with tempfile.TemporaryDirectory() as folder:
            link = Path(folder, f"link{path.suffix if path.suffix.isascii() else ''}")
            link.symlink_to(path)
            yield str(link)
    else:
        yield name


def read_image(path: str | os.PathLike[str]) -> Frame:
    """Read one image as (H, W, 3) RGB; its content decides the format, not its suffix.

    Of an animated WebP or PNG, this is the first frame.

    Raises:
        FileNotFoundError: the file does not exist.
        OSError: the file is empty, not an image, or cut short.
    """
    path = _checked(path)
    data = path.read_bytes()
    if not _is_whole(data):  # OpenCV would fill the rest with grey, or with noise
        try:
            with Image.open(path) as picture:
                picture.load()
        except _DAMAGED as error:
            raise OSError(f"'{path}' is damaged or cut short. {_AGAIN}") from error
    try:
        image = cv2.imdecode(np.frombuffer(data, np.uint8), cv2.IMREAD_COLOR)
    except cv2.error as error:  # image sizes that OpenCV refuses
        raise OSError(_BROKEN.format(path)) from error
    if image is None:
        raise OSError(_BROKEN.format(path))
    return cast(Frame, cv2.cvtColor(image, cv2.COLOR_BGR2RGB))


def _is_whole(data: bytes) -> bool:
    """Return whether a JPEG has its end, and a PNG all its sums; true for other formats."""
    if data.startswith(b"\xff\xd8"):  # an earlier mark may be that of its thumbnail
        return data.find(b"\xff\xd9", data.rfind(b"\xff\xda") + 2) >= 0
    if not data.startswith(b"\x89PNG\r\n\x1a\n"):
        return True
    if not any(data[16:20]) or not any(data[20:24]):  # of 0 pixels
        return False
    view, at = memoryview(data), 8
    while at + 12 <= len(data):
        kind, end = data[at + 4 : at + 8], at + 8 + int.from_bytes(data[at : at + 4], "big")
        # chunks in lower case, such as texts, need not be right
        if kind[:1].isupper() and zlib.crc32(view[at + 4 : end]) != int.from_bytes(
            data[end : end + 4], "big"
        ):
            return False
        if kind == b"IEND":
            return True
        at = end + 4
    return False


def image_size(path: str | os.PathLike[str]) -> tuple[int, int]:
    """Return (width, height) of an image as `read_image` returns it, from the header alone.

    Raises:
        FileNotFoundError: the file does not exist.
        OSError: the file is empty or not an image.
    """
    path = _checked(path)
    try:
        with warnings.catch_warnings(), Image.open(path) as image:
            width, height = image.size
            turned = image.getexif().get(0x0112, 1) >= 5  # EXIF orientations 5 to 8 swap axes
    except Image.DecompressionBombError:  # Pillow's limit is lower than OpenCV's
        height, width = read_image(path).shape[:2]
        return width, height
    except _DAMAGED as error:
        raise OSError(_BROKEN.format(path)) from error
    return (height, width) if turned else (width, height)


class VideoReader:
    """Frames of a video file or animated GIF, in order by iteration or in any order by `read`.

    Headers can overstate the length, and seeking can land on a neighbouring frame. The first use of
    `len` or `read` therefore decodes the file once and keeps a checksum per frame; `read` compares,
    and decodes from the start if seeking was wrong. Every process opens the file itself, so an
    instance can be used in forked and in spawned data loader workers.

    If the file is damaged or cut short, its frames are those that could be read, and there is a
    warning when all of them have been.

    Args:
        path: the video file.
        warn: give that warning; otherwise, look at `missing`.

    Attributes:
        missing: how many frames could not be read, at least; known when all others have been.

    Raises:
        FileNotFoundError: the file does not exist.
        OSError: the file is empty, not a video, or has no frame that can be decoded.
    """

    def __init__(self, path: str | os.PathLike[str], *, warn: bool = True) -> None:
        self.path, self.warn = _checked(path), warn
        self.missing = 0
        self._checksums: array[int] | None = None
        self._capture: Any = None
        self._pid = -1
        self._next = 0  # the frame that the open capture yields next
        self._seekable = True

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_capture": None}

    def __len__(self) -> int:
        return len(self._indexed())

    def __bool__(self) -> bool:
        return True  # without counting the frames

    def __iter__(self) -> Iterator[Frame]:
        capture, checksums, times = self._open(), array("I"), array("d")
        while True:
            there, frame = capture.read()
            if not there:
                break
            checksums.append(_checksum(frame))
            times.append(capture.get(cv2.CAP_PROP_POS_MSEC))
            yield cv2.cvtColor(frame, cv2.COLOR_BGR2RGB)
        if not checksums:
            raise OSError(f"'{self.path}' has no frame that can be decoded. {_AGAIN}")
        self.look_for_missing(times)
        self._checksums = checksums

    def look_for_missing(self, times: array[float]) -> None:
        """Set `missing` and warn, once, given the times of all decoded frames in milliseconds."""
        stated, read = self.stated_length, len(times)
        if not self.missing and has_missing_frames(self.path, stated, self.fps, times):
            self.missing = max(stated - read, 1)
            if not self.warn:
                return
            frames = f"{read} of {stated}" if stated > read else f"only {read}"
            warnings.warn(
                f"'{self.path}' is damaged or cut short: {frames} frames could be read. If you "
                "can, copy or download it again.",
                stacklevel=3,
            )

    @property
    def fps(self) -> float:
        """Frames per second; 25 if the file does not say."""
        fps = self._open().get(cv2.CAP_PROP_FPS)
        return float(fps) if 0 < fps < 1000 else 25.0

    @property
    def stated_length(self) -> int:
        """Number of frames in the header, which may be wrong; 0 if the file does not say."""
        count = self._open().get(cv2.CAP_PROP_FRAME_COUNT)
        if not 0 < count < 2**31:
            return 0
        shown = round((container_duration(self.path) or count) * self.fps)
        return shown if shown < count - END else int(count)  # an editor hid the others

    def read(self, index: int) -> Frame:
        """Return frame `index`, counted from 0.

        Raises:
            IndexError: the video does not have that frame.
        """
        checksums = self._indexed()
        if not 0 <= index < len(checksums):
            raise IndexError(f"'{self.path}' has frames 0 to {len(checksums) - 1}, not {index}.")
        if self._capture is None or self._pid != os.getpid():
            self._restart()
        if not 0 <= index - self._next < 16:  # decoding a few frames is cheaper than seeking
            if self._seekable:
                self._capture.set(cv2.CAP_PROP_POS_FRAMES, index)
                self._next = index
            elif index < self._next:
                self._restart()
        while self._next < index and self._capture.grab():
            self._next += 1
        there, frame = self._capture.read()
        self._next += 1
        if there and _checksum(frame) == checksums[index]:
            return cv2.cvtColor(frame, cv2.COLOR_BGR2RGB)
        if not self._seekable:
            raise OSError(f"frame {index} of '{self.path}' changed since the file was first read.")
        self._seekable = False
        self._restart()
        return self.read(index)

    def pick(self, numbers: Iterable[int]) -> Iterator[Frame]:
        """Yield frames by ascending number, in one pass.

        What lies between is decoded, too, unless all frames have been read before: only then is it
        known where a seek has landed.

        Raises:
            OSError: the video ends before one of them.
        """
        capture, at = self._open(), 0
        for number in numbers:
            if self._checksums is not None and number - at > SEEK:
                at = self._seek(capture, number) or 0
                capture = capture if at else self._open()
            while at < number and capture.grab():
                at += 1
            there, frame = capture.read() if at == number else (False, None)
            if not there or frame is None:
                raise OSError(f"'{self.path}' ends before frame {number}.")
            at += 1
            yield cast(Frame, cv2.cvtColor(frame, cv2.COLOR_BGR2RGB))

    def _seek(self, capture: Any, number: int) -> int | None:
        """Go shortly before a frame; return which one comes next, or None if that is unknown."""
        known = np.asarray(self._checksums, np.uint32)
        aim = number - 8
        while aim > 0:
            capture.set(cv2.CAP_PROP_POS_FRAMES, aim)
            starts, read = np.arange(len(known)), 0  # where the frames read since may begin
            while read < 2 or (len(starts) > 1 and read < SEEK):
                there, frame = capture.read()
                if not there:  # beyond the end
                    break
                starts = starts[starts + read < len(known)]
                starts = starts[known[starts + read] == _checksum(frame)]
                read += 1
            if read > 1 and len(starts) != 1:  # a stretch that comes again tells nothing
                return None
            after = int(starts[0]) + read if read > 1 else len(known)
            if after <= number:
                return after
            aim -= after - number + 8
        return None

    def guesses(self, index: int) -> Iterator[Frame]:
        """Yield frames until frame `index` was among them, those soonest found first.

        A seek finds it in most videos. Phones vary the time between frames, so that it lands
        elsewhere; then it takes decoding all before, which is not done for more than `FAR`.
        """
        capture = self._open()
        capture.set(cv2.CAP_PROP_POS_FRAMES, max(index - 2, 0))
        for _ in range(5):
            there, frame = capture.read()
            if not there:
                break
            yield cv2.cvtColor(frame, cv2.COLOR_BGR2RGB)
        if index < FAR:
            yield from self.pick((index,))

    def close(self) -> None:
        """Close the file; the next use opens it again."""
        if self._capture is not None and self._pid != os.getpid():
            _inherited.append(self._capture)
        self._capture = None

    def _indexed(self) -> array[int]:
        if self._checksums is None:
            for _ in self:
                pass
        assert self._checksums is not None
        return self._checksums

    def _open(self) -> Any:
        if _is_gif(self.path):
            return _Gif(self.path)
        capture = _capture(self.path)
        if not capture.isOpened():
            raise OSError(
                f"'{self.path}' cannot be opened as a video. Convert it, e.g. to H.264 .mp4, "
                "or move it away."
            )
        return capture

    def _restart(self) -> None:
        self.close()
        self._capture, self._pid, self._next = self._open(), os.getpid(), 0


class _Gif:
    """The part of ``cv2.VideoCapture`` that is used here; that loses frames without a delay."""

    def __init__(self, path: Path) -> None:
        self._data, self._next = path.read_bytes(), 0
        try:
            self._image = Image.open(io.BytesIO(self._data), formats=["GIF"])
        except _DAMAGED as error:
            raise OSError(_BROKEN.format(path)) from error

    def set(self, _: int, index: int) -> None:
        self._next = index

    def get(self, what: int) -> float:
        if what == cv2.CAP_PROP_FPS:
            # of the graphic control extensions, in 1/100 s; without any, players take 1/10 s
            delays = re.findall(rb"!\xf9\x04.(..).\0", self._data, re.DOTALL)
            total = sum(int.from_bytes(delay, "little") for delay in delays)
            return 100 * len(delays) / total if total else 10.0
        with contextlib.suppress(*_DAMAGED):
            if what == cv2.CAP_PROP_FRAME_COUNT:
                return float(getattr(self._image, "n_frames", 1))
        return 0.0  # also the time of a frame, which is not needed

    def grab(self) -> bool:
        self._next += 1
        return True

    def read(self) -> tuple[bool, Any]:
        try:
            self._image.seek(self._next)
            frame = self._image.convert("RGBA")
        except _DAMAGED:
            return False, None
        white = Image.new("RGBA", frame.size, "white")  # what is transparent, as FFmpeg shows it
        rgb = np.asarray(Image.alpha_composite(white, frame).convert("RGB"))
        self._next += 1
        return True, cv2.cvtColor(rgb, cv2.COLOR_RGB2BGR)


def _capture(path: str | os.PathLike[str]) -> Any:
    with openable_path(path) as name:
        return cv2.VideoCapture(name, cv2.CAP_FFMPEG)


def _checksum(frame: Frame) -> int:
    return zlib.crc32(np.ascontiguousarray(frame[::8]).data)  # every 8th row tells frames apart


def iter_frames(path: str | os.PathLike[str]) -> Iterator[Frame]:
    """Yield the frames of an image, of a folder of images (in natural order) or of a video.

    Raises:
        FileNotFoundError: the path does not exist, or the folder contains no images.
        OSError: a file is empty or cannot be decoded.
    """
    path = Path(path)
    if path.is_dir():
        files = sorted((f for f in path.iterdir() if is_image(f)), key=natural_sort_key)
        if not files:
            raise FileNotFoundError(f"no image in folder '{path}'. Pass images or a video.")
        yield from map(read_image, files)
        return
    with openable_path(_checked(path)) as name:
        if os.name == "nt" and not name.isascii():  # OpenCV's image readers cannot open these
            still = path.suffix.lower() in IMAGE_SUFFIXES
        else:
            still = cv2.haveImageReader(name)
    if still and not _is_gif(path):
        yield read_image(path)
    else:
        yield from VideoReader(path)


def is_image(path: Path) -> bool:
    """Return whether a file is an image, judged by its name; hidden files are not."""
    return path.suffix.lower() in IMAGE_SUFFIXES and not path.name.startswith(".")


def is_video(path: Path) -> bool:
    """Return whether a file is a video, judged by its name; hidden files are not."""
    return path.suffix.lower() in VIDEO_SUFFIXES and not path.name.startswith(".")


def _is_gif(path: Path) -> bool:
    with path.open("rb") as file:
        return file.read(4) == b"GIF8"


def write_video(
    path: str | os.PathLike[str],
    frames: Iterable[Frame],
    fps: float,
    sound: str | os.PathLike[str] | None = None,
) -> None:
    """Write RGB frames as H.264, which browsers, phones and slides play, too.

    An odd width or height loses its last column or row.

    Args:
        path: .mp4 or another container of H.264.
        frames: (H, W, 3), of one size.
        fps: frames per second.
        sound: a video whose sound is taken over, if it has any.

    Raises:
        ValueError: there are no frames, or they differ in size.
        OSError: the file cannot be written.
    """
    first, frames = _peek(path, frames)
    height, width = (side // 2 * 2 for side in first.shape[:2])
    words: list[Any] = [get_ffmpeg_exe(), "-y", "-loglevel", "error", "-f", "rawvideo"]
    words += ["-pix_fmt", "rgb24", "-s", f"{width}x{height}", "-r", str(fps), "-i", "pipe:0"]
    if sound is not None:  # absolute: FFmpeg sees a protocol in a name with a colon
        words += ["-i", Path(sound).absolute(), "-map", "0:v", "-map", "1:a?"]
    words += ["-c:v", "libx264", "-preset", "ultrafast"]
    # without their names, players take other colours for large videos than for small ones; these
    # are the ones that OpenCV 4 reads, whatever their names are
    names = "color_primaries=bt709:color_trc=bt709:colorspace=smpte170m"
    words += ["-vf", f"scale=out_color_matrix=bt601,format=yuv420p,setparams={names}"]
    with atomic_write(path) as temporary, tempfile.TemporaryFile() as said:
        words.append(temporary.absolute())
        with subprocess.Popen(words, stdin=subprocess.PIPE, stderr=said) as program:
            assert program.stdin is not None
            try:
                with _ignore_broken_pipe():  # it ended, and has said why
                    for frame in frames:
                        program.stdin.write(np.ascontiguousarray(frame[:height, :width]).data)
            except BaseException:
                program.kill()
                raise
            finally:
                with _ignore_broken_pipe():
                    program.stdin.close()
        if program.returncode:
            said.seek(0)
            reason = said.read().decode(errors="replace").strip() or "FFmpeg was stopped"
            raise OSError(f"cannot write '{path}': {reason.splitlines()[-1]}")


@contextlib.contextmanager
def _ignore_broken_pipe() -> Iterator[None]:
    """Suppress the error of writing to a program that has ended; Windows reports it as EINVAL."""
    try:
        yield
    except OSError as error:
        closed = os.name == "nt" and error.errno == errno.EINVAL and error.filename is None
        if not closed and not isinstance(error, BrokenPipeError):
            raise


def write_gif(path: str | os.PathLike[str], frames: Iterable[Frame], fps: float) -> None:
    """Write RGB frames as a GIF that loops forever.

    Raises:
        ValueError: there are no frames, or they differ in size.
    """
    _, frames = _peek(path, frames)
    with atomic_write(path) as temporary, temporary.open("wb") as file:
        # Pillow's own writer would hold all frames: write each at once, with its own colours
        for number, frame in enumerate(frames):
            whole = Image.fromarray(frame)
            # a part of the pixels suffices to choose them, unless there are few
            step = 1 + min(frame.shape[:2]) // 128
            colours = Image.fromarray(frame[::step, ::step]).quantize(256)
            image = whole.quantize(palette=colours, dither=Image.Dither.NONE)
            if number == 0:
                file.writelines(GifImagePlugin.getheader(image, info={"loop": 0})[0])
            # in 1/100 s: rounded so that each frame's end, not its length, is right
            start, end = (round(100 * n / fps) for n in (number, number + 1))
            options: dict[str, Any] = {"include_color_table": True}
            options["duration"] = 10 * (end - start)
            file.writelines(GifImagePlugin.getdata(image, **options))
        file.write(b";")  # the end of a GIF


def _peek(path: str | os.PathLike[str], frames: Iterable[Frame]) -> tuple[Frame, Iterator[Frame]]:
    frames = iter(frames)
    first = next(frames, None)
    if first is None:
        raise ValueError(f"no frames to write to '{path}'.")

    def checked() -> Iterator[Frame]:
        for frame in itertools.chain([first], frames):
            if frame.shape != first.shape:
                raise ValueError(
                    f"frames for '{path}' differ in shape: {first.shape} and {frame.shape}."
                )
            yield frame

    return first, checked()
