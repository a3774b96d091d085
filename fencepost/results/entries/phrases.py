"""Words a violation for which no rule has a sentence: what went wrong, during which faults, and what that means."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence

from checker.claims import asserted, replica_digests
from checker.claims.catalog import CATALOG
from checker.history import Operation
from checker.service.outages import OUTAGE
from checker.severity import is_safety
from checker.timeline import NANOSECONDS
from checker.verdict import Fault, Finding, name_fault
from fencepost.basics import vocabulary
from fencepost.results.diagnosis.clusters import wording
from fencepost.results.diagnosis.clusters.cluster import LEADER_LAG_S, Cluster, restarts
from fencepost.results.diagnosis.facts import call_words
from fencepost.results.diagnosis.first_violations import has_time
from fencepost.results.entries import log_lines
from fencepost.results.entries.history_view import HistoryView
from nemesis.cluster_monitor import BECAME_PRIMARY
from nemesis.kinds import KILL, POWER_CUT, STOP

NO_FAULT, NO_TIME = "no fault was active", "at a moment that the history does not show"
#: The kind of finding that fails the check of tokens without any stale one.
NO_TOKEN = "no-token"
#: A title fits a summary's line after its number. A longer one loses these parts in turn: details, then last clauses.
TITLE_CHARACTERS_MAX = 96
_CALLER_DETAILS = r" \((?:thread|token) [^)]*\)"
_DISPENSABLE = (
    r" failed although [^:]*:(?= raised)",
    r"(?<= applied) [^,]* ->",
    r"[;.] .*|, with [^,]* of its lease left$",
)
#: Without such a clause, a title would describe a correct lock. So it may take a second line.
_CONTRAST = re.compile(r" (?:although|while) |, (?:after|and|but|with) ")
#: The claims that are violated when two clients hold one lock.
_AT_ONCE = frozenset(name for name, claim in CATALOG.items() if claim.at_once)


def format_seconds(ns: int) -> str:
    """Format a duration in a unit that does not round it to zero, such as "0.140 s" or "80 µs"."""
    if ns < 1_000:
        return f"{ns} ns"
    return f"{ns / 1e3:.0f} µs" if ns < 1_000_000 else f"{ns / 1e9:.3f} s"


def sentence(finding: Finding, view: HistoryView, cluster: Cluster, shown_as: str | None = None) -> str:
    """Return what went wrong, without the names of claims or of a story's steps."""
    kind = vocabulary.bug(shown_as or finding.claim)
    if (holders := _of_holders(finding, view, cluster)) is not None:
        text = f"{kind}: {holders}"
    else:
        text = _of_claim(finding, cluster) or f"{kind}: {_what_happened(finding, cluster)}"
    return vocabulary.capitalized(vocabulary.plain(text))


def title(sentence: str) -> tuple[str, str]:
    """Return a sentence as one line, and also whole if that line lacks something that `Seen` does not have."""
    if len(sentence) > TITLE_CHARACTERS_MAX:
        sentence = re.sub(_CALLER_DETAILS, "", sentence)
    line = sentence
    for pattern in _DISPENSABLE:
        if len(line) > TITLE_CHARACTERS_MAX:
            line = re.sub(pattern, "", line)
    line = log_lines.shortened(line, TITLE_CHARACTERS_MAX * (2 if _CONTRAST.search(line) else 1))
    return line, "" if line == sentence else sentence


def overlap(finding: Finding, view: HistoryView) -> tuple[int, int] | None:
    """Return the interval (ns) in which two of a finding's grants were both held, if they were."""
    details = finding.details
    indexes = details.operations[-2:] or [call.index for call in finding.operations]
    grants = [grant for grant in view.grants if grant.index in indexes][:2]
    if finding.claim not in _AT_ONCE or len(grants) < 2 or grants[0].key != grants[1].key:
        return None
    first, second = grants
    # What matters of programs that recorded themselves is how long they kept working.
    held_until = first.believed if finding.claim == "alone" else first.in_force_until
    late = (call.last_time for call in first.renewals if call.index == details.late_renewal)
    start, end = next(late, second.start), min(held_until, max(second.in_force_until, second.believed))
    return (start, end) if start < end else None


