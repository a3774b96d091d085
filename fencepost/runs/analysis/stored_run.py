"""Reads a run directory: how the run ended, what it found, and the rules that it is judged by.

Nothing here depends on the user's working copy, unless the directory is so old that it did not record the promises.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cached_property
from typing import Any

import msgspec

import checker
from checker.history import NEMESIS, UNREADABLE, Event
from checker.verdict import Verdict
from cluster import systems
from cluster.places.ownership_markers import Harness
from cluster.registry import UnknownNameError
from cluster.wire import log
from fencepost.basics.atomic_files import document
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.results.stored_results import read_content, results_of
from fencepost.runs.analysis import judging, node_evidence, record
from fencepost.runs.analysis.record import Record, Rules
from fencepost.scenario import Scenario, ScenarioError, adapters, read

#: How much of a history's end to read. Only pending calls complete after the last phase marker.
TAIL_BYTES = 2_000_000


class RunState(StrEnum):
    """Whether a run has ended, and how."""

    FINISHED = "finished"
    INTERRUPTED = "interrupted"
    #: The harness failed.
    FAILED = "failed"
    RUNNING = "running"
    #: There are no results, and the harness process is gone.
    KILLED = "killed"
    #: There are no results, and the harness is on another machine or was not recorded. It may still be running.
    UNKNOWN = "unknown"


@dataclass(frozen=True)
class StoredRun:
    """The directory of a run, a finding, a `fencepost test` or one of its cases, of any version.

    Each file is read once, on first use. `state`, `results`, `violated` and `cases` accept any damage.
    """

    folder: RunFolder

    @cached_property
    def record(self) -> Record | None:
        """The content of `run.json`, or None in a directory of an earlier version. Raises UserError."""
        return record.read(self.folder)

    @cached_property
    def results(self) -> checker.Results | None:
        """The stored verdicts, or None if nothing was checked or the file is damaged."""
        with contextlib.suppress(msgspec.ValidationError, RecursionError):
            return results_of(self._document) if self._document.get("claims") else None
        return None

    @property
    def violated(self) -> tuple[str, ...]:
        """Every claim that the stored results give as violated."""
        return () if self.results is None else self.results.violated

    @cached_property
    def cases(self) -> tuple[StoredRun, ...]:
        """The runs of a `fencepost test`, including repeated and unfinished cases, by name."""
        found = (RunFolder(path) for path in sorted(self.folder.cases.glob("*")) if not path.is_symlink())
        return tuple(StoredRun(folder) for folder in found if folder.scenario.is_file())

    @cached_property
    def state(self) -> RunState:
        if self._ending is not None:
            if isinstance(self._ending.get("failure"), str):
                return RunState.FAILED
            return RunState.INTERRUPTED if isinstance(self._ending.get("interrupted"), str) else RunState.FINISHED
        if (self.folder.path / "finding.json").exists():
            return RunState.FINISHED
        alive = None if self._harness is None else self._harness.alive()
        return {True: RunState.RUNNING, False: RunState.KILLED, None: RunState.UNKNOWN}[alive]

    @property
    def cut_short(self) -> str | None:
        """Why the history is incomplete; None if it is complete, or if the directory is not a run's."""
        if self.state is RunState.FINISHED or (not self._document.get("claims") and self._history_ends()):
            return None
        if self._ending is not None:
            if self.state is RunState.FAILED:
                return f"Fencepost failed: {self._ending['failure']}"
            return f"{self._ending['interrupted']} ended the run early"
        if self.state is RunState.RUNNING:
            return "the run is still in progress"
        return None if self._harness is None else "the run was killed, or could not write its results"

    @cached_property
    def scenario(self) -> Scenario:
        """The scenario, which need not be runnable on this machine. Raises ScenarioError."""
        folder = self.folder
        if not folder.scenario.exists():
            return read(folder.repro)
        # scenario.yaml has the planned faults, but may leave the claims to the adapter. repro.yaml lists them.
        scenario = read(folder.scenario)
        repro = read(folder.repro) if folder.repro.exists() else scenario
        if repro.test is not None and scenario.test is None:  # a period replays as a search, which adds claims to it
            return scenario
        return replace(scenario, checks=repro.checks)

    @property
    def has_rules(self) -> bool:
        """Whether the directory says how to judge its history. Raises UserError."""
        return self._recorded_rules is not None or self.folder.scenario.exists() or self.folder.repro.exists()

    @cached_property
    def rules(self) -> Rules:
        """The claims and options that the run is judged by, with the nodes' evidence. Raises UserError."""
        return judging.with_evidence(self.planned_rules, node_evidence.read(self.folder.path))

    @cached_property
    def planned_rules(self) -> Rules:
        """The claims and options without the nodes' evidence, which can be slow to read. Raises UserError."""
        if self.record is not None and (recorded := self.record.rules) is not None:
            options, promises = recorded.options, recorded.options.promises
            if options.fails_over is None and promises and "failover" not in promises.survives and options.nodes != 1:
                options = replace(options, fails_over=judging.fails_over(self.record.system))  # not always recorded
            return Rules(recorded.claims, options)
        try:
            promised = (self.folder.section("library") or self.folder.section("system")).get("promises")
            promises = checker.Promises.of(promised) if isinstance(promised, dict) else adapters.promises(self.scenario)
            rules = judging.rules_of(self.scenario, self.tokens_span_keys is True, promises)
        except (ScenarioError, checker.PromiseError) as problem:
            raise UserError(
                f"the run's scenario cannot be read; check {self.folder.history} directly instead:\n{problem}"
            ) from problem
        # The default claims have grown since.
        checked = rules.claims if self.results is None else self.results.claims
        return Rules(tuple(claim for claim in rules.claims if claim in checked), rules.options)

    @property
    def drawing_options(self) -> checker.Options:
        """The options for explaining a stored finding. Unlike a verdict, a drawing can do with the defaults."""
        with contextlib.suppress(UserError):
            if self.has_rules:
                return self.planned_rules.options
        return checker.Options()

    @property
    def diagnosis_options(self) -> checker.Options:
        """The `drawing_options`, with the fact that a built-in client stays with its node."""
        options = self.drawing_options
        if options.promises is None or self.folder.section("library"):
            return options
        return replace(options, promises=replace(options.promises, connects_to="assigned"))

    @property
    def claims(self) -> tuple[str, ...]:
        return self.rules.claims

    @property
    def options(self) -> checker.Options:
        return self.rules.options

    @property
    def tokens_span_keys(self) -> bool | None:
        """Whether the system's tokens increase over all keys; None if that is neither recorded nor installed."""
        if self._recorded_rules is not None:
            return self._recorded_rules.options.tokens_span_keys
        if isinstance(recorded := self.folder.section("system").get("tokens_span_keys"), bool):
            return recorded
        try:
            return systems.create(self.scenario.system, self.scenario.mutant).tokens_span_keys
        except UnknownNameError:
            return None

    @cached_property
    def wire(self) -> list[log.Record]:
        return log.read(self.folder.wire)

    def judge(self, history: checker.History | None = None, rules: Rules | None = None) -> checker.Results:
        """Check the run's history, or a part of it, by the run's rules or others.

        Raises HistoryError, OptionsError, UserError.
        """
        # Before runs had a record, the proxy's delays counted only in the cases of `fencepost test`.
        proxied = self.record is not None or self.folder.path.resolve().parent.name == self.folder.cases.name
        history = history or checker.read(self.folder.history)
        return judging.judge(history, rules or self.rules, self.wire if proxied else ())

    def disagreements(self, results: checker.Results) -> Iterator[str]:
        """Yield a warning for each claim on which a new check by the run's rules contradicts the stored verdict."""
        for claim, then in self.results.claims.items() if self.results else ():
            now = results.claims.get(claim, then)
            # A claim that had nothing to judge counts as valid, as it does in the run's verdict.
            if Verdict.worst([now.verdict]) is not Verdict.worst([then.verdict]):
                yield (
                    f"{claim} was {then.verdict.label} when Fencepost {self.folder.recorded().get('fencepost')} checked"
                    " this run: either the checker or the run's files have changed since"
                )

    @cached_property
    def _document(self) -> dict[str, Any]:
        return read_content(self.folder)

    @property
    def _ending(self) -> dict[str, Any] | None:
        return about if isinstance(about := self._document.get("run"), dict) else None

    @property
    def _recorded_rules(self) -> Rules | None:
        return None if self.record is None else self.record.rules

    @cached_property
    def _harness(self) -> Harness | None:
        return Harness.parse(str(self.folder.recorded().get("harness") or document(self.folder.record).get("harness")))

    def last_events(self) -> Iterator[Event]:
        """Yield the events at the end of a history that may still be growing, the last first."""
        try:
            with self.folder.history.open("rb") as file:
                file.seek(max(0, file.seek(0, os.SEEK_END) - TAIL_BYTES))
                lines = file.read().splitlines()
        except OSError:
            return
        for line in reversed(lines):
            # The seek may have cut the first line, and the last may be incomplete.
            with contextlib.suppress(*UNREADABLE):
                yield msgspec.json.decode(line, type=Event)

    def _history_ends(self) -> bool:
        """Return whether the history ends with the `end` phase of an uninterrupted run."""
        phases = (event.value for event in self.last_events() if event.process == NEMESIS and event.f == "phase")
        last = next(phases, None) or {}
        return last.get("name") == "end" and "interrupted" not in last
