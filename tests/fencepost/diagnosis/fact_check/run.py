"""The raw lines of a run, and what the checks look up in them."""

import math
import re
from functools import cached_property

#: Times are shown in ms. A fault, a reply under way and an election may be moved into their causal order.
ROUNDING_S, MONITOR_LAG_S = 0.00051, 1.5
FUNCTIONS = {
    **dict.fromkeys(("check", "`held` check", "check of its lock", "held?"), "lost"),
    "end": "release",
    "renewal": "renew",
    "grant": "acquire",
}
RESTARTS = ("kill", "stop", "power-cut", "disk-lose-unsynced", "crash-loop", "upgrade")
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
#: What stands in brackets after a fault, such as "delay 50 to 200 ms, share 0.2".
SIZE = r"((?:(?:, )?(?:jump|strobe|delay|rate|share|largest|slow|age|bits|cpu|memory|port) -?\d[^,)]*)+)"


class Run:
    """A history and a wire log as lists of dictionaries, and the position at which the violation had shown.

    `logs` has each node's timed log, `traces` the client, kind and frames of each traced event, and `verdicts` the
    checker's messages.
    """

    def __init__(self, events, wire=(), cited=(), *, promises=None, logs=None, traces=(), verdicts=""):
        self.promises, self.logs, self.traces, self.verdicts = promises or {}, logs or {}, traces, verdicts
        roams = self.promises.get("connects_to") == "any"
        self.events, self.wire, self.roams = events, {one["index"]: one for one in wire}, roams
        self._nemesis = [one for one in events if one["process"] == "nemesis"]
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
        #: The outcome, token and last time of each call, by `lockd`'s own log.
        self.settled = {}
        self.cited = sorted(cited)
        self.shown = max((self.last(call)["index"] for call in cited), default=len(events))
        self.faults = [one for one in events if value(one).get("action") == "inject"]
        named = [one.get("node") or value(one).get("node") for one in events]
        named += (one["node"] for event in self.of("replicas") for one in value(event).get("readings", ()))
        self.names = {*filter(None, named), *(node for one in self.faults for node in reached(one))}

    def of(self, f):
        return [one for one in self._nemesis if one["f"] == f]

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

    @cached_property
    def shown_s(self):
        return seconds(self.events[min(self.shown, len(self.events) - 1)])

    def start_s(self, call):
        return seconds(self.events[call])

    def end_s(self, call):
        return seconds(self.ends[call] or self.events[-1])

    def took_s(self, call):
        return self.end_s(call) - self.start_s(call)

    def asked(self, call, field):
        return value(self.events[call]).get(field)

    def lease_s(self, call):
        return (self.asked(call, "lease_ms") or 0) / 1000

    def token(self, call):
        return value(self.last(call)).get("token")

    def error(self, call):
        return self.last(call).get("error", "")

    def is_ok(self, call):
        return self.last(call)["type"] == "ok"

    @cached_property
    def on_lock(self):
        """The calls on the cited locks that began before the violation."""
        keys = {self.events[call]["key"] for call in self.cited}
        return [call for call in self.ends if call <= self.shown and self.events[call]["key"] in keys]

    def made(self, noun, client=None, among=None):
        """Return the calls of a kind that a client made on the lock, or `among` the given ones."""
        calls = self.on_lock if among is None else among
        own = (call for call in calls if client is None or self.client(call) == int(client))
        return [call for call in own if self.events[call]["f"] == FUNCTIONS.get(noun, noun)]

    def grants(self, client=None, among=None):
        return [call for call in self.made("acquire", client, among) if self.is_ok(call) or self.token(call)]

    def uses(self, grant, f):
        """Return the releases or renewals of a grant."""
        given = {field: number for field, number in value(self.last(grant)).items() if field in ("grant", "token")}
        later = (call for call in self.made(f, self.client(grant)) if call > grant)
        return [call for call in later if all(self.asked(call, field) in (None, given[field]) for field in given)]

    def holding(self, client, time_s):
        """Return the grants that a client held at a time. A release that failed without effect ends none."""
        got = (grant for grant in self.grants(client) if self.end_s(grant) <= time_s)
        return [one for one in got if time_s <= self._given_up_s(one)]

    def _given_up_s(self, grant):
        # `lockd`'s own log can show the checker that a release which timed out was never applied.
        no_effect = ("not-connected", "no-leader", "not-held", *["timeout"] * ("not released" in self.verdicts))
        ends = (call for call in self.uses(grant, "release") if self.error(call) not in no_effect)
        return min(map(self.start_s, ends), default=math.inf)

    def sent(self, client=None, start_s=0, end_s=math.inf, name=None):
        """Return a client's requests between two times."""
        own = (one for one in self.wire.values() if client is None or one["client"] == f"client-{client}")
        within = (one for one in own if one["kind"] == "request" and start_s <= seconds(one) <= end_s)
        return [one for one in within if name in (None, label(one))]

    def during(self, call, name=None):
        return self.sent(self.client(call), self.start_s(call), self.end_s(call), name)

    @cached_property
    def _sequels(self):
        return {(one.get("of"), one["kind"]): one for one in reversed(self.wire.values())}

    def sequel(self, message, kind):
        """Return the reply to a message, or the record of a fault that hit it."""
        return message and self._sequels.get((message["index"], kind))

    def reply(self, request):
        return (self.sequel(request, "reply") or {}).get("label", "")

    def arrival_s(self, message):
        """Return when a request or a reply arrived; infinity if it never did."""
        if message and message.get("file") and not self.sequel(message, "rejected") and self.sequel(message, "reply"):
            return max(seconds(self.sequel(message, "reply")), seconds(self.sequel(message, "delivered") or message))
        if delivered := self.sequel(message, "delivered"):
            return seconds(delivered)
        is_lost = not message or any(self.sequel(message, kind) for kind in ("held", "dropped", "rejected"))
        return math.inf if is_lost else seconds(message)

    @cached_property
    def earlier_faults(self):
        return [fault for fault in self.faults if fault["index"] <= self.shown]

    def active(self, start_s, end_s):
        """Return the faults that can have been active at some time between two."""
        begun = (fault for fault in self.faults if seconds(fault) <= end_s)
        return [fault for fault in begun if start_s <= seconds(self.stage(fault, "healed", "skipped"))]

    def detail(self, fault):
        return value(fault).get("detail", {}) | value(self.stage(fault, "injected")).get("detail", {})

    def targets(self, fault):
        return {*value(fault).get("targets", ()), *value(self.stage(fault, "injected")).get("targets", ())}

    def cuts(self, *faults):
        return {tuple(link) for fault in faults for link in self.detail(fault).get("cuts", ())}

    @cached_property
    def size(self):
        return next((value(one)["nodes"] for one in self.of("phase") if "nodes" in value(one)), len(self.names))

    def unreachable(self, node, faults):
        """Return the nodes with which a node cannot exchange messages under these faults."""
        cuts = self.cuts(*(fault for fault in faults if fault["f"] == "partition"))
        down = (self.targets(fault) for fault in faults if fault["f"] in (*RESTARTS, "pause"))
        lost = set().union(*down, *(link for link in cuts if node in link))
        return {other for other in lost if other != node and not other.startswith("client-")}

    def is_minority(self, node, faults):
        return 2 * len(self.unreachable(node, faults)) >= self.size

    def leaders(self, start_s=0, end_s=math.inf):
        """Return the nodes that were seen to lead between two times, in order."""
        seen = sorted((*self.of("leader"), *self.of("primary")), key=seconds)
        return [value(one)["node"] for one in seen if start_s <= seconds(one) <= end_s]

    def may_have_served(self, node):
        """Return whether the history shows more of a node than that a roaming client was given it."""
        if node.startswith("client-"):  # faults name their clients as they name nodes
            return False
        return not self.roams or node in self.leaders() or any(node in reached(one) for one in self.faults)


