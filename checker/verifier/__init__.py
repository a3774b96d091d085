"""Verifies certificates. It shares no code with the checker that writes them, except for reading a history.

A certificate lets a reader confirm a verdict without trusting the checker. It has a proof for each claim:

- `linearizable`: if valid, the intervals in which each key was held, which are replayed (`witness`). If invalid, a
  precedence cycle, which is verified edge by edge (`cycles`, `cross_key_cycles`). If the proof depends on how many
  acquires had an unknown outcome, they are counted again (`reference_sweep`), case by case if necessary
  (`case_splits`).
- `leases`: the same, with times (`time_model`); or two operations that show how long a lock outlived its lease.
- `fencing`, `resource`, `mutual-exclusion`, `ghosts`: if invalid, a few operations that break a rule. If valid, the
  proof is empty, because the verifier can check the whole history in one pass (`token_order`, `mutual_exclusion`,
  `ghost_locks`).

One digest binds the certificate to its history and another seals it, so any change to either file is detected, even one
that would turn a proof into another valid proof.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from dataclasses import replace

import msgspec

from checker.history import OPEN, Event, History, Operation, read
from checker.verifier import ghost_locks, leases, linearizable, mutual_exclusion, token_order
from checker.verifier.certificate_format import (
    FORMAT,
    Certificate,
    Promises,
    Proof,
    Rejected,
    Settled,
    Split,
    Witness,
    digest,
    load,
    sealed,
)

__all__ = [
    "CLAIMS",
    "FORMAT",
    "SETTLED_CLAIMS",
    "Certificate",
    "Promises",
    "Proof",
    "Rejected",
    "Settled",
    "Split",
    "Witness",
    "digest",
    "load",
    "sealed",
    "verify",
]

#: The verifier of each claim.
CLAIMS: dict[str, Callable[[History, Promises, Proof], None]] = {
    "linearizable": linearizable.verify,
    "leases": leases.verify,
    "fencing": token_order.verify_fencing,
    "resource": token_order.verify_resource,
    "mutual-exclusion": mutual_exclusion.verify,
    "ghosts": ghost_locks.verify,
}


#: Claims about the lock's state, which use settled outcomes. The others concern only what clients were told.
SETTLED_CLAIMS = ("linearizable", "leases", "mutual-exclusion")


def verify(history_path: str | os.PathLike[str], certificate: Certificate) -> dict[str, str]:
    """Return the proved verdicts by claim.

    Raises Rejected if the certificate has no proof or any proof fails, and HistoryError for a malformed history.
    """
    if certificate.format != FORMAT:
        raise Rejected(f"unknown certificate format {certificate.format!r}; expected {FORMAT!r}")
    if sealed(certificate) != certificate.seal:
        raise Rejected("the certificate was changed after it was sealed")
    if digest(history_path) != certificate.history:
        raise Rejected("the certificate is for another history, or the history was changed")
    if not certificate.proofs:
        raise Rejected("the certificate contains no proof")
    verify_claims(read(history_path), certificate)
    return {claim: certificate.proofs[claim].verdict for claim in CLAIMS if claim in certificate.proofs}


def verify_claims(history: History, certificate: Certificate) -> None:
    """Verify the proofs, without checking the seal or the history's digest. Raises Rejected."""
    promises = certificate.promises
    if not 0 <= promises.clock_error < 1 or (promises.late_s_max or 0) < 0:
        raise Rejected("clock_error must be at least 0 and below 1, and late_s_max must not be negative")
    settled = _settled(history, certificate.settled) if certificate.settled else history
    for claim, proof in certificate.proofs.items():
        holds = CLAIMS.get(claim)
        if holds is None:
            raise Rejected(f"the claim {claim!r} cannot be proved; expected one of {', '.join(CLAIMS)}")
        if proof.verdict not in ("valid", "invalid"):
            raise Rejected(f"the verdict is {proof.verdict!r}; only 'valid' and 'invalid' can be proved")
        try:
            holds(settled if claim in SETTLED_CLAIMS else history, promises, proof)
        except Rejected as problem:
            raise Rejected(f"{claim}: {problem}") from None


def _settled(history: History, facts: Sequence[Settled]) -> History:
    """Return the history with unknown outcomes replaced by the actual outcomes that the certificate states."""
    by_index = {one.index: one for one in history.operations}
    for fact in facts:
        if fact.operation not in by_index:
            raise Rejected(f"the certificate refers to event {fact.operation}, where no operation begins")
        by_index[fact.operation] = _with(by_index[fact.operation], fact, history.events)
    operations = list(by_index.values())
    by_key: dict[str, list[Operation]] = {key: [] for key in history.by_key}
    for one in operations:
        by_key[one.key].append(one)
    return replace(history, operations=operations, by_key=by_key)


def _with(one: Operation, fact: Settled, events: Sequence[Event]) -> Operation:
    end = OPEN if fact.end is None else fact.end
    if one.outcome != "info" or one.f not in ("acquire", "release") or end <= one.index:
        raise Rejected(f"the certificate cannot supply an outcome for the {one.f} at {one.index}")
    if fact.outcome == "fail":
        return msgspec.structs.replace(one, outcome="fail", error="no-effect", end=end)
    if fact.outcome != "ok" or fact.token is None or fact.end is None:
        raise Rejected(
            f"the outcome {fact.outcome!r} given for the {one.f} at {one.index} is invalid, or lacks a token or an end"
        )
    # A settled grant was never acknowledged, so it has no lease.
    return msgspec.structs.replace(
        one,
        outcome="ok",
        error=None,
        end=end,
        completion=events[min(end, len(events) - 1)],
        token=fact.token,
        lease_ns=None,
        settled=0,
    )
