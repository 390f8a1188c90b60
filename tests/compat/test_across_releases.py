"""An earlier release starts a journey, and this tree must go on with it as that release would.

`tests/support/releases/draws.py` lists what is drawn, and `stages.py` what is compared. These
variables steer the third tier, and LATER_RELEASE and RECORDS the slow one too:

- EARLIER_RELEASE, LATER_RELEASE: a version, a commit or a checkout's folder. By default, each
  release of `COMMITS` is compared with this tree.
- JOURNEY_EXAMPLES, SEED: the number and the seed of the draws.
- DRAWS: the numbers of the draws to repeat, such as `7,31`.
- RECORDS: a folder that keeps the earlier release's half of each draw for the next time. Empty it
  when the code of the test changes.
"""

import os
import pickle
import shutil
import textwrap
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support.cases import sweep
from tests.support.journey.project import Project
from tests.support.releases.comparison import compare_stages, record_stages, remove_outputs
from tests.support.releases.draws import draw_project, list_parts
from tests.support.releases.process import COMMITS, LATER_RELEASE, ReleaseError
from tests.support.releases.stages import STAGES

EARLIER = os.environ.get("EARLIER_RELEASE", "").split() or list(COMMITS)
EXAMPLES = int(os.environ.get("JOURNEY_EXAMPLES", "100"))
SEED = int(os.environ.get("SEED", "0"))
DRAWS = [int(number) for number in os.environ.get("DRAWS", "").split(",") if number]
RECORDS = os.environ.get("RECORDS")

FEW_EXAMPLES = 3
FEW_SEED = 0  # its first draws are cheap, and reach every stage
ATTEMPTS_PER_EXAMPLE = 10
RECORD_FILE = Path("record.pickle")


@dataclass(frozen=True)
class Record:
    """A draw, and what `record_stages` gives for it. Nothing is expected of a refused one."""

    project: Project | None
    description: str
    expected: dict
    refusals: dict


@pytest.mark.parametrize("version", sweep(COMMITS, slow=list(COMMITS)[-1:]))
def test_a_few_journeys_go_on_as_in_their_release(version, travel):
    compared = travel(version, LATER_RELEASE, FEW_SEED, FEW_EXAMPLES)
    assert set(compared) == {stage.__name__ for stage in STAGES}


@pytest.mark.exhaustive
@pytest.mark.parametrize("version", EARLIER)
def test_many_journeys_go_on_as_in_their_release(version, travel):
    travel(version, LATER_RELEASE, SEED, len(DRAWS) or EXAMPLES, DRAWS)


@pytest.fixture
def travel(open_release, tmp_path, monkeypatch):
    """Return a function that runs all draws, names each that fails, and counts their stages."""

    def travel(version, later_version, seed, examples, numbers=()):
        earlier = open_release(version)
        if later_version == version:
            later = open_release(version, instance=1)
        else:
            later = open_release(later_version)
        later_parts = later.call(list_parts)
        variables = f"EARLIER_RELEASE={version} LATER_RELEASE={later_version} SEED={seed}"
        count, compared, failures = 0, Counter(), []
        for number in numbers or range(ATTEMPTS_PER_EXAMPLE * examples):
            folder = Path(RECORDS or tmp_path, f"{Path(version).name}-{seed}-{number}")
            if not (folder / RECORD_FILE).exists():
                shutil.rmtree(folder, ignore_errors=True)  # of an interrupted test
                folder.mkdir(parents=True)
            with monkeypatch.context() as patch:
                patch.chdir(folder)
                record = get_record(earlier, f"{seed}/{number}", later_parts)
                print(f"draw {number}: {record.description}")
                failure = check_record(later, record)
            if failure:
                failures.append(f"{variables} DRAWS={number} (files in {folder})\n{failure}")
            compared.update(stage.__name__ for stage, results in record.expected.items() if results)
            count += bool(record.expected)
            if count == examples:
                break

        summary = f"{len(failures)} of {count} journeys failed; compared: {dict(compared)}"
        print(summary)
        if failures:
            advice = f"To repeat one, set its variables for `pytest -n0 -m exhaustive {__file__}`."
            pytest.fail("\n\n".join([summary, *failures, advice]), pytrace=False)
        assert count == examples, f"{version} refuses too many draws"
        return compared

    return travel


def get_record(earlier, seed, later_parts):
    """Return the record of the current folder, which is drawn if there is none yet."""
    if RECORD_FILE.exists():
        return pickle.loads(RECORD_FILE.read_bytes())
    project, description = None, ""
    try:
        project, description = earlier.call(draw_project, seed, later_parts)
        expected, refusals = record_stages(earlier, project, STAGES)
    except ReleaseError as error:
        if project is None and not error.is_refusal:  # a mistake of this test would hide draws
            raise
        expected, refusals = {}, {"start": str(error)}
    remove_outputs()
    record = Record(project, description, expected, refusals)
    RECORD_FILE.write_bytes(pickle.dumps(record))
    return record


def check_record(later, record):
    """Return the text of a draw's failure, or None."""
    print_reasons("refused by the earlier release", record.refusals)
    if not record.expected:
        return None
    differences = compare_stages(later, record.project, record.expected)
    print_reasons("FAILED", differences)
    if not differences:
        remove_outputs()
        return None
    details = "\n".join(f"{stage}: {text.strip()}" for stage, text in differences.items())
    return f"{record.description}\n{textwrap.indent(details, '  ')}"


def print_reasons(verdict, reasons):
    for stage, reason in reasons.items():
        print(f"  {verdict}: {stage}: {reason.splitlines()[0]}", flush=True)
