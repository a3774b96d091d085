"""Rejects steps that use a thread, fork, cancellation or lock object in a way that the clients do not support.

Such steps would otherwise pass without testing anything.
"""

from __future__ import annotations

from collections.abc import Iterator

from checker.operations import UNLIMITED
from cluster.libraries.adapter_metadata import Adapter
from workloads.spec import WorkloadSpec

_REQUIRES = {
    "thread": "a Python adapter for a lock",
    "instance": "a Python adapter for a lock",
    "drop": "a Python adapter for a lock",
    "fork": "a synchronous Python adapter for a lock",
    "cancel": "an asynchronous Python adapter",
    "reuse": "an adapter that returns a context manager or a lock object",
    "callback_raises": "a Python adapter for an election",
    "slow_files": "a Python adapter for a lock",
}


def problems(spec: WorkloadSpec, adapter: Adapter | None) -> Iterator[tuple[str, str, str]]:
    """Yield (field, what was found, what is expected) for each step that the clients cannot carry out."""
    supported = () if adapter is None else _REQUIRES if adapter.may_have_more else adapter.usages()
    client = "the system's own client" if adapter is None else adapter.name
    for position, step in enumerate(spec.steps or ()):
        path = f"workload.steps[{position}]"
        for field, usage, used in (
            ("thread", "thread", step.thread),
            ("instance", "instance", step.instance),
            ("child", "fork", step.child),
            ("do", "fork", step.do == "fork"),
            ("do", "drop", step.do == "drop"),
            ("cancel", "cancel", step.cancel_ms is not None),
            ("reuse", "reuse", step.reuse),
            ("callback_raises", "callback_raises", step.callback_raises),
            ("slow_files", "slow_files", step.slow_files_ms),
        ):
            if used and usage not in supported:
                yield f"{path}.{field}", f"{usage} with {client}", _REQUIRES[usage]
            elif used and field in ("instance", "reuse", "callback_raises") and step.do != "acquire":
                yield f"{path}.{field}", f"this field on a {step.do} step", "it only on an acquire"
        if adapter is None and dict(step.value).get("wait_ms") == UNLIMITED:
            yield f"{path}.value.wait_ms", f"a wait without a limit with {client}", "a limit, or a library"
        if step.child and step.thread:
            yield path, "both thread and child", "one of them"
        if step.do in ("fork", "raise") and step.grant is None:
            yield path, f"a {step.do} step without a grant", "the grant of an earlier acquire"
