"""Aliases of the readers in `components.data.formats`."""

from components.data.formats.imglab import read_imglab
from components.data.formats.pose_files import read_annotations, read_h5
from components.data.formats.sleap import read_sleap

__all__ = ["read_annotations", "read_h5", "read_imglab", "read_sleap"]
