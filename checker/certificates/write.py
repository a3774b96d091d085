"""Writes certificates: proofs of a check's verdicts, which `checker.verifier` verifies independently."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

import msgspec

from checker import verifier
from checker.certificates import witnesses
from checker.check import columns_suit, granted, settles
from checker.claims import fencing, ghost_locks, guarded_resource, leases, linearizable, mutual_exclusion
from checker.claims.catalog import CATALOG, NOT_COVERED
from checker.history import OPEN, History, read
from checker.lock.grant_intervals import reentries
from checker.options import Options
from checker.promises import seen_in
from checker.unknown_outcomes import settle
from checker.verdict import ClaimResult, Results, Verdict
from checker.verifier import Certificate, Promises, Proof, Settled, Split, Witness
from checker.verifier import mutual_exclusion as holders
from checker.verifier.cycles import Step


class NoProofError(ValueError):
    """The claim's verdict has no proof. The message gives the reason."""


@dataclass(frozen=True)
class _Case:
    """The history file and check options to write a certificate for. The file is read only if a proof needs it."""

    path: str | os.PathLike[str]
    options: Options

    @cached_property
    def recorded(self) -> History:
        return read(self.path)

    @cached_property
    def judged(self) -> History:
        """The history to check, with unknown outcomes resolved from the nodes' applied log entries where possible."""
        if not settles(self.options):
            return self.recorded
        assert self.options.evidence is not None
        return settle(self.recorded, self.options.evidence).history


def certify(path: str | os.PathLike[str], results: Results, options: Options) -> Certificate:
    """Return a certificate with a proof for each claim that has one. Raises HistoryError."""
    case = _Case(path, options)
    proofs: dict[str, Proof] = {}
    unproved: dict[str, str] = {}
    for claim, result in results.claims.items():
        try:
            proofs[claim] = _proof(case, claim, result)
        except NoProofError as why:
            unproved[claim] = str(why)
    certificate = Certificate(
        format=verifier.FORMAT,
        history=verifier.digest(path),
        promises=Promises(options.clock_error, options.tokens_span_keys, options.tokens_dense, options.late_s_max),
        settled=_settled(case) if proofs.keys() & set(verifier.SETTLED_CLAIMS) else [],
        proofs=proofs,
        unproved=unproved,
        seal="",
    )
    return seal(certificate)


def _settled(case: _Case) -> list[Settled]:
    """Return the actual outcomes of indeterminate operations, as far as the nodes' applied log entries show them."""
    if not settles(case.options):
        return []
    return [
        Settled(one.index, one.outcome, None if one.end == OPEN else one.end, one.token)
        for one, recorded in zip(case.judged.operations, case.recorded.operations, strict=True)
        if one is not recorded
    ]


def seal(certificate: Certificate) -> Certificate:
    return msgspec.structs.replace(certificate, seal=verifier.sealed(certificate))


def write(path: str | os.PathLike[str], certificate: Certificate) -> None:
    Path(path).write_bytes(msgspec.json.encode(certificate, order="deterministic") + b"\n")


def _proof(case: _Case, claim: str, result: ClaimResult) -> Proof:
    if (reason := CATALOG[claim].unprovable if claim in CATALOG else NOT_COVERED) is not None:
        raise NoProofError(reason)
    if result.verdict is Verdict.UNKNOWN:
        raise NoProofError("the verdict is unknown")
    if result.verdict is Verdict.NOT_PROMISED:
        raise NoProofError("the lock does not promise this")
    if result.verdict is Verdict.NOT_JUDGED:
        raise NoProofError("the history has nothing for this check")
    if claim == mutual_exclusion.CLAIM and not _has_tokens(case):
        raise NoProofError("a proof needs tokens, expiring leases and the promise to survive every server fault")
    if result.verdict is Verdict.VALID and result.excused:
        raise NoProofError("the verdict rests on a known limit, which the verifier does not accept")
    if result.verdict is Verdict.VALID and ghost_locks.KEPT in result.exempted:
        raise NoProofError("the verifier does not follow a lease that is renewed or kept alive")
    if claim == mutual_exclusion.CLAIM and not holders.provable(case.judged):
        raise NoProofError(holders.UNPROVABLE)
    if claim == "fencing" and result.verdict is Verdict.VALID and any(map(reentries, case.recorded.by_key.values())):
        raise NoProofError("the verifier does not accept nested acquires that repeat their token")
    if result.verdict is Verdict.VALID:
        return Proof("valid", witnesses=_WITNESSES[claim](case) if claim in _WITNESSES else {})
    finding = next(finding for finding in result.findings if finding.verdict is Verdict.INVALID)
    if claim == mutual_exclusion.CLAIM:
        return Proof("invalid", operations=list(finding.data["operations"]))
    if claim == ghost_locks.CLAIM:
        return Proof("invalid", operations=[finding.operations[-1].index])
    if claim in _PAIRS or finding.data["kind"] == "late":
        # Operations cited between the first and the last are context, not part of the proof.
        cited = [operation.index for operation in finding.operations]
        return Proof("invalid", operations=[*cited[:1], *cited[1:][-1:]])
    cycle = msgspec.convert([edge["step"] for edge in finding.data.get("cycle", ())], list[Step])
    split = None if cycle else msgspec.convert(finding.data["split"], Split)
    return Proof("invalid", key=finding.key, cycle=cycle, split=split)


def _has_tokens(case: _Case) -> bool:
    promises = case.options.promises or seen_in(case.recorded.operations)
    return columns_suit(promises) and all(one.token is not None for one in granted(case.recorded))


#: Claims that are violated by just the one or two operations that a finding cites.
_PAIRS = (fencing.CLAIM, guarded_resource.CLAIM)


def _held(case: _Case) -> dict[str, Witness]:
    """Return, for each key, hold intervals that are consistent with all operations."""
    spans = case.options.tokens_span_keys
    if case.options.tokens_dense:
        if spans and len(case.judged.by_key) > 1:
            raise NoProofError("consecutive tokens across all keys are checked by counting, which gives no proof")
        return {key: witnesses.without_gaps(operations) for key, operations in case.judged.by_key.items()}
    found = None if settles(case.options) else witnesses.of_columns(case.path, one_order=spans)
    return found or witnesses.of_keys(case.judged.by_key, one_order=spans)


def _lease_witnesses(case: _Case) -> dict[str, Witness]:
    """Return a witness for each key: a linearization in which no unreleased grant ends before its lease."""
    times = [event.time for event in case.judged.events]
    found: dict[str, Witness] = {}
    for key, operations in case.judged.by_key.items():
        held = witnesses.lease_witness(key, operations, times, case.options.clock_error)
        if held is None:
            raise NoProofError(f"the history is not linearizable on key {key!r}, so the ends of its leases are unknown")
        found[key] = held
    return found


_WITNESSES: Mapping[str, Callable[[_Case], dict[str, Witness]]] = {
    linearizable.CLAIM: _held,
    leases.CLAIM: _lease_witnesses,
}
