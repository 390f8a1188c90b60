"""Each figure and table of the three papers, and the command that gives its like.

The factorized paper is numbered as in its submission to ICLR 2020, which has two further figures.
Where the paper's data may not be shared, a command takes a bundled model of the same subject. For a
diagram of networks, it describes the paper's config.
"""

from typing import NamedTuple


class Figure(NamedTuple):
    """What a figure or a table shows, and the arguments of ``keypoint-zoo`` that draw it."""

    shows: str
    command: str


_FACE_LAYERS = "edit factorized-faces photo.jpg --layer all --out layers.png"
_FORECAST_ROWS = "forecast forecast-people clip.mp4 --frames 30 --layer all --out rows.png"
_FACES = "predict keypointgan-faces photos --out faces"
_CATS = "predict keypointgan-cats photos --out cats"
_JOINTS = "predict keypointgan-upper-body clip.mp4 --out joints"
_SWAP = "swap keypointgan-faces photo.jpg other.jpg --out swapped.png"
_EDIT = "edit keypointgan-faces photo.jpg --move lower_lip:0,12 --out open.png"
_PART_MAPS = "edit fomm-faces-flow photo.jpg --layer all --out parts.png"
_NETWORKS = "info keypointgan-h36m"

FIGURES = {
    "factorized": {
        "fig 1": Figure("a diagram of the training", "info factorized-bbc"),
        "fig 2": Figure(
            "accuracy by the number of landmarks, and their share on the subject",
            "compare factorized_h36m factorized_h36m_baseline_temp --grid num_landmarks=8,12,16",
        ),
        "fig 3": Figure("keypoints, masks and heatmaps, here of a face", _FACE_LAYERS),
        "fig 4": Figure("a forecast of KTH with its layers, here by our design", _FORECAST_ROWS),
        "fig 5": Figure(
            "scores of KTH by frame", "leaderboard forecast_kth work_dirs/forecast_kth"
        ),
        "fig 6": Figure("the background, foreground and mask of faces", _FACE_LAYERS),
        "fig 7": Figure("further landmarks of people and faces", _FACE_LAYERS),
        "fig 8": Figure("a diagram of the LSTM", "info forecast-kth"),
        "fig 9": Figure("further forecasts of KTH, here by our design", _FORECAST_ROWS),
        "fig 10": Figure(
            "forecasts of BAIR's robot",
            "forecast work_dirs/forecast_bair clip.mp4 --frames 28 --layer all --out rows.png",
        ),
        "fig 11": Figure(
            "scores of BAIR by frame", "leaderboard forecast_bair work_dirs/forecast_bair"
        ),
        "table 1": Figure("Human3.6M and BBC Pose", "compare --table factorized:1"),
        "table 2": Figure("faces of MAFL", "compare --table factorized:2"),
        "table 3": Figure("BBC Pose by the regression's origin", "compare --table factorized:3"),
    },
    "keypointgan": {
        "fig 1": Figure("named points of people, faces and cats", _FACES),
        "fig 2": Figure("a diagram of the training", _NETWORKS),
        "fig 3": Figure("the images of a training step, in panels/", "train keypointgan_puppets"),
        "fig 4": Figure(
            "appearance that leaks through the skeleton image, in panels/",
            "train keypointgan_h36m_cyclegan",
        ),
        "fig 5": Figure("poses of people", _JOINTS),
        "fig 6": Figure("poses that it misreads", _JOINTS),
        "fig 7": Figure("faces, learned from unpaired poses", _FACES),
        "fig 8": Figure("heads of cats", _CATS),
        "fig 9": Figure("one face in the pose of another", _SWAP),
        "fig 10": Figure("a face with moved points", _EDIT),
        "fig 11": Figure("further swaps", _SWAP),
        "fig 12": Figure("further edits", _EDIT),
        "fig 13": Figure("faces of 300-W", _FACES),
        "fig 14": Figure("poses of Human3.6M", _JOINTS),
        "fig 15": Figure("poses of the simplified Human3.6M", _JOINTS),
        "fig 16": Figure("further cats", _CATS),
        "fig 17": Figure("the layers of the image encoder", _NETWORKS),
        "fig 18": Figure("the layers of the image decoder", _NETWORKS),
        "fig 19": Figure("the layers of the skeleton encoder", _NETWORKS),
        "fig 20": Figure("the layers of the critic of skeletons", _NETWORKS),
        "fig 21": Figure(
            "the layers of the critic of images", "info keypointgan-h36m-image-critic"
        ),
        "table 1": Figure("the simplified Human3.6M", "compare --table keypointgan:1"),
        "table 2": Figure("the full Human3.6M", "compare --table keypointgan:2"),
        "table 3": Figure("faces of 300-W", "compare --table keypointgan:3"),
        "table 4": Figure("the steps from CycleGAN", "compare --table keypointgan:4"),
        "table 5": Figure("the number of unpaired poses", "compare --table keypointgan:5"),
        "table 6": Figure("Human3.6M by activity", "compare --table keypointgan:6"),
    },
    "lee": {
        "fig 1": Figure("a diagram of the training", "info fomm-vox-flow"),
        "fig 2": Figure("part maps of faces", _PART_MAPS),
        "fig 3": Figure("landmarks of faces", "predict fomm-faces-flow photos --out faces"),
        "table 1": Figure("reconstruction of VoxCeleb", "compare --table lee:1"),
    },
}
