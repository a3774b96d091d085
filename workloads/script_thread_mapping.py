"""Maps the threads and forked children that steps name to the interpreter's threads.

Lane 0 of a client is its main thread, and each other thread or child has a further lane. Lane `l` of client `c` is
interpreter thread `c + l * clients`. It therefore has process numbers of its own, so that the checker sees a separate
owner, while `process % clients` still identifies the client that faults act on.
"""

from __future__ import annotations

from dataclasses import replace

from workloads.spec import Step, WorkloadSpec


def assign(spec: WorkloadSpec) -> tuple[Step, ...]:
    """Return the steps with `client` set to the interpreter's thread.

    How each step uses the lock (thread, forked child, lock instance and so on) is added to its `value`.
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
        usage = {
            "thread": f"child-{child}" if child else thread,
            "child": child,
            "instance": step.instance,
            "reuse": step.reuse,
            "raises": step.do == "raise",
        }
        value = (*step.value, *(field for field in usage.items() if field[1]))
        if step.cancel_ms is not None:
            value = (*value, ("cancel_ms", step.cancel_ms))
        client = step.client + lanes.setdefault((thread, child), len(lanes)) * spec.clients
        assigned.append(replace(step, client=client, do="release" if step.do == "raise" else step.do, value=value))
    return tuple(assigned)


def count(spec: WorkloadSpec) -> int:
    """Return the interpreter threads per client: one, plus one for each extra thread or child in the steps."""
    return len({(0, 0), *((step.thread or 0, step.child) for step in spec.steps or ())})
