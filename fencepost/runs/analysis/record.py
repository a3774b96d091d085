"""`run.json`: what a run set out to check, written before its nodes start.

A verdict depends on more than the history: on the claims, the lock's promises and the scenario's assumptions. Those
come from files that the user goes on editing, so the run records them. `results.json`, written last, has the verdicts
and says how the run ended. `StoredRun` reads both.
"""

from __future__ import annotations

from dataclasses import replace

import msgspec

import checker
from cluster import public_names
from cluster.places.ownership_markers import Harness
from fencepost.basics.atomic_files import write_json
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.scenario import Scenario, unmasked_names

#: Incremented when an earlier version would misread the file. A new field with a default needs no new format.
FORMAT = 1


class Rules(msgspec.Struct, frozen=True):
    """The claims that a history is judged on, and the options, which include the lock's promises."""

    claims: tuple[str, ...]
    options: checker.Options


class Record(msgspec.Struct, frozen=True):
    """The content of `run.json`.

    `name` is the scenario's. `harness` identifies the process that writes the directory. `rules` is None until the
    system has been loaded, and for a whole `fencepost test`, whose cases each have their own.
    """

    format: int
    name: str
    system: str
    seed: int
    harness: str
    rules: Rules | None = None


class _Format(msgspec.Struct):
    format: int


def write(folder: RunFolder, scenario: Scenario, rules: Rules | None = None) -> None:
    """Write the record of a run that this process performs. Raises OSError."""
    # Another process may have loaded the scenario and created the directory.
    unmasked_names.register(scenario)
    public_names.add(folder.path.parent.absolute())
    if rules is not None:  # the nodes' evidence has its own files
        rules = Rules(rules.claims, replace(rules.options, evidence=None))
    record = Record(FORMAT, scenario.name, scenario.system, scenario.seed, str(Harness.this()), rules)
    write_json(folder.record, msgspec.to_builtins(record))


def read(folder: RunFolder) -> Record | None:
    """Return a directory's record, or None if it was written before runs had one. Raises UserError."""
    try:
        content = folder.record.read_text("utf-8-sig")
        if (found := msgspec.json.decode(content, type=_Format).format) > FORMAT:
            raise UserError(f"{folder.record}: found format {found}; expected at most {FORMAT}. Upgrade Fencepost")
        return msgspec.json.decode(content, type=Record)
    except (FileNotFoundError, NotADirectoryError):
        return None
    except (OSError, ValueError, RecursionError, msgspec.DecodeError) as problem:
        raise UserError(
            f"{folder.record}: cannot be read ({problem}); to use other options, check {folder.history} directly"
        ) from None
