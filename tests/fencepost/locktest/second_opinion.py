"""A deliberately naive reader of histories. It lists what looks wrong, and knows no reason why that may be allowed.

It shares no code with the checker, so that a rule which excuses too much cannot excuse it here too. Keep it short.
"""

import json
import math
from collections import defaultdict
from dataclasses import dataclass
from typing import NamedTuple

OVERLAP, TOKEN, EXIT, NO_GRANT = "overlap", "token", "exit", "no grant"
HANG, OUTAGE, NOT_BACK = "hang", "outage", "not back"
#: A call that takes this long without a fault, beyond its wait, has hung.
HUNG_S = 15
#: Clocks differ, so only this share of a lease is certain.
CERTAIN = 0.95


class Item(NamedTuple):
    """Something that looks wrong. `events` are the positions of an exit, of a stale grant, or of overtaken ones."""

    kind: str
    key: str | None
    events: list[int]
    first_s: float
    last_s: float


@dataclass
class Grant:
    event: int
    owner: tuple
    shared: bool
    token: int | None
    asked_s: float
    granted_s: float
    until_s: float


def read(path, *, permits, expires, tokens, patience_s):
    """Return the items of a history file. A lock that `expires` ends with its lease, unless a call renews it."""
    items, faults, calls, named, failing_since = [], set(), {}, {}, {}
    grants = defaultdict(list)
    clients = math.inf
    for event in map(json.loads, path.read_text().splitlines()):
        now_s = event["time"] / 1e9
        value = event.get("value") or {}
        key = event.get("key")
        if not isinstance(event["process"], int):
            if event["f"] == "phase":
                clients = value.get("clients", clients)
            elif event["f"] == "exit":
                items.append(Item(EXIT, None, [event["index"]], now_s, now_s))
                for grant in named.values():  # a process that has ended holds nothing
                    if value.get("client") == f"client-{grant.owner[0]}":
                        grant.until_s = min(grant.until_s, now_s)
            elif value.get("action") == "inject":
                faults.add(value["fault"])
                failing_since.clear()
            elif value.get("action") in ("healed", "skipped"):
                faults.discard(value["fault"])
            continue

        is_notice = (event["f"], event["type"]) == ("lost", "info") and "grant" in value
        if event["type"] == "invoke":
            calls[event["process"]] = event
        call = event if is_notice else calls[event["process"]]
        terms = call.get("value") or {}
        asked_s = call["time"] / 1e9
        lease_end_s = asked_s + CERTAIN * terms.get("lease_ms", 0) / 1000 if expires else math.inf

        if grant := named.get((key, terms.get("grant"))):
            told = is_notice or (event["f"], event["type"]) == ("lost", "ok") or event.get("error") == "not-held"
            if event["f"] == "release" or told:
                grant.until_s = min(grant.until_s, now_s)
            elif (event["f"], event["type"]) == ("renew", "ok") and now_s < grant.until_s:
                grant.until_s = lease_end_s
        if event["f"] != "acquire" or event["type"] == "invoke":
            continue

        holders = [grant for grant in grants[key] if grant.until_s > now_s]
        if event["type"] != "ok":
            if faults or holders:
                failing_since.pop(key, None)
            elif now_s - failing_since.setdefault(key, now_s) > patience_s:
                items.append(Item(NO_GRANT, key, [], failing_since.pop(key), now_s))
            continue

        failing_since.pop(key, None)
        owner = event["process"] % clients, terms.get("thread", 0), terms.get("child", 0)
        new = Grant(call["index"], owner, terms.get("shared", False), value.get("token"), asked_s, now_s, lease_end_s)
        rivals = [grant for grant in holders if grant.owner != owner and not (grant.shared and new.shared)]
        if len(rivals) >= permits and new.until_s > now_s:
            items.append(Item(OVERLAP, key, [grant.event for grant in rivals], rivals[0].asked_s, now_s))
        nested = any(grant.owner == owner for grant in holders)
        if tokens and new.token is not None and not nested:
            earlier = (grant for grant in grants[key] if grant.granted_s < asked_s and grant.token is not None)
            if higher := [grant for grant in earlier if grant.token >= new.token]:
                items.append(Item(TOKEN, key, [new.event], higher[-1].asked_s, now_s))
        grants[key].append(new)
        if "grant" in value:
            named[key, value["grant"]] = new
    return items


def read_silences(path, *, patience_s):
    """Return the hung calls, the outages of a node or client across keys, and the nodes that did not return."""
    items, faults, calls, keys, failing_since = [], set(), {}, set(), {}
    clients, calm_s = math.inf, 0
    for event in map(json.loads, path.read_text().splitlines()):
        now_s = event["time"] / 1e9
        value = event.get("value") or {}
        if not isinstance(event["process"], int):
            clients = value.get("clients", clients) if event["f"] == "phase" else clients
            if event["f"] == "ready" and "error" in value:
                items.append(Item(NOT_BACK, None, [event["index"]], now_s - value["seconds"], now_s))
            elif value.get("action") == "inject":
                faults.add(value["fault"])
                failing_since.clear()
            elif value.get("action") in ("healed", "skipped"):
                faults.discard(value["fault"])
                calm_s = now_s
        elif event["type"] == "invoke":
            calls[event["process"]] = event, event["key"] not in keys
            keys.add(event["key"])
        elif event["f"] != "lost" and not faults:
            call, is_new = calls[event["process"]]
            items += _hang(call, now_s, calm_s, is_new=is_new)
            callers = (call.get("node"), event["process"] % clients) if event["f"] == "acquire" else ()
            items += _outages(callers, failing_since, now_s, patience_s, granted=event["type"] == "ok", is_new=is_new)
    return items


def _hang(call, now_s, calm_s, *, is_new):
    due_s = max(calm_s, call["time"] / 1e9 + (call.get("value") or {}).get("wait_ms", 0) / 1000)
    may_block = call["f"] == "acquire" and not is_new
    if now_s - due_s > HUNG_S and not may_block:
        yield Item(HANG, call["key"], [call["index"]], due_s, now_s)


def _outages(callers, failing_since, now_s, patience_s, *, granted, is_new):
    for caller in callers:
        if granted:
            failing_since.pop(caller, None)
        elif is_new and now_s - failing_since.setdefault(caller, now_s) > patience_s:
            yield Item(OUTAGE, None, [], failing_since.pop(caller), now_s)
