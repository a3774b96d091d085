"""Checks the statements of a bug's entry against the raw lines of its run. It imports nothing from Fencepost.

Each line of `Seen` must have a known form, and agree with its evidence in clients, nodes, counts, results and times.
No change of the lock may be missing. The other rows are prose, of which `PROSE` lists the statements that are checked.
"""

import math
import re
from collections import Counter

#: Times are shown in ms. A fault, a reply under way and an election may be moved into their causal order.
ROUNDING_S, MONITOR_LAG_S = 0.00051, 1.5
CALL = re.compile(
    r"clients? (\d+(?:, \d+)*)(?: of (.+?))? (acquire|release|renew|check|end|inspect|write|read)s?\b(.*?): (.*)"
)
FUNCTIONS = {"check": "lost", "`held` check": "lost", "end": "release", "renewal": "renew"}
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
#: The words for each kind of fault. Any other is called by its name.
FAULTS = {
    "kill": "kill|exiting",
    "disk-lose-unsynced": "killed, losing|disk-lose",
    "partition": "partition|cut off|(cannot|could not) (send|receive)|links between|unreachable",
    "power-cut": "power",
    "large-packets": "large.packets",
    "loss": r"dropping packets|\bloss\b",
    "duplicate": "duplicat",
    **{kind: kind for kind in ("pause", "stop", "clock", "delay", "reset", "flapping", "throttle", "reorder")},
}


class Run:
    """A history and a wire log as lists of dictionaries, and the position at which the violation had shown."""

    def __init__(self, events, wire=(), cited=(), *, roams=False):
        self.events, self.wire, self.roams = events, {one["index"]: one for one in wire}, roams
        self.clients = next((value(one)["clients"] for one in self.of("phase") if "clients" in value(one)), 10**9)
        self.ends, running = {}, {}
        for event in (one for one in events if isinstance(one["process"], int)):
            caller = event["process"], event["f"]
            if event["type"] == "invoke":
                running[caller] = event["index"]
                self.ends[event["index"]] = None
            elif caller in running:
                self.ends[running.pop(caller)] = event
            else:  # a library's notice of a loss
                self.ends[event["index"]] = event | {"type": "ok"}
        self.cited = sorted(cited)
        self.shown = max((self.last(call)["index"] for call in cited), default=len(events))
        self.faults = [one for one in events if value(one).get("action") == "inject"]
        named = [one.get("node") or value(one).get("node") for one in events]
        self.names = {*filter(None, named), *(node for one in self.faults for node in reached(one))}

    def of(self, f):
        return [one for one in self.events if one["f"] == f and one["process"] == "nemesis"]

    def last(self, call):
        return self.ends[call] or self.events[call]

    def client(self, call):
        return self.events[call]["process"] % self.clients

    def node(self, call):
        return self.events[call].get("node") or self.last(call).get("node")

    def nodes_in(self, text):
        return self.names.intersection(re.findall(r"[\w-]+", text))

    def calls(self, f, ending, start=0, end=math.inf, key=None):
        """Return the calls between two positions whose type or error is `ending`."""
        within = (call for call in self.ends if start <= call and self.last(call)["index"] <= end)
        alike = (call for call in within if self.events[call]["f"] == f and key in (None, self.events[call]["key"]))
        return [call for call in alike if ending in (self.last(call)["type"], self.last(call).get("error"))]

    def stage(self, fault, *actions):
        own = (one for one in self.of(fault["f"]) if value(one).get("fault") == value(fault)["fault"])
        return next((one for one in own if value(one)["action"] in actions), self.events[-1])

    @property
    def key(self):
        return self.events[self.cited[0]]["key"]


def value(event):
    return event.get("value") or {}


def seconds(event):
    return event["time"] / 1e9


def is_at(time_s, event):
    return abs(float(time_s) - seconds(event)) < ROUNDING_S


def reached(fault):
    cuts = value(fault).get("detail", {}).get("cuts", ())
    return {*value(fault).get("targets", ()), *(node for link in cuts for node in link)}


def check(entry, run):
    """Raise AssertionError for the first statement of an entry, as `bugs.json` has it, that its run contradicts."""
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
    _when(entry.get("when", ""), run)
    prose = "\n".join(entry.get(field, "") for field in ("sentence", "when", "cause", "seen"))
    for pattern, is_true in PROSE.items():
        for found in re.finditer(pattern, re.sub(r"\w+ \((?!the |thread |token )([\w-]+)\)", r"\1", prose)):
            assert is_true(run, *found.groups()), found[0]


# The lines of Seen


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
    elif events[0]["f"] == "witness":
        _witness(time, text, events, run)
    elif indexes[0] in run.ends:
        _calls(time, text, indexes, run)
        if requests:
            assert all(events[0]["time"] <= request["time"] for request in requests)
            _requests(text, requests, run.client(indexes[0]), run)
    else:
        (event,) = events
        (_fault if "action" in value(event) else _report)(time, text, event, run)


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
    assert all(_may_have_served(run, node) for by in re.findall(r", by ([^;\[]+)", result) for node in run.nodes_in(by))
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
    sent = Counter((re.sub(r"(EVAL\w*) \w{4}", r"\1", one["label"]), replies.get(one["index"])) for one in requests)
    listed = re.sub(r" \((lost|not executed|delayed.*?)\)", "", text[text.rindex(" [") + 2 : text.rindex("]")])
    said = Counter()
    for part in (part for part in listed.split(", ") if part != "..."):
        label, reply, count = re.fullmatch(r"(.+?)(?: to \S+)?(?: -> (.*?))?(?: x(\d+))?", part).groups()
        said[label, reply] += int(count or each)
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


