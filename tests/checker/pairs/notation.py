"""A short notation for histories with their options, and for pairs of them.

Statements are separated by `;`. Times are in seconds: `2`, a period `2-5`, an open one `2-`, or a series `2..9/3`.

    lease=session nodes=1           promises and options; by default three nodes, and a lock that survives everything
    2-5 c1 acquire held wait=3      a call on the key `a`, with one of `OUTCOMES`; client N uses node nN, c4 n1 again
    6 c1* release                   it names the client's latest grant; a star marks the call that a test asks about
    5-9 pause n2,n3                 a fault and its detail; a partition isolates its targets, or has `cuts=n1~n2,c1>n3`
    0 leader n2; 7-9 busy n1        other events; also `final`, `entry`, `witness`, and any other by its name

A call's fields go into its invocation, and `reply.NAME` into its completion. A `bare` grant has no handle, and `of=1`
names client 1's grant. `key=fresh` is a new key each time. A fault may have the times `injected` and `heals`.

`{this|that}` makes a pair. A table has one in each line, as `name: text`. Its test must hold for `this` only.
"""

import dataclasses
import json
import re
from functools import cached_property

import pytest

import checker
from checker import Event, Options, Promises
from checker.check import exemptions_of
from checker.faults.disturbed_time import DisturbedTime
from checker.faults.traits import TRAITS
from checker.history import NEMESIS
from checker.options import Plan, Writes
from checker.promises import EVERYTHING
from checker.timeline import Timeline

CLIENTS = 10
OUTCOMES = {
    "ok": ("ok", None),
    "held": ("fail", "held"),
    "not-held": ("fail", "not-held"),
    "waited": ("fail", "timeout"),
    "failed": ("fail", "no-leader"),
    "unsent": ("fail", "not-connected"),
    "declined": ("fail", "raised ConnectionError"),
    "raised": ("info", "raised ConnectionError"),
    "bug": ("info", "raised KeyError"),
    "hung": ("info", "no answer within its limit"),
    "ended": ("info", "the process ended"),
    **{error: ("info", error) for error in ("timeout", "gave-up", "killed", "cancelled", "abandoned")},
}
_ALTERNATIVES = re.compile(r"\{([^{}|]*)\|([^{}|]*)\}")
_PROMISES = {field.name for field in dataclasses.fields(Promises)}


def ns(seconds):
    return round(float(seconds) * 1e9)


def pairs(common, table):
    """Turn a question about a `Run` into a test of each pair in the table. All runs start with `common`."""
    lines = re.sub(r";\n\s+", "; ", table).strip().splitlines()
    texts = dict(line.strip().split(": ", 1) for line in lines)
    assert len(texts) == len(lines), "two pairs have the same name"

    def decorate(question):
        @pytest.mark.parametrize("text", texts.values(), ids=texts)
        def test(text):
            runs = [Run(_ALTERNATIVES.sub(side, f"{common}; {text}")) for side in (r"\1", r"\2")]
            answers = [bool(question(run)) for run in runs]
            assert answers == [True, False], answers

        return test

    return decorate


