"""Histories as lines with times, in which faults meet the holders of the key `a`."""

import json

import checker
from checker import Options, Promises
from checker.promises import EVERYTHING
from tests.checker import script

LEADER = (0, 'nemesis leader {"node": "n2", "term": 1}')
SESSION = {"lease": "session", "survives": EVERYTHING}
RENEWED = {"lease": "renewed", "survives": EVERYTHING}
RAISES = "info raised ConnectionError: refused"


def events(lines):
    lines = sorted([(0, 'nemesis phase {"name": "main", "clients": 5}'), *lines], key=lambda line: line[0])
    return script.events("".join(f"@ {at}\n{line}\n" for at, line in lines))


def fault(kind, targets, start, end, **detail):
    value = {"fault": f"{kind}{targets}{start}", "targets": targets.split(), "detail": detail, "evidence": "seen"}
    return [
        (at, f"nemesis {kind} {json.dumps({**value, 'action': action})}")
        for at, action in ((start, "injected"), (end, "healed"))
    ]


def acquire(at, process, answer="ok", lease_s=8, took=0.01, wait_s=0):
    return [
        (at, f"{process} acquire a lease_ms={lease_s * 1000} wait_ms={wait_s * 1000}"),
        (at + took, f"{process} {answer}"),
    ]


def release(at, process, answer="ok"):
    return [(at, f"{process} release a"), (at + 0.01, f"{process} {answer}")]


def final(at):
    return [(at, 'nemesis ready {"seconds": 0}'), (at, 'nemesis phase {"name": "final"}')]


def check(claim, lines, nodes=1, **promises):
    """Process 1 is client-1 and uses n1."""
    lines = sorted([(0, 'nemesis phase {"name": "main", "clients": 4}'), *lines], key=lambda line: line[0])
    events = script.events("".join(f"@ {at}\n{line}\n" for at, line in lines))
    return checker.check(events, [claim], Options(promises=Promises(**promises), nodes=nodes))


def outcome(results):
    """Return "invalid", the kind of doubt, the reason of the exemption, or "valid"."""
    (result,) = results.claims.values()
    if result.verdict == "unknown":
        return result.findings[0].data["kind"]
    return next(iter(result.exempted), "valid") if result.verdict == "valid" else result.verdict


def apart(node, others):
    return [link for other in others.split() for link in ([node, other], [other, node])]


def attempts(start, end, answer, process=1):
    return [line for at in range(start, end) for line in acquire(at, process, answer, lease_s=3)]


def elected(at, node):
    return at, f'nemesis leader {{"node": "{node}", "term": 2}}'


def jump(node, seconds, start, end, *, breaks=False, **detail):
    lines = fault("clock", node, start, end, **{"clock": "wall", "jump": round(seconds * 10**9), **detail})
    return [(at, line[:-1] + ', "breaks": ["clock_error"]}' if breaks else line) for at, line in lines]


USED = acquire(1, 1) + release(2, 1)
