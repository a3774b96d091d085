"""The option `--fail-on`, which limits the violations that make a command exit with 1."""

from __future__ import annotations

from collections.abc import Sequence

from fencepost.basics.exits import UserError

ANY, NEW, SAFETY = "any", "new", "safety"


def parse(values: Sequence[str] | None, allowed: Sequence[str]) -> frozenset[str]:
    """Return the conditions that a violation must all meet to fail the command. Raises UserError.

    The option can be repeated, or take a list with commas. `any` cancels the conditions before it.
    """
    conditions: set[str] = set()
    for word in (word.strip() for value in values or () for word in value.split(",")):
        if word not in allowed:
            raise UserError(f"--fail-on: found {word!r}; expected {', '.join(allowed[:-1])} or {allowed[-1]}")
        conditions = set() if word == ANY else conditions | {word}
    return frozenset(conditions)
