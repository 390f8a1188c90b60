"""Folders of the checkout."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

PART_FOLDERS = [ROOT / "components", ROOT / "zoo/tracking/parts", ROOT / "zoo/drawing/parts"]
# The file of each built-in part, by its registered name.
PART_FILES = {
    f"{file.parent.name}/{file.stem}": file
    for folder in PART_FOLDERS
    for file in folder.glob("*/[!_]*.py")
    if ".register_module(" in file.read_text(encoding="utf-8")
}
