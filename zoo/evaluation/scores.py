"""The result of ``zoo.evaluate``: rows of scores that print as a table."""

from typing import Any

import yaml

from registry.evaluation.results_table import align_columns, format_notes, format_results

VALUE_FORMATS = {"": "{:.4f}", "px": "{:.2f} px"}  # by unit


class Scores(list[dict[str, Any]]):
    """The rows of a ``metrics.json``, which show themselves as a table.

    Each row has a ``protocol``, a ``value`` and its ``unit``. Rows for a model also have an
    ``interval`` and ``baselines``, and rows for predicted keypoints a ``definition``. Rows for an
    animation have ``baselines``, a ``definition`` and the ``judge``.
    """

    def format(self, width: int | None = None) -> str:
        """Return the table and its notes; a model's table wraps if it is wider than ``width``."""
        if not self:
            return "no scores"
        if "interval" in self[0] and "baselines" in self[0]:
            return format_results(self, width)
        cells = [["metric", "value", *self[0].get("baselines", ()), "n", "definition"]]
        for row in self:
            values = (row["value"], *row.get("baselines", {}).values())
            texts = map(VALUE_FORMATS.get(row["unit"], "{}").format, values)
            cells.append([row["metric"], *texts, str(row["n"]), row["definition"]])
        notes = format_notes(self[0]["warnings"])
        return "\n".join([*align_columns(cells), *self[0]["left_out"], *notes])

    def __repr__(self) -> str:
        return self.format()


# YAML knows a type by its exact class, and not by its base.
for _dumper in (yaml.SafeDumper, yaml.Dumper):
    _dumper.add_representer(Scores, _dumper.represent_list)
