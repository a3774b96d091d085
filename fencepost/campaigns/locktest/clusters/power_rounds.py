"""Builds a round in which some nodes lose power, and then have to answer for the locks.

A damaged follower does no harm, and the leader's next snapshot repairs it. So the round makes the majority depend on
the target. The other nodes are split into *partners*, which form a majority with it, and the *rest*:

1. The rest is cut off, so the latest writes are only on the target and its partners.
2. The partners are cut off instead. If the target has kept those writes, it has the longest log and must lead. If it
   has lost them, the new majority lacks them.
3. Rivals ask for every held lock, and the tokens of a spare key are compared.

A target that is *serving* loses power between 1 and 2. One that is *catching up* is down during the writes, loses power
after its restart, and gets only one more grant in 1: more writes would cause the snapshot that repairs it. If a
*majority* loses power, it consists of the target and the rest, and no node lags.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from cluster.faulty.power import Keeps
from fencepost.campaigns.locktest.cases import requirements
from fencepost.campaigns.locktest.cases.requirements import Requirement
from fencepost.campaigns.locktest.clusters import operator_commands
from fencepost.campaigns.locktest.clusters.failing_links import TURNS_MAX
from fencepost.campaigns.locktest.clusters.faults import Outage
from fencepost.campaigns.locktest.clusters.lock_states import ASK_AFTER
from fencepost.campaigns.locktest.clusters.rounds import SNAPSHOT_S, SNAPSHOT_TURNS, Key, Placement, Round
from nemesis.kinds import KILL, POWER_CUT, Value
from nemesis.spec import FaultSpec
from nemesis.step_signals import HEALED, STARTED

#: How long a node may react to a failed call before it loses power.
ERROR_MS = 500


def power_spec(nodes: tuple[str, ...], outage: Outage | None = None) -> FaultSpec:
    """Return the power cut of these nodes.

    What a container's scripts write at its first start is kept, as the kernel would long have written it back. A cut
    before a call also keeps the directory changes so far, so that each call gives a different state, unless the call
    is the one that would have made them durable.
    """
    options: dict[str, Value] = {"keeps": Keeps.SETUP.value}
    if outage is not None and outage.call is not None:
        options |= {"before": outage.call, "nth": outage.nth, "within": (outage.within_ms, outage.within_ms)}
        options |= {} if outage.call.endswith("/") else {"keeps": Keeps.NAMES.value}
        options |= {"error": (ERROR_MS, ERROR_MS)} if outage.fails else {}
    return FaultSpec(POWER_CUT, nodes, options=tuple(sorted(options.items())))


class PowerRound(Round):
    """A round of a fault with an `outage`. Each placement is a held lock."""

    def write(self, placements: Sequence[Placement], delay_s: float) -> None:
        aim = self.aim
        script = self.script
        outage = self.fault.outage
        assert outage is not None
        self._partners, self._rest, self._lost_nodes = aim.sides()
        self.keys = [Key(self, placement, copy) for copy, placement in enumerate(placements, 1)]
        self._spare = spare = Key(self, None, 1)
        self._writer = self._lane_at(self._partners[0])
        self._own = self.lane(0)
        spare.holder = self._writer
        spare.rival = self._own
        spare.witness = self._lane_at(self._rest[0])
        for key in self.keys:  # the key's own three callers are on the target and the two nodes after it
            key.holder, key.rival = self._lane_at(self._partners[0]), key.holder
            key.witness = key.rival
        self.warm = self._warm_up([*self.keys, spare])
        self._isolation = self._id("isolation")
        self.struck = self._catch_up(outage) if outage.catching_up else self._serve(outage)
        served = spare.turns("served", spare.witness, self.struck, retry_s=script.majority_s)
        self.healed = (self.over, self._isolation + HEALED)
        for key in self.keys:
            self._ask(key)
            key.release_fillers()
        last = spare.turns("over", spare.witness, (served, *self.awaited), at_s=1 if script.subject.blocks else 0)
        spare.served_by("recovered", self._writer, (*self.healed, last))

    def requirements(self) -> Iterator[Requirement]:
        yield requirements.all_faults_took_effect
        for key in self.keys:
            yield requirements.granted(key.id("own"), "the holder")
            yield key.excludes(ASK_AFTER, "after the power cut, the competing client")
        yield requirements.granted(self.served, "after the power cut, a client of the new majority")

    def _serve(self, outage: Outage) -> tuple[str, ...]:
        """Add the steps up to the isolation of the partners, and return the signals that the new majority exists."""
        power = self._id("power")
        early = self.keys[:1]
        late = self.keys[1:]
        lag = () if outage.majority else (self._cut("lag", self._rest, self.warm, until=self._isolation),)
        victims = (self.aim.node, *self._rest) if outage.majority else (self.aim.node,)
        if outage.command is not None:
            ready = self._command(outage.command, self._hold(self.keys, (self._write("writes", lag),)))
        elif outage.call is None:
            writes = self._write("writes", self._hold(early, lag or self.warm))
            ready = self._hold(late, (writes,), at_s=SNAPSHOT_S) or (writes,)
        else:
            ready = self._hold(self.keys, lag)
            self._write("writes", (power + STARTED,), TURNS_MAX, until=(power,))
        self._add("power", power_spec(victims, outage), ready, until=self._isolation)
        self._cut("isolation", self._lost_nodes, (power,), until=self.over)
        return tuple(id + HEALED for id in (power, *lag))

    def _command(self, name: str, after: tuple[str, ...]) -> tuple[str, ...]:
        """Add a command and the writes beside it, and return the signals that the power cut waits for."""
        assert self.fault.outage is not None
        power = self._id("power")
        watched = self.fault.outage.call is not None
        # The cut may end the command.
        spec = operator_commands.spec(name, self.aim.node, outcome="any" if watched else "success")
        command = self._add("command", spec, (power + STARTED,) if watched else after)
        self._write("more-writes", (command + STARTED,), TURNS_MAX, until=(power,))
        return after if watched else (command,)

    def _catch_up(self, outage: Outage) -> tuple[str, ...]:
        """Do the same for a target that has to catch up."""
        spare = self._spare
        power = self._id("power")
        # The target needs a state of its own to fall back to.
        aged = (self._write("ageing", self.warm),) if self.script.fresh and not self._previous else ()
        back = (power if outage.call else self._id("back")) + STARTED
        kill = FaultSpec(KILL, (self.aim.node,))
        down = self._add("down", kill, aged or self.warm, at_s=SNAPSHOT_S * len(aged), until=back)
        writes = self._write("writes", self._hold(self.keys, (down,)))
        if outage.call is None:
            spare.turns("back", self._writer, (writes,), at_s=SNAPSHOT_S)
            writes = spare.served_by("rejoined", self._own, (down + HEALED, self._id("back")))
        self._add("power", power_spec((self.aim.node,), outage), (writes,), at_s=SNAPSHOT_S)
        lag = self._cut("lag", self._rest, (power + HEALED,), until=self._isolation)
        ahead = spare.served_by("ahead", self._own, (lag,))
        self._cut("isolation", self._lost_nodes, (ahead,), until=self.over)
        return (lag + HEALED,)

    def _hold(self, keys: Sequence[Key], after: tuple[str, ...], at_s: float = 0) -> tuple[str, ...]:
        return tuple(key.acquire("own", key.holder, after, at_s=at_s, retry_s=key.recovery_s) for key in keys)

    def _write(self, name: str, after: Sequence[str], turns: int = SNAPSHOT_TURNS, until: tuple[str, ...] = ()) -> str:
        return self._spare.turns(name, self._writer, after, turns, retry_s=self.script.recovery_s, until=until)

    def _ask(self, key: Key) -> None:
        own = key.id("own")
        if key.subject.blocks:  # the rival waits until the lock is released
            rival = key.acquire("rival", key.rival, self.struck, retry_s=key.recovery_s, until=(self.over,))
            key.release(own, self.healed, at_s=1)
            key.release(rival, ())
        else:
            self.awaited.append(key.ask(ASK_AFTER, key.rival, self.struck))
            key.release(own, self.healed)
