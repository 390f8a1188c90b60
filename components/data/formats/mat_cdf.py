"""Read arrays of MATLAB and CDF files, whatever their version."""

from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.hdf5 import import_extra
from registry.type_aliases import Array


def read_mat(path: str | Path) -> dict[str, Any]:
    """Return the variables of a .mat file as MATLAB shows them: arrays, and cells as object arrays.

    Raises:
        FileNotFoundError: there is no such file.
        OSError: it is damaged, or not a .mat file.
    """
    from scipy.io import loadmat  # slow to import
    from scipy.io.matlab import MatReadError

    try:
        return dict(loadmat(path))
    except NotImplementedError:  # version 7.3 is HDF5
        [h5py] = import_extra("MATLAB files of version 7.3", "h5py")
        with h5py.File(path) as file:
            return {
                name: _read_hdf5_node(file, file[name]) for name in file if not name.startswith("#")
            }
    except FileNotFoundError:
        raise
    except (MatReadError, ValueError, TypeError, KeyError, OSError) as error:
        raise OSError(f"'{path}' is damaged, or not a MATLAB file ({error}).") from error


def _read_hdf5_node(file: Any, node: Any) -> Any:
    """Return an HDF5 dataset in MATLAB's order of axes; references are followed."""
    if not hasattr(node, "dtype"):  # a struct
        return {name: _read_hdf5_node(file, node[name]) for name in node}
    array = np.asarray(node)
    if array.dtype != object:
        return array.T
    cells = np.empty(array.shape, object)
    for index, reference in np.ndenumerate(array):
        cells[index] = _read_hdf5_node(file, file[reference])
    return cells.T


def read_cdf(path: str | Path, name: str) -> Array:
    """Return a variable of a CDF file.

    Raises:
        OSError: the file is damaged, or lacks the variable.
    """
    [cdflib] = import_extra("CDF files", "cdflib")
    try:
        return np.asarray(cdflib.CDF(str(path)).varget(name))
    except FileNotFoundError:
        raise
    except Exception as error:  # of damaged files, cdflib raises anything
        raise OSError(f"'{path}' has no readable variable {name} ({error}).") from error
