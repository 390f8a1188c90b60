"""Whatever is not read of a folder is named."""

import re
from pathlib import Path

from components.data.media.skipped_files import report_skipped


def test_each_unread_file_or_its_subfolder_is_named_once(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    read = [Path("a.png"), Path("day1/cam/b.png")]
    named = ["c.mp4", "d.dav", "README", "day1/notes.txt", "day1/cam/e.raw"]
    for file in map(Path, (*read, *named, "day2/x/f.mp4", ".DS_Store", "empty/.g", ".git/h")):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()
    report_skipped(Path(), read)
    said = re.findall("'(.*?)'", capsys.readouterr().err)
    assert sorted(map(Path, said)) == sorted(map(Path, [*named, "day2"]))
