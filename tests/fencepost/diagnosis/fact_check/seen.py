"""Checks `Seen`. Each line has a known form, and agrees with its evidence. No change of the lock may be missing."""

import math
import re
from collections import Counter

from tests.fencepost.diagnosis.fact_check.run import (
    FAULTS,
    FUNCTIONS,
    MONITOR_LAG_S,
    ROUNDING_S,
    SIZE,
    has_size,
    is_at,
    label,
    reached,
    seconds,
    value,
)

CALL = re.compile(
    r"clients? (\d+(?:, \d+)*)(?: of (.+?))? (acquire|release|renew|check|end|inspect|write|read)s?\b(.*?): (.*)"
)
#: The type and the errors of a completion, by the start of a result.
RESULTS = {
    "granted|released|renewed|accepted|lost|returned|answered|free|held with": ("ok", None),
    "refused after": ("fail", "timeout"),
    "refused|still held": ("fail", "held"),
    "not the holder": ("fail", "not-held"),
    "rejected": ("fail", "stale-token"),
    "gave up": ("info|fail", "gave.up"),
    "died without": ("info|fail", "killed|died"),
    "failed": ("fail", None),
    "outcome unknown": ("info", None),
}


def check(entry, run):
    steps = [step.strip().split(" s  ", 1) for step in entry.get("steps", ())]
    times = [float(time) for time, _ in steps]
    assert times == sorted(times)
    evidence = entry.get("evidence", ())
    for (time, text), support in zip(steps, evidence, strict=True):
        try:
            _step(float(time), text, support, run)
        except AssertionError as problem:
            raise AssertionError(f"{time} s  {text}") from problem
    if steps:
        _nothing_is_missing({index for support in evidence for index in support["events"]}, run)


def _step(time, text, support, run):
    indexes, requests = support["events"], [run.wire[index] for index in support["requests"]]
    events = [run.events[index] for index in indexes]
    assert events or requests
    if omitted := re.match(r"\((\d+) more", text):
        assert int(omitted[1]) == len(events or requests)
        for grants in re.findall(r"with (\d+) grant", text):
            assert int(grants) == len(set(indexes) & set(run.calls("acquire", "ok")))
    elif not events:
        assert is_at(time, requests[0])
        _repeats(text, requests)
        _requests(text, requests, int(text.split()[1]), run, each=len(requests))
    elif text.startswith("until "):
        _outage(time, text, indexes, run)
    elif readers := re.fullmatch(r"(\d+) clients? acquired it in shared mode, and did not release it: (.+)", text):
        _readers(time, int(readers[1]), readers[2], indexes, run)
    elif events[0]["f"] == "witness":
        _witness(time, text, events, run)
    elif indexes[0] in run.ends:
        _calls(time, text, indexes, run)
        if requests:
            assert all(events[0]["time"] <= request["time"] for request in requests)
            _requests(text, requests, run.client(indexes[0]), run)
    else:
        (event,) = events
        (fault_line if "action" in value(event) else report_line)(time, text, event, run)


def _repeats(text, ends):
    folded = re.search(r"\((\d+) times, until (\S+) s\)", text)
    assert len(ends) == (int(folded[1]) if folded else 1)
    assert not folded or is_at(folded[2], max(ends, key=seconds))


def _calls(time, text, calls, run):
    found = CALL.match(text)
    assert found
    clients, given, verb, options, result = found.groups()
    assert set(map(int, clients.split(", "))) == set(map(run.client, calls))
    if nodes := run.nodes_in(given or options.partition("through")[2]):
        assert nodes == set(map(run.node, calls))
        assert not run.roams
    assert all(run.may_have_served(node) for by in re.findall(r", by ([^;\[]+)", result) for node in run.nodes_in(by))
    for call in calls:
        asked = value(run.events[call])
        assert run.events[call]["f"] == FUNCTIONS.get(verb, verb)
        assert ("shared" in options) == bool(asked.get("shared"))
        for words, field, unit in (("for", "lease_ms", 1000), ("up to", "wait_ms", 1000), ("token", "token", 1)):
            for number in re.findall(rf"{words} ([\d.e+]+)", options):
                assert math.isclose(float(number) * unit, asked[field], rel_tol=1e-5)
    first = calls[0]
    if result.startswith("no answer yet"):
        assert is_at(time, run.events[first])
        assert run.ends[first] is None or not run.cited or run.ends[first]["index"] > run.shown
        return
    kind, error = next(ending for start, ending in RESULTS.items() if re.match(start, result))
    for end in map(run.last, calls):
        assert re.fullmatch(kind, end["type"])
        assert error is None or re.fullmatch(error, end["error"])
        if end["type"] == "ok" and verb in ("acquire", "inspect"):
            assert value(end).get("token") == next(map(int, re.findall(r"token (\d+)", result)), None)
    _repeats(result, list(map(run.last, calls)))
    assert is_at(next(iter(re.findall(r"arrives at (\S+) s", result)), time), run.last(first))
    assert all(is_at(start, run.events[first]) for start in re.findall(r"called at (\S+) s", result))


