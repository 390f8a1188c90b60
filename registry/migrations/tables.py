"""Tables of points that earlier releases wrote."""

import codecs
import re

RESULT_HEADER = b"file,"  # of the wide and the tidy table of `predict`
LABELS_HEADER = b"scorer,annotated,"  # of the points.csv of `annotate`
_FIRST_CELL = re.compile(rb'^(?:"(?:[^"]|"")*"|[^,\n]*)', re.MULTILINE)


def mark_raw_file_names(table: bytes, is_result: bool) -> bytes:
    """Add a byte order mark to a table of ours whose file names, and nothing else, are not UTF-8.

    Such names are the bytes of the file system, which the mark tells from a Windows code page. Wide
    tables have it since 0.3.0, and the others since 0.11.0. Any other table is returned as it is.

    Args:
        table: the content of a file that is not valid UTF-8.
        is_result: it is read as a model's predictions. People begin their labels like those.
    """
    is_ours = table.startswith(LABELS_HEADER) or (is_result and table.startswith(RESULT_HEADER))
    other_cells = _FIRST_CELL.sub(b"", table) if is_ours else b""
    if is_ours and other_cells.decode("utf-8", "replace").encode() == other_cells:
        return codecs.BOM_UTF8 + table
    return table
