"""WebM keeps its alpha beside the frames, where only libvpx looks."""

import av
import numpy as np

from components.data.media.video import VideoReader


def test_the_alpha_of_a_webm_is_read(tmp_path):
    image = np.full((32, 32, 4), 255, np.uint8)
    image[:, :16, 3] = 0
    with av.open(str(tmp_path / "clip.webm"), "w") as file:
        stream = file.add_stream("libvpx-vp9", 25, width=32, height=32, pix_fmt="yuva420p")
        file.mux(stream.encode(av.VideoFrame.from_ndarray(image, format="rgba")))
        file.mux(stream.encode())
    reader = VideoReader(tmp_path / "clip.webm")
    np.testing.assert_array_equal(reader.read_first_rgba()[..., 3] > 127, image[..., 3] > 127)
    assert len(list(reader)) == 1
