"""Where the runs of a replay take place."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

from rich.console import Console

from fencepost.scenario import Scenario

T = TypeVar("T")


class Workers:
    """Makes one run at a time, in this process."""

    def share(self) -> int:
        """Return how many runs one replay may start at once."""
        return 1

    def call(self, run: Callable[..., T], scenario: Scenario, store: Path, console: Console, **options: Any) -> T:
        """Return what `run` returns for these arguments."""
        return run(scenario, store, console, **options)
