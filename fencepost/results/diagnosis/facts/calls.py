"""Lists the calls on a violation's lock, with their repeats folded."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Hashable, Iterable, Iterator, Sequence
from itertools import groupby

from checker.history import Operation
from checker.operations import is_shared, thread_of
from checker.run_warnings import message_kind
from cluster.libraries.call_options import DROP, FORK
from cluster.plurals import counted
from fencepost.results.diagnosis.clusters import story_steps
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.diagnosis.clusters.incident import is_failure, is_grant
from fencepost.results.diagnosis.facts import call_words
from fencepost.results.diagnosis.facts.fact import PROMPT_NS, Fact, clock, invocations, repeats
from fencepost.results.diagnosis.facts.requests import Requests

#: An entry has this many lines of calls, unless more are decisive. Its report has all.
LINES_MAX = 16
#: More calls on other locks than this are load, and not the steps of a story.
BYSTANDERS_MAX = 8
_OF_PROCESS = {FORK: "forks a child, which releases the lock and exits", DROP: "drops its unused lock objects"}

#: Calls that differ only in their times.
Group = list[Operation]


def position(call: Operation) -> int:
    """Return the history index of a call's last event."""
    return (call.completion or call.invoke).index


def on_locks(decisive: Sequence[Operation], cluster: Cluster, end: int) -> list[Operation]:
    """Return the calls on the decisive calls' locks up to the position `end`, from each one's previous holder on."""
    keys = dict.fromkeys(call.key for call in decisive)
    found = {call.index: call for call in decisive}
    for key in keys:
        own = [call for call in decisive if call.key == key]
        calls = cluster.history.by_key[key]
        # A late release, or a timer that was left behind, belongs to the previous grant.
        previous = (call.end for call in calls if is_grant(call) and call.end < own[0].index and len(keys) == 1)
        start = max(previous, default=own[0].index)
        until = end if len(keys) == 1 else max(map(position, own))
        for call in calls:
            if start <= position(call) <= until or (call.index < until < position(call) and _may_have_acted(call)):
                found[call.index] = call
    return in_order(found.values(), end)


def on_other_locks(listed: Sequence[Operation], cluster: Cluster, end: int) -> list[Operation]:
    """Return the few calls on other locks before the position `end`. Locks may share a session, a lease or a prefix."""
    keys = {call.key for call in listed}
    others = [call for call in cluster.history.operations if call.key not in keys and call.index < end]
    recent = [call for call in others if listed[0].index < position(call)]
    return next((calls for calls in (others, recent) if len(calls) <= BYSTANDERS_MAX), [])


def in_order(calls: Iterable[Operation], end: int) -> list[Operation]:
    """Return each call once, by its answer, or by its start if it had none at the position `end`."""
    unique = {call.index: call for call in calls}
    return sorted(unique.values(), key=lambda call: position(call) if position(call) <= end else call.index)


def since_last_answer(call: Operation, cluster: Cluster) -> list[Operation]:
    """Return the failed calls of a call's thread just before it, on any lock, and the last one that got an answer."""
    caller = _caller(call, cluster)
    earlier = (one for one in reversed(cluster.history.operations) if position(one) < call.index)
    found = []
    for one in (one for one in earlier if _caller(one, cluster) == caller):
        found.append(one)
        if not is_failure(one):
            break
    return found if is_failure(call) or any(map(is_failure, found)) else []


def holders(call: Operation, listed: Sequence[Operation], cluster: Cluster) -> Iterator[Fact]:
    """Yield the shared grants that had not been released when a call began, unless all of them are `listed`."""
    held: dict[Hashable, Operation] = {}
    for one in cluster.history.by_key[call.key]:
        if is_grant(one) and is_shared(one) and one.end < call.index:
            held[_caller(one, cluster)] = one
        elif one.f == "release" and one.index < call.index:
            held.pop(_caller(one, cluster), None)
    if len(held) > 1 and not set(invocations(held.values())) <= set(invocations(listed)):
        clients = sorted({cluster.timeline.client(one.process) for one in held.values()})
        text = f"{counted(len(clients), 'client')} acquired it in shared mode, and did not release it"
        yield Fact(call.invoke.time, f"{text}: {', '.join(map(str, clients))}", invocations(held.values()))


def _caller(call: Operation, cluster: Cluster) -> Hashable:
    return cluster.timeline.client(call.process), thread_of(call)


def _may_have_acted(call: Operation) -> bool:
    """Return whether a call that was still under way may have changed the lock. Most acquires were only waiting."""
    return call.outcome == "info" if call.f == "acquire" else call.f in ("release", "renew")


