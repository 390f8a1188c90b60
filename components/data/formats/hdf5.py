"""Check HDF5 label files before a library reads them."""

import contextlib
import io
import math
import os
import pickle
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.limits import MAX_POINTS, check_limit

# What numpy pickles arrays of Python objects with. `ndarray` is only ever an argument there;
# called, it could build an array of raw pointers.
_NUMPY_GLOBALS: dict[tuple[str, str], Any] = {
    ("numpy", "ndarray"): None,
    ("numpy", "dtype"): np.dtype,
    **{
        (f"numpy.{core}.multiarray", name): function
        for core in ("core", "_core")
        for name, function in (
            ("_reconstruct", lambda *_: np.empty(0)),
            ("scalar", lambda dtype, data: np.frombuffer(data, dtype)[0]),
        )
    },
}


def import_extra(purpose: str, *modules: str) -> list[Any]:
    """Import modules of the extras ``formats`` and ``data``.

    Raises:
        ValueError: some are not installed; the message names all of them.
    """
    loaded, missing = [], []
    for module in modules:
        try:
            loaded.append(import_module(module))
        except ImportError:
            missing.append(module.replace("_", "-"))
    if missing:
        raise ValueError(
            f"reading {purpose} needs {' and '.join(missing)}. Install "
            f"with: pip install {' '.join(missing)}"
        )
    return loaded


@contextlib.contextmanager
def open_hdf5(path: str | os.PathLike[str], purpose: str) -> Iterator[Any]:
    """Open a file with h5py, which unpickles nothing.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is not an HDF5 file, or h5py is not installed.
    """
    if not Path(path).is_file():
        raise FileNotFoundError(f"no file '{path}'. Check the path.")
    [h5py] = import_extra(purpose, "h5py")
    try:
        file = h5py.File(path, "r")
    except OSError as error:
        raise ValueError(
            f"'{path}' cannot be opened as HDF5 ({error}). Close the program that has it open, or "
            "copy it again."
        ) from error
    with file:
        yield file


def walk(file: Any) -> list[Any]:
    """Return the root and all groups and datasets of an open file."""
    nodes = [file]
    file.visititems(lambda _, node: nodes.append(node))
    return nodes


def check_dataset_sizes(path: str | os.PathLike[str], nodes: list[Any]) -> None:
    """Refuse datasets that declare more values than x, y and a score for `MAX_POINTS` points."""
    for node in nodes:
        if shape := getattr(node, "shape", None):
            values = math.prod(shape) * max(node.dtype.itemsize // 8, 1)
            check_limit(path, values, 3 * MAX_POINTS, "values in one dataset")


def check_pickles(path: str | os.PathLike[str], file: Any) -> None:
    """Refuse a file from which pandas or PyTables would unpickle anything but plain data.

    PyTables unpickles every string attribute that ends in a period, and the rows of object arrays.

    Raises:
        ValueError: a pickle names a class or function, or data is stored in another file.
    """
    [h5py] = import_extra("HDF5 files", "h5py")
    for node in walk(file):
        try:
            if isinstance(node, h5py.Group):
                if any(isinstance(node.get(n, getlink=True), h5py.ExternalLink) for n in node):
                    raise ValueError("it links to another file")
            elif isinstance(node, h5py.Dataset):
                if node.is_virtual or node.external:
                    raise ValueError("it links to another file")
                if h5py.check_vlen_dtype(node.dtype) is not None:
                    for row in np.ravel(node[()]):
                        _check_pickle(row if isinstance(row, bytes) else row.tobytes())
            for name in node.attrs:
                for data in _attribute_strings(node, name):
                    if name == "FILTERS":  # PyTables edits this pickle before loading it
                        raise ValueError("it has the pickled filters of PyTables 1")
                    if b"." in data:
                        _check_pickle(data)
        except (ValueError, OSError, TypeError) as error:
            raise ValueError(
                f"the columns of '{path}' cannot be read ({error}, in {node.name}): loading it "
                "could run code. Use the .csv of this table."
            ) from error


def _attribute_strings(node: Any, name: str) -> list[bytes]:
    attribute = node.attrs.get_id(name)
    if attribute.shape is None or attribute.dtype.kind not in "SO":
        return []
    if attribute.dtype.kind == "S":  # in the stored type: a conversion would stop at a null byte
        values = np.zeros(attribute.shape, attribute.dtype)
        attribute.read(values, mtype=attribute.get_type())
        return [value.tobytes() for value in values.reshape(-1, 1)]
    texts = np.ravel(np.array(node.attrs[name], object))
    return [t.encode("utf-8", "surrogateescape") if isinstance(t, str) else bytes(t) for t in texts]


def _check_pickle(data: bytes) -> None:
    """Raise ValueError unless `data` is harmless to unpickle, or no pickle at all."""
    requested: list[tuple[str, str]] = []

    def find_class(_: Any, module: str, name: str) -> Any:
        requested.append((module, name))
        return _NUMPY_GLOBALS[module, name]

    # PyTables tries these encodings; pandas swaps in the unpickler that is written in Python
    for base in (pickle.Unpickler, pickle._Unpickler):
        restricted = type("Restricted", (base,), {"find_class": find_class})
        for encoding in ("ASCII", "latin1", "bytes"):
            try:
                restricted(io.BytesIO(data), encoding=encoding).load()
            except Exception as error:  # arbitrary text fails in arbitrary ways
                if requested:
                    raise ValueError(f"it contains {'.'.join(requested[-1])}") from error
            else:
                break
