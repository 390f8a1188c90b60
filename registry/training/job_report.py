"""The part of a job that collects its findings, scores and summary."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from registry.findings import Finding
from registry.io.run_record import RunRecord


class JobReport:
    """What a run has found and scored so far. Only its own methods change it.

    In a distributed run, only the first process has findings, scores and a summary.

    Args:
        record: the provenance of a new run, or that stored in the resumed checkpoint.
    """

    __slots__ = (
        "_data_descriptions",
        "_data_warnings",
        "_findings",
        "_metrics",
        "_record",
        "_rows",
        "_summary",
    )

    def __init__(self, record: RunRecord) -> None:
        self._record = record
        self._findings: tuple[Finding, ...] = ()
        self._data_descriptions: dict[str, str] = {}
        self._data_warnings: tuple[str, ...] = ()
        self._rows: tuple[dict[str, Any], ...] = ()
        self._metrics: dict[str, Any] = {}
        self._summary = ""

    @property
    def record(self) -> RunRecord:
        """The provenance of the run, which its checkpoints and ``record.json`` store."""
        return self._record

    @property
    def findings(self) -> tuple[Finding, ...]:
        """The results of the checks on the data and on the trained model, in order."""
        return self._findings

    @property
    def data_descriptions(self) -> Mapping[str, str]:
        """A description of each split, from before the pipeline's ``prepare`` could replace it."""
        return dict(self._data_descriptions)

    @property
    def data_warnings(self) -> tuple[str, ...]:
        """The warnings about unsuitable data, which the summary repeats."""
        return self._data_warnings

    @property
    def rows(self) -> list[dict[str, Any]]:
        """The test scores, as in ``metrics.json``; empty until the run is scored."""
        return list(self._rows)

    @property
    def metrics(self) -> Mapping[str, Any]:
        """The metric objects that computed ``rows``, by protocol name."""
        return dict(self._metrics)

    @property
    def summary(self) -> str:
        """The result as text for the terminal; empty until the run is concluded."""
        return self._summary

    def add_findings(self, findings: Iterable[Finding]) -> None:
        """Append the results of a check."""
        self._findings += tuple(findings)

    def set_data_checks(self, descriptions: Mapping[str, str], warnings: Iterable[str]) -> None:
        """Store the description of each split, and the warnings about the data."""
        self._data_descriptions = dict(descriptions)
        self._data_warnings = tuple(warnings)

    def set_scores(self, rows: Iterable[dict[str, Any]], metrics: Mapping[str, Any]) -> None:
        """Store the test scores and the metrics that computed them, replacing earlier ones."""
        self._rows = tuple(rows)
        self._metrics = dict(metrics)

    def set_summary(self, summary: str) -> None:
        """Store the final summary."""
        self._summary = summary

    def add_hardware(self, hardware: str) -> None:
        """Add a description of the training hardware to the record, unless it is already there."""
        known = dict.fromkeys([*self._record.hardware, hardware])
        self._record = replace(self._record, hardware=list(known))

    def save_record(self, folder: Path) -> None:
        """Add the findings so far to the record, and write ``record.json`` into a folder."""
        rows = [finding.to_dict() for finding in self._findings]
        codes = {row["code"] for row in rows}
        # A resumed run does not repeat every check, so the findings of the others are kept.
        earlier = [row for row in self._record.findings if row.get("code") not in codes]
        self._record = replace(self._record, findings=[*earlier, *rows])
        self._record.save(folder)
