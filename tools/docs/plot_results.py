"""Plot error against the number of labels, from the table in docs/results/few-labels.md.

Run `python tools/docs/plot_results.py` after changing that table. Needs matplotlib.
"""

from __future__ import annotations

import re
from itertools import takewhile
from pathlib import Path

from matplotlib.figure import Figure

DOCS = Path(__file__).resolve().parents[2] / "docs"
HEADER = "| data set | labels |"
COLORS = {
    "small network": "#0072b2",
    "plain U-Net": "#e69f00",
    "ridge on the blob": "#009e73",
    "ridge on pixels": "#cc79a7",
    "nearest frame": "#56b4e9",
    "mean pose": "#777777",
}

Row = dict[str, list[float]]


def split_cells(line: str) -> list[str]:
    """Return the cells of a Markdown table row, without emphasis and code marks."""
    return [cell.strip() for cell in re.sub(r"[*`]", "", line).split("|")[1:-1]]


def read_table(page: Path) -> dict[str, list[Row]]:
    """Return each data set's rows. A cell is [mean], or [minimum, maximum] for the range."""
    _, found, rest = page.read_text(encoding="utf-8").partition(HEADER)
    if not found:
        raise ValueError(f"{page} has no table that starts with {HEADER!r}")
    header, _, *lines = takewhile(bool, (found + rest).splitlines())
    columns = split_cells(header)[1:]
    table: dict[str, list[Row]] = {}
    name = ""
    for line in lines:
        first, *cells = split_cells(line)
        name = first or name
        values = [[float(number) for number in re.findall(r"[\d.]+", cell)] for cell in cells]
        table.setdefault(name, []).append(dict(zip(columns, values, strict=True)))
    return table


def plot(table: dict[str, list[Row]]) -> Figure:
    """Draw one panel per data set, with the range of `fit` over label draws as error bars."""
    figure = Figure(figsize=(10, 3.4), layout="constrained")
    panels = figure.subplots(1, len(table), sharey=True, squeeze=False)[0]
    for axes, (name, rows) in zip(panels, table.items(), strict=True):
        labels = [row["labels"][0] for row in rows]
        for method, color in COLORS.items():
            means = [row[method][0] for row in rows]
            width = 2.5 if method == "small network" else 1
            axes.loglog(labels, means, ".-", color=color, linewidth=width, label=method)
        ranges = [row["range"] for row in rows]
        axes.vlines(
            labels, list(map(min, ranges)), list(map(max, ranges)), color=COLORS["small network"]
        )
        axes.set(title=name, xlabel="labelled frames")
        axes.set_xticks(labels, [f"{count:g}" for count in labels])
        axes.set_yticks([1, 2, 5, 10], ["1", "2", "5", "10"])
        axes.minorticks_off()
        axes.grid(alpha=0.25)
    panels[0].set_ylabel("error, % of the crop")
    handles, names = panels[0].get_legend_handles_labels()
    figure.legend(handles, names, loc="outside lower center", ncols=len(names), frameon=False)
    return figure


if __name__ == "__main__":
    results = read_table(DOCS / "results" / "few-labels.md")
    plot(results).savefig(DOCS / "figures" / "error_by_labels.png", dpi=90)
