"""A short notation for a history together with its requests."""

import re

import checker
from checker import Options, Promises
from checker.history import History
from cluster.wire.log import Record
from fencepost.results.diagnosis.blame import Blame
from tests.checker import script


def blame(claim, text, *, on_files=False, **promises):
    """Return the evidence of a violation. Beside history events, `text` has lines `> CLIENT REQUEST [REPLY]` for an
    exchange, and the same with `held`, `delivered`, `lost` or `unanswered`. A `+` in a label stands for a blank, and
    `@2` after a request for a second connection."""
    events, wire = [], []

    def add(kind, of=None):
        name = label.replace("+", " ")
        wire.append(
            Record(len(wire) + 1, number * 10**8, kind, f"client-{client}", "n1", connection, name, of, file=on_files)
        )
        return len(wire)

    for number, line in enumerate(text.split(";"), 1):
        if not (found := re.fullmatch(r"\s*(>|held|delivered|lost|unanswered) (\d) (\S+) ?(.*)", line)):
            events.append(f"@ {number / 10}\n{line}")
            continue
        verb, client, label, answer = found.groups()
        label, connection = label.removesuffix("@2"), 1 + label.endswith("@2")
        request = next(one.of for one in wire if one.kind == "held") if verb == "delivered" else add("request")
        if fate := {"held": "held", "delivered": "delivered", "lost": "dropped"}.get(verb):
            add(fate, request)
        if verb not in ("held", "lost"):
            label = answer or label
            reply = add("reply", request)
            if verb == "unanswered":
                add("dropped", reply)
    history = History.of(script.events("\n".join(events)))
    results = checker.check(history, [claim], Options(promises=Promises(**promises)))
    assert results.violated == (claim,)
    return Blame(results.claims[claim].findings[0], history, wire, 4)


def grant(client, lease_ms=9000):
    return f"{client} acquire k lease_ms={lease_ms}; > {client} SET; {client} ok"


def fault(kind, target):
    return f'nemesis {kind} {{"fault": "f", "action": "injected", "targets": ["{target}"], "evidence": "seen"}}'


EXPIRED = grant(0, 100)


def refused(client):
    return f"{client} acquire k lease_ms=9000 wait_ms=0; > {client} PING; {client} fail held"


STUCK = "; ".join([refused(1)] * 30)
