"""Make a bundled entry from its public recording: prepare, train, evaluate and publish.

    python tools/zoo/make_entry.py NAME RECORDINGS [--work DIR]

RECORDINGS has a folder for each recording; recordings.py says where they come from and what they
hold. Prepared data and runs are kept in --work, and the same command resumes. The package replaces
zoo/bundled/NAME, unless its first score is no better than a baseline.
"""

import argparse
import json
import os
import shutil
import textwrap
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import torch
from entries import ENTRIES, NOTES_FILE
from package_poses import add_poses
from previews import draw_preview
from recordings import RECORDINGS

from registry import load_config
from registry.build import build
from registry.errors import ConfigError
from registry.training.work_dir import load_pipeline
from zoo.catalog.index import find_entry
from zoo.models.publishing.package_run import package_run


def prepare(recording: str, raw: Path) -> None:
    """Write data/RECORDING, which only exists once it is complete."""
    out, partial = Path("data", recording), Path("data", f"{recording}.partial")
    if not out.exists():
        shutil.rmtree(partial, ignore_errors=True)
        partial.mkdir(parents=True)
        RECORDINGS[recording].prepare(raw, partial)
        partial.rename(out)


def unbeaten_baselines(row: Mapping[str, Any]) -> list[str]:
    """Describe the baselines in a row of metrics.json that are at least as good as the model."""
    return [
        f"{row['protocol']} is {row['value']:.4g}, and {value:.4g} for {name}"
        for name, value in row["baselines"].items()
        if value is not None
        if not (row["value"] > value if row["higher_is_better"] else row["value"] < value)
    ]


def render_notes(name: str, licence_text: str) -> str:
    """Return the notes of an entry's card; they quote or link the licence of its recording."""
    entry = ENTRIES[name]
    recording = RECORDINGS[entry.recording]
    quoted = textwrap.indent(licence_text.strip(), "> ", lambda line: True).replace("> \n", ">\n")
    terms = f", with this notice:\n\n{quoted}"
    if recording.terms:
        terms = f". {recording.terms}" + (
            f" This notice also applies:\n\n{quoted}" if quoted else ""
        )
    paragraphs = [
        entry.purpose,
        "The picture shows only what the model predicts on its test data.",
        "### Where it fails",
        "\n".join(f"- {failure}" for failure in entry.failures),
        "### Data",
        f"The data are {recording.credit}: {recording.source}. {entry.split}",
        "In a checkout of the library, this prepares the data, trains, scores and publishes it; "
        "`tools/zoo/recordings.py` says what RECORDINGS holds. The commands under Results run in "
        "the folder of `--work`.",
        f"```bash\npython tools/zoo/make_entry.py {name} RECORDINGS --work DIR\n```",
        f"The data's licence is {recording.licence}{terms}",
    ]
    return "\n\n".join(paragraphs)


def publish(name: str, run: Path, notes: str) -> Path:
    """Write a run as the entry's package, in float16 and scored as such."""
    cfg, entry = load_config(run / "config.json"), find_entry(name)
    if entry.folder is None:
        raise ConfigError(f'zoo/index.json: give {name} "package": "bundled/{name}" and "license".')
    model = load_pipeline(cfg, run / "last.pth").cpu().eval()
    preview = run / "preview.png"
    draw_preview(model, build(cfg["data"]["test"], "data.test", "datasets")).save(preview)
    folder = package_run(
        run,
        entry.folder,
        name=name,
        dtype=torch.float16,
        image=preview,
        license=entry.license,
        notes=notes,
        scored_on=ENTRIES[name].scored_on,
        overwrite=True,
    )
    if "tuning" in cfg and cfg["data"].get("prior"):
        add_poses(folder, build(cfg["data"]["prior"], "data.prior", "datasets"))
    return folder


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("name", metavar="NAME", choices=ENTRIES, help=", ".join(ENTRIES))
    parser.add_argument("recordings", metavar="RECORDINGS", type=Path)
    parser.add_argument(
        "--work", metavar="DIR", type=Path, default="work_dirs/zoo", help="default: %(default)s"
    )
    args = parser.parse_args()
    entry = ENTRIES[args.name]
    recording = RECORDINGS[entry.recording]
    raw = args.recordings.absolute() / recording.folder
    notices = [] if recording.terms else [raw / "LICENSE.txt"]
    notices += [raw.parent / file for file in recording.other_notices]
    for file in (*notices, raw):
        if not file.exists():
            parser.error(
                f"there is no {file}. Fill that folder from {recording.source}, as "
                "tools/zoo/recordings.py says."
            )
    notes = render_notes(args.name, "\n\n".join(file.read_text("utf-8") for file in notices))
    args.work.mkdir(parents=True, exist_ok=True)
    os.chdir(args.work)  # configs name their data by relative paths
    try:
        prepare(entry.recording, raw)
        run = entry.train(args.name)
        if unbeaten := unbeaten_baselines(json.loads((run / "metrics.json").read_bytes())[0]):
            raise SystemExit(f"{args.name} was not published: {'; '.join(unbeaten)}.")
        if (run / NOTES_FILE).is_file():
            notes = notes.replace(
                "### Where", f"{(run / NOTES_FILE).read_text('utf-8')}\n\n### Where"
            )
        print(publish(args.name, run, notes))
    except (ConfigError, OSError) as error:
        raise SystemExit(f"{args.name}: {error}") from error


if __name__ == "__main__":
    main()
