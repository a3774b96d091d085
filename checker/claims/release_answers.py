"""The claim `answers`: releases and ownership checks report correctly whether the client still held the lock.

Two answers violate it:

- `not-held` or "lost" while the grant should still have been valid. Either the lock was lost early, or a release
  succeeded but reported failure.
- `ok` from a release after the lease expired, while another client must have held the lock.

A library may report a lock as lost out of caution, so that answer is exempt after a fault since the grant. That ends if
the grant is confirmed a recovery bound later. A prompt answer about a fixed lease is not exempt if the faults touched
nothing that the holder needs, or if the holder has been granted a lock since they last changed.

A release is exempt only if a fault disturbed the call itself, and not if that fault merely delayed or lost a message: a
library that retries must recognise that its first attempt succeeded. No answer is judged after another release that may
have worked. Releasing a session lock may succeed although the session is over; the claim `told` covers that case.

An election's only answer is its callback, since resigning has no result. A leader whose own work raises may step down.

Under the promise `answers: definite`, no answer is mere caution. A fault then exempts one only if it can have ended the
grant, as for mutual exclusion. An acquire must also not be refused a key that no other call has asked for, as happens
when a retry meets its own grant. Without the promise, the exempt answers that contradict a grant are only counted.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from checker.bounds import EARLY_NS
from checker.claims.holder_lookup import Holders
from checker.error_reasons import HELD
from checker.explain.finding_messages import FindingBuilder, make_room
from checker.faults.clock_shifts import broken_assumption
from checker.faults.exemptions import Exemptions
from checker.faults.fault_scope import CLOCKS, DELAYING_FAULTS
from checker.faults.faults_during_calls import FaultWindows
from checker.faults.traits import Effect, kinds_with
from checker.history import History, Operation
from checker.lock.grant_intervals import LeaseTerms
from checker.lock.token_order_exclusion import NEVER, Hold
from checker.operations import LOST, confirms_hold, was_leading
from checker.promises import Promises
from checker.timeline import NANOSECONDS
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "answers"

#: Faults after which a library may retry a request.
_RETRIED = kinds_with(Effect.DROPS, Effect.REJECTS)

#: A headline, and the operations to cite with their roles.
_WrongAnswer = tuple[str, list[tuple[Operation, str]]]


def check(history: History, narrator: FindingBuilder, exemptions: Exemptions, terms: LeaseTerms) -> ClaimResult:
    permits, session = exemptions.promises.permits, exemptions.promises.lease == "session"
    definite = exemptions.promises.answers == "definite"
    wrong = list(_refusals_of_unused_keys(history, narrator, exemptions)) if definite else []
    judged = len(wrong)
    disturbed = doubted = 0
    served = _latest_grants(history)
    for operations in history.by_key.values():
        holders = Holders(operations, terms, permits=permits)
        for grant in holders.grants:
            calls = holders.calls(grant)
            answer = _first_answer(calls)
            if answer is None:
                continue
            if was_leading(answer) or grant.value.get("raises"):
                continue
            if session and answer.f == "release" and answer.outcome == "ok":
                judged += terms.ends(grant) > (answer.invoke.time, answer.index)
                continue
            is_exempt = partial(_disturbed, grant, calls, answer, served.get(answer.index, grant), exemptions)
            exempt = is_exempt(definite=definite)
            disturbed += exempt
            if any(_may_have_worked(one, answer) for one in calls):
                continue
            judged += not exempt
            if answer.f == "release" and answer.outcome == "ok" and holders.is_latest(grant, answer):
                continue  # only a later grant can contradict it
            found = _wrong_answer(holders.hold(grant), answer, holders, terms, narrator)
            if found and exempt:
                shifted = any(exemptions.shifts.overlapping(grant.invoke.time, answer.last_time))  # a known limit
                doubted += not (shifted or is_exempt(definite=True))
            elif found:
                wrong.append(found)
    findings: list[Finding] = []
    for headline, roles in wrong:
        key = roles[0][0].key
        if make_room(findings, key, narrator.findings_max):
            data = {"kind": "untrue-answer"}
            findings.append(narrator.finding(CLAIM, Verdict.INVALID, headline, roles, key=key, data=data))
    numbers = {"answers": judged, "violations": len(wrong)} | ({"contradicted": doubted} if doubted else {})
    exempted = {"fault before the answer": disturbed} if disturbed else {}
    return ClaimResult(Verdict.INVALID if wrong else Verdict.VALID, tuple(findings), numbers, judged, exempted)


def contradicted(claims: Mapping[str, ClaimResult]) -> int:
    """Return the number of wrong answers that are exempt only because the client may be cautious."""
    return int(claims[CLAIM].numbers.get("contradicted", 0)) if CLAIM in claims else 0


def warnings(count: int, promises: Promises) -> Iterator[str]:
    """Yield a warning about `count` contradicted answers, unless the lock declares that it is cautious."""
    if count and promises.answers is None:
        yield (
            f'the history contradicts {count:,} answer{"s" * (count > 1)} after a fault, such as "not held" for a held'
            " lock. A cautious client may answer so. If yours only passes on its server's answers, declare the promise"
            " `answers: definite` (for `check`: --definite-answers), and this becomes a violation"
        )


def _refusals_of_unused_keys(
    history: History, narrator: FindingBuilder, exemptions: Exemptions
) -> Iterator[_WrongAnswer]:
    """Yield each key's first call if it was refused during a fault. Without a fault, `available` reports that."""
    faults = FaultWindows(exemptions.impacts)
    for key, (first, *later) in history.by_key.items():
        is_alone = not later or later[0].index > first.end
        if (first.f, first.outcome, first.error) == ("acquire", "fail", HELD) and is_alone and faults.during(first):
            headline = f"key {key!r}: {narrator.who(first)} was refused a lock that no other client had requested"
            yield headline, [(first, "reported that another client held the lock")]


