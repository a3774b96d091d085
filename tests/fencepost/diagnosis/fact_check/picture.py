"""Checks that each mark of a bug's picture is an event of its lane and time, and that only the violation is red."""

import math
import re

from tests.fencepost.diagnosis.fact_check.run import (
    FAULTS,
    FUNCTIONS,
    MONITOR_LAG_S,
    RESTARTS,
    ROUNDING_S,
    label,
    reached,
    seconds,
    value,
)

SHARED_LANES = ("other clients", "other events")
#: A hold is drawn for as long as it is certain, which a slow clock shortens.
CLOCK_ERROR_MAX = 0.1


def check(picture, entry, run):
    """Raise AssertionError for the first mark that the run does not bear out, or for a missing one."""
    lanes, marks = {lane["name"] for lane in picture["lanes"]}, picture["marks"]
    assert all(lane["name"] in run.names | _servers(run) for lane in picture["lanes"] if lane["is_node"])
    for mark in marks:
        try:
            assert {mark["lane"], mark["peer"]} <= {*lanes, None}
            assert mark["start"] <= mark["end"]
            _KINDS[mark["kind"]](mark, mark["start"] / 1e9, mark["end"] / 1e9, run, lanes)
        except AssertionError as problem:
            raise AssertionError(f"false mark: {mark}") from problem
    _numbers(marks, entry)
    proof = {*entry["cited"], *entry["wrong"]}
    assert all(mark["proof"] == (mark["index"] in proof) for mark in marks if mark["kind"] == "call"), "not the proof"
    _red([mark for mark in marks if mark["wrong"]], run)


def _servers(run):
    return {message["node"] for message in run.wire.values()}


def _numbers(marks, entry):
    """Check that each line of `Seen` has its number on one of the events or requests that support it."""
    numbered = [mark for mark in marks if mark["step"]]
    assert {mark["step"] for mark in numbered} == set(range(1, len(entry["steps"]) + 1)), "a missing number"
    for mark in numbered:
        if mark["kind"] in ("leader", "fault", "event"):
            assert abs(mark["start"] - entry["evidence"][mark["step"] - 1]["time"]) < 10**9 * ROUNDING_S, mark
        assert (
            mark["index"] in entry["evidence"][mark["step"] - 1]["requests" if mark["kind"] == "request" else "events"]
        )


def _red(marks, run):
    """Check that the last answer which the checker cites is red, and no other call unless it failed."""
    assert {mark["kind"] for mark in marks} <= {"call", "event"}
    calls = {mark["index"] for mark in marks if mark["kind"] == "call"}
    assert calls <= set(run.cited), "a red call that the checker does not cite"
    assert calls or not run.cited, "nothing is red"
    if len(calls) == 1 and run.is_ok(call := min(calls)) and run.events[call]["f"] != "renew":
        assert run.last(call)["time"] == max(run.last(one)["time"] for one in run.cited), "a right answer is red"
    assert len(calls) < 2 or not any(map(run.is_ok, calls)), "a call that succeeded is red"


def _is_lane_of(client, name, lanes):
    return name == (f"client-{client}" if f"client-{client}" in lanes else "other clients")


def _call(mark, start_s, end_s, run, lanes):
    call = mark["index"]
    assert (start_s, end_s) == (run.start_s(call), run.end_s(call))
    assert _is_lane_of(run.client(call), mark["lane"], lanes)
    assert not (mark["disturbed"] and run.is_ok(call))
    assert mark["peer"] is None or (mark["peer"] == run.node(call) and not run.roams)
    asked, _, answer = mark["text"].partition(": ")
    if answer:
        f, _, key = asked.partition(" ")
        assert FUNCTIONS.get(f, f) == run.events[call]["f"]
        assert key in ("", run.events[call]["key"])
        assert all(int(token) == run.token(call) for token in re.findall(r"^[\w ,]*token (\d+)", answer))
        if answer != "no answer yet":
            is_success = re.match(r"granted|released|renewed|accepted|answered|returned|lost|free|held with", answer)
            assert bool(is_success) == run.is_ok(call)


def _hold(mark, start_s, end_s, run, _):
    grant = mark["index"]
    assert grant in run.grants(int(mark["lane"].removeprefix("client-")), run.ends)
    assert mark["text"] in ("holds the lock", f"holds {run.events[grant]['key']}")
    leased = [grant, *(call for call in _later(grant, run, "renew") if run.is_ok(call))]
    assert run.start_s(grant) <= start_s
    assert not any(run.is_ok(call) and run.end_s(call) < end_s for call in _later(grant, run, "release"))
    if run.lease_s(grant) and run.promises.get("lease", "fixed") == "fixed" and start_s < end_s:
        assert end_s <= max(run.end_s(call) + (run.lease_s(call) or run.lease_s(grant)) for call in leased)


