"""Writes and verifies certificates: proofs of a verdict that can be checked without trusting the checker."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import checker
from checker import verifier
from checker.verifier import Certificate
from fencepost.basics import vocabulary
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.terminal_escaping import indented


def write(history: Path, path: Path, results: checker.Results, options: checker.Options) -> Certificate:
    """Write proofs of the verdicts. Raises HistoryError, OSError, and UserError if none can be proved."""
    from checker.certificates import write as certificates  # imports NumPy, which `verify` does not need

    certificate = certificates.certify(history, results, options)
    if not certificate.proofs:
        reasons = "; ".join(f"{vocabulary.check(claim)}: {why}" for claim, why in certificate.unproved.items())
        raise UserError(f"--certificate: none of the verdicts can be proved ({reasons})")
    certificates.write(path, certificate)
    return certificate


@dataclass(frozen=True, slots=True)
class ProvedVerdicts:
    """The verdicts that a certificate proves, by claim. `unproved` gives the reason for each other claim."""

    verdicts: Mapping[str, str]
    certificate: Certificate
    unproved: Mapping[str, str]

    @property
    def verdict(self) -> str:
        return "invalid" if "invalid" in self.verdicts.values() else "valid"

    def to_dict(self) -> dict[str, Any]:
        return {
            "verdict": self.verdict,
            "claims": dict(self.verdicts),
            "given": self._given(),
            "unproved": dict(self.unproved),
        }

    def lines(self, history: Path) -> Iterator[str]:
        for claim, verdict in self.verdicts.items():
            if claim == "linearizable":
                yield f"proved: {history} is {'' if verdict == 'valid' else 'not '}linearizable"
            else:
                yield f"proved: the check '{vocabulary.check(claim)}' {'passed' if verdict == 'valid' else 'failed'}"
        for claim, why in self.unproved.items():
            yield indented(f"no proof: {vocabulary.check(claim)} ({why})")
        if given := self._given():
            yield f"given: {', '.join(given)}"

    def _given(self) -> list[str]:
        """Return the proofs' assumptions."""
        promises, settled = self.certificate.promises, len(self.certificate.settled)
        granted = [f"a clock error of at most {promises.clock_error:.3g}"] if promises.clock_error else []
        granted += ["tokens that increase across all keys"] if promises.tokens_span_keys else []
        granted += ["consecutive tokens"] if promises.tokens_dense else []
        granted += [f"the outcomes of {settled} operations, taken from the nodes' logs"] if settled else []
        return granted


def verify(history: Path, path: Path) -> ProvedVerdicts:
    """Verify a certificate for a history or run directory. Raises HistoryError, or UserError if it is rejected."""
    if history.is_dir():
        history = RunFolder(history).history
    try:
        certificate = verifier.load(path)
        verdicts = verifier.verify(history, certificate)
    except verifier.Rejected as problem:
        raise UserError(f"{path}: the certificate is rejected: {problem}") from None
    return ProvedVerdicts(verdicts, certificate, _unproved(history, certificate))


def _unproved(history: Path, certificate: Certificate) -> dict[str, str]:
    """Return why each claim has no proof, for the claims of the history's run, or else the default claims.

    The certificate's own list is not enough: its author chose which claims to check.
    """
    run = RunFolder(history.parent)
    claims: Sequence[str] = checker.DEFAULT_CLAIMS
    violated: Sequence[str] = ()
    if history == run.history and (run.results.exists() or run.record.exists()):
        from fencepost.runs.analysis.stored_run import StoredRun  # slow to import

        stored = StoredRun(run)
        claims, violated = (
            stored.planned_rules.claims if stored.results is None else [*stored.results.claims],
            stored.violated,
        )
    unmentioned = (claim for claim in claims if claim not in certificate.unproved)
    reasons = certificate.unproved | dict.fromkeys(unmentioned, "the certificate does not mention this check")
    return {
        claim: f"{why}; the run's own verdict is INVALID" if claim in violated else why
        for claim, why in reasons.items()
        if claim not in certificate.proofs
    }
