"""Names the line of a Python lock behind a violation, from the culprit and the lines that its client executed.

The line that did a call's last I/O is often a correct helper. So where the trace shows more, it takes precedence: the
line that removed another client's lock file, that went on after a refusal or an error, or that kept a call waiting.
A call is never explained by what another thread of its client did meanwhile.
"""

from __future__ import annotations

import linecache
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import pairwise, takewhile
from pathlib import Path
from typing import NamedTuple

from checker.error_reasons import Reason
from checker.history import Operation
from checker.operations import LOST
from cluster.libraries.runtime import line_trace
from cluster.redaction import redact
from fencepost.basics import secret_files
from fencepost.results.diagnosis import culprit, dead_nodes
from fencepost.results.diagnosis.blame import EXIT, Blame, end_of, start_of
from fencepost.results.diagnosis.client_traces import Entry, Traces
from fencepost.results.diagnosis.frames import Frame, Source
from fencepost.results.diagnosis.observations.observation import Culprit, Observation, seconds
from fencepost.results.diagnosis.observations.overlaps import OWN_LOCKS_ONLY
from nemesis.faults.clients import client_name

CODE_CHARACTERS_MAX = 160
#: A wait begins and ends with other work, for at most this share of its time.
_WAIT_EDGE = 0.1


class Line(NamedTuple):
    """An entry of a client's trace, and what its line did. It is `telling` if few bugs would lead to the same one."""

    client: str
    entry: Entry
    did: str
    telling: bool = False
    #: What the trace shows and the requests do not.
    observed: Observation | None = None
    is_proven: bool = True


def find(blame: Blame, traces: Traces) -> Line | None:
    """Return the line at fault, or None if the clients were not traced or the evidence names no line."""
    line = _removal(blame, traces) or _entered_unwritten(blame, traces) or _missed_failover(blame, traces)
    if line is not None:
        return line
    if (found := culprit.find(blame)) is None:
        return None
    call = found.call
    during = [] if call is None else _during(call, blame, traces)
    caller = "" if call is None else client_name(blame.client(call))
    client = caller if found.request is None else found.request.client
    if (line := _swallowed_error(found, during, blame)) is not None:
        return line
    if (sent := _sending(found, blame, traces)) is not None:
        entry, did = sent
    elif call is not None and found.waited and (entry := _waiting(call, during)) is not None:
        return Line(client, entry, _because(f"kept {blame.named(call)} waiting", found.why), True)
    else:
        assert call is not None
        entry, did = _ending(blame, call, during, traces)
    if entry is None or not entry.frames:
        return None
    return _despite_failure(found, entry, during, blame) or Line(client, entry, _because(did, found.why))


def may_find(blame: Blame) -> bool:
    """Return whether `find` could name a line if the clients had been traced."""
    return culprit.find(blame) is not None or dead_nodes.outlasted_failover(blame) is not None


def _missed_failover(blame: Blame, traces: Traces) -> Line | None:
    """Return the line that retried a dead node after a failover, without trying another in between."""
    if (failover := dead_nodes.outlasted_failover(blame)) is None:
        return None
    call = failover.call
    client = client_name(blame.client(call))
    known = {entry.detail for entry in traces.by_client.get(client, ()) if entry.kind == line_trace.CONNECT}
    later = (entry for entry in _during(call, blame, traces) if entry.time > failover.since_ns)
    attempts = (entry for entry in later if entry.kind == line_trace.CONNECT)
    futile = list(takewhile(lambda entry: entry.detail in failover.dead, attempts))
    if len(futile) < 2 or known <= set(failover.dead):  # a client of one node has no other choice
        return None
    last = futile[-1]
    observed = Observation(
        f"{failover.new} had taken over, but {blame.named(call)} kept connecting to {last.detail}:"
        f" {len(futile)} times in the next {seconds(last.time - failover.since_ns)}",
        "after a failover, a retry must reach the new primary",
    )
    return Line(client, last, f"kept connecting to {last.detail}", True, observed)


def _removal(blame: Blame, traces: Traces) -> Line | None:
    """Return the line that removed a holder's lock file."""
    if blame.overlap is None or blame.unwritten_grant:
        return None
    is_recorded = any(record.file for record in blame.wire)
    for client, entry in (_recorded_removals if is_recorded else _traced_removals)(blame, traces):
        call = _call_at(blame, client, entry.time)
        if call is not None and call.f == "acquire" and not is_recorded:  # it may have taken a stale lock over
            continue
        who = client.replace("-", " ") if call is None else blame.named(call)
        hint = OWN_LOCKS_ONLY if is_recorded and call in blame.process_events else ""
        did = "removed" if is_recorded else "tried to remove"  # only the wire log has the result
        observed = Observation(f"{who} {did} a lock file that another client was using", hint)
        return Line(client, entry, f"{did} another client's lock file", True, observed, is_recorded)
    return None


def _recorded_removals(blame: Blame, traces: Traces) -> Iterator[tuple[str, Entry]]:
    removal = culprit.removal(blame)
    if removal is not None and (entry := traces.sender(removal.request, blame.wire, removal.call)) is not None:
        yield removal.request.client, entry


