"""A job's setup is fixed, and its state and its report change only through their own methods."""

import ast
import json

import pytest

from registry.findings import Finding
from registry.io.run_record import RunRecord
from registry.training.job_builder import build_job
from registry.training.job_report import JobReport
from tests.support.paths import ROOT
from tests.support.runs import tiny_config


@pytest.fixture(scope="module")
def job(tmp_path_factory):
    folder = tmp_path_factory.mktemp("job")
    return build_job(tiny_config(folder), folder / "run")


def test_building_a_job_writes_nothing(job):
    assert not job.work_dir.exists()


def test_no_public_attribute_can_be_assigned_and_none_added(job):
    for part in (job, job.setup, job.state, job.report, job.report.record):
        for name in [name for name in dir(part) if not name.startswith("_")] + ["new"]:
            with pytest.raises(AttributeError):
                setattr(part, name, None)


def find_private_uses(source):
    """Yield each expression such as ``runner.job.state._start`` in a module."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Attribute) and node.attr.startswith("_"):
            owners = ast.unparse(node.value).split(".")
            if "job" in owners[-2:]:
                yield ast.unparse(node)


def test_no_module_uses_a_private_field_of_a_job():
    example = "runner.job.state._start = job._rows; self._job = job.rows"
    assert set(find_private_uses(example)) == {"runner.job.state._start", "job._rows"}
    for package in ("registry", "components", "zoo", "tools"):
        for file in (ROOT / package).rglob("*.py"):
            if "job." in (source := file.read_text(encoding="utf-8")):
                assert not list(find_private_uses(source)), file


def test_a_report_does_not_share_its_collections():
    report = JobReport(RunRecord())
    rows = [{"value": 1.0}]
    report.set_scores(rows, {"error": None})
    rows.clear()
    report.rows.clear()
    report.metrics.clear()
    assert report.rows == [{"value": 1.0}]
    assert report.metrics == {"error": None}


def test_the_record_keeps_the_findings_of_checks_that_a_resumed_run_skips(tmp_path):
    earlier = [Finding("skipped", "old").to_dict(), Finding("repeated", "old").to_dict()]
    report = JobReport(RunRecord(hardware=["cpu"], findings=earlier))
    report.add_findings([Finding("repeated", "new")])
    for hardware in ("cpu", "gpu"):
        report.add_hardware(hardware)
        report.save_record(tmp_path)
    stored = json.loads((tmp_path / "record.json").read_text())
    assert stored["hardware"] == ["cpu", "gpu"]
    findings = [(row["code"], row["message"]) for row in stored["findings"]]
    assert findings == [("skipped", "old"), ("repeated", "new")]
