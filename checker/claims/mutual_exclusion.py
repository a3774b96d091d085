"""The claim `mutual-exclusion`: the grants of a key can have been in force one at a time.

`checker.lock.grant_intervals` defines when a grant is in force. `checker.lock.overlaps` decides whether a sequence
exists: in token order if the tokens are consistent, otherwise in any order. A token that appears only in a successful
release, renew or inspect also counts as a grant, with an unknown lease.

A lease's length depends on the declared clock error. An overlap during a fault that breaks this assumption (its
`breaks` names "clock_error") says nothing about the service, and makes the claim `unknown`. A slow clock is no
exemption, because it ends no lease early. Nor are jumps or gains smaller than what was left of each lease.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from checker.explain import renewals, two_op_cycles
from checker.explain.finding_messages import FindingBuilder, make_room
from checker.faults.clock_shifts import CLOCK_ERROR, broken_assumption, jumped_ns
from checker.faults.exemptions import Exemptions
from checker.history import History, Operation
from checker.lock import precedence
from checker.lock.grant_intervals import PROOFS, LeaseTerms, calls_by_grant
from checker.lock.overlaps import find_overlaps, granted_again
from checker.lock.token_order_exclusion import NEVER, Hold, Moment, Overlap, Undecided
from checker.operations import is_shared, thread_of
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import ASSUMPTION_BROKEN, ClaimResult, Fault, Finding, Verdict

__all__ = ["CLAIM", "CLOCK_ERROR", "PROOFS", "broken_assumption", "check"]

CLAIM = "mutual-exclusion"


def check(
    history: History,
    narrator: FindingBuilder,
    timeline: Timeline,
    terms: LeaseTerms,
    *,
    ordered: bool = True,
    prefilter: bool = False,
) -> ClaimResult:
    """Check the `mutual-exclusion` claim. Set `ordered` if the lock promises increasing tokens."""
    tally = Tally(narrator, timeline, terms)
    for key, operations in history.by_key.items():
        tally.add(key, operations, find_overlaps(operations, terms, ordered=ordered, prefilter=prefilter))
    return tally.result(*grant_counts(history, terms))


def with_exemptions(
    history: History,
    exemptions: Exemptions,
    decide: Callable[[LeaseTerms], ClaimResult],
    overlaps: Callable[[Sequence[Operation], LeaseTerms], list[Overlap] | Undecided],
) -> ClaimResult:
    """Return the result of `decide`, with the `overlaps` that a known limit excuses."""
    result = exemptions.judge(decide)
    if exemptions.terms == exemptions.strict:
        return result
    excused = []
    # A fault may have ended a grant only after it had overlapped with another.
    reported = [{call.index for call in finding.operations} for finding in result.findings]
    for operations in filter(exemptions.may_apply, filter(granted_again, history.by_key.values())):
        found = overlaps(operations, exemptions.strict)
        for clash in () if isinstance(found, Undecided) else found:
            # The loss of the second grant explains the overlap only if that grant can have come first.
            either = (clash.second,) if clash.second.asked < clash.first.shown else ()
            holds = (clash.first, *clash.beside, *clash.waited_for, *either)
            grants = [operations[one.grant] for one in holds if one.grant >= 0]
            calls = [*grants, operations[clash.second.proof]]
            if any(cited.issuperset(call.index for call in calls) for cited in reported):
                continue
            threats = (exemptions.ended_by(grant, clash.second.shown[0]) for grant in grants)
            if threat := next(filter(None, threats), None):
                excused.append(threat.excuse("two clients held the lock", calls))
    exempted = dict(Counter(one.limit for one in excused))
    return replace(result, judged=(result.judged or 0) - len(excused), exempted=exempted, excused=tuple(excused))


def with_witness(found: Finding, history: History, exemptions: Exemptions) -> Finding:
    """Return a finding of two holders with the evidence, if any, that the first grant had not expired."""
    if "holder" not in found.data or found.key is None:
        return found
    holder = next(call for call in history.by_key[found.key] if call.index == found.data["holder"])
    if (sign := exemptions.outlived_rival(holder)) is None or sign.proof.ambiguous:
        return found
    message = f"{found.message}\n{sign.describe()}" if found.verdict is Verdict.INVALID else found.message
    return replace(found, message=message, data={**found.data, "witness": sign.to_dict()})


def exceeded_clock_error(clash: Overlap, timeline: Timeline) -> Fault | None:
    """Return a clock fault that can have ended one of the overlap's leases in time; None if there is none."""
    holds = (clash.second, clash.first, *clash.waited_for, *clash.beside)
    asked_ns, asked = min(hold.asked for hold in holds)
    shown_ns, shown = max(hold.shown for hold in holds)
    expiry_ns = min((since[0] + length for hold in holds for since, length in hold.leases), default=0)
    if shown_ns + jumped_ns(timeline, asked, shown, shown_ns - asked_ns) < expiry_ns:
        return None
    return broken_assumption(timeline, asked, clash.second.shown[1])


