"""Formats names and tables as Markdown."""

from __future__ import annotations

from collections.abc import Iterable, Sequence


def code(*names: str) -> str:
    return ", ".join(f"`{name}`" for name in names)


def definitions(rows: Iterable[tuple[str, str]]) -> str:
    """Return a list of names with their meanings. Unlike many short tables, lists repeat no header."""
    return "\n".join(f"- {code(name)}: {meaning}" for name, meaning in rows)


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table, or nothing if there are no rows."""
    lines = [_row(row) for row in rows]
    return "\n".join([_row(header), "|---" * len(header) + "|", *lines]) if lines else ""


def _row(cells: Sequence[str]) -> str:
    return "| " + " | ".join(" ".join(cell.split()).replace("|", r"\|") for cell in cells) + " |"