def value(event):
    return event.get("value") or {}


def seconds(event):
    return event["time"] / 1e9


def is_at(time_s, event):
    return abs(float(time_s) - seconds(event)) < ROUNDING_S


def reached(fault):
    cuts = value(fault).get("detail", {}).get("cuts", ())
    return {*value(fault).get("targets", ()), *(node for link in cuts for node in link)}


def has_size(run, fault, text):
    """Return whether each setting in a text is that of a fault."""
    for name, amount in (part.split(" ", 1) for part in text.split(", ")):
        recorded = run.detail(fault).get(name, run.detail(fault).get(f"{name}_ms"))
        numbers = {
            float(one) * (1e9 if amount.endswith(" s") else 1) for one in re.findall(r"-?[\d.]+(?:e\+\d+)?", amount)
        }
        wanted = set(recorded) if isinstance(recorded, list) else {recorded}
        if None in wanted or len(numbers) != len(wanted):
            return False
        if not all(math.isclose(*pair, rel_tol=1e-5) for pair in zip(sorted(numbers), sorted(wanted), strict=True)):
            return False
    return True


def label(message):
    return re.sub(r"(EVAL\w*) \w{4}", r"\1", message["label"])


def lasts(text, length_s):
    """Return whether a duration such as "1.5 s" or "20 ms" is this length, rounded."""
    number, unit = text.split()
    scale = 1000 if unit == "ms" else 1
    return abs(float(number) - length_s * scale) <= 0.51 * 10 ** -len(number.partition(".")[2])


def quotes(text, original):
    """Return whether a text is part of the original, apart from white space, shortening and the names of keys."""
    return all("".join(part.split()) in "".join(original.split()) for part in re.split(r"\.\.\.|the lock", text))