def grant_counts(history: History, terms: LeaseTerms) -> tuple[int, int]:
    """Return the number of acknowledged grants, and how many of them have no known lease."""
    grants = [one for one in history.operations if one.f == "acquire" and one.outcome == "ok" and one.settled is None]
    return len(grants), 0 if terms.endless else sum(grant.lease_ns is None for grant in grants)


class Tally:
    """Collects the overlapping grants of all keys into the findings and counts of one claim.

    `claim` is the name that the findings are reported under; the default is `mutual-exclusion`.
    """

    def __init__(self, narrator: FindingBuilder, timeline: Timeline, terms: LeaseTerms, claim: str = CLAIM) -> None:
        self._claim = claim
        self._narrator = narrator
        self._timeline = timeline
        self._terms = terms
        self._findings: list[Finding] = []
        self._violations = self._exempt = self._undecided = 0

    def add(
        self,
        key: str,
        operations: Sequence[Operation],
        found: list[Overlap] | Undecided,
        whole: Callable[[int], Operation] | None = None,
    ) -> None:
        """Record the overlapping grants `found` on a key, or that its search was undecided.

        If `operations` are only partly decoded, pass `whole`, which returns the fully decoded operation at an index.
        """
        if isinstance(found, Undecided):
            self._undecided += 1
            headline = (
                f"key {key!r}: could not decide whether its grants overlapped; stopped after trying {found.sets} "
                "combinations"
            )
            self._findings.append(Finding(self._claim, Verdict.UNKNOWN, headline, key, data={"kind": "undecided"}))
            return
        for clash in found:
            broken = exceeded_clock_error(clash, self._timeline)
            self._exempt += broken is not None
            self._violations += broken is None
            if make_room(self._findings, key, self._narrator.findings_max):
                found_by = _Cited(operations, whole or operations.__getitem__)
                self._findings.append(finding(found_by, clash, broken, self._narrator, self._terms, self._claim))

    def result(self, grants: int, unmeasured: int) -> ClaimResult:
        """Return the claim's result, given the total number of `grants`, of which `unmeasured` have no known lease."""
        doubts = self._exempt or self._undecided or unmeasured
        verdict = Verdict.INVALID if self._violations else Verdict.UNKNOWN if doubts else Verdict.VALID
        findings = self._findings
        if unmeasured:
            headline = (
                f"{unmeasured} of {grants} grants carry no lease_ms, so their duration is unknown. If the lock has no"
                " leases, check it with --model owner-mutex"
            )
            data = {"kind": "no-lease", "grants": unmeasured}
            findings = [*findings, Finding(self._claim, Verdict.UNKNOWN, headline, data=data)]
        numbers = {"grants": grants, "violations": self._violations, "assumption_broken": self._exempt}
        return ClaimResult(verdict, tuple(findings), numbers, judged=grants - unmeasured)


class _Cited(NamedTuple):
    """A key's operations, possibly only partly decoded, and a function that fully decodes the one at an index."""

    outlines: Sequence[Operation]
    at: Callable[[int], Operation]


