"""The baseline to beat, on the same containers and adapter: unthrottled clients on fresh keys, and rapid kills.

The next kill comes once every running node has granted a lock. The only check is for a token that is granted twice.
The script was written with knowledge of the bugs.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import random
import runpy
import threading
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from types import SimpleNamespace

from docker.errors import APIError
from docker.models.containers import Container

from bench.releases.bugs import Bug, Measurement, Release
from cluster.places.docker import engine
from cluster.places.docker.compose import compose_cli

LEASE_S = 600
BACK_OFF_S = 0.05
#: A cluster in which a node grants nothing for this long is replaced.
STALL_S = 30


@dataclass
class Node:
    container: Container
    port: int
    #: None while the node is down. It may get another address when it starts.
    host: str | None = None
    #: When its latest successful acquire began.
    served_s: float = 0

    def start(self) -> None:
        if self.host is None:
            self.container.start()
            self.container.reload()
            (network,) = self.container.attrs["NetworkSettings"]["Networks"].values()
            self.host = network["IPAddress"] or None

    def kill(self) -> None:
        self.host = None
        with contextlib.suppress(APIError):  # it is down already
            self.container.kill()
        self.container.wait()


class Trial:
    """The life of one cluster."""

    def __init__(self, bug: Bug, nodes: Sequence[Node], deadline_s: float) -> None:
        self._bug = bug
        self._nodes = nodes
        self._deadline_s = deadline_s
        module, name = bug.adapter.split(":")
        self._adapter = runpy.run_path(str(bug.buggy.folder / f"{module}.py"))[name]
        self._over = threading.Event()
        self._keys = itertools.count()
        self._key_of_token: dict[int, str] = {}
        self.calls = [0] * bug.script_clients
        self.kills = 0
        self.found_s: float | None = None

    def run(self, draws: random.Random) -> None:
        clients = [threading.Thread(target=self._call, args=[number]) for number in range(len(self.calls))]
        for client in clients:
            client.start()
        try:
            self._kill_repeatedly(draws)
        finally:
            self._over.set()
            for client in clients:
                client.join()

    def _kill_repeatedly(self, draws: random.Random) -> None:
        # If the number of victims varies, they stay down until the next step. A lone victim restarts at once.
        stay_down = len(self._bug.script_kills) > 1
        victims: list[Node] = []
        while time.monotonic() < self._deadline_s:
            running = [node for node in self._nodes if not (stay_down and node in victims)]
            for node in draws.sample(running, len(running)):
                node.start()
            if len(running) > len(self._nodes) / 2 and not self._await_grants(running):
                return
            if self._over.wait(draws.uniform(0.1, 0.6)):
                return
            victims = draws.sample(self._nodes, draws.choice(self._bug.script_kills))
            self.kills += any(node.host for node in victims)
            for node in victims:
                node.kill()

    def _await_grants(self, nodes: Sequence[Node]) -> bool:
        since_s = time.monotonic()
        while any(node.served_s < since_s for node in nodes):
            if self._over.wait(0.02) or time.monotonic() > min(since_s + STALL_S, self._deadline_s):
                return False
        return True

    def _call(self, number: int) -> None:
        node = self._nodes[number % len(self._nodes)]
        while not self._over.is_set():
            try:
                self._lock_once(number, node)
            except Exception:  # a node that is killed can break a reply in any way
                time.sleep(BACK_OFF_S)

    def _lock_once(self, number: int, node: Node) -> None:
        if (host := node.host) is None:
            raise ConnectionError("the node is down")
        locks = self._adapter(SimpleNamespace(host=host, port=node.port))
        key = f"k{next(self._keys)}"
        asked_s = time.monotonic()
        if not (lock := locks.acquire(key, LEASE_S, 0)):
            return
        node.served_s = asked_s
        self.calls[number] += 1
        if self._key_of_token.setdefault(locks.token(lock), key) != key:
            self.found_s = self.found_s or time.monotonic()
            self._over.set()
        if locks.release(lock):
            self.calls[number] += 1


@contextlib.contextmanager
def _cluster(release: Release) -> Iterator[list[Node]]:
    """Create the project's containers on a network without outside access, and remove them afterwards."""
    name = f"plain-script-{os.getpid()}"
    document = compose_cli.resolve(
        [str(release.folder / "compose.yaml")], None, os.environ | release.variables, ["-p", name]
    )
    document["networks"] = {"default": {"internal": True}}
    for service, settings in document["services"].items():
        settings["container_name"] = f"{name}-{service}"
        settings["dns"] = ["127.0.0.1"]  # otherwise the name of a dead node is looked up outside
    with contextlib.closing(engine.connect()) as client:
        try:
            compose_cli.run(["-p", name, "-f", "-", "up", "--no-start"], document)
            yield [
                Node(client.containers.get(settings["container_name"]), int(settings["expose"][0]))
                for settings in document["services"].values()
            ]
        finally:
            compose_cli.run(["-p", name, "-f", "-", "down", "--volumes", "--timeout", "0"], document)


def measure(bug: Bug, release: Release, seed: int, limit_s: float) -> Measurement:
    draws = random.Random(seed)
    started_s = time.monotonic()
    trials = []
    while True:
        with _cluster(release) as nodes:
            trial = Trial(bug, nodes, started_s + limit_s)
            trial.run(draws)
            seconds = time.monotonic() - started_s
        trials.append(trial)
        if trial.found_s is not None or seconds >= limit_s:
            break
    symptom_s = None if trial.found_s is None else trial.found_s - started_s
    kills = sum(trial.kills for trial in trials)
    calls = sum(sum(trial.calls) for trial in trials)
    return Measurement(symptom_s, seconds, kills, calls, f"stalled clusters: {len(trials) - 1}")