def _readers(time, count, clients, grants, run):
    listed = list(map(int, clients.split(", ")))
    assert (count, listed) == (len(listed), sorted(set(map(run.client, grants))))
    assert all(
        (run.asked(one, "shared") and one in run.holding(None, time - ROUNDING_S)) or is_at(time, run.last(one))
        for one in grants
    )


def _witness(time, text, events, run):
    assert is_at(time, events[0])
    _repeats(text, events)
    assert run.nodes_in(text) == {event["node"] for event in events if "node" in event and not run.roams}
    for event in events:
        answer = {"ok": "succeeded", "error": "outcome unknown"}.get(value(event)["answer"], "refused")
        assert re.search(f"{value(event)['call']}s .*: {answer}", text)
        assert ("older" in text) == (event["key"] != run.key)


def _requests(text, requests, client, run, each=1):
    assert {request["client"] for request in requests} == {f"client-{client}"}
    replies = {one.get("of"): one["label"] for one in reversed(run.wire.values()) if one["kind"] == "reply"}
    sent = Counter((label(one), replies.get(one["index"])) for one in requests)
    listed = re.sub(r" \((lost|not executed|delayed.*?)\)", "", text[text.rindex(" [") + 2 : text.rindex("]")])
    said = Counter()
    for part in (part for part in listed.split(", ") if part != "..."):
        name, reply, count = re.fullmatch(r"(.+?)(?: to \S+)?(?: -> (.*?))?(?: x(\d+))?", part).groups()
        said[name, reply] += int(count or each)
    assert said <= sent if "..." in listed else said == sent


def _outage(time, text, calls, run):
    until, count, noun, outcome, rest = re.match(
        r"until (\S+) s, on any lock: (\d+) (.+?)s? (failed|succeeded|refused|gave up)(.*)", text
    ).groups()
    last = max(map(run.last, calls), key=lambda event: event["index"])
    assert (int(count), is_at(time, run.events[calls[0]]), is_at(until, last)) == (len(calls), True, True)
    f = FUNCTIONS.get(noun, noun)
    assert {run.events[call]["f"] for call in calls} == {f}
    worked = set(
        run.calls(f, "ok", calls[0], last["index"]) + run.calls(f, "held", calls[0], last["index"]) * (f == "lost")
    )
    assert worked == set(calls) if outcome == "succeeded" else worked.isdisjoint(calls)
    by_node = re.findall(r", (\d+) (?:through|by clients of) ([^,]+)", rest.partition(";")[0])
    said = {node: int(number) for number, name in by_node for node in run.nodes_in(name)}
    assert not said or (said == Counter(filter(None, map(run.node, calls))) and not run.roams)


def fault_line(time, text, event, run):
    if value(event)["action"] == "inject":
        kind = event["f"].removeprefix("client-")
        assert re.search(FAULTS.get(kind, kind), text)
        assert all(has_size(run, event, size) for size in re.findall(rf"\({SIZE}\)", text))
        assert seconds(event) - ROUNDING_S < time < seconds(run.stage(event, "injected")) + ROUNDING_S
    else:
        assert re.search("ends|restarted|right time|no longer", text)
        assert is_at(time, event)
    assert run.nodes_in(text) <= reached(run.stage(event, "inject")) | reached(run.stage(event, "injected"))


def report_line(time, text, event, run):
    words = {"leader": "lead", "exit": "dead", "ready": "probe", "replicas": "positions"}
    assert re.search(words.get(event["f"], event["f"][:3]), text)
    said = value(event)
    assert is_at(time, event) or (event["f"] == "leader" and 0 < seconds(event) - time < MONITOR_LAG_S)
    if "node" in said:
        assert run.nodes_in(text.partition(":")[0]) == {said["node"]}
    assert all(int(term) == said["term"] for term in re.findall(r", term (\d+)$", text))
    for reading in said.get("readings", ()):
        assert re.search(rf"{reading['node']}\)? at {reading['position']} \({reading['digest'][:8]}", text)


def _nothing_is_missing(supported, run):
    if len({run.events[call]["key"] for call in run.cited}) == 1:
        for f in ("acquire", "release", "renew"):
            assert supported >= set(run.calls(f, "ok", run.cited[0], run.shown, run.key)), f"a {f} is missing"
    for fault in run.faults if run.cited else ():
        is_of_nodes = not re.search("client|reply|request", fault["f"])
        if is_of_nodes and run.stage(fault, "injected")["index"] < run.shown:
            assert fault["index"] in supported, f"a {fault['f']} is missing"