def finding(
    operations: _Cited,
    clash: Overlap,
    broken: Fault | None,
    narrator: FindingBuilder,
    terms: LeaseTerms,
    claim: str = CLAIM,
) -> Finding:
    first, second = operations.at(clash.first.grant), operations.at(clash.second.proof)
    tokens = first.token is not None and second.token is not None and first.token != second.token
    known = clash.until < NEVER
    early_s = (clash.until[0] - clash.second.shown[0]) / NANOSECONDS
    headline, seen = _what_happened(clash, operations, narrator, terms)
    if broken is not None:
        headline += f"; the assumed clock error of {terms.clock_error:g} was exceeded by {narrator.clock_fault(broken)}"
    until = f"held until {clash.until[0] / NANOSECONDS:.3f} s at least" if known else "still held"
    if clash.waited_for:
        until = f"had to wait until {clash.begun[0] / NANOSECONDS:.3f} s, so it was {until}"
    last = _last_lease(clash, operations) or first
    before = [operations.at(hold.grant) for hold in reversed(clash.waited_for)]
    roles = [(one, "came before") for one in before]
    roles += [(operations.at(hold.grant), "also held it") for hold in clash.beside]
    if last.index != first.index:
        roles.append((first, "acquired the lock"))
    if seen.get("stale_token"):
        roles.append((last, f"got the smaller token; if this grant came first, it was {until}, and both held the lock"))
        roles.append((second, "held the lock before that acquire returned"))
    else:
        renewed = ", and renewed since" * (last.index == first.index == seen.get("holder") and "renewals" in seen)
        roles.append((last, f"{until} ({_why(clash, first, last, terms)}{renewed})"))
        roles.append((second, "acquired the lock meanwhile" if second.f == "acquire" else "shows another holder"))
    data: dict[str, Any] = {
        "kind": ASSUMPTION_BROKEN if broken else "overlap",
        "tokens": [first.token, second.token],
        "in_force_until_s": clash.until[0] / NANOSECONDS if known else None,
        "early_s": early_s if known else None,
        **seen,
        "operations": [one.index for one in (*before, first, second)],
        **({"beside": [operations.at(hold.grant).index for hold in clash.beside]} if clash.beside else {}),
        **({"endless": True} if terms.endless else {}),
    }
    if broken is None and tokens and not clash.waited_for and (first.token or 0) < (second.token or 0):
        data["cycle"] = two_op_cycles.too_early(first, second)
    if claim == CLAIM and broken is None:
        graph = precedence.build(successions=[(operations.outlines, (clash.first, clash.second))])
        if shortest := precedence.shortest_cycle(graph):
            data["precedence_cycle"] = shortest
    verdict = Verdict.UNKNOWN if broken else Verdict.INVALID
    return narrator.finding(claim, verdict, headline, roles, key=first.key, data=data)


