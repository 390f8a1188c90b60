"""compare leaves the poses of its test clips out, however their table is laid out."""

import numpy as np
import pytest

from components.data.media.video_writer import write_video
from components.datasets.poses import Poses
from registry.errors import ConfigError
from zoo.training.comparison.shared_data import share_data

CLIPS = ("ann", "ben", "cat")  # the last one is scored
POINTS = "head_x,head_y,hand_x,hand_y,foot_x,foot_y"
FRAMES = [(clip, t) for clip in CLIPS for t in range(4)]


def cells(clip, t):
    return [10 + t, 5, 20, 12 + t, 25, 28 - 4 * CLIPS.index(clip)]


def wide(name="{clip}/{t}"):
    return [
        ",".join(map(str, [name.format(clip=c, t=t, n=t + 1), *cells(c, t)])) for c, t in FRAMES
    ]


LONG = [
    f"{clip}.mp4,{t},{joint},{x},{y}"
    for clip, t in FRAMES
    for joint, (x, y) in zip(("head", "hand", "foot"), np.reshape(cells(clip, t), (3, 2)))
]
TABLES = {
    "units": ([f"file,{POINTS}", ",px,px,px,px,px,px", *wide()], 8),
    "empty": ([f"video,frame,{POINTS}", "-,-,-,-,-,-,-,-", *wide("{clip},{t}")], 8),
    "axis_first": (["file,x_head,y_head,x_hand,y_hand,x_foot,y_foot", *wide()], 8),
    "two_people": ([f"file,{POINTS}", *wide(), *wide()], 16),
    "from_one": ([f"file,{POINTS}", *wide("{clip}/{n}")], 8),
    "only_videos": ([f"video,{POINTS}", *wide("{clip}.mp4")], 8),
    "long": (["video,frame,joint,x,y", *LONG], 8),
    "long_two_people": (["video,frame,keypoint,x,y", *LONG, *LONG], 16),
}


@pytest.fixture(scope="module")
def share(tmp_path_factory):
    folder = tmp_path_factory.mktemp("comparison")
    (folder / "clips").mkdir()
    for clip in CLIPS:
        images = np.random.default_rng(0).integers(0, 256, (4, 32, 32, 3), np.uint8)
        write_video(folder / "clips" / f"{clip}.mp4", list(images), 25)
    (folder / "labels.csv").write_text("\n".join([f"file,{POINTS}", *wide()]))

    def share(lines):
        poses = tmp_path_factory.mktemp("poses") / "poses.csv"
        poses.write_text("\n".join(lines))
        return share_data(folder / "clips", folder / "labels.csv", poses, True)

    return share


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("layout", TABLES)
def test_no_pose_of_the_test_clip_is_in_the_prior(layout, share):
    lines, count = TABLES[layout]
    shared = share(lines)
    assert len(Poses(**shared.prior)) == count
    assert "poses_unchecked" not in [note.code for note in shared.notes]


def test_one_pose_without_a_name_is_refused(share):
    with pytest.raises(ConfigError, match="row 2, column 1: the image has no name"):
        share([f"file,{POINTS}", ",1,2,3,4,5,6", *wide()])


def test_a_frame_with_two_names_is_refused(share):
    with pytest.raises(ConfigError, match="test frames cannot be left out"):
        share([f"file,{POINTS}", *wide(), *wide("{clip}/00{t}")])


def test_poses_without_any_name_get_a_warning(share):
    shared = share([POINTS, *(line.partition(",")[2] for line in wide())])
    assert "poses_unchecked" in [note.code for note in shared.notes]
