"""Pluralization for messages."""

from __future__ import annotations


def counted(number: int, one: str, many: str | None = None) -> str:
    """Format a count with its noun: "1 node", "2,000 nodes". `many` is an irregular plural."""
    return f"{number:,} {one if number == 1 else many or f'{one}s'}"
