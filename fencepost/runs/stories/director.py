"""Performs a story's rounds on one cluster, each with fresh keys and roles, until one fails."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace

from checker.bounds import CALL_S
from checker.claims.waits import NO_RECOVERY, Wait
from checker.faults.traits import Effect, traits
from checker.history import NEMESIS, Event
from checker.story import CAVEAT, SHORTFALL
from cluster.concurrency import all_of
from fencepost.runs.service_under_test import Service
from fencepost.runs.stories.narrator import Narrator, Record
from fencepost.runs.stories.round import Means, Round
from fencepost.runs.stories.round_check import RoundCheck
from fencepost.runs.stories.seats import RETRY_S, Seats
from fencepost.runs.stories.tally import Tally
from fencepost.runs.witness.witness import Witness
from fencepost.scenario import Scenario, fault_plan, story
from nemesis import elections
from nemesis.nemesis import Nemesis
from nemesis.schedule import PlannedFault
from nemesis.step_signals import Signals
from workloads import kinds, script_thread_mapping
from workloads.behaviours import steady
from workloads.behaviours.final_generator import recovery
from workloads.generators.generator import Generator, Nothing
from workloads.interpreter import Interpreter
from workloads.scripted_steps import scripted
from workloads.spec import Step
from workloads.stage import Stage


class Director:
    """Drives the steps and faults of a story."""

    def __init__(
        self,
        scenario: Scenario,
        service: Service,
        clients: Interpreter,
        nemesis: Nemesis,
        signals: Signals,
        record: Record,
        check: RoundCheck,
        witness: Witness | None = None,
    ) -> None:
        self._witness = witness
        self._scenario = scenario
        self._clients = clients
        self._record = record
        self._check = check
        self._observed = story.observed_steps(scenario)
        workload = scenario.workload
        self._steps = script_thread_mapping.assign(workload, has_objects=service.clients.processes is not None)
        faults = elections.means(fault_plan.capabilities(scenario))
        steering = elections.Elections(service.place, nemesis, faults, scenario.progress_ns / 1e9)
        self._means = Means(service.place, nemesis, signals, Seats(service, clients, workload.lease_ms), steering)
        self._loaded = range(0 if workload.steps is None else workload.clients - workload.load, workload.clients)
        load: Generator = Nothing()
        if workload.load:
            load = kinds.build(workload.background(), scenario.seed, scenario.time_limit_ns).main
        #: The generator of a scenario with steps or `load`.
        self.stage = Stage(load, self._loaded, scenario.time_limit_ns)
        self._narrator: Narrator | None = None
        self._rounds = 0
        self._tally = Tally(scenario.repeat, story.rounds_max(scenario))
        #: Whether a step has failed its `expect`.
        self._is_wrong = False
        self._showed_bug = False
        self._cut_short_by = "the run reached its time limit"

    @property
    def failed(self) -> bool:
        """Whether a step has failed its `expect`, or the history so far violates safety."""
        return self._is_wrong or self._check.is_unsafe()

    def see(self, event: Event) -> None:
        """Follow an event of a fault."""
        if self._narrator is not None:
            self._narrator.see(event)
        if (event.value or {}).get("action") in ("inject", "heal"):
            self._means.signals.announce(steady.FAULTS_CHANGE)

    async def run(self) -> None:
        scenario = self._scenario
        try:
            async with asyncio.timeout(scenario.time_limit_ns / 1e9):
                while await self._round():
                    pass
        except TimeoutError:
            return  # `end` records what was left
        if scenario.workload.steps is not None:
            self.stage.close(load_winds_down=scenario.workload.kind == steady.KIND)
            self._means.signals.announce(steady.FAULTS_OVER)

    def end(self, *, stopped: bool) -> None:
        """Record the end of a round that was cut off, and whether too few rounds happened."""
        if self._narrator is not None:
            self._end_round(self._narrator, stopped=stopped)
        if stopped or self._showed_bug or self._scenario.repeat == 1:
            return
        if says := self._tally.shortfall(None if self._tally.is_over else self._cut_short_by):
            self._record(NEMESIS, "info", CAVEAT, value={"says": says, SHORTFALL: True})

    def _end_round(self, narrator: Narrator, *, stopped: bool) -> None:
        is_open = any(fault.is_open_ended for fault in self._scenario.nemesis)
        if not stopped and (is_open or narrator.unfinished()):
            narrator.miss(f"the run reached its time limit before {narrator.unfinished() or 'the story'} had finished")
        narrator.end(stopped=stopped)
        self._tally.add(narrator.why, unlucky=False, stalled=False)

    async def _round(self) -> bool:
        """Perform the next round, and return whether another follows."""
        scenario, means = self._scenario, self._means
        self._rounds += 1
        plan = plan_of_round(scenario, self._rounds)
        narrator = self._narrator = Narrator(scenario, plan, self._record, self._rounds, self._served_by)
        round = Round(scenario, self._steps_of(self._rounds), means, narrator, scenario.seed + self._rounds - 1)
        means.signals.clear()
        means.seats.forget()
        means.nemesis.on_outlasted = narrator.outlasted
        self.stage.script = scripted(round.script(), means.signals.from_step, narrator)
        narrator.begin()
        time = asyncio.get_running_loop().time
        began_s = time()
        await round.run(plan)
        self.stage.script = Nothing()
        narrator.end()
        self._narrator = None
        self._tally.add(narrator.why, unlucky=round.unlucky, stalled=round.stalled)
        self._is_wrong = narrator.wrong
        await means.nemesis.heal_all()
        if self._witness is not None:  # the next round may replace the holders' processes
            self.stage.script = self._witness.releases(busy=[*self._loaded, *self._clients.calling()])
            self._clients.wake()
            await self._witness.settled()
        is_last = self._tally.is_over
        self._showed_bug = self._is_wrong or (not is_last and self._check.is_violated())
        # A load goes on until the nodes are back, because its last calls show what they have lost.
        # A stalled round may have waited for a node that will never serve again, which the checker must judge.
        if self._showed_bug or (is_last and not scenario.workload.load and not round.stalled):
            return False
        return await self._recovered(time() - began_s) and not is_last

    def final(self, threads: Sequence[int], *, awaits_expiry: bool) -> Generator:
        """Return the final phase's operations, on the keys of every round and of the load."""
        spec = self._scenario.workload
        keys = [step.key for number in range(2, self._rounds + 1) for step in self._steps_of(number) if step.is_call]
        if spec.load and spec.kind != steady.KIND:
            keys += spec.background().key_names()[: spec.keys]
        return recovery(spec, threads, kinds.longest_lease_ms(spec) if awaits_expiry else 0, list(dict.fromkeys(keys)))

    def _steps_of(self, number: int) -> Sequence[Step]:
        suffix = f"-round{number}" if number > 1 else ""
        return [replace(step, key=step.key + suffix) for step in self._steps]

    def _served_by(self, step: Step) -> str | None:
        is_wanted = step.node is not None or step.id in self._observed
        return self._means.seats.served_by(step.client, inspect=is_wanted)

    async def _recovered(self, round_s: float) -> bool:
        """Return whether all nodes serve again in time. If not, record that wait for the checker to judge."""
        # TCP doubles its pauses, so a connection may stay silent for as long again as it was cut.
        cuts = any(traits(fault.fault).effect is Effect.LOSES_PACKETS for fault in fault_plan.faults(self._scenario))
        budget_s = self._scenario.recovery_ns / 1e9 + CALL_S + (round_s if cuts else 0)
        silent = list(self._means.place.nodes)

        async def serves(node: str) -> None:
            await self._means.seats.await_service(node, budget_s)
            silent.remove(node)

        try:
            async with asyncio.timeout(budget_s):
                await all_of(map(serves, self._means.place.nodes))
        except TimeoutError:
            self._record(NEMESIS, "info", NO_RECOVERY, value=Wait(round(1000 * budget_s), tuple(silent)).to_value())
            self._cut_short_by = f"{', '.join(silent)} did not serve again"
            return False
        while any(thread not in self._loaded for thread in self._clients.calling()):  # those of an abandoned round
            await asyncio.sleep(RETRY_S)
        return True


def plan_of_round(scenario: Scenario, number: int) -> Sequence[PlannedFault]:
    """Return the faults of a round, counted from 1. Their IDs continue those of the rounds before."""
    plan = fault_plan.plan(scenario)
    if number == 1:
        return plan
    return [
        replace(planned, id=f"f{position}", stream=f"{planned.stream}/{number}")
        for position, planned in enumerate(plan, start=1 + (number - 1) * len(plan))
    ]