def _of_holders(finding: Finding, view: HistoryView, cluster: Cluster) -> str | None:
    """Return who acquired the lock while who held it; None if the finding is about no overlap."""
    details, key = finding.details, finding.key
    if finding.claim == "permits" and (beside := len(details.beside)):
        return f"{beside + 2} clients held lock {key} at once, but its limit is {beside + 1}"
    clients: dict[int | None, int] = {one.index: cluster.timeline.client(one.process) for one in finding.operations}
    holder, rival = clients.get(details.holder), clients.get(details.rival)
    if holder is None or rival is None:
        if details.stale_token or finding.claim == "fencing" or (both := overlap(finding, view)) is None:
            return None
        who = f"two clients held lock {key}" if len(set(clients.values())) > 1 else f"one client held lock {key} twice"
        return f"{who} at once, for {format_seconds(both[1] - both[0])}"
    if details.late_renewal is not None:
        return f"client {holder} renewed {key} after losing it to client {rival}"
    if details.crossed_renewal is not None:
        return f"client {rival} acquired {key} while client {holder} renewed it, and both succeeded"
    held = "again while it still held it" if holder == rival else f"while client {holder} held it"
    if len(details.tokens) == 2 and details.tokens[0] == details.tokens[1] is not None:
        return f"client {rival} acquired {key} {held}, and token {details.tokens[0]} was issued twice"
    left = lease_left(finding)
    return f"client {rival} acquired {key} {held}" + f", with {left}" * bool(left)


def lease_left(finding: Finding) -> str:
    """Return "2.9 s of its lease left" for an overlap's first holder, or "" if it had no lease that expires."""
    if not (left_s := finding.details.lease_left_s):
        return ""
    return f"{f'{left_s:.1f} s' if left_s >= 1 else format_seconds(round(left_s * NANOSECONDS))} of its lease left"


def _of_claim(finding: Finding, cluster: Cluster) -> str | None:
    claim, details, tokens = finding.claim, finding.details, finding.details.tokens
    lock = f"lock {finding.key}" if finding.key is not None else "a lock"
    clients = [cluster.timeline.client(operation.process) for operation in finding.operations]
    if claim == "fencing" and details.kind == "duplicate" and tokens:
        return f"Token {tokens[0]} was issued twice"
    if claim == "fencing" and len(tokens) == 2 and clients:
        acquired = f"Client {clients[-1]} acquired {finding.operations[-1].key}"
        return f"{acquired} with the stale token {tokens[1]}, after token {tokens[0]} had been issued"
    if details.kind == NO_TOKEN:
        return f"Missing token: client {clients[0]} acquired the lock without a fencing token"
    if claim == replica_digests.CLAIM and len(set(details.nodes)) < 2:  # all nodes may have the same log
        return f"{'Wrong answer' if clients else 'Invalid state'}: {_what_happened(finding, cluster)}"
    if claim == "resource" and len(tokens) == 2:
        return f"The resource accepted a write with the stale token {tokens[1]} after one with {tokens[0]}"
    if claim == "leases":
        return finding.headline.replace(f"key {finding.key!r}", lock, 1)
    if claim == "ghosts":
        return f"Stuck lock: no client holds {lock}, but it could not be acquired"
    if claim == "linearizable" and (calls := cited_calls(finding, cluster)):
        *earlier, last = calls
        newest = max((call.token or 0 for call in earlier if call.end < last.index and call.key == last.key), default=0)
        if last.f == "inspect" and (last.token or newest) < newest:
            return f"Stale read: {cluster.contact(last) or 'the service'} reported an old holder of {last.key}"
        return f"Not linearizable: {finding.headline}"
    return None


