"""The public recordings of the bundled entries: source, licence, credit and preparation.

Each lies in a folder of its own below RECORDINGS, with the licence of its repository as
LICENSE.txt. The docstring of its function says what else the folder holds. Tables of labels have
the columns ``file,NAME_x,NAME_y,...``, in pixels.
"""

import shutil
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import numpy as np
from gesture_clips import write_gestures
from head_data import prepare_cats, prepare_faces, prepare_speakers
from numpy.typing import NDArray

from components.data.formats import detect_format

Array = NDArray[Any]


@dataclass(frozen=True, kw_only=True)
class Recording:
    """A public recording.

    Attributes:
        folder: its folder below RECORDINGS.
        source: repository, path and commit.
        licence: SPDX identifier.
        credit: who recorded and labelled it.
        prepare: writes the data that configs read, from its folder into an empty one.
        other_notices: further licence files that the card quotes, below RECORDINGS.
        terms: what the card says about the licence, if the source has no LICENSE.txt.
    """

    folder: str
    source: str
    licence: str
    credit: str
    prepare: Callable[[Path, Path], None]
    other_notices: tuple[str, ...] = ()
    terms: str = ""


def prepare_rodents(raw: Path, out: Path) -> None:
    """Copy the recordings that ``named-rodent-v2`` learns from, and those that it is scored on.

    The arena's folder has video.mp4, the repository's file. Beside it lie three more:

    - animals_together, with sam-track's videos/mice_two_black.mp4, the poses that come with it in
      labels/mice_two_black.csv, and LICENSE_sam-track.txt;
    - rodents_labs/xmwell_openfield, with its images and labels.csv;
    - mouse_openfield, DeepLabCut's example with its CollectedData.csv.
    """
    shutil.copyfile(raw / "video.mp4", out / "arena.mp4")
    shutil.copyfile(raw.parent / "animals_together/videos/mice_two_black.mp4", out / "cage.mp4")
    shutil.copyfile(raw.parent / "animals_together/labels/mice_two_black.csv", out / "cage.csv")
    shutil.copytree(raw.parent / "rodents_labs/xmwell_openfield", out / "xmwell")
    skipped = shutil.ignore_patterns("videos")
    shutil.copytree(raw.parent / "mouse_openfield", out / "open_field", ignore=skipped)


def prepare_mocap(raw: Path, out: Path) -> None:
    """Copy the poses and videos that the models of people learn from, and are scored on.

    The folder has poses.npz, with ``joints`` (N, 15, 3) and their ``names``. Beside it lie
    people_lsp and people_jhmdb, each with a labels.csv. The first has the photographs, whose names
    begin with train_ or test_. The second has the videos, and a clips.csv with ``file`` and
    ``split``; its labels name a frame as CLIP/NUMBER. The videos without labels are those in
    people_falls/videos, and video_people_intel/video.mp4.
    """
    shutil.copyfile(raw / "poses.npz", out / "poses.npz")
    for name in ("lsp", "jhmdb"):
        shutil.copytree(raw.parent / f"people_{name}", out / name)
    shutil.copytree(raw.parent / "people_falls/videos", out / "homes")
    shutil.copyfile(raw.parent / "video_people_intel/video.mp4", out / "visitors.mp4")


def prepare_motion(raw: Path, out: Path) -> None:
    """Copy motion.npz, which has the arrays that ``datasets/motions`` describes."""
    shutil.copyfile(raw / "motion.npz", out / "motion.npz")


