"""Constructed histories for the runs of a test or a search, and the lock that they are about."""

import json
import tempfile
from copy import deepcopy
from dataclasses import dataclass
from unittest import mock

import pytest

from cluster.errors import PlaceError
from cluster.places.docker import engine
from cluster.places.docker.compose import compose_cli
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.findings.accepted import Accepted

ROLES = {"n1": "leader", "n2": "follower", "n3": "follower"}
TERMS = "lease_ms=3000 wait_ms=0"
ADAPTER = """
class Lock:
    {place}
    promises = {promises!r}
    def __init__(self, server): ...
    def acquire(self, key, lease_s, wait_s): ...
    def release(self, lock): ...
"""
CLUSTER = 'compose = {"file": "compose.yaml", "port": 8000}; leader = {"http": "/status", "match": "leader"}'
COMPOSE = {"services": {node: {"image": "lock", "expose": ["8000"]} for node in ROLES}}


# Parts of histories, in the notation of tests/checker/script.py. `{t+N}` is N seconds after the part begins.


def turn(client, key):
    return f"{client} acquire {key} {TERMS}\n{client} ok\n{client} release {key}\n{client} ok\n"


def fine(key):
    return f"0 acquire {key} {TERMS}\n0 ok\n1 acquire {key} {TERMS}\n1 fail held\n0 release {key}\n0 ok\n{turn(1, key)}"


TWO_HOLDERS = f"0 acquire k1 {TERMS}\n0 ok\n{turn(2, 'k1')}0 release k1\n0 ok\n"
#: Two holders of a renewed lock after a stall of 1.2 s. The checker's verdict on mutual exclusion is `unknown`.
DOUBTED = f'0 acquire k1 lease_ms=1400 wait_ms=0\n0 ok\n@ {{t+1.5}}\nnemesis busy {{"ms": 1200}}\n{turn(2, "k1")}'
#: An acquire overruns its wait by 19 s. That violates only `timely`.
LATE = (
    "1 acquire k2 lease_ms=30000 wait_ms=0\n1 ok\n0 acquire k2 lease_ms=3000 wait_ms=1000\n@ {t+20}\n0 fail held\n"
    "1 release k2\n1 ok\n"
)
KEPT = "\n4 acquire k93 lease_ms=600000 wait_ms=0\n4 ok\n"
CHALLENGED = f"5 acquire k93 {TERMS}\n5 fail held\n4 release k93\n4 ok\n"
#: A fork is no operation of the history.
FORK = 'nemesis fork {"step": "s2"}\n'
CRASH = 'nemesis exit {"node": "n2", "says": "n2 exited with code 1"}\n'


@dataclass(frozen=True)
class Story:
    """What happens in one run: `before` its faults, `during` them, and `after` they are healed."""

    before: str = ""
    during: str = ""
    after: str = ""
    #: The kinds of fault that did not take effect.
    skipped: tuple[str, ...] = ()
    #: Whether that is because the lock gave them nothing to act on.
    inapplicable: bool = False
    #: Why the case's situation was not reached.
    unmet: str | None = None
    #: The harness's failure.
    failure: str | None = None
    failover_s: float = 1
    during_s: float = 3


def text_of(case, story):
    """Return the history of a run. Its faults begin 5 s after `before`, or after the late answer in it."""
    scenario, now = case.scenario, 1
    lines = [nemesis("phase", name="main", clients=scenario.workload.clients, nodes=scenario.nodes), fine("k1")]
    clustered, faults = case.name.startswith("cluster."), scenario.nemesis

    def add(part, seconds):
        nonlocal now
        for offset in (1.5, 20):
            part = part.replace(f"{{t+{offset}}}", str(now + offset))
        lines.extend([f"@ {now}", part])
        now += seconds + 20 * ("wait_ms=1000" in part)

    def events(*actions):
        for number, spec in enumerate(faults):
            targets = list(spec.target) if isinstance(spec.target, tuple) else list(scenario.node_names())
            detail = {**dict(spec.options), **({"cuts": spec.cuts} if spec.cuts else {})}
            detail |= {"calls": {"n1": {}}} if spec.fault == "power-cut" else {}
            said = {"fault": f"f{number}", "targets": targets, "detail": detail, "evidence": "seen"}
            if spec.fault not in story.skipped:
                yield from (nemesis(spec.fault, action=action, **said) for action in actions)
            elif "inject" in actions:
                yield nemesis(spec.fault, action="skipped", **said, inapplicable=story.inapplicable)

    lines.insert(1, nemesis("leader", node="n1", term=1) * clustered)
    # A search passes only if a lock was held across its faults.
    keeps = bool(faults) and case.name.startswith(("search.", "cluster.drawn"))
    add(story.before + KEPT * keeps, 5)
    add("\n".join(events("inject", "injected")), story.failover_s)
    deposes = case.name.endswith(".leader") and not case.name.startswith("cluster.clock-")
    if clustered and deposes and story.unmet is None:
        served = f'1 acquire k91 {TERMS} step="served"\n1 ok\n1 release k91\n1 ok'
        add(f"{nemesis('leader', node='n2', term=2)}\n{served}", 1)
    add(story.during, story.during_s)
    add("\n".join(events("heal", "healed")), 15)
    add(CHALLENGED * keeps + story.after, 3)
    ending = nemesis("phase", name="recovery"), nemesis("ready", seconds=0.1), nemesis("phase", name="final")
    add("\n".join([*ending, fine("k92"), nemesis("phase", name="end")]), 0)
    return "\n".join(lines)


def nemesis(f, **value):
    return f"nemesis {f} {json.dumps(value)}"


def accepting(known):
    return Tolerance(accepted={one.id: Accepted(one.id, "known") for one in known.parts})


@pytest.fixture(autouse=True)
def without_docker(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(compose_cli, "resolve", lambda *_: deepcopy(COMPOSE))
    monkeypatch.setattr(engine, "connect", mock.Mock(side_effect=PlaceError("no Docker engine")))
