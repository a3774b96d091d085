"""A model cluster for walks in virtual time. It serves once a majority has been up for a while."""

import asyncio
import itertools

from checker.faults.fault_scope import is_slight
from checker.history import NEMESIS, Event
from cluster.places.sim.loop import VirtualLoop
from fencepost.runs import event_loop
from nemesis import step_signals
from nemesis.injector import Fault
from nemesis.spec import FaultSpec
from nemesis.walk.load import OtherLoad
from nemesis.walk.service_waits import ServiceWaits, Terrain
from nemesis.walk.service_watch import ServiceWatch
from nemesis.walk.walk import LOW_RATE, Walk

PATIENCE_S = 100


class Cluster(OtherLoad):
    """Stands for the nemesis and the clients. With `shrinks`, a quorum is a majority of the nodes that last served."""

    def __init__(self, size=3, failover_s=1, *, shrinks=False, survives=10**6, exits=False, probed=False):
        self.nodes = [f"n{number}" for number in range(1, size + 1)]
        self.failover_s, self.shrinks, self.survives, self.exits = failover_s, shrinks, survives, exits
        self.active, self.specs, self.groups = {}, [], [set(self.nodes)]
        #: For each fault, its nodes and those that were already out.
        self.strikes = []
        self.given_up = []
        self.moves = []
        #: The active faults that the checker ignores, and their kinds at each fault.
        self.slight, self.slowed = {}, []
        #: For each read-back, the nodes that were asked and those that were up.
        self.asked = []
        #: For each order to check the locks, its nodes, and whether the service was still out.
        self.rechecked = []
        #: The leader, which the walk learns if it is `probed`, and who that was at each fault.
        self.probed, self.leader, self.leaders = probed, None, []
        #: Whether there is a lull, and whether there was one at each fault and at each healing.
        self.lull, self.struck_in_lull, self.healed_in_lull = False, [], []
        #: What the walk has done, in order.
        self.log, self.hushed = [], set()
        self.changed_s = self.served_s = self.silence_s = self.now_s = 0

    def set_rate(self, rate):
        self.lull = rate is not None and rate <= LOW_RATE

    def burst(self, rate):
        self.lull = False

    def read_back(self, nodes):
        self.log.append("read back")
        self.asked.append((set(nodes), set(self.nodes).difference(*self.active.values())))

    def hush(self, nodes):
        self.hushed = set(nodes)

    def recheck(self, nodes):
        self.rechecked.append((set(nodes), self.served_s <= self.changed_s))

    async def ready(self, node):
        pass

    def send(self, node, count):
        self.log.append(f"{count} writes")

    def ebb(self, node):
        pass

    async def inject(self, planned):
        spec = planned.spec
        self.log.append(spec.fault)
        step_signals.applied()
        self.specs.append(spec)
        self.struck_in_lull.append(self.lull)
        self.leaders.append(self.leader)
        targets = spec.target if isinstance(spec.target, tuple) else ()
        self.strikes.append((set(targets), set().union(*self.active.values())))
        self.slowed.append(set(self.slight.values()))
        if is_slight(spec.fault, {"slow_ms": spec.given().get("slow"), **spec.given()}):
            self.slight[planned.id], self.active[planned.id] = spec.fault, ()
        else:
            self.active[planned.id], self.changed_s = targets, self.now_s
        return Fault(planned.id, spec.fault, targets, {"shape": spec.shape}, spec, "")

    async def heal(self, fault):
        self.log.append(f"end {fault.kind}")
        del self.active[fault.id]
        self.slight.pop(fault.id, None)
        self.healed_in_lull.append(self.lull)
        self.changed_s = self.now_s

    async def serve(self, watch):
        positions = itertools.count(1)
        while True:
            await asyncio.sleep(0.1)
            self.now_s += 0.1
            self.silence_s = max(self.silence_s, self.now_s - self.served_s)
            up = set(self.nodes).difference(*self.active.values())
            voters = self.groups[-1 if self.shrinks else 0]
            if len(self.specs) > self.survives:
                if self.exits:
                    watch.see(Event(next(positions), 0, NEMESIS, "info", "exit", None, {"node": "n1"}))
            elif 2 * len(up & voters) > len(voters) and self.now_s - self.changed_s >= self.failover_s:
                self.served_s = self.now_s
                if self.probed and self.leader not in up:
                    self.leader = min(up)
                    watch.see(Event(next(positions), 0, NEMESIS, "info", "leader", None, {"node": self.leader}))
                if up != self.groups[-1]:
                    self.groups.append(up)
                for node, type in itertools.product(sorted(up), ("invoke", "ok")):
                    watch.see(Event(next(positions), 0, self.nodes.index(node), type, "acquire", "k"))

    def walked(self, kinds=("kill",), seconds=120, seed=0, steps="mixed", situations=(), moves=(), skip=(), **terms):
        async def run():
            watch = ServiceWatch(self.nodes, len(self.nodes))
            clients = asyncio.create_task(self.serve(watch))
            options = ("first", tuple(situations)), ("kinds", tuple(kinds)), ("steps", steps)
            options += ("moves", tuple(moves)), ("skip", tuple(skip))
            spec = FaultSpec("random", for_ns=seconds * 10**9, options=options)
            terrain = Terrain(self.nodes, PATIENCE_S, PATIENCE_S, commands=("compact",), **terms)
            waits = ServiceWaits(terrain, watch, self, lambda *event: self.given_up.append(event))
            await Walk(spec, seed, terrain, self, watch, self, waits, self, self.moves.append).run()
            clients.cancel()

        event_loop.run(run(), VirtualLoop)
        assert not self.active
        return self