def facts(
    calls: Sequence[Operation],
    decisive: Sequence[Operation],
    cluster: Cluster,
    requests: Requests,
    end: int,
    changes_ns: Sequence[int],
) -> list[Fact]:
    """Return the lines of these calls up to the position `end`. No fold spans one of the times `changes_ns`."""
    if not calls:
        return []
    lines = _Lines(calls, decisive, cluster, requests, end)
    groups = lines.groups(sorted(changes_ns))
    kept = _nearest(groups, set(invocations(decisive)))
    found: list[Fact] = []
    for is_kept, run in groupby(enumerate(groups), lambda item: item[0] in kept):
        neighbours = [group for _, group in run]
        if is_kept or len(neighbours) == 1:
            found += map(lines.of, neighbours)
        else:
            omitted = [call for group in neighbours for call in group]
            text = f"({counted(len(omitted), 'more call')}, with {counted(sum(map(is_grant, omitted)), 'grant')})"
            found.append(Fact(lines.time(omitted[0]), text, invocations(omitted), context=True))
    first_ns = min(call.invoke.time for call in decisive)
    last_ns = max(map(lines.time, calls))
    return [*found, *requests.in_background(calls, first_ns, last_ns), *_of_processes(cluster, calls[0].index, end)]


def _nearest(groups: Sequence[Group], decisive: set[int]) -> set[int]:
    """Return the places of the groups to show: the decisive ones, and the nearest others. A change counts as nearer."""
    places = [place for place, group in enumerate(groups) if group[0].index in decisive]

    def distance(place: int) -> int:
        call = groups[place][0]
        is_change = call.outcome == "ok" and call.f in ("acquire", "release", "renew")
        return min(abs(place - other) for other in places) * (1 if is_change else 4)

    return {*places, *sorted(range(len(groups)), key=distance)[:LINES_MAX]}


def _of_processes(cluster: Cluster, start: int, end: int) -> Iterator[Fact]:
    for event in cluster.history.events[start:end]:
        if event.f in _OF_PROCESS and event.type == "invoke":
            yield Fact(event.time, f"{str(event.process).replace('-', ' ')} {_OF_PROCESS[event.f]}", (event.index,))


class _Lines:
    def __init__(
        self, calls: Sequence[Operation], decisive: Sequence[Operation], cluster: Cluster, requests: Requests, end: int
    ) -> None:
        self._calls = calls
        self._decisive = set(invocations(decisive))
        self._cluster = cluster
        self._requests = requests
        self._end = end
        self._names_keys = len({call.key for call in calls}) > 1
        threads = {(cluster.timeline.client(call.process), thread_of(call)) for call in calls}
        self._names_threads = len(threads) > len(dict(threads))

    def time(self, call: Operation) -> int:
        """Return the time (ns) at which to show a call: that of its answer, or of its start if it has none yet."""
        if self._is_pending(call):
            return call.invoke.time
        cluster = self._cluster
        return story_steps.sent_ns(call, cluster.contact(call) or cluster.server(call), cluster)

    def groups(self, changes_ns: Sequence[int]) -> list[Group]:
        """Fold the calls that are alike between two changes of the lock's holder or of the cluster."""
        groups: dict[Hashable, Group] = {}
        changes = 0
        for call in self._calls:
            changes_holder = call.outcome == "ok" and call.f in ("acquire", "release")
            if self._is_pending(call):
                groups[call.index] = [call]
            elif changes_holder or call.index in self._decisive:
                changes += 1
                groups[call.index] = [call]
            else:
                period = changes, bisect_right(changes_ns, call.last_time)
                groups.setdefault((period, self._likeness(call)), []).append(call)
        return list(groups.values())

    def of(self, group: Group) -> Fact:
        first, cluster = group[0], self._cluster
        time_ns = self.time(first)
        text = call_words.request(group, cluster, with_key=self._names_keys, with_thread=self._names_threads)
        if self._is_pending(first):
            text += ": no answer yet"
        else:
            text += f": {call_words.result(first, cluster)}{repeats(len(group), group[-1].last_time)}"
        if len(group) == 1 and time_ns - first.invoke.time > PROMPT_NS:
            text += f"; called at {clock(first.invoke.time)}"
        if cluster.is_carried_over(first):
            text += "; in an earlier period"
        if clock(time_ns) != clock(first.last_time) and not self._is_pending(first):
            text += f"; the reply arrives at {clock(first.last_time)}"
        if sent := self._requests.of(first):
            text += f" [{self._requests.described(sent)}]"
        is_context = first.index not in self._decisive and not any(map(self._requests.was_hit, sent))
        return Fact(time_ns, text, invocations(group), tuple(request.index for request in sent), is_context)

    def _is_pending(self, call: Operation) -> bool:
        return call.completion is None or position(call) > self._end

    def _likeness(self, call: Operation) -> Hashable:
        """Return what the calls of one line share. Of those without a grant, one line lists all clients."""
        cluster = self._cluster
        is_of_rival = call.f in ("acquire", "inspect", "read")
        asked = (call.f, is_shared(call)) if is_of_rival else call_words.request([call], cluster)
        result = message_kind(call.error or "") if call.outcome == "info" else call_words.result(call, cluster)
        return call.key, asked, result, call_words.late_token(call), self._requests.kinds(call)
