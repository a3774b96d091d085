"""Chooses the calls of an outline: those on the failing key, with each series of renewals or checks as one call."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby

from checker import Finding
from checker.bounds import CALL_S
from checker.claims import fencing
from checker.claims.catalog import EXCLUSION
from checker.history import OPEN, Operation
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import refused
from checker.severity import is_safety
from checker.timeline import NANOSECONDS
from fencepost.campaigns.replays.reduction.outline import UPKEEP, Call, just_after
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.diagnosis.clusters.incident import is_grant

#: A longer story would be no easier to read than the original.
CALLS_MAX = 12
_USES_GRANT = ("release", *UPKEEP, "write")
#: The arguments of a call that mean the same in another run.
_ARGUMENTS = ("lease_ms", "wait_ms", "abandon_ms", "data", "guarded", "shared")


def key_calls(finding: Finding, cluster: Cluster) -> tuple[Call, ...]:
    """Return the calls that a violation rests on, and the latest others on their keys. The decisive one is last."""
    cited = _cited(finding, cluster)
    if not cited:
        return ()
    if broken_call(finding) is None:
        return _with_surroundings(cited, cluster)
    # The keys of an outage are chance, so its first victim keeps calling for all of it.
    calls = _with_surroundings(cited[:1], cluster)
    if not calls:
        return ()
    series = replace(calls[-1], end_s=cited[-1].last_time / NANOSECONDS + CALL_S, repeats=True)
    acquire = next(call for call in calls if call.is_grant and call.grant == series.grant)
    if cluster.promises is None or cluster.promises.lease == "ends":  # a call on an expired grant may rightly fail
        lease_ms = 1000 * math.ceil(max(acquire.lease_s, series.end_s - acquire.start_s))
        acquire = replace(acquire, value=(("lease_ms", lease_ms),))
        series = replace(series, value=acquire.value if series.do == "renew" else ())
    return acquire, series


def broken_call(finding: Finding) -> str | None:
    """Return the call on a grant that has stopped working, if the violation is such an outage."""
    calls = finding.operations
    if is_safety(finding.claim) or len(calls) < 2 or any(call.type != "info" for call in calls):
        return None
    return calls[0].f if calls[0].f in UPKEEP else None


def _with_surroundings(cited: Sequence[Operation], cluster: Cluster) -> tuple[Call, ...]:
    last = cited[-1]
    keys = dict.fromkeys(call.key for call in cited)
    on_keys = [call for key in keys for call in cluster.history.by_key[key] if call.index <= last.end]
    on_keys = sorted((call for call in on_keys if call.invoke.time <= last.last_time), key=_end)
    earlier = [call for call in on_keys if call.last_time < last.last_time]
    grants = {call.index: call.index for call in on_keys if is_grant(call)}
    for key in keys:
        uses = calls_by_grant(cluster.history.by_key[key], _USES_GRANT)
        grants |= {use.index: grant for grant, own in uses.items() for use in own}

    def with_their_grants(chosen: Iterable[Operation]) -> set[int]:
        indexes = {call.index for call in chosen}
        used = {grants[index] for index in indexes if index in grants}
        ends = (call for call in earlier if call.f == "release")
        # Of several releases of one grant, the first that succeeded has ended it.
        ordered = sorted(ends, key=lambda call: (call.outcome == "ok", -call.last_time))
        releases = {grants.get(call.index): call.index for call in ordered}
        return indexes | used | {releases[grant] for grant in used if grant in releases}

    needed = with_their_grants(cited)
    writes = [call for call in earlier if call.outcome != "fail" and call.f not in UPKEEP]
    kept = needed | with_their_grants(writes[-CALLS_MAX // 2 :])
    kept |= {call.index for call in earlier if call.f in UPKEEP and grants.get(call.index) in kept}
    calls = [
        _call(call, cluster, grants.get(call.index), is_cited=call.index in needed)
        for call in on_keys
        if call.index in kept and (call.f not in _USES_GRANT or call.index in grants)
    ]
    if not calls or (last.f in UPKEEP and last.index not in grants):  # the grant is from before this history
        return ()
    refusals_s = (call.last_time / NANOSECONDS for call in earlier if call.key == last.key and refused(call))
    decisive = replace(calls.pop(), refused_s=max(refusals_s, default=-math.inf))
    return (*sorted(_folded(calls, decisive), key=lambda call: call.end_s), decisive)


def _cited(finding: Finding, cluster: Cluster) -> list[Operation]:
    indexes = {call.index for call in finding.operations}
    cited = sorted((call for call in cluster.history.operations if call.index in indexes), key=_end)
    granted = list(filter(is_grant, cited))
    if finding.claim in (*EXCLUSION, fencing.CLAIM) and len(granted) > 1:  # later calls only show how long it lasted
        cited = cited[: cited.index(granted[-1]) + 1]
    if not is_safety(finding.claim):  # the story's own final phase tries fresh keys again
        cited = [call for call in cited if cluster.history.by_key[call.key][0].index < (cluster.timeline.final or OPEN)]
    return cited[-CALLS_MAX:]


def _end(call: Operation) -> tuple[int, int]:
    return call.last_time, call.index


def _call(call: Operation, cluster: Cluster, grant: int | None, *, is_cited: bool) -> Call:
    value = {name: call.value[name] for name in _ARGUMENTS if name in call.value}
    if call.outcome == "ok":
        value.pop("abandon_ms", None)  # the reply came first
    return Call(
        call.invoke.time / NANOSECONDS,
        call.last_time / NANOSECONDS,
        cluster.timeline.client(call.process),
        None if cluster.roams else call.node,
        call.f,
        call.key,
        tuple(value.items()),
        grant,
        is_cited,
        is_answered=call.outcome != "info",
    )


def _folded(calls: Sequence[Call], decisive: Call) -> Iterator[Call]:
    """Yield the calls, with one for each series in which a client only renews or checks a grant."""
    acquires = {call.grant: call for call in (*calls, decisive) if call.is_grant}
    for client in dict.fromkeys(call.client for call in calls):
        own = [call for call in calls if call.client == client]
        for grant, group in groupby(own, key=lambda call: call.grant if call.do in UPKEEP else None):
            series = list(group)
            if grant is None:
                yield from series
                continue
            is_clients_last = series[-1] is own[-1] and client != decisive.client
            yield _series(series, acquires[grant], decisive, is_clients_last=is_clients_last)


def _series(calls: Sequence[Call], acquire: Call, decisive: Call, *, is_clients_last: bool) -> Call:
    """Return one call for a series. A client repeats one call at a time, so renewals displace the checks among them."""
    first = next((call for call in calls if call.do == "renew"), calls[0])
    extends = first.do == "renew" and acquire.start_s + acquire.lease_s <= decisive.end_s
    first = replace(first, is_cited=any(call.is_cited for call in calls) or (extends and acquire.is_cited))
    goes_on = is_clients_last and decisive.end_s < calls[-1].end_s + acquire.lease_s
    if len(calls) == 1 and not (extends and goes_on):
        return first
    # In a replay, the faults before the first renewal may take longer than the lease.
    is_in_time = calls[0].start_s < acquire.end_s + acquire.lease_s
    start_s = just_after(acquire.end_s) if is_in_time and is_clients_last else calls[0].start_s
    end_s = just_after(decisive.end_s) if goes_on else calls[-1].end_s
    return replace(first, start_s=start_s, end_s=end_s, repeats=True)
