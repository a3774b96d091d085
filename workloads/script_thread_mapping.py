"""Assigns each step of a scripted workload to one of the workload interpreter's threads.

A step may name a thread or a forked child of its client. Each of those gets a number, its *lane*; lane 0 is the
client's main thread. Lane `l` of client `c` runs on interpreter thread `c + l * clients`. Each lane therefore has its
own process numbers, so that the checker sees a separate owner, while `process % clients` still identifies the client
that faults act on.
"""

from __future__ import annotations

from dataclasses import replace

from checker.lock.grant_intervals import HANDOVER
from workloads.spec import Step, WorkloadSpec

#: The field of an invocation's value that holds the id of its step.
STEP = "step"


def assign(spec: WorkloadSpec) -> tuple[Step, ...]:
    """Return the script's steps, with `client` replaced by the number of the workload thread that runs the step.

    Each step's `value` also gets its id and the call's options, such as the thread, child or lock instance to use.
    """
    lanes = {(0, 0): 0}
    acquired_by: dict[tuple[int, str | None], tuple[int, int]] = {}
    assigned = []
    for step in spec.steps or ():
        thread, child = step.thread or 0, step.child
        if step.do == "acquire" and step.grant is not None:
            acquired_by[step.client, step.grant] = thread, child
        elif step.thread is None and not child:
            thread, child = acquired_by.get((step.client, step.grant), (0, 0))
        holder, _ = acquired_by.get((step.client, step.grant), (thread, child))
        drops = step.do == "drop" and step.grant is not None
        usage = {
            "thread": f"child-{child}" if child else thread,
            "child": child,
            "instance": step.instance,
            "reuse": step.reuse,
            "raises": step.do == "raise" or step.callback_raises,
            "drops": drops,
            "slow_files_ms": step.slow_files_ms,
            HANDOVER: spec.handover and not child and thread != holder,
            STEP: step.id,
        }
        value = (*step.value, *(field for field in usage.items() if field[1]))
        if step.cancel_ms is not None:
            value = (*value, ("cancel_ms", step.cancel_ms))
        client = step.client + lanes.setdefault((thread, child), len(lanes)) * spec.clients
        do = "release" if step.do == "raise" or drops else step.do
        assigned.append(replace(step, client=client, do=do, value=value))
    return tuple(assigned)


def count(spec: WorkloadSpec) -> int:
    """Return the interpreter threads per client: one, plus one for each extra thread or child in the steps."""
    return len({(0, 0), *((step.thread or 0, step.child) for step in spec.steps or ())})
