"""The layout of a run directory, `store/<scenario>/<time>/`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgspec

from cluster.code_identity import Subject
from fencepost.basics.atomic_files import document

#: The file in `nodes/` that holds the `Origin`.
ORIGIN = "origin.json"
_TIMED = ".timed.log"

#: The JSON Schema beside a generated scenario or suite.
SCHEMA = "fencepost.schema.json"


class Origin(msgspec.Struct, frozen=True):
    """The start of the history: `at_ns` is the reading of `clock` at the history's time 0."""

    clock: str
    at_ns: int


class RunFolder(msgspec.Struct, frozen=True):
    """A run directory and the paths of its files."""

    path: Path

    @staticmethod
    def context_of(path: Path) -> RunFolder:
        """Return the directory that has the run metadata for `path`, such as the lock's promises.

        If `path` is the history file of a stored finding, that is the finding's directory. Otherwise it is `path`
        itself.
        """
        parent = RunFolder(path.parent)
        kept = path == parent.history and (path.parent / "finding.json").is_file() and parent.versions.is_file()
        return parent if kept else RunFolder(path)

    @property
    def whole(self) -> RunFolder:
        """The test that this is a case of, or else this directory."""
        test = RunFolder(self.path.parent.parent)
        return test if test.cases == self.path.parent and test.is_run() else self

    @property
    def in_store(self) -> str:
        """Its path within its store."""
        return self.path.relative_to(self.whole.path.parent.parent).as_posix()

    @property
    def history(self) -> Path:
        return self.path / "history.jsonl"

    @property
    def record(self) -> Path:
        return self.path / "run.json"

    @property
    def cases(self) -> Path:
        """The directory with the run directories of a `fencepost test`."""
        return self.path / "cases"

    @property
    def test(self) -> Path:
        """The result of a test or a search. Other runs have none."""
        return self.path / "test.json"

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

    def node_log(self, node: str) -> Path:
        return self.path / "nodes" / node / "node.log"

    def timed_log(self, node: str) -> Path:
        """Return the path of a node's output during the run, with each line's time on the history's clock."""
        return self.path / "nodes" / node / "timed.log"

    def timed_client_log(self, client: str) -> Path:
        """Return the path of a client's output, in the form of `timed_log`."""
        return self.path / "clients" / f"{client}{_TIMED}"

    def timed_client_logs(self) -> dict[str, Path]:
        return {file.name.removesuffix(_TIMED): file for file in sorted(self.path.glob(f"clients/*{_TIMED}"))}

    @property
    def versions(self) -> Path:
        return self.path / "versions.json"

    @property
    def code(self) -> Path:
        """The directory with copies of the adapter, the user's system module and the wheels of local packages."""
        return self.path / "code"

    @property
    def requirements(self) -> Path:
        return self.path / "requirements.txt"

    @property
    def issue(self) -> Path:
        return self.path / "issue.md"

    def is_run(self) -> bool:
        """Return whether a run has written anything here."""
        own = (self.record, self.log, self.scenario, self.versions, self.ledger, self.history)
        return any(file.exists() for file in own)

    def recorded(self) -> dict[str, Any]:
        """Return the content of `versions.json`, or {} if it is missing or damaged."""
        return document(self.versions)

    def section(self, name: str) -> dict[str, Any]:
        found = self.recorded().get(name)
        return found if isinstance(found, dict) else {}

    def subject(self) -> Subject | None:
        """Return the identity of the code under test; None if the run did not start or is too old to record it."""
        return Subject.parse(self.section("subject"))

    def components(self) -> list[Subject]:
        """Return the identities of all programs and packages that the run used, including the code under test."""
        found = self.recorded().get("components")
        return [*filter(None, map(Subject.parse, found))] if isinstance(found, list) else []
