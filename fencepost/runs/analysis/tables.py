"""The table of `fencepost runs`, and the labelled rows of progress."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

from rich.console import RenderableType
from rich.table import Table
from rich.text import Text

from fencepost.basics.terminal_escaping import indented
from fencepost.runs.store.index import Run

_STYLES = {"valid": "bold green", "invalid": "bold red", "unknown": "bold yellow"}


def runs_table(runs: Sequence[Run], states: Mapping[str, str], store: Path) -> RenderableType:
    """Render a list of runs. `states` maps the directory of each run without a verdict to its state."""
    table = Table(box=None, padding=(0, 2, 0, 0), pad_edge=False, header_style="dim")
    for column in ("began", "scenario", "seed", "place", "verdict", "exit", "folder"):
        table.add_column(column, justify="right" if column in ("seed", "exit") else "left")
    for run in runs:
        verdict = run.verdict or states.get(run.folder)
        values = [run.time, run.scenario, run.seed, run.place, verdict, run.exit_code, store / run.folder]
        cells = [Text("-" if word is None else indented(str(word))) for word in values]
        cells[4].stylize(_STYLES.get(run.verdict or "", ""))
        table.add_row(*cells)
    return table


def row(name: str, text: str) -> Text:
    return Text.assemble((f"{name:<12}", "dim"), indented(text))