def _fault(time, text, event, run):
    if value(event)["action"] == "inject":
        kind = event["f"].removeprefix("client-")
        assert re.search(FAULTS.get(kind, kind), text)
        assert seconds(event) - ROUNDING_S < time < seconds(run.stage(event, "injected")) + ROUNDING_S
    else:
        assert re.search("ends|restarted|right time|no longer", text)
        assert is_at(time, event)
    assert run.nodes_in(text) <= reached(run.stage(event, "inject")) | reached(run.stage(event, "injected"))


def _report(time, text, event, run):
    words = {"leader": "lead|elected", "exit": "dead", "ready": "probe", "replicas": "positions"}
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


# The other rows


def _when(text, run):
    """Check that each kind of fault that `When` names had begun by the violation."""
    if "before this fault" in text:
        return
    if text.endswith("no fault was active") and run.cited:
        spans = ((run.stage(one, "injected")["index"], run.stage(one, "heal")["index"]) for one in run.faults)
        assert not any(start < run.shown < end for start, end in spans), text
    earlier = {fault["f"].removeprefix("client-") for fault in run.faults if fault["index"] <= run.shown}
    for kind in earlier:
        text = re.sub(FAULTS.get(kind, kind), "", text)
    for kind in {fault["f"] for fault in run.faults} - earlier:
        assert not re.search(FAULTS.get(kind, kind), text), f"the {kind} came later"


def _may_have_served(run, node):
    """Return whether the history shows more of a node than that a roaming client was given it."""
    leaders = {value(event)["node"] for event in (*run.of("leader"), *run.of("primary"))}
    return not run.roams or node not in run.names or node in leaders or any(node in reached(one) for one in run.faults)


def _granted_nothing(run):
    return not run.cited or not run.calls("acquire", "ok", run.cited[0], run.shown)


def _forgot(run):
    """Return False if a new leader refused the lock to a rival, and then drew a later token."""
    grants = [call for call in run.cited if call in run.calls("acquire", "ok", key=run.key)]
    tokens = [value(run.last(call)).get("token") for call in grants]
    elected = [event for event in run.of("leader") if run.cited[0] < event["index"] < run.shown]
    if len(grants) != 2 or not elected or (None not in tokens and tokens[0] >= tokens[1]):
        return True
    since = max(event["index"] for event in (*elected, *run.faults) if event["index"] < run.shown)
    return value(elected[-1])["node"] not in map(run.node, run.calls("acquire", "held", since, grants[1], run.key))


def _confirmed_while_cut(run, node, noun):
    calls = run.calls({"grant": "acquire", **FUNCTIONS}.get(noun, noun), "ok", end=run.shown)
    faults = ((fault["index"], run.stage(fault, "healed")["index"]) for fault in run.faults if node in reached(fault))
    return any(start < call < end for start, end in faults for call in calls)


def _all_failed(run, count, noun):
    f = FUNCTIONS.get(noun, noun)
    calls = [call for call in run.ends if run.events[call]["f"] == f and run.cited[0] <= call]
    ends = [run.last(call) for call in calls if run.last(call)["index"] <= run.shown]
    return len(ends) == int(count) and not any(end["type"] == "ok" or end.get("error") == "held" for end in ends)


def _was_silent(run, client, length_s):
    own = [seconds(one) for one in run.wire.values() if (one["kind"], one["client"]) == ("request", f"client-{client}")]
    return any(not any(start < time < start + float(length_s) - 0.1 for time in own) for start in own)


def _were_granted(run, *clients):
    late = [call for call in run.calls("acquire", "info", end=run.shown) if "token" in value(run.last(call))]
    return set(map(int, clients)) <= set(map(run.client, late + run.calls("acquire", "ok", end=run.shown)))


def _has_led(run, node):
    return node not in run.names or node in (value(event)["node"] for event in run.of("leader"))


def _sent(run, label, client):
    return any(one["client"] == f"client-{client}" and label in one["label"] for one in run.wire.values())


def _stayed_at(run, node, position):
    readings = value(run.of("replicas")[-1])["readings"]
    own = max(one["position"] for one in readings if one["node"] == node)
    return own == int(position) < max(one["position"] for one in readings)


PROSE = {
    r"no node granted any lock|no lock was granted": _granted_nothing,
    r"forgot it": _forgot,
    r"led term \d+.*\nno fault was active": lambda run: not run.faults,  # such a violation has no time
    r"(?:gets \S+ from|through) ([\w-]+)": _may_have_served,
    r"([\w-]+) (?:confirmed|granted|answered)": _may_have_served,
    r"([\w-]+) confirmed (?:a|the) (\w+) while it was": _confirmed_while_cut,
    r"all (\d+) (.+?)s in .* failed": _all_failed,
    r"client (\d+) sent no request for (\S+) s": _was_silent,
    r"lient (\d+) acquired .* while client (\d+) held it": _were_granted,
    r"confirmed the lock to client (\d+)": _were_granted,
    r"([\w-]+)(?: took over|, the leader,)": _has_led,
    r"(?m)^([A-Z]+) from client (\d+)": _sent,
    r"state of ([\w-]+) lacks .* stayed at position (\d+)": _stayed_at,
}
