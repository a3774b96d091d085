"""Renders an audit's HTML report and its in-toto statement, a machine-readable attestation of the result."""

from __future__ import annotations

import platform
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import msgspec

from checker.severity import harm_of
from cluster.code_identity import Subject
from fencepost import version, vocabulary
from fencepost.audit import gaps
from fencepost.audit.fault_table import RULES, FaultTable
from fencepost.audit.overview import Overview
from fencepost.audit.result import AuditedRun, Result
from fencepost.audit_folder import SUMS
from fencepost.command_hints import NAME
from fencepost.report import bug_entry, templates
from fencepost.report.bug_entry import BugEntry
from fencepost.report.picture_svg import Drawn
from fencepost.run_folder import RunFolder
from fencepost.runs.results import stored_picture
from fencepost.stored_results import results_of
from fencepost.suites.comparison import Change, Row
from fencepost.suites.summary import Summary

#: https://github.com/in-toto/attestation/blob/main/spec/predicates/test-result.md
PREDICATE = "https://in-toto.io/attestation/test-result/v0.1"


@dataclass(frozen=True, slots=True)
class Audit:
    """The data for an audit's page and in-toto statement.

    `rows` compare the runs with those of the baseline. `ran` lists the versions that were tested, and where they ran.
    """

    subject: Subject
    summary: Summary
    result: Result
    rows: Sequence[Row]
    baseline: str | None
    seed: int
    ran: Sequence[str]
    untested: Sequence[str]
    #: Whether a violation of availability is only a warning.
    only_safety: bool = False
    #: The stored files that still name the user's home directory.
    private: Sequence[Path] = ()
    baseline_table: FaultTable | None = None

    @property
    def overview(self) -> Overview:
        return Overview(self.result.table or FaultTable(), self.baseline_table)

    @property
    def worse(self) -> list[str]:
        return [row.scenario for row in self.rows if row.change is Change.WORSE]

    @property
    def headline(self) -> str:
        return self.result.headline(self.subject.release, self._regression)

    @property
    def title(self) -> str:
        return self.result.headline(self.subject.release, self._regression, brief=True)

    @property
    def _regression(self) -> str | None:
        return f"got worse in {len(self.worse)} of {len(self.rows)} scenarios" if self.worse else None

    @property
    def replay_options(self) -> list[str]:
        """A run stores no image, so without these its replay would test the one that the project names."""
        return ["--subject", self.subject.name] if self.subject.kind == "image" and self.result.tied else []

    def bugs(self) -> list[tuple[BugEntry, AuditedRun]]:
        """Return each bug of the audited code once, with a run that shows it."""
        found: dict[str, tuple[BugEntry, AuditedRun]] = {}
        for run in self.result.runs:
            for entry in () if run.planted else _bugs(run, self.replay_options):
                kinds = {known.diagnosis or known.claim for known, _ in found.values()}
                # A replay's entry has no ID by which to recognize it.
                if not (self.result.is_replay(run) and (entry.diagnosis or entry.claim) in kinds):
                    found.setdefault(entry.id or entry.sentence, (entry, run))
        return sorted(found.values(), key=lambda pair: not pair[0].safety)

    @staticmethod
    def picture(entry: BugEntry, run: AuditedRun) -> Drawn | None:
        return stored_picture.of(entry, RunFolder(run.repro_of(entry.id).parent)) if entry.is_current else None

    def limits(self) -> list[str]:
        """Return a line for each cause of violations that the lock does not promise to prevent."""
        test = self.result.test
        lines = [
            vocabulary.plain(f"{limit.reason}: {harm_of(limit.claims[0])}. {vocabulary.capitalized(limit.declared)}")
            for limit in (test.limits if test else ())
        ]
        named = {limit.reason for limit in (test.limits if test else ())}
        for run in self.result.runs:
            if run.scope is not None or run.planted:
                continue
            for claim, checked in results_of(run.entry.results).claims.items():
                reasons = [reason for reason in checked.exempted if reason not in named]
                named.update(reasons)
                lines += [f"{reason}: exempt from the check '{vocabulary.check(claim)}'" for reason in reasons]
        return lines

    def doubts(self) -> list[str]:
        """Return what else weakens the tests' results, such as cases that lacked CPU."""
        test = self.result.test
        return [line for line in (test.caveats if test else ()) if not line.startswith(("known limit", "not tested"))]

    def not_tested(self) -> list[str]:
        listed = gaps.as_one_list(self.untested, self.result.scopes)
        return [", ".join(listed)] if listed else []

    @property
    def _adapters(self) -> list[str]:
        """The adapters through which the runs called the lock. A bug may be theirs, and not the audited code's."""
        folders = (RunFolder(run.entry.folder) for run in self.result.runs if run.entry.folder and not run.planted)
        return sorted({str(name) for folder in folders if (name := folder.section("library").get("name"))})

    @property
    def facts(self) -> Mapping[str, str | None]:
        return {
            "sha256": self.subject.sha256,
            **({"adapter": ", ".join(self._adapters)} if self._adapters else {}),
            "baseline": self.baseline or "none",
            "suite, seed": f"{self.summary.name}, {self.seed}",
            "runs": str(len(self.summary.entries)),
            "Fencepost": version.own(),
            "machine": platform.platform(),
        }

    def page(self) -> str:
        return templates().get_template("audit.html").render(audit=self)

    def statement(self, sums_digest: str) -> dict[str, Any]:
        """Return the in-toto statement. `sums_digest`, the checksum list's digest, ties it to the evidence files."""
        return {
            "_type": "https://in-toto.io/Statement/v1",
            "subject": statement_subjects(self.subject, tied=any(run.tied for run in self.result.runs)),
            "predicateType": PREDICATE,
            "predicate": {
                **self.result.predicate(),
                "configuration": [{"name": SUMS, "digest": {"sha256": sums_digest}}],
                "headline": self.headline,
                "faultRules": RULES,
                "failOn": "safety" if self.only_safety else "any",
                "ran": list(self.ran),
                "gotWorse": self.worse,
                "lessThanBaseline": list(self.result.shortfalls),
                "earlierBugs": msgspec.to_builtins(self.result.earlier),
                "distrust": self.result.distrust,
                "tests": [scope.to_dict() for scope in self.result.scopes],
                "untested": [*self.untested, *self.result.gaps],
                "caveats": [f"{entry.name}: {line}" for entry in self.summary.entries for line in entry.caveats],
                "runs": [run.to_dict() for run in self.result.runs],
            },
        }


def _bugs(run: AuditedRun, options: Sequence[str]) -> Iterator[BugEntry]:
    """Yield a run's stored entries, each with the command that replays it from the audit's parent directory."""
    if (folder := run.entry.folder) is None:
        return
    published = Path(*folder.resolve().parts[-4:])
    for entry in bug_entry.read(folder):
        file = published / run.repro_of(entry.id).relative_to(folder)
        yield entry.shown_with(replay=shlex.join([NAME, "repro", str(file), *options]))


def statement_subjects(subject: Subject, *, tied: bool) -> list[dict[str, Any]]:
    """Return the subject as in-toto resource descriptors. Only a run that is `tied` to it can vouch for other names."""
    commit = {"gitCommit": subject.commit} if subject.commit and not subject.modified else {}
    # Registries and signing tools know an image by its manifest's digest, which differs from its ID.
    published = (one.partition("@sha256:") for one in subject.repo_digests if tied)
    return [
        {"name": subject.release, "digest": {"sha256": subject.sha256, **commit}},
        *({"name": name, "digest": {"sha256": digest}} for name, _, digest in published),
    ]
