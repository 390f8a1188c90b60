"""Human3.6M: videos, CDF poses written by cdflib, boxes as masks in MATLAB 7.3 files."""

import cdflib.cdfwrite
import cv2
import h5py
import numpy as np

ACTIONS = (
    *("Directions", "Discussion", "Eating", "Greeting", "Phoning", "Posing", "Purchases"),
    *("Sitting", "SittingDown", "Smoking", "TakingPhoto", "Waiting", "Walking", "WalkingDog"),
    "WalkTogether",
)
FRAMES, SIDE, JOINTS = 8, 100, 32


def joints(t):
    """Frame t: joint j is at (30 + j + t, 20 + 2 j)."""
    j = np.arange(JOINTS)
    return np.stack([30 + j + t, 20 + 2 * j], -1).astype(np.float32)


def write(root, subjects=(1, 9), actions=ACTIONS):
    """Write one camera of each action; with other spellings in S9, and one video without boxes."""
    for subject in subjects:
        folder = root / f"S{subject}"
        poses, boxes = folder / "MyPoseFeatures/D2_Positions", folder / "MySegmentsMat"
        for one in (folder / "Videos", poses, boxes / "ground_truth_bb"):
            one.mkdir(parents=True)
        for number, action in enumerate(actions):
            if subject == 9:
                action = {"TakingPhoto": "Photo", "WalkingDog": "WalkDog"}.get(action, action)
            name = f"{action}{' 1' * (number % 2)}.54138969"
            video = cv2.VideoWriter(
                str(folder / "Videos" / f"{name}.mp4"),
                cv2.VideoWriter.fourcc(*"mp4v"),
                50,
                (SIDE, SIDE),
            )
            for t in range(FRAMES):
                video.write(np.full((SIDE, SIDE, 3), 20 + 20 * t, np.uint8))
            video.release()
            pose = np.stack([joints(t).ravel() for t in range(FRAMES)])[None]
            file = cdflib.cdfwrite.CDF(poses / f"{name}.cdf", delete=True)
            spec = {
                "Variable": "Pose",
                "Data_Type": file.CDF_FLOAT,
                "Num_Elements": 1,
                "Rec_Vary": True,
                "Dim_Sizes": list(pose.shape[1:]),
            }
            file.write_var(spec, var_data=pose)
            file.close()
            if number == 2:
                continue
            with h5py.File(boxes / "ground_truth_bb" / f"{name}.mat", "w") as mat:
                masks = []
                for t in range(FRAMES):
                    mask = np.zeros((SIDE, SIDE), np.uint8)
                    mask[10:90, 20 + t : 80 + t] = 1  # of 60 x 80 pixels
                    masks.append(mat.create_dataset(f"#refs#/{t}", data=mask.T).ref)
                mat.create_dataset("Masks", data=np.array(masks)[:, None], dtype=h5py.ref_dtype)
