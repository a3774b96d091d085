"""The input and options of one `fencepost check`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import msgspec

import checker
from checker.formats import Format, Layout, Names

if TYPE_CHECKING:
    from fencepost.gates.histories.check_recordings import RecordingCheck
    from fencepost.runs.analysis.stored_run import StoredRun


class Reading(msgspec.Struct, frozen=True):
    """The format and field names of a history file. With a `model`, only linearizability is checked, by search."""

    format: Format = Format.AUTO
    names: Names = msgspec.field(default_factory=Names)
    model: str | None = None
    #: Values are `[key value]` pairs.
    independent: bool = False
    #: The search's budget.
    seconds: float = 60.0
    megabytes: int = 2000
    #: The model's arguments.
    settings: Mapping[str, Any] = msgspec.field(default_factory=dict)
    layout: Layout = msgspec.field(default_factory=Layout)


class Request(msgspec.Struct, frozen=True):
    """What to check, and under which assumptions. `run` is set if a run directory was given."""

    path: Path
    claims: Sequence[str]
    options: checker.Options
    run: StoredRun | None = None
    reading: Reading = msgspec.field(default_factory=Reading)
    engine: checker.Engine = checker.Engine.AUTO
    #: Shown with the verdict.
    warnings: tuple[str, ...] = ()
    #: Why the run did not finish.
    cut_short: str | None = None
    #: Processes for long histories; 0 chooses automatically.
    jobs: int = 0
    #: The path that the user gave; `path` may be a decoded copy.
    name: Path | None = None
    #: A recording or logs, instead of a history.
    recorded: RecordingCheck | None = None
