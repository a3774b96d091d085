"""Generates histories with one outage, in which everything that should make no difference varies."""

import itertools
from typing import NamedTuple

import checker
from checker import Event, Options, Promises
from checker.promises import EVERYTHING

CLIENTS = 4
#: When the outage begins, how often each client takes a turn, and a bound that keeps the histories short.
START_S, TURN_S, BOUND_S = 4, 2, 12
BEYOND_S, WITHIN_S = 20, 8

CALLS = ("acquire", "release", "renew", "lost", "inspect")
ERRORS = ("info timeout", "info raised OSError", "fail unavailable", "fail not-connected")
VICTIMS = {"all": range(CLIENTS), "node": (1, 3), "client": (3,)}
KEYS = {"own": lambda client, _: client, "pool": lambda client, turn: (client, turn % 3), "fresh": lambda *own: own}
#: The kind, target, start and end (s) of faults that the lock must serve through. No client uses n3.
TOLERATED = {
    "none": [],
    "healed": [("kill", "n2", 1, 3)],
    "follower down": [("kill", "n3", 1, 30)],
    "follower returns": [("kill", "n3", 1, 12)],
    "blips": [("pause", "n3", at, at + 0.1) for at in range(3, 30, 7)],
}
UNTOLERATED = {
    "own node": [("kill", "n2", 8, 15)],
    "leader": [("pause", "n1", 8, 15)],
    "all": [("kill", "n1 n2 n3", 14, 15)],
    "client": [("client-pause", "client-3", 14, 15)],
    "clock": [("clock", "n1", 8, 15)],
}
#: The checks of a system, of a library and of a search, and whether the load is a search's.
CHECKS = {
    "system": (["recovery"], False),
    "library": (["available"], False),
    "search": (["available", "recovery"], True),
}
PROMISES = Promises(survives=EVERYTHING, connects_to="assigned")


class Cell(NamedTuple):
    call: str
    error: str
    victims: str
    keys: str
    faults: str


CELLS = list(itertools.starmap(Cell, itertools.product(CALLS, ERRORS, VICTIMS, KEYS, TOLERATED)))


class Recorder:
    def __init__(self):
        self.lines = []
        self.processes = list(range(CLIENTS))
        self.grants = itertools.count()

    def nemesis(self, at_s, f, **value):
        self.lines.append((at_s, "nemesis", "info", f, None, value, None, None))

    def fault(self, kind, targets, start_s, end_s):
        for at_s, action in ((start_s, "inject"), (start_s, "injected"), (end_s, "heal"), (end_s, "healed")):
            self.nemesis(at_s, kind, fault=f"{kind}{start_s}", targets=targets.split(), evidence="seen", action=action)

    def call(self, at_s, client, f, key, value, answer="ok", result=None):
        process, node = self.processes[client], f"n{client % 2 + 1}"
        outcome, _, error = answer.partition(" ")
        self.lines.append((at_s, process, "invoke", f, key, value, None, node))
        self.lines.append((at_s + 0.05, process, outcome, f, key, None if error else result, error or None, node))
        self.processes[client] += CLIENTS * (outcome == "info")

    def turn(self, at_s, client, key, answers):
        grant = {"grant": next(self.grants)}
        self.call(at_s, client, "acquire", key, {"lease_ms": 900, "wait_ms": 0}, answers.get("acquire", "ok"), grant)
        if "acquire" in answers:
            return
        self.call(at_s + 0.1, client, "lost", key, grant, answers.get("lost", "fail held"))
        self.call(at_s + 0.2, client, "renew", key, {**grant, "lease_ms": 900}, answers.get("renew", "ok"))
        self.call(at_s + 0.3, client, "release", key, grant, answers.get("release", "ok"))

    def events(self):
        lines = sorted(self.lines, key=lambda line: line[0])
        return [Event(index, round(at_s * 1e9), *fields) for index, (at_s, *fields) in enumerate(lines)]


def recorded(cell, lasts_s, more_faults=()):
    """Return the cell's history, which recovers after the outage and passes its final phase."""
    recorder = Recorder()
    recorder.nemesis(0, "phase", name="main", clients=CLIENTS, nodes=3)
    recorder.nemesis(0, "leader", node="n1", term=1)
    for fault in (*TOLERATED[cell.faults], *more_faults):
        recorder.fault(*fault)
    for turn, at_s in enumerate(range(0, 30, TURN_S)):
        for client in range(CLIENTS):
            fails = client in VICTIMS[cell.victims] and START_S <= at_s <= START_S + lasts_s
            key = f"k{KEYS[cell.keys](client, turn)}"
            recorder.turn(at_s + 0.2 + client / 100, client, key, {cell.call: cell.error} if fails else {})
            if cell.call == "inspect":
                recorder.call(at_s + 1, client, "inspect", key, None, cell.error if fails else "ok", {"token": None})
    recorder.nemesis(31, "phase", name="recovery")
    recorder.nemesis(31, "ready", seconds=0.1)
    recorder.nemesis(35, "phase", name="final")
    recorder.turn(36, 0, "last", {})
    return recorder


def judged(events, checks, promises=PROMISES, **options):
    claims, across_keys = CHECKS[checks]
    given = {"promises": promises, "nodes": 3, "recovery_s_max": BOUND_S, "across_keys": across_keys, **options}
    return checker.check(events, claims, Options(**given))