def _traced_removals(blame: Blame, traces: Traces) -> Iterator[tuple[str, Entry]]:
    """Yield the removals of a file that a holder had opened. A trace marks attempts, which end by its next entry."""
    for grant in blame.overlap or ():
        opened = dict[str, int]()
        for one, after in pairwise(_during(grant, blame, traces)):
            if one.kind == line_trace.FILE and one.detail:
                opened[one.detail] = after.time
            elif one.kind == line_trace.REMOVAL:  # a temporary file, or a guard
                opened.pop(one.detail, None)
        for client in sorted(traces.by_client.keys() - {client_name(blame.client(grant))}):
            entries = traces.between(client, start_of(grant), end_of(blame.grants[-1]))
            for one, after in pairwise([*entries, *entries[-1:]]):
                has_removed = one.kind == line_trace.REMOVAL and after.kind != line_trace.RAISE
                if has_removed and one.time > opened.get(one.detail, one.time):
                    yield client, one


def _entered_unwritten(blame: Blame, traces: Traces) -> Line | None:
    """Return the line with which an acquire went from a refused write to its last read, after which it succeeded."""
    if (grant := blame.unwritten_grant) is None:
        return None
    last = blame.lock_requests(grant)[-1]
    refusal = next(filter(blame.was_refused, reversed(blame.writes(grant))), last)
    write, read = (traces.sender(request, blame.wire, grant) for request in (refusal, last))
    if refusal is last or write is None or read is None:
        return None
    # The stacks part in the function that made both requests. Those below it are correct helpers.
    pairs = enumerate(zip(reversed(write.frames), reversed(read.frames), strict=False), 1)
    if (depth := next((depth for depth, (one, other) in pairs if one != other), None)) is None:
        return None
    did = f"went on after {refusal.label} was refused, and {blame.named(grant)} succeeded"
    return Line(last.client, read._replace(frames=read.frames[-depth:]), did, True)


def _because(did: str, why: str) -> str:
    return ", ".join(filter(None, (did, why)))


def _sending(found: Culprit, blame: Blame, traces: Traces) -> tuple[Entry | None, str] | None:
    """Return the entry that sent the request at fault, and what its line did; None if no request is to blame."""
    call, request = found.call, found.request
    if request is None:
        return None
    entry = traces.sender(request, blame.wire, call)
    # Unless a fault chose the request, only its time ties it to the call.
    if call is not None and request is not blame.targeted and not (entry and entry.belongs_to(call)):
        return None
    return entry, f"called {request.label.replace(' ', ' on ')}" if request.file else f"sent {traces.label(request)}"


def _swallowed_error(found: Culprit, during: Sequence[Entry], blame: Blame) -> Line | None:
    """Return the last line of a call that succeeded although the server itself had answered with an error."""
    if (call := found.call) is None or (request := found.request) is None or request is not blame.swallowed_error:
        return None
    entry, _ = _last_line(call, during, blame.named(call))
    did = f"went on after {request.label} got the reply {blame.reply(request)}, and {blame.named(call)} succeeded"
    return None if entry is None or not entry.frames else Line(request.client, entry, did)


def _despite_failure(found: Culprit, entry: Entry, during: Sequence[Entry], blame: Blame) -> Line | None:
    """Return the line of an overlapping grant that went on after its last I/O had failed, if there is one."""
    call = found.call
    if call is None or found.why or call not in (blame.overlap or ()):
        return None
    if (ignored := _ignored_failure(entry, during)) is None:
        return None
    failed = f"{ignored.detail} returned False" if ignored.kind == line_trace.REFUSAL else ignored.detail
    did = f"went on after {failed}, and {blame.named(call)} succeeded"
    observed = Observation(hint="an acquire must not succeed when its attempt to take the lock fails")
    return Line(client_name(blame.client(call)), ignored, did, True, observed)


def describe(line: Line, blame: Blame, traces: Traces, root: Path) -> Source:
    """Return a line with its code and its callers. Files are named relative to `root`."""
    frames = tuple(frame_at(*one, root) for one in line.entry.frames)
    sent = (one for one in reversed(blame.wire) if (one.kind, one.client) == ("request", line.client))
    first_of_each = {one.label: one for one in sent}
    senders = (traces.sender(one, blame.wire, blame.sender(one)) for one in first_of_each.values())
    shared = max(_shared(line.entry, list(filter(None, senders))), _of_client(line.entry))
    return Source(line.did, frames[shared:], frames[:shared], line.is_proven)


def _during(call: Operation, blame: Blame, traces: Traces) -> list[Entry]:
    entries = traces.between(client_name(blame.client(call)), start_of(call), end_of(call))
    return [one for one in entries if one.belongs_to(call) or call.f == EXIT]  # exit hooks belong to no call


def _call_at(blame: Blame, client: str, time: int) -> Operation | None:
    calls = (*blame.process_events, *blame.history.operations)
    own = (call for call in calls if client_name(blame.client(call)) == client)
    return next((call for call in own if start_of(call) <= time <= end_of(call)), None)


