"""Simulates a lock service and its clients under faults, so that the truth about each history is known.

The model shares no rule with the checker. Grants end because a simulated timer fires, a connection closes or a server
loses its state.
"""

import heapq
import itertools
import math
import random
from dataclasses import dataclass

from checker import Options, Promises
from checker.history import NEMESIS, Event

CLIENTS = 3
LOAD_S = 40
CALL_TIMEOUT_S = 5
#: Bugs after which the lock never works again, for all clients or for one.
PERMANENT = ("stuck", "raises", "one-client-raises", "release-stops-working")


@dataclass
class Grant:
    number: int
    client: int
    expires: float = 0.0
    kept_alive: bool = True


class Simulation:
    """`bug` is None, one of PERMANENT, or "two-holders". `events` is the history."""

    def __init__(self, seed, bug=None):
        rng = self.rng = random.Random(seed)
        self.kind = ("ends", "renewed", "session", "never")[seed % 4]
        self.nodes = [f"n{number + 1}" for number in range(rng.choice((1, 3, 5)))]
        self.lease_s = rng.choice((2, 4, 10, 30))
        self.survives = tuple(one for one in ("restart", "failover", "minority") if rng.random() < 0.6)
        timeout_s = rng.choice((None, 2, 6)) if self.kind == "session" else None
        self.life_s = math.inf if self.kind == "never" else timeout_s or self.lease_s
        self.permits = rng.choice((1, 1, 1, 2))
        promises = Promises(lease=self.kind, survives=self.survives, permits=self.permits, session_timeout_s=timeout_s)
        self.options = Options(promises=promises)
        self.bug, self.bug_s = bug, rng.uniform(2, LOAD_S)
        self.shows_leader = len(self.nodes) > 1 and rng.random() < 0.7
        self.leader = "n1"
        self.now, self.events, self.queue, self.numbers = 0.0, [], [], itertools.count(1)
        self.holders = []
        self.process = list(range(CLIENTS))
        #: Until when the service is down, and until when each client is cut off or paused.
        self.down, self.cut, self.paused = 0.0, [0.0] * CLIENTS, [0.0] * CLIENTS
        self.note("phase", name="main", clients=CLIENTS, nodes=len(self.nodes))
        self.elect("n1")
        self.run(self.nemesis(), *map(self.work, range(CLIENTS)))
        self.note("phase", name="final")
        self.run(self.final())

    def run(self, *tasks):
        """Run generators, which yield the seconds that they sleep, until all are done."""
        for task in tasks:
            self.spawn(task)
        while self.queue:
            self.now, _, task = heapq.heappop(self.queue)
            if (seconds := next(task, None)) is not None:
                self.spawn(task, seconds)

    def spawn(self, task, seconds=0.0):
        heapq.heappush(self.queue, (self.now + max(seconds, 1e-6), next(self.numbers), task))

    def note(self, f, **value):
        self.events.append(Event(len(self.events), round(self.now * 1e9), NEMESIS, "info", f, None, value))

    def record(self, client, type, f, value=None, error=None):
        time, node = round(self.now * 1e9), self.nodes[client % len(self.nodes)]
        self.events.append(Event(len(self.events), time, self.process[client], type, f, "k", value, error, node))
        self.process[client] += CLIENTS * (type == "info")

    def broken(self, bug):
        return self.bug == bug and self.now >= self.bug_s

    # The service

    def live(self):
        self.holders = [one for one in self.holders if one.expires > self.now]
        return self.holders

    def take(self, grant):
        if self.broken("stuck") or (len(self.live()) >= self.permits and not self.broken("two-holders")):
            return False
        grant.expires = self.now + self.life_s
        self.holders.append(grant)
        if self.kind in ("renewed", "session"):
            self.spawn(self.keep_alive(grant))
        return True

    def free(self, grant):
        if grant not in self.live():
            return False
        if self.broken("release-stops-working"):
            grant.expires = math.inf
        else:
            self.holders.remove(grant)
        return True

    def disconnect(self, clients):
        if self.kind == "session" and ("restart" not in self.survives or self.rng.random() < 0.3):
            self.holders = [one for one in self.holders if one.client not in clients]

    def elect(self, node):
        self.leader = node
        if self.shows_leader:
            self.note("leader", node=node, term=next(self.numbers))

    def interrupt(self, seconds, event):
        """Take the service down. It comes back without its locks, or with them and perhaps with fresh leases."""
        self.down = self.now + seconds
        if event not in self.survives and self.rng.random() < 0.8:
            self.holders = []
        elif self.rng.random() < 0.5:
            for one in self.live():
                one.expires = max(one.expires, self.down + self.life_s)

    # The clients

    def blocked_s(self, client):
        return max(self.down, self.cut[client], self.paused[client]) - self.now

    def awake(self, client):
        while self.paused[client] > self.now:
            yield self.paused[client] - self.now

    def keep_alive(self, grant):
        period = self.life_s * self.rng.choice((1 / 3, 2 / 3))
        while grant.kept_alive and grant in self.live():
            if (blocked := self.blocked_s(grant.client)) <= 0:
                grant.expires = max(grant.expires, self.now + self.life_s)
            yield blocked if blocked > 0 else period

    def late(self, client, effect):
        yield self.cut[client] - self.now
        if self.down <= self.now:
            effect()

    def request(self, client, effect):
        """Return the server's answer, or None for an exception. A lock that never expires has to retry instead."""
        yield 0.002
        if self.broken("raises") or (client == 1 and self.broken("one-client-raises")):
            return None
        while (blocked := self.blocked_s(client)) > 0:
            if self.kind != "never" and self.down > self.now:
                return None
            if self.kind != "never" and self.cut[client] - self.now > CALL_TIMEOUT_S:
                self.spawn(self.late(client, effect))
                yield CALL_TIMEOUT_S
                return None
            yield blocked
        answer = effect()
        if self.kind != "never" and 2 < self.now < LOAD_S and self.rng.random() < 0.01:
            self.disconnect([client])
            yield from self.fault("drop-reply", [f"client-{client}"], 0.001)
            return None
        yield 0.002
        yield self.cut[client] - self.now
        yield from self.awake(client)
        return answer

    def turn(self, client, wait_s, hold_s):
        """Acquire, hold and release. Return whether the lock was granted."""
        grant, deadline = Grant(next(self.numbers), client), self.now + wait_s
        self.record(client, "invoke", "acquire", {"lease_ms": self.lease_s * 1000, "wait_ms": wait_s * 1000})
        while (got := (yield from self.request(client, lambda: self.take(grant)))) is False and self.now < deadline:
            yield 0.5
        if not got:
            grant.kept_alive = False
            error = "raised ConnectionError" if got is None else "gave up" if wait_s else "held"
            self.record(client, "fail" if error == "held" else "info", "acquire", error=error)
            return False
        handle = {"grant": grant.number}
        self.record(client, "ok", "acquire", handle)
        yield hold_s
        yield from self.awake(client)
        if self.rng.random() < 0.2:
            self.record(client, "invoke", "lost", handle)
            yield from self.answer(client, "lost", lambda: grant not in self.live(), "held")
        self.record(client, "invoke", "release", handle)
        yield from self.answer(client, "release", lambda: self.free(grant), "not-held")
        grant.kept_alive = False
        return True

    def answer(self, client, f, effect, refusal):
        outcomes = {True: ("ok", None), False: ("fail", refusal), None: ("info", "raised ConnectionError")}
        type, error = outcomes[(yield from self.request(client, effect))]
        self.record(client, type, f, error=error)

    def work(self, client):
        yield from self.turn(client, 0, 0.01)
        while self.now < LOAD_S:
            yield self.rng.expovariate(1 / 3)
            yield from self.awake(client)
            yield from self.turn(client, self.rng.choice((0, 0, 1, 8)), self.rng.choice((0.05, 1, 5, 20)))

    def final(self):
        for client in range(CLIENTS):
            deadline = self.now + 40
            while not (yield from self.turn(client, 4, 0)):
                if self.now > deadline:
                    return
                yield 1

    # The faults

    def fault(self, kind, targets, seconds, **detail):
        name = f"f{next(self.numbers)}"
        self.note(kind, fault=name, action="injected", targets=targets, detail=detail, evidence="simulated")
        yield seconds
        self.note(kind, fault=name, action="healed")

    def nemesis(self):
        faults = [self.restart, self.freeze, self.pause_client, self.cut_client, self.starve]
        faults += [self.fail_over, self.lose_follower] * (len(self.nodes) > 1)
        yield self.rng.uniform(2, 10)
        while self.now < LOAD_S:
            yield from self.rng.choice(faults)(self.rng.choice((0.5, 1, 2, 6, 15)))
            yield self.rng.uniform(0.1, 15)

    def restart(self, seconds):
        self.interrupt(seconds, "restart")
        self.disconnect(range(CLIENTS))
        yield from self.fault("kill", self.nodes, seconds)
        self.elect(self.rng.choice(self.nodes))

    def freeze(self, seconds):
        self.cut = [self.now + seconds] * CLIENTS
        yield from self.fault("pause", self.nodes, seconds)

    def pause_client(self, seconds):
        client = self.rng.randrange(CLIENTS)
        self.paused[client] = self.now + seconds
        yield from self.fault("client-pause", [f"client-{client}"], seconds)

    def cut_client(self, seconds):
        client = self.rng.randrange(CLIENTS)
        self.cut[client] = self.now + seconds
        yield from self.fault("partition", self.nodes, seconds, cuts=[[f"client-{client}", one] for one in self.nodes])

    def starve(self, _):
        seconds = self.rng.uniform(0.5, 2)
        self.paused[self.rng.randrange(CLIENTS)] = self.now + seconds
        yield seconds
        self.note("busy", ms=round(seconds * 1000))

    def fail_over(self, seconds):
        election_s = self.rng.uniform(0.2, 1.5)
        self.spawn(self.fault("kill", [self.leader], seconds))
        yield 0
        self.interrupt(election_s, "failover")
        yield election_s
        self.elect(self.follower())
        yield seconds

    def lose_follower(self, seconds):
        node = self.follower()
        self.disconnect([client for client in range(CLIENTS) if self.nodes[client % len(self.nodes)] == node])
        if "minority" not in self.survives and self.rng.random() < 0.3:
            self.holders = []
        yield from self.fault("kill", [node], seconds)

    def follower(self):
        return self.rng.choice([node for node in self.nodes if node != self.leader])