def _latest_grants(history: History) -> dict[int, Operation]:
    """Return, by the position of each call, its client's latest grant of any key."""
    by_process: dict[int, Operation] = {}
    by_call = {}
    for call in history.operations:
        if call.f == "acquire" and call.outcome == "ok":
            by_process[call.process] = call
        elif call.process in by_process:
            by_call[call.index] = by_process[call.process]
    return by_call


def _disturbed(
    grant: Operation,
    calls: Sequence[Operation],
    answer: Operation,
    served: Operation,
    exemptions: Exemptions,
    *,
    definite: bool,
) -> bool:
    tolerated = exemptions.tolerated
    impacts = exemptions.impacts
    confirmations = (call for call in calls if confirms_hold(call) or (call.f, call.outcome) == ("renew", "ok"))
    confirmed = max((call.invoke.time for call in confirmations if call.end < answer.index), default=0)
    since_grant = FaultWindows(impacts).during(answer, max(grant.invoke.time, confirmed - exemptions.recovery_ns))
    shift_ns = tolerated.slight_shifts_ns(since_grant)
    if shift_ns and answer.last_time + shift_ns + EARLY_NS >= grant.invoke.time + (grant.lease_ns or 0):
        return True
    if definite:
        return broken_assumption(exemptions.overlap_timeline, grant.index, answer.end) is not None
    is_reliable = since_grant and exemptions.promises.lease == "ends" and _are_prompt(calls, answer)
    if is_reliable and (
        tolerated.is_bystander(answer, since_grant) or tolerated.has_adjusted(answer, served, since_grant)
    ):
        return False
    if answer.f != "release" or not since_grant or any(one.kind in CLOCKS for one in since_grant):
        return bool(since_grant)
    return bool(FaultWindows(impacts, _RETRIED | DELAYING_FAULTS).during(answer)) or FaultWindows(
        impacts, _RETRIED
    ).ends_during_fault(answer)


def _are_prompt(calls: Sequence[Operation], last: Operation) -> bool:
    """Return whether a grant's calls up to the `last` were too quick for a library to have given up or retried."""
    earlier = (call for call in calls if call.index <= last.index)
    return all(call.outcome != "info" and call.last_time - call.invoke.time < EARLY_NS for call in earlier)


def _first_answer(own: Sequence[Operation]) -> Operation | None:
    """Return the first reply that told the client that it no longer held the lock.

    Return None if an earlier release may already have ended the grant.
    """
    for one in own:
        if one.f == "release":
            return one if one.outcome == "ok" or one.error == "not-held" else None
        if (one.f == "renew" and one.error == "not-held") or (one.f == LOST and one.outcome == "ok"):
            return one
    return None


def _may_have_worked(release: Operation, answer: Operation) -> bool:
    """Return whether `release` is a call other than `answer` that may have released the grant before `answer` ended."""
    other = release.f == "release" and release is not answer and release.index < answer.end
    return other and (release.outcome != "fail" or release.error == "not-held")


def _wrong_answer(
    hold: Hold, answer: Operation, holders: Holders, terms: LeaseTerms, narrator: FindingBuilder
) -> _WrongAnswer | None:
    """Return a headline and the operations to cite if `answer` misreports whether `hold` was in force, else None."""
    assert answer.completion is not None
    grant = holders.grant(hold)
    who = f"key {grant.key!r}: {narrator.who(grant)}"
    # The client had not released the lock before this answer, so only its lease and the exemptions count.
    promised = hold._replace(given_up=terms.ends(grant)).over(hold.asked)
    leased = [grant, *(one for one in holders.uses(hold) if one.f == "renew" and one.outcome != "fail")]
    if not terms.endless and any(one.lease_ns is None for one in leased):
        promised = min(promised, hold.given_up)  # a lease of unknown length may end at any time
    if answer.outcome == "ok" and answer.f == "release":
        taken = holders.after(hold, answer)
        if taken is None or promised > (answer.invoke.time, answer.index):
            return None
        headline = f"{who} was told that its release succeeded, but {narrator.who(taken)} held the lock"
        return headline, [(grant, "acquired the lock"), (taken, "acquired it next"), (answer, "reported success")]
    if (answer.completion.time + EARLY_NS, 0) >= promised:
        return None
    headline = f"{who} was told that it did not hold the lock, although its grant was still in force"
    until = "held until released" if promised >= NEVER else f"held until at least {promised[0] / NANOSECONDS:.3f} s"
    return headline, [(grant, f"acquired the lock, {until}"), (answer, "reported that it was not held")]
