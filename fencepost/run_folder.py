"""One run's folder in the store, `store/<scenario>/<time>/`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgspec

from fencepost.files import document


class RunFolder(msgspec.Struct, frozen=True):
    """One run's folder and the names in it."""

    path: Path

    @property
    def history(self) -> Path:
        return self.path / "history.jsonl"

    @property
    def results(self) -> Path:
        return self.path / "results.json"

    @property
    def report(self) -> Path:
        return self.path / "report.html"

    @property
    def repro(self) -> Path:
        return self.path / "repro.yaml"

    @property
    def scenario(self) -> Path:
        return self.path / "scenario.yaml"

    @property
    def wire(self) -> Path:
        return self.path / "wire.jsonl"

    @property
    def ledger(self) -> Path:
        return self.path / "ledger.jsonl"

    @property
    def log(self) -> Path:
        return self.path / "harness.log"

    @property
    def versions(self) -> Path:
        return self.path / "versions.json"

    def is_run(self) -> bool:
        """Whether a run has left anything in it."""
        own = (self.log, self.scenario, self.versions, self.ledger, self.history)
        return any(file.exists() for file in own)

    def recorded(self) -> dict[str, Any]:
        """What `versions.json` says; nothing where there is none."""
        return document(self.versions)
