"""Lists the cases of `fencepost test`, by building them for sample locks of every kind.

A case's row is its name and its title. The reasons for a case stay in the docstring of its module.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from cluster.container_spec import Deployment, Role, Tier
from fencepost.campaigns.locktest.cases import (
    baseline_cases,
    client_fault_cases,
    combined_cases,
    contention_cases,
    late_cases,
    lease_cases,
    node_cases,
    request_cases,
    server_cases,
    usage_cases,
    wait_cases,
)
from fencepost.campaigns.locktest.clusters import (
    deposed_leaders,
    disk_faults,
    failing_links,
    faults,
    keep_alives,
    lock_states,
    many_locks,
    operator_commands,
    other_services,
    restarts,
    stores,
    takeovers,
    upgrades,
)
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest, subject_of
from fencepost.campaigns.locktest.sequences import actions, named_cases
from fencepost.scenario import promise_cases
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tools.reference.markdown import code, definitions

TOPICS = {
    "Contention": contention_cases,
    "Waiting": wait_cases,
    "Leases": lease_cases,
    "Late calls": late_cases,
    "Client faults": client_fault_cases,
    "Usage": usage_cases,
    "Named sequences": named_cases,
    "Server faults": server_cases,
}
CLUSTER_TOPICS = {
    "Node faults": faults,
    "Restarts": restarts,
    "Failing links": failing_links,
    "Deposed leaders": deposed_leaders,
    "Keep-alives": keep_alives,
    "Power cuts and stalled disks": disk_faults,
    "Stores": stores,
    "Takeovers through a store": takeovers,
    "Many locks in a store": many_locks,
    "Other services": other_services,
    "Operators' commands": operator_commands,
    "Upgrades": upgrades,
}
THOROUGH = "†"


def blocks() -> Iterator[str]:
    locks = list(_sample_locks())
    yield "# Cases"
    yield (
        "[`fencepost test`](../guides/test.md) runs those of these cases that apply to your lock, and `-k` selects "
        "them by any part of their name. Times are for the default lease, and † marks what needs `--thorough`. "
        "[What a test does](../explanation/method.md) gives the overview."
    )
    yield from _section("## Calls", _rows(baseline_cases.situations_of, locks))
    at_requests = [
        (one.name, one.title.format("the request") + THOROUGH * (one in request_cases.THOROUGH_FAULTS))
        for one in (
            *request_cases.FAULTS,
            request_cases.HOLD_LATE,
            request_cases.KILL_ELSEWHERE,
            request_cases.ERROR_PAGE,
            *request_cases.THOROUGH_FAULTS,
        )
    ]
    yield from _section("## Faults at each request", at_requests, "CALL.REQUEST.{}")
    combined = {
        f"combined.CALL.FAULT.{name}": text or "nothing else" for name, text in combined_cases.MEANWHILE.items()
    }
    control = combined_cases.mixed_leases(locks[0])
    yield from _section("## Combinations", [*combined.items(), (control.name, control.title)])
    for title, module in TOPICS.items():
        rows = list(_rows(module.cases, locks))
        if module is contention_cases:
            confirmation = contention_cases.many_calls(locks[0])
            rows.append((confirmation.name, f"{confirmation.title} (only to confirm a hang)"))
        if module is server_cases:
            restarts = server_cases.lease_across_restart(locks[0]), server_cases.tokens_across_restart(locks[0])
            rows += ((restart.name, f"{restart.title} (on your own server)") for restart in restarts)
            power = server_cases.power_cut(locks[0])
            rows.append((power.name, f"{power.title} (on your own server, or in an audit)"))
        yield from _section(f"## {title}", rows)
    through = [
        (node_cases.EACH_NODE, f"{node_cases.EACH_NODE_TITLE} (even if `-k` does not select it)"),
        ("CASE.via-NODE", "a case without faults, through that node of your own cluster"),
    ]
    yield from _section("## Through each node", through)
    yield from _section("## Sequences of actions", ((one.code, one.phrase) for one in actions.ACTIONS.values()))
    yield (
        "A name lists each action after its client, as in `sequence.0acq-1acq-1end`, and `-k` runs any sequence that "
        "you name in full. Its client 2 has a higher number in the results, where 2 is an extra client that tries "
        "each held lock."
    )
    added = [("CASE+STEP.REQUEST.FAULT", "the case, with the fault at that request of its step")]
    yield from _section("## Faults in rarely run code", added)
    yield from _cluster_cases(locks[0])
    yield "## Promises"
    yield (
        "An [audit](../guides/audits.md) runs these cases for each promise that its suite left untested. With them go "
        f"the calls above, and {code(*promise_cases.ALWAYS)}."
    )
    cases = promise_cases.CASES.items()
    yield "\n".join(f"- `{promise.key}`: {promise.sentence}: {code(*names)}" for promise, names in cases)


def _sample_locks() -> Iterator[LockUnderTest]:
    """Yield locks that together get every case, the most ordinary one first."""
    safe_for = ("handover", "threads")
    for name in ("redis-py", "tooz-files", "kubernetes"):
        yield (lock := subject_of(for_test(name, LockTestSpec())))
        if lock.adapter.form == "election":
            continue
        able = replace(lock.adapter, may_have_more=True, form="context", asynchronous=None, safe_for=safe_for)
        for promises in ({"lease": "ends", "shared": True}, {"lease": "ends", "permits": 2}, {"lease": "renewed"}):
            yield replace(lock, adapter=able, promises=replace(lock.promises, **promises))
    lock = subject_of(for_test("pottery", LockTestSpec()))
    yield replace(lock, base=replace(lock.base, system="redis-independent", nodes=3))


def _rows(build: Callable[[LockUnderTest], Iterable[Any]], locks: Sequence[LockUnderTest]) -> Iterable[tuple[str, str]]:
    """Return the name and the title of all that `build` yields for any of the locks."""
    titles: dict[str, str] = {}
    for thorough in (False, True):
        for lock in locks:
            for case in build(replace(lock, spec=replace(lock.spec, thorough=thorough))):
                titles.setdefault(case.name, case.title + THOROUGH * thorough)
    return titles.items()


def _cluster_cases(lock: LockUnderTest) -> Iterator[str]:
    yield "## Cluster cases"
    yield (
        "A name ends with the node or role that the fault hits, if it has one. Of the node faults, a library on a "
        f"shipped server gets only {code(*(one.name for one in faults.SHORT))} unless you pass `--thorough`."
    )
    yield from _section("### Lock states", ((one.name, one.title) for one in lock_states.STATES))
    store = Tier(Role.OTHER, ("NAME",), is_backend=True)
    project = replace(lock.base, deployment=Deployment(commands=(("NAME", ()),), tiers=(store,)))
    built = {
        faults: [*faults.FAULTS, *(replace(one, title=one.title + THOROUGH) for one in faults.pairs())],
        failing_links: failing_links.FAULTS,
        keep_alives: keep_alives.faults(lock),
        disk_faults: [disk_faults.in_command("NAME")],
        stores: list(
            stores.faults(project, replace(lock.promises, survives=("restart",), clock="monotonic", fsync="always"))
        ),
        takeovers: takeovers.faults(project, lock),
        other_services: other_services.faults(project, thorough=False),
        operator_commands: operator_commands.faults(project),
    }
    listed: set[str] = set()
    for title, module in CLUSTER_TOPICS.items():
        named = (one for one in vars(module).values() if isinstance(one, faults.ClusterFault))
        own = (one for one in (*named, *built.get(module, ())) if one.name not in listed)
        titles = {one.name: one.title.format("a node") for one in own}
        listed.update(titles)
        yield from _section(f"### {title}", titles.items(), "cluster.{}")


def _section(heading: str, rows: Iterable[tuple[str, str]], form: str = "{}") -> Iterator[str]:
    yield heading
    yield definitions((form.format(name), title) for name, title in rows)