class Run:
    def __init__(self, text):
        self._settings = {"nodes": 3, "survives": EVERYTHING}
        self._lines = []
        for statement in filter(None, map(str.split, text.split(";"))):
            words = [word for word in statement if "=" not in word]
            fields = dict(_field(word) for word in statement if "=" in word)
            if not words:
                self._settings |= fields
                continue
            for start, end in _periods(words[0], fields.pop("took", 0.01)):
                self._add(start, end, *words[1:], **fields)
        self._marked, self._writes = [], {}
        self.history = checker.History.of(list(self._events()))
        self.marked = [call for call in self.history.operations if call.index in self._marked]

    @property
    def call(self):
        return self.marked[0]

    @cached_property
    def options(self):
        promises = {name: value for name, value in self._settings.items() if name in _PROMISES}
        options = {name: value for name, value in self._settings.items() if name not in {*_PROMISES, "checks"}}
        if "scripted" in options:
            options["plan"] = Plan(clients=CLIENTS, scripted=options.pop("scripted"))
        return Options(**{"promises": Promises(**promises), "writes": self._writes, **options})

    @cached_property
    def exemptions(self):
        return exemptions_of(self.history.operations, Timeline.of(self.history.events), self.options)

    @cached_property
    def time(self):
        return DisturbedTime(self.exemptions, self.history.operations)

    @property
    def faults(self):
        return self.exemptions.impacts.all

    @cached_property
    def results(self):
        return checker.check(self.history, self._settings["checks"], self.options)

    @property
    def findings(self):
        return [finding for result in self.results.claims.values() for finding in result.findings]

    @property
    def kinds(self):
        return [finding.data.get("kind") for finding in self.findings]

    def _add(self, start, end, name, /, *words, **fields):
        if re.fullmatch(r"c\d\*?", name):
            self._add_call(start, end, name, *words, **fields)
        elif name in TRAITS:
            self._add_fault(start, end, name, _names(words[0]) if words else [], fields)
        elif name == "leader":
            self._note(start, name, {"node": words[0], "term": len(self._lines)})
        elif name == "final":
            self._note(start, "phase", {"name": name})
        elif name == "entry":
            self._note(start, name, {"address": words[0]})
        elif name == "witness":
            place = fields.pop("key", "a"), fields.pop("node", "n2")
            self._note(end, name, {"call": words[0], "answer": words[1], "began_ns": start, **fields}, *place)
        else:
            node = {"node": words[0]} if words else {}
            self._note(end, name, {"ms": (end - start) // 10**6, **node, **fields})

    def _note(self, time, name, value, key=None, node=None):
        self._lines.append((time, NEMESIS, "info", name, key, value, None, node))

    def _add_fault(self, start, end, kind, targets, detail):
        injected = ns(detail.pop("injected")) if "injected" in detail else start
        heals = ns(detail.pop("heals")) if "heals" in detail else end
        value = {
            "fault": f"f{len(self._lines)}",
            "targets": targets,
            "detail": detail,
            "evidence": detail.pop("evidence", "seen"),
        }
        value["breaks"] = ["clock_error"] * detail.pop("breaks", False)
        if "cuts" in detail:
            detail["cuts"] = [link for cut in detail["cuts"].split(",") for link in _links(cut)]
        elif kind == "partition":
            others = [f"n{number + 1}" for number in range(self._settings["nodes"])]
            cuts = (f"{target}~{other}" for target in targets for other in others if other not in targets)
            detail["cuts"] = [link for cut in cuts for link in _links(cut)]
        if "jump" in detail:
            detail.update(clock=detail.get("clock", "wall"), jump=ns(detail["jump"]))
        verified = "skipped" if detail.pop("skipped", False) else "injected"
        for time, action in ((start, "inject"), (injected, verified), (heals, "heal"), (end, "healed")):
            if time is not None:
                self._note(time, kind, {**value, "action": action})

    def _add_call(self, start, end, caller, call, outcome="ok", key="a", **fields):
        client = int(caller[1])
        node = fields.pop("node", f"n{(client - 1) % self._settings['nodes'] + 1}")
        key = f"k{len(self._lines)}" if key == "fresh" else key
        reply = {name.removeprefix("reply."): fields.pop(name) for name in list(fields) if name.startswith("reply.")}
        if call in ("acquire", "renew") and (lease_s := fields.pop("lease", 8)) is not None:
            fields["lease_ms"] = round(lease_s * 1000)
        if call == "acquire":
            fields.setdefault("wait_ms", round(fields.pop("wait", 0) * 1000))
        if call in ("inspect", "read") or (call == "acquire" and "token" in fields):
            reply["token"] = fields.pop("token", None)
        if fields.pop("bare", False):
            reply["bare"] = True
        if call in ("read", "write"):
            fields["data"] = reply["data"] = "x"
        type, error = OUTCOMES[outcome]
        self._lines.append((start, client, "invoke", call, key, {**fields, "marked": "*" in caller}, None, node))
        if end is not None:
            self._lines.append((end, client, type, call, key, reply, fields.get("error", error), node))

    def _events(self):
        yield Event(0, 0, NEMESIS, "info", "phase", None, {"name": "main", "clients": CLIENTS})
        processes, grants = list(range(CLIENTS)), {}
        for index, line in enumerate(sorted(self._lines, key=lambda line: line[0]), 1):
            time, client, type, call, key, value, error, node = line
            if client == NEMESIS:
                yield Event(index, *line)
                continue
            if value.pop("marked", False):
                self._marked.append(index)
            if "wrote" in value:
                self._writes[index] = Writes(*map(ns, value["wrote"]), to_lock=value.get("to_lock", False))
            if (call, type) == ("acquire", "ok"):
                grants[client, key] = value if value.pop("bare", False) else {"grant": index, **value}
                value = grants[client, key]
            elif type == "invoke" and call in ("release", "renew", "lost", "write"):
                value = {**grants.get((value.pop("of", client), key), {}), **value}
            yield Event(index, time, processes[client], type, call, key, value, error, node)
            processes[client] += CLIENTS * (type == "info")


def _periods(text, took_s):
    if series := re.fullmatch(r"(.+)\.\.(.+)/(.+)", text):
        first, last, step = map(ns, series.groups())
        return [(start, start + ns(took_s)) for start in range(first, last + 1, step)]
    start, is_period, end = text.partition("-")
    if not is_period:
        return [(ns(start), ns(start) + ns(took_s))]
    return [(ns(start), ns(end) if end else None)]


def _field(word):
    name, _, text = word.partition("=")
    try:
        return name, json.loads(text)
    except ValueError:
        return name, text[1:-1].split(",") if text.startswith("[") else text


def _names(text):
    return [re.sub(r"^c(?=\d)", "client-", name) for name in re.split("[,~>]", text)]


def _links(cut):
    link = _names(cut)
    return [link, link[::-1]] if "~" in cut else [link]
