"""Constructed histories of a cluster with three nodes: its leaders, faults and calls."""

import json

from checker import History
from tests.checker import script

NODES = ("n1", "n2", "n3")


def leader(at_s, node):
    return at_s, f'nemesis leader {{"node": "{node}", "term": {int(at_s) + 1}}}'


def fault(kind, targets, start_s, end_s=None, **detail):
    """Return the events of a fault. A partition cuts its targets off from the other nodes, and from a client."""
    targets = targets.split()
    if kind == "partition":
        detail["cuts"] = [[a, b] for a in NODES for b in (*NODES, "client-3") if (a in targets) != (b in targets)]
    value = {"fault": f"{kind}{start_s}", "targets": targets, "detail": detail, "evidence": "seen"}
    actions = [(start_s, "inject"), (start_s + 0.01, "injected")]
    actions += [(end_s, "heal"), (end_s + 0.01, "healed")] if end_s else []
    return [(at_s, f"nemesis {kind} {json.dumps(value | {'action': action})}") for at_s, action in actions]


def call(at_s, client, what, answer, key="k"):
    f, _, rest = what.partition(" ")
    return [(at_s - 0.005, f"{client} {f} {key} {rest}"), (at_s, f"{client} {answer}")]


def grant(at_s, client, token="", key="k"):
    return call(at_s, client, "acquire lease_ms=60000", f"ok {token}", key)


def denied(at_s, client):
    return call(at_s, client, "release", "fail not-held")


def history(*parts, **phase):
    lines = [(0, f"nemesis phase {json.dumps({'name': 'main', 'nodes': 3, 'clients': 4} | phase)}")]
    for part in parts:
        lines += part if isinstance(part, list) else [part]
    return History.of(script.events("\n".join(f"@ {at_s}\n{line}" for at_s, line in sorted(lines))))
