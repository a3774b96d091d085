"""Puts a cluster's faults, elections and answers in causal order.

A history has the times at which the harness learned of things, and by those a dead node can seem to grant a lock. So:

1. A fault ends when its healing begins. A restarted node can serve before that is verified.
2. A node goes down after its last answer, even if that reaches the client later.
3. A leader is elected before its first answer, even if the monitor sees it later.
4. A long story omits whole faults, and never only the end of one.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checker.history import OPEN, Operation
from checker.timeline import NANOSECONDS
from checker.verdict import Fault
from cluster.plurals import counted
from fencepost.diagnosis.clusters import wording
from fencepost.diagnosis.clusters.cluster import Cluster
from fencepost.diagnosis.clusters.wording import Step

#: An entry lists this many faults, half from each end, and the last of the elections. Its report has all.
FAULTS_MAX, ELECTIONS_MAX = 4, 3

#: A call, and the node that answered it.
Answer = tuple[Operation, str]


def steps(right: Operation, wrong: Operation, cluster: Cluster, *others: Operation) -> tuple[Step, ...]:
    """Return the steps from a right answer to a wrong one, with the answers to `others` in between."""
    answers = [(call, wording.server(call, cluster)) for call in (right, *others) if call is not wrong]
    answers.append((wrong, wording.wrong_server(right, wrong, cluster)))
    return with_answers(answers, cluster, right.index, wrong.end)


def with_answers(answers: Sequence[Answer], cluster: Cluster, start: int, end: int) -> tuple[Step, ...]:
    """Return the answers among the faults and elections between two positions."""
    faults = cluster.between(start, end)
    calls = [call for call, _ in answers]
    given = dict.fromkeys(_answer(call, node, cluster, calls) for call, node in answers)
    return tuple(sorted([*events(faults, cluster, start, end, answers), *given], key=_time))


def events(
    faults: Sequence[Fault], cluster: Cluster, start: int, end: int, answers: Sequence[Answer] = ()
) -> list[Step]:
    """Return the starts of these faults, their ends before the position `end`, and the elections since `start`."""
    found: list[Step] = []
    half = FAULTS_MAX // 2
    if omitted := faults[half:-half]:
        found.append((_ns(omitted[0].start_s), f"({counted(len(omitted), 'more fault')})"))
        faults = [*faults[:half], *faults[-half:]]
    for fault in faults:
        found.append((cluster.onset_ns(fault, (call for call, _ in answers)), wording.happening(fault, cluster)))
        if fault.healing_s is not None and (fault.healing or OPEN) < end:
            found.append((_ns(fault.healing_s), wording.ending(fault, cluster)))
    found += list(_elections(cluster, start, end, answers))[-ELECTIONS_MAX:]
    return sorted(found, key=_time)


def sent_ns(call: Operation, node: str | None, cluster: Cluster, calls: Sequence[Operation]) -> int:
    """Return the latest time at which a node can have answered one of these calls."""
    lasting = (fault for fault in cluster.between(call.end, call.end) if call.end < (fault.healing or OPEN))
    stopping = (fault for fault in lasting if node in cluster.down([fault]) and call.outcome != "info")
    onsets_ns = [cluster.onset_ns(fault, calls) for fault in stopping if call.index < cluster.in_effect_from(fault)]
    return min([call.last_time, *(onset_ns - 1 for onset_ns in onsets_ns)])


def _answer(call: Operation, node: str, cluster: Cluster, calls: Sequence[Operation]) -> Step:
    time_ns, text = sent_ns(call, node, cluster, calls), wording.answer(call, cluster, node)
    if time_ns < call.last_time:
        text += f"; the reply arrives at {call.last_time / NANOSECONDS:.2f} s"
    return time_ns, text


def _elections(cluster: Cluster, start: int, end: int, answers: Sequence[Answer]) -> Iterator[Step]:
    for leader in cluster.elections(start, end):
        own = (call for call, node in answers if node == leader.node != cluster.leader_at(call.end))
        unseen_ns = [call.last_time for call in own if leader in cluster.elections(call.end, call.end)]
        if unseen_ns or leader.index < end:
            yield min(unseen_ns, default=_ns(leader.time_s)), wording.election(leader, cluster)


def _time(step: Step) -> int:
    return step[0]


def _ns(seconds: float) -> int:
    return round(seconds * NANOSECONDS)
