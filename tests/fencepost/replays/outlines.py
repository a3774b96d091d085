"""An outline with three faults, and scenarios of mutants, for the tests of reductions."""

import math

from fencepost.campaigns.replays.reduction.outline import Call, Election, Fault, Outline
from fencepost.scenario import load
from nemesis.spec import FaultSpec

LEASE = (("lease_ms", 30_000), ("wait_ms", 0))
TWO_GRANTS = Call(1, 1.1, 4, "n1", "acquire", "a", LEASE, 1), Call(9, 9.1, 7, "n2", "acquire", "a", LEASE, 2)
FAILOVER = Election(-math.inf, "n1"), Election(4, "n2")


def fault(kind, node, start_s, end_s, **options):
    return Fault(FaultSpec(kind, (node,), options=tuple(options.items())), start_s, start_s, end_s)


POWER, CLOCK, PAUSE = (
    fault("power-cut", "n1", 2, 5),
    fault("clock", "n2", 6, 12, clock="wall", jump=120 * 10**9),
    fault("pause", "n3", 7, 8),
)
OUTLINE = Outline(("n1", "n2", "n3"), TWO_GRANTS, (POWER, CLOCK, PAUSE), FAILOVER)


def kinds(outline):
    return [fault.spec.fault for fault in outline.faults]


def scenario(folder, mutant, faults, check="mutual-exclusion", roles=""):
    (folder / "s.yaml").write_text(f"""
place: sim
nodes: 3
mutant: {mutant}
time_limit: 8s
workload: {{kind: mutex, clients: 6, keys: 4, rate: 20/s, lease: 6s, hold: 100ms..2s}}
roles: {{{roles}}}
nemesis: [{faults}]
checks: [{check}]""")
    return load(folder / "s.yaml")
