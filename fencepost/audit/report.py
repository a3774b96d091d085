"""Renders an audit's HTML report and its in-toto statement, a machine-readable attestation of the result."""

from __future__ import annotations

import platform
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import jinja2

from cluster.code_identity import Subject
from fencepost import version
from fencepost.audit.checksums import SUMS
from fencepost.audit.result import Result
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

    @property
    def worse(self) -> list[str]:
        return [row.scenario for row in self.rows if row.change is Change.WORSE]

    @property
    def headline(self) -> str:
        regression = f"got worse in {len(self.worse)} of {len(self.rows)} scenarios" if self.worse else None
        return self.result.headline(self.subject.release, regression)

    @property
    def facts(self) -> Mapping[str, str | None]:
        return {
            "found": self.summary.headline,
            "result": self.result.value + ", failing on safety only" * self.only_safety,
            "sha256": self.subject.sha256,
            "what ran": "; ".join(self.ran) or "nothing",
            "compared with": self.baseline or "nothing",
            "suite, seed": f"{self.summary.name}, {self.seed}",
            "runs": str(len(self.summary.entries)),
            "scope": "; ".join(self.result.extent),
            "Fencepost": version.own(),
            "machine": platform.platform(),
        }

    def page(self) -> str:
        environment = jinja2.Environment(loader=jinja2.PackageLoader("fencepost", "templates"), autoescape=True)
        return environment.get_template("audit.html").render(audit=self)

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
                "failOn": "safety" if self.only_safety else "any",
                "ran": list(self.ran),
                "gotWorse": self.worse,
                "distrust": self.result.distrust,
                "tests": [scope.to_dict() for scope in self.result.scopes],
                "untested": [*self.untested, *self.result.gaps],
                "caveats": [f"{entry.name}: {line}" for entry in self.summary.entries for line in entry.caveats],
                "runs": [run.to_dict() for run in self.result.runs],
            },
        }


def statement_subjects(subject: Subject, *, tied: bool) -> list[dict[str, Any]]:
    """Return the subject as in-toto resource descriptors. Only a run that is `tied` to it can vouch for other names."""
    commit = {"gitCommit": subject.commit} if subject.commit and not subject.modified else {}
    # Registries and signing tools know an image by its manifest's digest, which differs from its ID.
    published = (one.partition("@sha256:") for one in subject.repo_digests if tied)
    return [
        {"name": subject.release, "digest": {"sha256": subject.sha256, **commit}},
        *({"name": name, "digest": {"sha256": digest}} for name, _, digest in published),
    ]