def _waiting(call: Operation, during: Sequence[Entry]) -> Entry | None:
    """Return the line on which a call blocked, or the one that took longest in the outermost loop of its wait."""
    edge = round(_WAIT_EDGE * (call.last_time - start_of(call)))
    start = start_of(call) + edge
    end = call.last_time - edge
    spent: Counter[tuple[tuple[str, int, str], ...]] = Counter()
    for one, until in zip(during, (*(later.time for _, later in pairwise(during)), end), strict=False):
        if (ns := min(until, end) - max(one.time, start)) > 0 and one.frames:
            spent[tuple(reversed(one.frames))] += ns
    if not spent:
        return None
    ((longest, _),) = spent.most_common(1)
    # Its helper tasks run other functions.
    stacks = [one for one in spent if one[0][::2] == longest[0][::2]]
    loops = (depth for depth in range(1, len(longest)) if any(one[:depth] != longest[:depth] for one in stacks))
    return Entry(start, line_trace.LINE, list(reversed(longest[: next(loops, len(longest))])), "")


def _ending(blame: Blame, call: Operation, during: Sequence[Entry], traces: Traces) -> tuple[Entry | None, str]:
    """Return the entry that shows best how a call ended, and what its line did."""
    whose = blame.named(call)
    raised = [one for one in during if one.kind == line_trace.RAISE]
    if call.reason is Reason.RAISED and raised:
        return _origin(raised, during), f"raised the exception of {whose}"
    if "cancel_ms" in call.value and (cancelled := [one for one in raised if one.detail == "CancelledError"]):
        return cancelled[0], f"was cancelled in {whose}"
    request = blame.last_request(call)
    sender = traces.sender(request, blame.wire, call) if request and not request.file else None
    if request and sender and (sender in during or sender.kind == line_trace.IDLE):
        return sender, f"sent {traces.label(request)}, the last request of {whose}"
    if marked := [one for one in during if one.kind in line_trace.INPUT_OUTPUT]:
        return marked[-1], f"did the last I/O of {whose}"
    return _last_line(call, during, whose)


def _last_line(call: Operation, during: Sequence[Entry], whose: str) -> tuple[Entry | None, str]:
    """Return a call's last line, and what it did. A library's says more than its adapter's."""
    # The harness asks for the token when the call is over.
    lines = [one for one in during if all(function != "token" for *_, function in one.frames)]
    inside = [one for one in lines if len(one.frames) > 1]
    did = f"answered {whose}" if call.f == LOST else f"was the last line of {whose}"
    return next(reversed(inside or lines), None), did


def _origin(raised: Sequence[Entry], during: Sequence[Entry]) -> Entry:
    """Return the last exception, or the one before it if a caller caught that one and only translated it."""
    if len(raised) < 2:
        return raised[-1]
    between = {one.kind for one in during if raised[-2].time < one.time < raised[-1].time}
    translated = line_trace.PROPAGATION in between and between.isdisjoint(line_trace.INPUT_OUTPUT)
    return raised[-2] if translated else raised[-1]


def _ignored_failure(attempt: Entry, during: Sequence[Entry]) -> Entry | None:
    """Return the outermost line that learned of the failure of a call's last I/O, if that I/O is `attempt`."""
    if attempt not in during:
        return None
    later = during[during.index(attempt) + 1 :]
    if any(one.kind in line_trace.INPUT_OUTPUT for one in later):
        return None
    failures = (one for one in reversed(later) if one.kind in (line_trace.REFUSAL, line_trace.PROPAGATION))
    return next((one for one in failures if attempt.is_below(one)), None)


def _shared(entry: Entry, senders: Sequence[Entry]) -> int:
    """Return how many of an entry's innermost frames only pass requests on, for other callers as well."""
    count = 0
    for depth, (file, _, function) in enumerate(entry.frames[:-2], 1):
        if line_trace.LOCKING.search(function):
            break
        alike = [one for one in senders if one.frames[:depth] == entry.frames[:depth]]
        if line_trace.LOCKING.search(Path(file).name) and len(alike) < 2:
            break  # in the lock's own module, only a line that sends several kinds of request is a helper
        if any(one.frames[depth : depth + 1] != [entry.frames[depth]] for one in alike):
            count = depth
    return count


def _of_client(entry: Entry) -> int:
    """Return how many of an entry's innermost frames are in a server's client that another library calls."""
    files = [file for file, *_ in entry.frames]
    depth = next((depth for depth, file in enumerate(files) if not line_trace.is_client(file)), 0)
    return 0 if files[depth] == files[-1] else depth


def frame_at(file: str, line: int, function: str, root: Path) -> Frame:
    """Return a line with its code. Its file is named relative to `root`, or to its `site-packages`."""
    name = line_trace.INSTALLED.sub("", file).removeprefix(f"{root.absolute()}/")
    code = linecache.getline(file, line).strip() if secret_files.is_quotable(Path(file)) else ""
    return Frame(name, line, function, redact(code)[:CODE_CHARACTERS_MAX])