def _later(grant, run, f):
    """Return the calls with a grant, also those after the violation."""
    given = {field: number for field, number in value(run.last(grant)).items() if field in ("grant", "token")}
    own = (call for call in run.made(f, run.client(grant), run.ends) if call > grant)
    on_key = (call for call in own if run.events[call]["key"] == run.events[grant]["key"])
    return [call for call in on_key if all(run.asked(call, field) in (None, given[field]) for field in given)]


def _fault(mark, start_s, end_s, run, _):
    fault = run.events[mark["index"]]
    verified, kind = run.stage(fault, "injected"), fault["f"].removeprefix("client-")
    assert fault in run.faults
    assert seconds(fault) - ROUNDING_S < start_s < seconds(verified) + ROUNDING_S
    assert abs(end_s - seconds(run.stage(fault, "heal", "healed", "skipped"))) < ROUNDING_S
    assert mark["lane"] in {*reached(fault), *reached(verified), "other events"}
    assert mark["text"] == fault["f"] or mark["text"].endswith("…") or re.search(FAULTS.get(kind, kind), mark["text"])
    if fault["f"] == "partition" and mark["lane"] not in (*run.targets(fault), *SHARED_LANES):
        assert run.is_minority(mark["lane"], [fault])


def _leader(mark, start_s, end_s, run, _):
    seen = run.events[mark["index"]]
    assert (seen["f"], value(seen)["node"]) == ("leader", mark["lane"])
    # An election that an answer proves may be dated before the poll that noticed it.
    is_at_answer = any(run.end_s(call) == start_s and run.last(call)["type"] != "info" for call in run.on_lock)
    assert seconds(seen) - (MONITOR_LAG_S if seconds(seen) > run.shown_s or is_at_answer else ROUNDING_S) < start_s
    assert all(int(term) == value(seen)["term"] for term in re.findall(r"term (\d+)", mark["text"]))
    later = (one for one in run.of("leader") if seen["index"] < one["index"] and value(one).get("node"))
    successors = (one for one in later if value(one).get("term") != value(seen).get("term"))
    assert end_s < min(map(seconds, successors), default=end_s) + ROUNDING_S
    for fault in (one for one in run.faults if one["f"] in RESTARTS and mark["lane"] in run.targets(one)):
        assert not seconds(seen) < seconds(fault) <= seconds(run.stage(fault, "injected")) < end_s - ROUNDING_S


def _message(mark, start_s, end_s, run, lanes):
    message = run.wire[mark["index"]]
    assert (message["kind"], message["node"], seconds(message)) == (mark["kind"], mark["lane"], start_s)
    assert _is_lane_of(message["client"].removeprefix("client-"), mark["peer"], lanes)
    assert end_s == (start_s if run.arrival_s(message) == math.inf else run.arrival_s(message))
    assert mark["kind"] == "reply" or mark["text"].split()[0] == label(message).split()[0]
    exchange = (message, run.sequel(message, "reply"))
    fates = (run.sequel(one, fate) for one in exchange for fate in ("held", "dropped", "rejected", "truncated"))
    assert mark["disturbed"] == any(fates)


def _event(mark, time_s, _, run, __):
    event = run.events[mark["index"]]
    if mark["text"] == "lease may end":
        grant = mark["index"]
        assert mark["lane"] == f"client-{run.client(grant)}"
        leases = ((call, run.lease_s(call) or run.lease_s(grant)) for call in (grant, *_later(grant, run, "renew")))
        ranges = ((run.start_s(one) + (1 - CLOCK_ERROR_MAX) * lease, run.end_s(one) + lease) for one, lease in leases)
        assert any(first <= time_s <= last for first, last in ranges)
    elif "fault" in value(event):
        assert mark["lane"] in {
            *reached(run.stage(event, "inject")),
            *reached(run.stage(event, "injected")),
            *SHARED_LANES,
        }
    else:
        subjects = (value(event).get("node"), value(event).get("client"), event["process"], event.get("node"))
        assert mark["lane"] in (*subjects, *SHARED_LANES)


_KINDS = {
    "call": _call,
    "hold": _hold,
    "fault": _fault,
    "leader": _leader,
    "request": _message,
    "reply": _message,
    "event": _event,
}
