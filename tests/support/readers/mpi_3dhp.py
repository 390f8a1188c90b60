"""MPI-INF-3DHP: annot.mat of version 5, and a test sequence in HDF5."""

import cv2
import h5py
import numpy as np
import scipy.io

POSES = 25


def write(root):
    """Write S1/Seq1 with 14 cameras, joint j of pose t at (100 c + t + j, 10 j), and TS1."""
    folder = root / "S1/Seq1"
    folder.mkdir(parents=True)
    cells = np.empty((14, 1), object)
    j = np.arange(28.0)
    for camera in range(14):
        t = np.arange(POSES)[:, None]
        xy = np.stack([100 * camera + t + j, 10 * j + 0 * t], -1)
        cells[camera, 0] = xy.reshape(POSES, 56)
    scipy.io.savemat(folder / "annot.mat", {"annot2": cells, "cameras": np.arange(14.0)[None]})

    test = root / "mpi_inf_3dhp_test_set/TS1"
    (test / "imageSequence").mkdir(parents=True)
    for t in range(4):
        image = np.full((200, 200, 3), 30 * t, np.uint8)
        cv2.imwrite(str(test / "imageSequence" / f"img_{t + 1:06d}.jpg"), image)
    points = np.stack([50 + 5 * np.arange(17.0), 20 + 8 * np.arange(17.0)], -1)
    with h5py.File(test / "annot_data.mat", "w", userblock_size=512) as mat:
        mat["annot2"] = np.tile(points, (4, 1, 1, 1))  # as h5py shows MATLAB's (2, 17, 1, 4)
        mat["valid_frame"] = np.array([[1], [0], [1], [1]], np.uint8)
    with open(test / "annot_data.mat", "r+b") as file:  # the header of version 7.3
        file.write(b"MATLAB 7.3 MAT-file, Platform: GLNXA64".ljust(124) + b"\0\2IM")
