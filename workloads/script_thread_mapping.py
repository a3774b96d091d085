"""Assigns each step of a scripted workload to one of the workload interpreter's threads.

A step may name a thread or a forked child of its client. Each of those gets a number, its *lane*; lane 0 is the
client's main thread. Lane `l` of client `c` runs on interpreter thread `c + l * clients`. Each lane therefore has its
own process numbers, so that the checker sees a separate owner, while `process % clients` still identifies the client
that faults act on.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from checker.lock.grant_intervals import HANDOVER
from workloads.spec import Step, WorkloadSpec

#: The field of an invocation's value that holds the id of its step.
STEP = "step"


def assign(spec: WorkloadSpec, *, has_objects: bool = False) -> tuple[Step, ...]:
    """Return the script's steps, with `client` replaced by the number of the workload thread that runs the step.

    Each step's `value` also gets its id and the call's options, such as the thread, child or lock instance to use.
    If the clients are a library's, which `has_objects`, these include whether to keep the call's lock object.
    """
    lanes = {(0, 0): 0}
    acquired_by: dict[tuple[int, str | None], tuple[int, int]] = {}
    assigned = []
    steps = spec.steps or ()
    for place, step in enumerate(steps):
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
            "keeps": has_objects and _is_needed_later(step, steps[place + 1 :]),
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
        assigned.append(
            replace(step, client=client, do=do, value=value, retry_ns=step.retry_ns or step.within_ns, position=place)
        )
    return tuple(assigned)


def _is_needed_later(step: Step, following: Sequence[Step]) -> bool:
    """Return whether a later step uses or drops the lock object of an acquire or a release."""
    own = [later for later in following if later.client == step.client]
    if step.do == "acquire":  # its own retries come later too
        used = any(later.reuse and later.key == step.key for later in (step, *own))
    elif step.do in ("release", "raise"):
        used = any(later.do != "acquire" and later.grant == step.grant for later in own)
    else:
        return False
    return used or (not step.turns and any(later.do == "drop" for later in own))


def count(spec: WorkloadSpec) -> int:
    """Return the interpreter threads per client: one, plus one for each extra thread or child in the steps."""
    return len({(0, 0), *((step.thread or 0, step.child) for step in spec.steps or ())})
