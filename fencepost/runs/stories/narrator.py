"""Records what each step of a round did, and decides whether the round happened as it is written.

1. It did not if a step lacks what it `needs`, if its steps wait for one another, or if a fault took no effect.
2. An `expect` is judged only while the round is on course, because it speaks about the story's situation.
3. An error is no wrong answer. It fails an `expect` only if that demands service: a success, or a time limit.
4. A retry that ran out, a skipped step and a fault that `for` ended before its event may be intended: they are caveats.
5. A step that ends its round for lack of service records since when it waited. The checker judges that wait.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Any

from checker import story as recorded
from checker.history import NEMESIS, Event
from checker.run_warnings import ALREADY_LEADS
from cluster.quantities import format_duration
from fencepost.scenario import Scenario, story, story_order
from nemesis.schedule import PlannedFault
from workloads import step_results
from workloads.spec import Step
from workloads.step_results import ANSWERED, ERROR, GRANTED, OK, REFUSED, SKIPPED

Record = Callable[..., Event]


class Narrator:
    """Follows one round. It is the `StepObserver` of the round's script, and must `see` the events of its faults.

    `served_by` returns the node that really served a step's call, where that can be observed.
    """

    def __init__(
        self,
        scenario: Scenario,
        plan: Sequence[PlannedFault],
        record: Record,
        number: int = 1,
        served_by: Callable[[Step], str | None] = lambda _: None,
    ) -> None:
        self._scenario = scenario
        self._steps = scenario.workload.steps or ()
        self._record = record
        self._number = number
        self._served_by = served_by
        self._faults_optional = "fault_kinds" in scenario.coverage or scenario.coverage.get("faults") == 0
        names = {fault: story.fault_name(fault, position) for position, fault in enumerate(scenario.nemesis)}
        #: The author's name of each fault that happens once, by its ID in the history.
        self.names = {
            fault.id: names[fault.spec] for fault in plan if fault.spec in names and not fault.spec.is_recurring
        }
        self._uninjected = dict(self.names)
        self._began_ns: dict[int, int] = {}
        #: When each step's current series of unserved calls began.
        self._unserved_ns: dict[int, int] = {}
        self._latest: dict[int, Event] = {}
        self._ended: set[int] = set()
        #: The node that served each step, by the step's ID.
        self.nodes: dict[str, str] = {}
        #: Why the round did not happen, and whether an `expect` has failed. Either sets `over`.
        self.why: str | None = None
        self.wrong = False
        self.over = asyncio.Event()

    def begin(self) -> None:
        self._note(recorded.ROUND, round=self._number, names=self.names)

    def end(self, *, stopped: bool = False) -> None:
        """Record whether the round happened. That stays open if the run was `stopped`, as at a violation."""
        if stopped and not self.over.is_set():
            return
        for name in self._uninjected.values() if not self._faults_optional else ():
            self.miss(f"the run ended before {_the_fault(name)} took effect")
        if not self.over.is_set() and (step := self.unfinished()):
            report = self.miss if story_order.deadlock(self._scenario) else self.caveat
            report(f"the run ended before {step} had finished")
        why = {} if self.why is None else {"why": self.why}
        self._note(recorded.ROUND, round=self._number, happened=self.why is None, **why)

    def unfinished(self) -> str | None:
        """Return the first step that has not ended, as a phrase."""
        return next(
            (self.phrase(position) for position in range(len(self._steps)) if position not in self._ended), None
        )

    def phrase(self, position: int) -> str:
        step = self._steps[position]
        return f"the step {step.id}" if step.id else story.step_name(step, position)

    def miss(self, why: str) -> None:
        """Note that the round has left its story. The first reason is the cause of the others."""
        if not self.over.is_set():
            self.why = why
            self.over.set()

    def caveat(self, says: str) -> None:
        self._note(recorded.CAVEAT, says=says)

    def bound(self, role: str, node: str, kind: str) -> None:
        self._note(recorded.ROLE, role=role, node=node, **{"as": kind})

    # ---- faults

    def see(self, event: Event) -> None:
        value = event.value or {}
        if value.get("action") not in ("injected", "skipped"):
            return
        name = self._uninjected.pop(value["fault"], None)
        if value.get("refuted"):
            name = self.names.get(value["fault"])
        reason = value.get("reason")
        if name and reason and not reason.endswith(ALREADY_LEADS) and not self._faults_optional:
            self.miss(f"{_the_fault(name)} ({event.f}) took no effect: {reason}")

    def outlasted(self, planned: PlannedFault) -> None:
        """Note that `for` has ended a fault before any of its `until` events."""
        limit, events = format_duration(planned.spec.for_ns), " or ".join(planned.spec.until)
        self.caveat(f"{_the_fault(self.names[planned.id])} ended after {limit}, before its event {events}")

    # ---- steps

    def called(self, position: int, event: Event) -> None:
        self._began_ns.setdefault(position, event.time)
        is_turns_release = self._steps[position].turns and event.f == "release"
        if event.type != "invoke" and not is_turns_release:
            self._latest[position] = event
        if event.type == "invoke":
            self._unserved_ns.setdefault(position, event.time)
        elif not _lacks_service(self._steps[position], step_results.of(event)):
            self._unserved_ns.pop(position, None)

    def reached(self, position: int, node: str | None) -> None:
        """Record the end of a step that makes no call."""
        self._end_step(position, node, result=OK)

    def ended(self, position: int) -> None:
        if position in self._ended:
            return
        step, call = self._steps[position], self._latest.get(position)
        result = SKIPPED if call is None else step_results.of(call)
        fields: dict[str, Any] = {"client": step.client, "key": step.key, "result": result}
        node = None
        if call is not None:
            if (node := self._served_by(step)) is not None:
                fields["observed"] = True
            node = node or call.node
            fields |= {"key": call.key, "call": call.index}
            if step.node is not None and call.node not in (None, node):
                self.caveat(f"{self.phrase(position)} went through {node}, not {call.node}: the client chose its node")
        if not self.over.is_set():
            fields |= self._judge(position, result, call)
            if self.why is not None and position in self._unserved_ns:
                fields[recorded.UNSERVED_SINCE] = self._unserved_ns[position]
        self._end_step(position, node, **fields)

    def _judge(self, position: int, result: str, call: Event | None) -> dict[str, Any]:
        """Compare a result with what the step wants, and return the fields that the claim `asserted` reads."""
        step, name = self._steps[position], self.phrase(position)
        found = _described(result, call)
        if step.needs and not step_results.meets(result, step.needs):
            self.miss(f"{name} needs {' or '.join(step.needs)}, but {found}")
        elif step.expect:
            return self._assertion(position, result, call)
        elif result == SKIPPED and step.when is None and not step.until:  # a missed trigger has its own warning
            self.caveat(f"{name} was skipped, because its lock had not been granted")
        elif call is not None and step.retry_ns and not (step.needs or step.until) and _ran_out(step, result):
            self.caveat(f"{name} gave up after {(call.time - self._began_ns[position]) / 1e9:.1f} s: {found}")
        return {}

    def _assertion(self, position: int, result: str, call: Event | None) -> dict[str, Any]:
        step = self._steps[position]
        within = f" within {format_duration(step.within_ns)}" if step.within_ns else ""
        expects = f"{self.phrase(position)} expects {' or '.join(step.expect)}{within}"
        complaint = f"{expects}, but {_described(result, call)}"
        demands_service = step.within_ns or not {GRANTED, OK, ANSWERED}.isdisjoint(step.expect)
        is_met = step_results.meets(result, step.expect)
        if call is None or (result == ERROR and not is_met and not demands_service):
            self.miss(complaint + "; add `error` to `expect` if that is acceptable" * (call is not None))
            return {}
        took_ns = call.time - self._began_ns[position]
        if is_met and (not step.within_ns or took_ns <= step.within_ns):
            return {"expect": list(step.expect)}
        self.wrong = True
        self.over.set()
        late = f"{expects}, but that took {took_ns / 1e9:.2f} s"
        return {"expect": list(step.expect), "wrong": late if is_met else complaint}

    def _end_step(self, position: int, node: str | None, **fields: Any) -> None:
        step = self._steps[position]
        self._ended.add(position)
        if step.id is not None and node is not None:
            self.nodes[step.id] = node
        self._note(recorded.STEP, name=story.step_name(step, position), do=step.do, node=node, **fields)

    def _note(self, f: str, **value: Any) -> None:
        self._record(NEMESIS, "info", f, value=value)


def _the_fault(name: str) -> str:
    return name if name.startswith("fault ") else f"the fault {name}"


def _lacks_service(step: Step, result: str) -> bool:
    """Return whether a step that waits for service has not got it. A single call may fail in any failover."""
    waits = step.retry_ns or dict(step.value).get("wait_ms")
    return bool(waits) and (result == ERROR or (result == REFUSED and GRANTED in step.needs))


def _ran_out(step: Step, result: str) -> bool:
    return result != GRANTED if step.do == "acquire" else result == ERROR


def _described(result: str, call: Event | None) -> str:
    if call is None:
        return "it was skipped"
    first_line = (call.error or "no answer").partition("\n")[0]
    return f"it got an error ({first_line})" if result == ERROR else f"the result was {result}"