def _what_happened(finding: Finding, cluster: Cluster) -> str:
    """Return the checker's own words; for a failed `expect`, how its call ended."""
    if finding.claim != asserted.CLAIM or not (calls := cited_calls(finding, cluster)):
        return finding.headline.removeprefix(f"key {finding.key!r}: ")
    call = calls[-1]
    ending = call_words.error(call) if call.outcome == "info" else call_words.outcome(call)
    ended = ending if ending.startswith("raised ") else f'ended with "{ending}"'
    return f"{wording.client(call, cluster)}'s {wording.noun(call.f)} {ended}"


def cited_calls(finding: Finding, cluster: Cluster) -> list[Operation]:
    """Return a finding's calls in the order in which they ended."""
    indexes = {call.index for call in finding.operations}
    calls = (call for call in cluster.history.operations if call.index in indexes)
    return sorted(calls, key=lambda call: (call.last_time, call.index))


def when(finding: Finding, cluster: Cluster) -> str:
    """Return the last faults during a violation, or else the last one before it."""
    earlier = [fault for fault in cluster.timeline.faults if fault.took_effect and fault.start_s <= cluster.shown_s]
    if cluster.timeline.faults and not finding.faults and not has_time(finding):
        return NO_TIME
    earlier = [fault for fault in earlier if fault.id not in cluster.background]
    cited = {fault.id for fault in finding.faults}
    during = [fault for fault in earlier if fault.id in cited or cluster.shown_s <= (fault.end_s or math.inf)]
    if during:
        names = list(dict.fromkeys(_named(fault, cluster) for fault in during))
        more = [f"and {len(names) - wording.FAULTS_MAX} earlier"] if names[wording.FAULTS_MAX :] else []
        return "; ".join([*names[-wording.FAULTS_MAX :], *more]) + _same_leader(during, cluster)
    # A restart can leave a wrong state behind, and any fault an outage.
    if is_safety(finding.claim) and not cluster.background:
        earlier = [fault for fault in earlier if restarts(fault) and fault in cluster.faults]
    return f"after the {_named(max(earlier, key=lambda fault: fault.end or 0), cluster)}" if earlier else NO_FAULT


def _same_leader(faults: Sequence[Fault], cluster: Cluster) -> str:
    """Return a clause if the last fault took out the leader, and the run saw no other one since."""
    fault, until_ns = faults[-1], (cluster.shown_s + LEADER_LAG_S) * NANOSECONDS
    reports = (one for one in cluster.history.events if one.f in ("leader", BECAME_PRIMARY) and one.time <= until_ns)
    seen = {event.index: str(node) for event in reports if (node := (event.value or {}).get("node"))}
    leader = next((seen[index] for index in reversed(seen) if index < fault.start), None)
    if cluster.size < 2 or leader is None or not cluster.takes_out(fault, leader):
        return ""
    return f"; no leader other than {leader} was seen" * all(seen[one] == leader for one in seen if fault.start < one)


def _named(fault: Fault, cluster: Cluster) -> str:
    is_restarted = fault.kind in (KILL, STOP, POWER_CUT) and (fault.healing_s or math.inf) < cluster.shown_s
    return name_fault(fault.kind + " and restart" * is_restarted, fault.targets, fault.cuts) + wording.size(
        fault, cluster
    )


def meaning(finding: Finding) -> Sequence[str]:
    """Return what a violation means for the programs that trust the lock."""
    details = finding.details
    if details.late_renewal is not None:
        return vocabulary.MEANING_OF_LATE_RENEWAL
    if details.kind == OUTAGE:
        return vocabulary.MEANING_OF_OUTAGE
    if details.stale_token:  # the holders never met
        return vocabulary.MEANINGS["fencing"]
    if details.endless and finding.claim == "mutual-exclusion":
        return vocabulary.MEANING_WITHOUT_LEASE
    return vocabulary.MEANINGS.get(finding.claim, ())
