"""The formats in which a prediction can be written, for pose and behaviour analysis tools.

Long recordings have millions of frames, so no writer keeps Python objects for each point.
"""

import shutil
import tempfile
from collections.abc import Callable, Sequence
from importlib import util
from pathlib import Path

from components.data.formats.coco import write_coco
from components.data.formats.csv_tables import write_csv, write_tidy_csv
from components.data.formats.deeplabcut import write_predictions_csv, write_predictions_h5
from components.data.formats.labels import Labels
from components.data.formats.npz import write_npz
from components.data.formats.nwb import write_nwb
from components.data.formats.sleap import write_sleap_analysis, write_slp
from registry.errors import ConfigError
from registry.io.atomic import atomic_write
from registry.io.folders import FileKind, check_output


def _for_text(labels: Labels) -> Labels:
    return labels.with_rounded_scores().only_predicted()


# name -> the end of its file name, and its writer, which takes a path and labels
FORMATS: dict[str, tuple[str, Callable[..., None]]] = {
    "csv": (".csv", lambda path, labels: write_csv(path, _for_text(labels))),
    "tidy": ("_tidy.csv", write_tidy_csv),
    "coco": (".json", lambda path, labels: write_coco(path, _for_text(labels))),
    "npz": (".npz", write_npz),
    "dlc": ("_dlc.csv", write_predictions_csv),
    "dlc-h5": ("_dlc.h5", write_predictions_h5),
    "slp": (".slp", write_slp),
    "sleap-h5": (".analysis.h5", write_sleap_analysis),
    "nwb": (".nwb", write_nwb),
}
# What tells a result of any format from labels, and from other files with its suffix.
RESULT_MARK = b"|".join(
    (
        rb"\A(\xef\xbb\xbf)?file,(time,individual,|(individual,)?width,height,|[^\n]*_score\b)",
        rb'"categories": \[\{"id": 1, "name": "object", "keypoints": [^\n]*\Z',
        rb"\APK[\s\S]*doubtful\.npy",
        rb"\A(scorer,|\x89HDF[\s\S]*)(DLC_)?keypoint-zoo",
    )
)
# A table to which the user has added a column of their own is no longer just a result.
_OWN_COLUMN = (
    rb"(time|individual|keypoint|width|height|x|y|score|filled|[^,\n]*_(x|y|score|filled))"
)
NO_FURTHER_COLUMN = (
    rb'\A(?!(\xef\xbb\xbf)?file,(?:(?:[^"\n]*,)?(?!%b[,\r\n]))[^",\n]+[,\r\n])' % _OWN_COLUMN
)
FORMATS_WITH_TIMES = frozenset({"tidy", "npz", "nwb"})
FORMATS_WITH_SOURCE = frozenset({"slp", "sleap-h5", "nwb"})
REQUIRED_MODULES = {
    "dlc-h5": ("pandas", "tables"),
    "slp": ("sleap_io",),
    "sleap-h5": ("sleap_io",),
    "nwb": ("ndx_pose",),
}


def check_formats(formats: Sequence[str]) -> None:
    """Check, before anything is computed, that these formats can be written.

    Raises:
        ConfigError: a format is unknown, or its library is not installed.
    """
    for name in formats:
        if name not in FORMATS:
            raise ConfigError(f"there is no format '{name}'. There are {', '.join(FORMATS)}.")
        modules = REQUIRED_MODULES.get(name, ())
        if not all(map(util.find_spec, modules)):
            packages = " ".join(modules).replace("_", "-")
            raise ConfigError(f"format '{name}' needs a further package: pip install {packages}")


def infer_format(path: Path) -> str:
    """Return the format whose file names end as this one does; ``_tidy.csv`` wins over ``.csv``.

    Raises:
        ConfigError: the name does not tell the format.
    """
    endings = {ending: name for name, (ending, _) in FORMATS.items()}
    if fitting := [ending for ending in endings if path.name.lower().endswith(ending)]:
        return endings[max(fitting, key=len)]
    known = ", ".join(f"{name} ({ending})" for ending, name in endings.items())
    raise ConfigError(f"the name '{path.name}' does not tell the format. Give format: {known}.")


def check_target(path: Path, name: str, labels: Labels) -> None:
    """Raise ValueError unless a path suits a format, and is free or holds an earlier result."""
    suffix = Path(f"_{FORMATS[name][0]}").suffix
    others = (".h5", ".hdf5") if name in REQUIRED_MODULES else (".txt",) * (name != "npz")
    # A table of points alone looks like one of labels, so only its like may replace it.
    is_bare = labels.scores is None and not labels.sizes.any()
    mark = RESULT_MARK + rb"|\A(file),[^\n]*_x," * is_bare
    suffixes = tuple(dict.fromkeys((suffix, *others, "")))
    mark = NO_FURTHER_COLUMN + rb"[\s\S]*?(?:%b)" % mark
    check_output(path, FileKind("file of tracks", suffixes, mark), flag="path")


def write_result(labels: Labels, name: str, target: Path, **options: str) -> None:
    """Write the poses of one recording atomically.

    Args:
        labels: with all frames of the recording, in their order.
        name: of the format, a key of `FORMATS`.
        target: the file.
        **options: for its writer; those of DeepLabCut take ``scorer``.
    """
    write = FORMATS[name][1]
    with atomic_write(target) as temporary:
        if name not in REQUIRED_MODULES:
            write(temporary, labels, **options)
            return
        with tempfile.TemporaryDirectory() as folder:  # HDF5 fails on a file system without locks
            write(Path(folder, target.name), labels, **options)
            shutil.copyfile(Path(folder, target.name), temporary)
