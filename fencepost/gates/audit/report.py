"""Builds an audit's summary, its page and its in-toto statement, a machine-readable attestation of the result."""

from __future__ import annotations

import platform
import shlex
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import msgspec

from cluster.code_identity import Subject
from fencepost.basics import version
from fencepost.basics.audit_folder import PAGE, SUMS
from fencepost.basics.command_hints import NAME, command
from fencepost.basics.run_folder import RunFolder
from fencepost.gates.audit.assessment import FAILED, NOT_PROMISED, PASSED, WARNED, Assessment
from fencepost.gates.audit.fault_table import RULES, FaultTable
from fencepost.gates.audit.overview import Overview
from fencepost.gates.suites.comparison import Change, Row
from fencepost.output import html
from fencepost.output.report.picture_svg import Drawn
from fencepost.output.summary import Summary, Table
from fencepost.results.bugs import same_bug
from fencepost.results.bugs.bug import Bug
from fencepost.runs.analysis import stored_bugs
from fencepost.runs.provenance import containers

#: https://github.com/in-toto/attestation/blob/main/spec/predicates/test-result.md
PREDICATE = "https://in-toto.io/attestation/test-result/v0.1"
CHANCE = "A chance is a call that would have got a wrong answer if the promise were broken."
_ADVICE = {PASSED: "no release blocker found", WARNED: "review before you ship", FAILED: "not ready to ship"}