ROOMS = (
    "github.com/ekramalam/GMDCSA24-A-Dataset-for-Human-Fall-Detection-in-Videos, 23 clips at "
    "5abac7693229"
)
HOME_VIDEOS = (
    f"{ROOMS}; and github.com/intel-iot-devkit/sample-videos, "
    "`one-by-one-person-detection.mp4` at 579788908228"
)
MOCAP = Recording(
    folder="pose_prior_cmu",
    source=f"mocap.cs.cmu.edu, 6,005 poses of 124 clips; {HOME_VIDEOS}",
    licence="CMU's own for the poses, MIT for GMDCSA24 and CC-BY-4.0 for Intel's video",
    credit="figures drawn in the poses of the CMU Graphics Lab Motion Capture Database, clips "
    "of GMDCSA24 (Alam et al. 2024) and a sample video of Intel",
    other_notices=("people_falls/LICENSE.txt",),
    prepare=prepare_mocap,
    terms="The poses may be used in research and in products, but not resold. No pose or "
    'frame is included. CMU asks for this credit: "The data used in this project was '
    "obtained from mocap.cs.cmu.edu. The database was created with funding from NSF "
    'EIA-0196217." The terms of CC-BY-4.0 are at '
    "<https://creativecommons.org/licenses/by/4.0/>.",
)
BY = "The terms of CC BY 4.0 are at <https://creativecommons.org/licenses/by/4.0/>."
CONSENT = (
    "FairFace's photographs are from Flickr, and the consent of those whom they show is not "
    "documented. The London sitters consented to studies, without a word on training."
)
FACE_CREDIT = (
    "FairFace (Karkkainen and Joo, WACV 2021), the Face Research Lab London Set (DeBruine and "
    "Jones, 2017, doi:10.6084/m9.figshare.5047666.v5) and rooms of GMDCSA24 (Alam et al. 2024)"
)
FACE_SOURCE = (
    "2,600 adults of github.com/joojs/fairface; github.com/debruine/webmorphR.stim at "
    f"fa8b78fda2d6; and {ROOMS}"
)
# by the folder that configs expect below data/
RECORDINGS = {
    "fairface": Recording(
        folder="faces_fairface",
        source=f"{FACE_SOURCE}. Any unpaired poses are drawn from the ICT Face Model Light (Li et "
        "al., CVPR 2020), github.com/ICT-VGL/ICT-FaceKit at da5f95a607f5",
        licence="CC BY 4.0 for both sets of faces, and MIT for the rooms and the 3D face",
        credit=FACE_CREDIT,
        prepare=prepare_faces,
        other_notices=("people_falls/LICENSE.txt", "face_prior_ict/LICENSE"),
        terms=f"{BY} {CONSENT}",
    ),
    "oxford_cats": Recording(
        folder="cats_oxford",
        source="2,310 heads of robots.ox.ac.uk/~vgg/data/pets; 754 shapes of "
        "github.com/prinik/AwA-Pose at 7ba27c70dca4; 2,600 adults of github.com/joojs/fairface; "
        f"and {ROOMS}",
        licence="CC BY-SA 4.0 for the cats, CC BY 4.0 for the faces, and MIT for the others",
        credit="the cats of Oxford-IIIT Pet (Parkhi, Vedaldi, Zisserman and Jawahar, CVPR 2012), "
        "the shapes that AwA-Pose's annotators labelled (Banik, Li and Dong, 2021) and, as what is "
        "no cat, FairFace (Karkkainen and Joo, WACV 2021) and rooms of GMDCSA24 (Alam et al. 2024)",
        prepare=prepare_cats,
        other_notices=("people_falls/LICENSE.txt", "cat_prior_awa/LICENSE.txt"),
        terms="So these weights, and any that you derive from them, are under "
        "<https://creativecommons.org/licenses/by-sa/4.0/>. That licence was read in copies of "
        "the data set's page. A file in its archive says that it is for research only, and the "
        f"photographers keep their copyright. {BY}",
    ),
    "grid": Recording(
        folder="talking_heads_grid",
        source=f"30 clips of 16 speakers of doi:10.5281/zenodo.3625687; {FACE_SOURCE}",
        licence="CC BY 4.0 for the speakers and the faces, and MIT for the rooms",
        credit="the GRID corpus (Cooke, Barker, Cunningham and Shao, 2006) and, for the finder, "
        f"{FACE_CREDIT}",
        prepare=prepare_speakers,
        other_notices=("people_falls/LICENSE.txt",),
        terms=f"{BY} The clips are samples from papers on lip reading, which are taken for GRID's "
        "by their names and look. Its licence was read in a third party's README, and which clips "
        f"show one speaker is partly model-labelled. {CONSENT}",
    ),
    "mocap": MOCAP,
    "motion": replace(
        MOCAP,
        folder="motion_cmu",
        source=f"mocap.cs.cmu.edu, 36,331 poses of 124 clips; {HOME_VIDEOS}",
        prepare=prepare_motion,
    ),
    "rodents_v2": Recording(
        folder="video_mouse_tracktor",
        source="github.com/vivekhsridhar/tracktor, `videos/mouse_video.mp4` at 3a2537aada17; "
        "github.com/talmolab/sam-track, `tests/data/mice.mp4` at b16bfe75bac9; and "
        "github.com/XMWell/Open-Field-Test, `DLC model/labeled-data` at 2f7a480ae912",
        licence="MIT for the first and the third, and BSD-3-Clause for the second",
        credit="generated rodents, an example video of Tracktor (Vivek Hari Sridhar), a test "
        "video of the Talmo Lab, and frames that XMWell recorded and labelled",
        prepare=prepare_rodents,
        other_notices=(
            "animals_together/LICENSE_sam-track.txt",
            "rodents_labs/xmwell_openfield/LICENSE.txt",
        ),
    ),
    "gestures": Recording(
        folder="",
        source="`datasets/figures`, as `tools/zoo/gesture_clips.py` draws them",
        licence="Apache-2.0",
        credit="generated by this project",
        prepare=write_gestures,
        terms="They contain no recorded image or pose.",
    ),
}


def read_labels(file: Path) -> tuple[tuple[str, ...], Array, Array]:
    """Return keypoint names, files (N,) and points (N, J, 2), NaN where missing."""
    labels = detect_format.read_labels(file)
    return labels.names, np.array(labels.files), labels.xy