def _what_happened(
    clash: Overlap, operations: _Cited, narrator: FindingBuilder, terms: LeaseTerms
) -> tuple[str, dict[str, Any]]:
    """Return the overlap as its clients saw it, in a sentence and as data.

    The search orders grants by token or by feasibility, so `clash.first` need not be the one that was answered first.
    """
    earlier, later = sorted((clash.first, clash.second), key=lambda hold: hold.shown)
    holder, rival = operations.at(earlier.proof), operations.at(later.proof)
    key = holder.key if holder.key.isprintable() and holder.key.split() == [holder.key] else repr(holder.key)
    if clash.first.grant != clash.first.proof or clash.second.grant != clash.second.proof:
        # Only another call, such as an inspect, shows one of the grants.
        first, second = operations.at(clash.first.grant), operations.at(clash.second.proof)
        return f"{key} had a holder with token {second.token} while {_who(first, narrator)} held it", {}
    begun = clash.begun if earlier is clash.first else earlier.asked
    if earlier.over(begun) > later.shown:
        holders = [_who(one, narrator) for one in (holder, *(operations.at(hold.grant) for hold in clash.beside))]
        sentence = f"{_who(rival, narrator)} acquired {key} while {' and '.join(holders)} held it"
        seen: dict[str, Any] = {"holder": holder.index, "rival": rival.index}
        lease_end, (before, after) = _lease_at(earlier, begun, later.shown, operations, terms)
        if cited := [one.index for one in (before, after) if one is not None]:
            seen["renewals"] = cited
        if after is not None and lease_end <= later.shown:
            seen |= {"late_renewal": after.index, "lease_ended_s": lease_end[0] / NANOSECONDS}
            sentence = f"{_who(holder, narrator)} renewed {key} after losing it to {_who(rival, narrator)}"
        elif before is not None and _rests_on_unanswered(before, earlier, begun, later.shown, operations, terms):
            seen["crossed_renewal"] = before.index
            sentence = f"{_who(rival, narrator)} acquired {key} while {holders[0]} renewed it, and both succeeded"
        elif later.shown < lease_end < NEVER and not clash.beside:
            left_s = seen["lease_left_s"] = (lease_end[0] - later.shown[0]) / NANOSECONDS
            left = f"{left_s:.1f} s" if left_s >= 1 else f"{left_s * 1000:.0f} ms" if left_s >= 0.001 else "under 1 ms"
            sentence += f", with {left} of its lease left"
        return sentence, seen
    if rival.token is not None and holder.token is not None and rival.token < holder.token:
        sentence = f"{narrator.who(rival)} acquired {key} with the stale token {rival.token}"
        return f"{sentence}, after {narrator.who(holder)} had held it with token {holder.token}", {"stale_token": True}
    return f"{_who(holder, narrator)} and {_who(rival, narrator)} must have held {key} at the same time", {}


def _rests_on_unanswered(
    renewal: Operation, hold: Hold, begun: Moment, moment: Moment, operations: _Cited, terms: LeaseTerms
) -> bool:
    """Return whether a lease reached `moment` only by a renewal that had no answer by then."""
    without_it, _ = _lease_at(hold, begun, (renewal.invoke.time, renewal.index), operations, terms)
    return renewal.end > moment[1] and without_it <= moment


def _lease_at(
    hold: Hold, begun: Moment, moment: Moment, operations: _Cited, terms: LeaseTerms
) -> tuple[Moment, renewals.Renewals]:
    """Return the end of the lease that a hold had at `moment`, and its renewals before and after that moment."""
    grant = operations.at(hold.grant)
    last = max((since[1] for since, _ in hold.leases), default=grant.index)
    if last <= grant.index:
        return hold._replace(given_up=NEVER).over(begun), renewals.Renewals(None, None)
    during = [operations.at(place) for place, one in enumerate(operations.outlines) if grant.index <= one.index <= last]
    calls = calls_by_grant(during, ("renew",))[grant.index]
    end = renewals.lease_end(hold, begun, grant, calls, moment[1], terms.clock_error)
    return end, renewals.around(calls, moment[1])


def _who(grant: Operation, narrator: FindingBuilder) -> str:
    thread = thread_of(grant)[1]
    details = [
        *([f"thread {thread}"] if thread else []),
        *(["to read"] if is_shared(grant) else []),
        *([] if grant.token is None else [f"token {grant.token}"]),
    ]
    return narrator.who(grant) + (f" ({', '.join(details)})" if details else "")


def _last_lease(clash: Overlap, operations: _Cited) -> Operation | None:
    """Return the renewal that determines the end of the grant; None if its own lease or its release does."""
    if clash.until == clash.first.given_up:
        return None
    ends = [since[1] for since, length in clash.first.leases if since[0] + length == clash.until[0]]
    return next((operations.at(place) for place, one in enumerate(operations.outlines) if one.index in ends), None)


def _why(clash: Overlap, grant: Operation, last: Operation, terms: LeaseTerms) -> str:
    lease = "" if last.lease_ns is None or terms.endless else f"lease {last.lease_ns / NANOSECONDS:g} s, "
    if clash.until == terms.ends(grant) != NEVER:
        return f"{lease}not released, but a fault may have ended it then"
    if clash.until == clash.first.given_up != NEVER:
        return f"{lease}given up at {clash.until[0] / NANOSECONDS:.3f} s"
    return f"{lease}not released"