@dataclass(frozen=True, slots=True)
class Audit:
    """The data for an audit's page and in-toto statement.

    `rows` compare the runs with those of the baseline. `ran` lists the versions that were tested, and where they ran.
    """

    subject: Subject
    suite: str
    assessment: Assessment
    rows: Sequence[Row]
    baseline: str | None
    seed: int
    ran: Sequence[str]
    #: Whether a violation of availability is only a warning.
    only_safety: bool = False
    #: The stored files that still name the user's home directory.
    private: Sequence[Path] = ()
    baseline_table: FaultTable | None = None
    ended: datetime = field(default_factory=lambda: datetime.now(UTC))

    @property
    def worse(self) -> list[str]:
        return [row.scenario for row in self.rows if row.change is Change.WORSE]

    def _tested(self) -> str:
        runs = (RunFolder(run.entry.folder) for run in self.assessment.runs if run.entry.folder and not run.planted)
        return containers.with_mounts("; ".join(self.ran) or "nothing", *runs)

    def summary(self, out: Path) -> Summary:
        """Return the summary of the audit in `out`, with commands for this shell."""
        summary = self.assessment.summary(self.subject.release)
        rows = [*summary.rows, *(("Got worse", name) for name in self.worse)]
        private = {file.name: file for file in self.private}  # each case of a test has the same files
        rows += (("Note", f"{file} names your home directory") for file in private.values())
        return replace(
            summary,
            facts=[
                ("Artefact", f"{self.subject.release}, sha256:{self.subject.sha256}"),
                ("Date", f"{self.ended:%Y-%m-%d %H:%M} UTC"),
                ("Tested", self._tested()),
            ],
            bugs=[bug.with_id(command(self._replay(bug.folder))) for bug in self._bugs()],
            tables=[*self._fault_tables(), *self._promise_tables()],
            rows=rows,
            footer=[("Report", str(out / PAGE))],
        )

    def page(self, out: Path) -> str:
        summary = self.summary(out)
        published = (bug.folder.resolve().relative_to(out.resolve().parent) for bug in summary.bugs)
        replays = (shlex.join([NAME, *self._replay(folder)]) for folder in published)
        unpromised = [row for row in summary.rows if row[0] == NOT_PROMISED]  # these belong on the first screen
        summary = replace(
            summary,
            severity=_ADVICE[summary.word],
            facts=[*summary.facts, ("Adapter", self._adapters()), *unpromised],
            rows=[row for row in summary.rows if row not in unpromised],
            tables=self._fault_tables(),
            bugs=list(map(_with_replay, summary.bugs, replays)),
        )
        return html.page(
            summary,
            out,
            _picture,
            "audit.html",
            earlier=self.assessment.earlier,
            locks=self.assessment.promises.locks,
            settings=self._settings(),
            chance=CHANCE,
        )

    def _fault_tables(self) -> list[Table]:
        return [Overview(self.assessment.table or FaultTable(), self.baseline_table).worded(), self._comparison()]

    def _promise_tables(self) -> Iterator[Table]:
        locks = self.assessment.promises.locks
        for name, lock in locks.items():
            rows = [["promise" if len(locks) == 1 else f"promise of {name}", "result", "evidence"]]
            for row in lock.rows():
                evidence = row.evidence if row.source is None else f"{row.evidence} {row.source.name}"
                rows.append([row.promise.sentence, row.standing.value, evidence])
            yield Table(name, rows, [CHANCE], detail=False)

    def _replay(self, run: Path) -> list[str]:
        # A run stores no image, so its replay would otherwise test the one that the project names.
        image = ["--subject", self.subject.name] if self.subject.kind == "image" and self.assessment.tied else []
        return ["repro", str(RunFolder(run).repro), *image]

    def _folders(self) -> list[RunFolder]:
        return [RunFolder(run.entry.folder) for run in self.assessment.runs if run.entry.folder and not run.planted]

    def _bugs(self) -> list[Bug]:
        """Return each bug of the audited code once."""
        found: dict[str, Bug] = {}
        by_scenario: defaultdict[Path, list[Bug]] = defaultdict(list)
        for folder in self._folders():
            known = by_scenario[folder.path.parent]
            new = [bug for bug in stored_bugs.read(folder) if not any(same_bug.covers(one, bug) for one in known)]
            known += (found.setdefault(bug.id, bug) for bug in new)
        return sorted(found.values(), key=lambda bug: not bug.entry.safety)

    def _comparison(self) -> Table:
        rows = [["scenario", "change", "violated before", "now", "bugs"]]
        for row in self.rows:
            bugs = "; ".join(f"{state}: {bug.entry.sentence}" for state, listed in row.bugs.items() for bug in listed)
            rows.append([row.scenario, row.change, row.before.describe(), row.after.describe(), bugs])
        return Table(f"Compared with {self.baseline}", rows)

    def _adapters(self) -> str:
        # A bug may be an adapter's, and not the audited code's.
        adapters = {str(name) for folder in self._folders() if (name := folder.section("library").get("name"))}
        return ", ".join(sorted(adapters)) or "none"

    def _settings(self) -> Mapping[str, str]:
        return {
            "baseline": self.baseline or "none",
            "suite, seed": f"{self.suite}, {self.seed}",
            "deliberate bugs": str(sum(run.planted for run in self.assessment.runs)),
            "fails on": "safety only" if self.only_safety else "any violation",
            "Fencepost": version.own(),
            "machine": platform.platform(),
        }

    def statement(self, sums_digest: str) -> dict[str, Any]:
        """Return the in-toto statement. `sums_digest`, the checksum list's digest, ties it to the evidence files."""
        assessment = self.assessment
        summary = assessment.summary(self.subject.release)
        return {
            "_type": "https://in-toto.io/Statement/v1",
            "subject": statement_subjects(self.subject, tied=any(run.tied for run in assessment.runs)),
            "predicateType": PREDICATE,
            "predicate": {
                **assessment.predicate(),
                "configuration": [{"name": SUMS, "digest": {"sha256": sums_digest}}],
                "headline": f"{summary.news} ({summary.extent})",
                "date": self.ended.isoformat(timespec="seconds"),
                "faultRules": RULES,
                "failOn": "safety" if self.only_safety else "any",
                "ran": list(self.ran),
                "gotWorse": self.worse,
                "lessThanBaseline": list(assessment.shortfalls),
                "earlierBugs": msgspec.to_builtins(assessment.earlier),
                "distrust": assessment.distrust,
                "tests": [scope.to_dict() for scope in assessment.scopes],
                "untested": [*assessment.in_no_run, *(line for scope in assessment.scopes for line in scope.gaps)],
                "caveats": [f"{entry.name}: {line}" for entry in assessment.suite.entries for line in entry.caveats],
                "runs": [run.to_dict() for run in assessment.runs],
            },
        }


def _with_replay(bug: Bug, replay: str) -> Bug:
    return replace(bug, entry=bug.entry.shown_with(replay=replay))


def _picture(bug: Bug) -> Drawn | None:
    return stored_bugs.picture_of(bug) if bug.entry.is_current else None


def statement_subjects(subject: Subject, *, tied: bool) -> list[dict[str, Any]]:
    """Return the subject as in-toto resource descriptors. Only a run that is `tied` to it can vouch for other names."""
    commit = {"gitCommit": subject.commit} if subject.commit and not subject.modified else {}
    # Registries and signing tools know an image by its manifest's digest, which differs from its ID.
    published = (one.partition("@sha256:") for one in subject.repo_digests if tied)
    return [
        {"name": subject.release, "digest": {"sha256": subject.sha256, **commit}},
        *({"name": name, "digest": {"sha256": digest}} for name, _, digest in published),
    ]
